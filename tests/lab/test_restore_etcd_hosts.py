"""etcd on its own hosts is restored after the loss of its data, of two members, and of all hosts.

The cluster is built once; the tests run in the order of this file.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import within
from tests.lab import restores
from tests.lab.masters import ETCDCTL
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.endpoints import MovingCluster

pytestmark = pytest.mark.lab
EMPTY = "systemctl stop etcd; mv /var/lib/etcd/data/member /var/lib/etcd/lost"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingCluster]:
    state = tmp_path_factory.mktemp("state")
    # The only API server is not restarted for the new members, which ends with 2.
    with restores.own_cluster(state, "--etcd=4", grow=("add-etcd", "e2", "e3"), code=2) as found:
        found.kubectl("create", "namespace", "shop")
        yield found


def test_an_emptied_first_member_founds_no_cluster(cluster: MovingCluster) -> None:
    for name in ("e2", "e3"):
        cluster.hosts[name].exec(["systemctl", "stop", "etcd"])
    cluster.hosts["e1"].exec(["sh", "-ec", EMPTY])
    assert cluster.hosts["e1"].exec(["systemctl", "start", "etcd"], check=False).status != 0


def test_a_member_that_has_founded_one_is_named_and_restored(cluster: MovingCluster) -> None:
    """Earlier releases left the state ``new`` on the first member."""
    first = cluster.hosts["e1"]
    first.exec(["sh", "-ec", "sed -i s/=existing/=new/ /etc/etcd/etcd.conf; systemctl restart etcd"])
    assert naming("initial-cluster-state") in [each["message"] for each in cluster.envelope("lint")["data"]["findings"]]
    others = [cluster.hosts[name] for name in ("e2", "e3")]
    first.cut_port(2380)
    for host in others:
        host.exec(["systemctl", "start", "--no-block", "etcd"])
    assert within(60, lambda: others[0].exec([*ETCDCTL, "endpoint", "health"], check=False).status == 0, every=1)
    assert naming("e1", "another cluster") in [each["message"] for each in cluster.does("status", code=4)["problems"]]
    for host in others:
        host.exec(["systemctl", "stop", "etcd"])
    first.mend_port(2380)
    done = cluster.does("restore", "--yes")
    assert (done["plan"]["restore"]["way"], done["plan"]["restore"]["members"]) == ("survivor", ["e1", "e2", "e3"])
    assert "shop" in restores.namespaces(cluster)
    restores.must_be_healthy(cluster)


def test_two_lost_members_leave_the_inventory(cluster: MovingCluster) -> None:
    for name in ("e1", "e2"):
        cluster.hosts[name].kill()
    assert cluster.does("restore", "--dead-hosts=e1,e2", "--yes")["removed"] == ["e1", "e2"]
    assert [each["name"] for each in restores.must_be_healthy(cluster)["etcd"]["members"]] == ["e3"]


def test_a_lost_master_is_rebuilt_and_etcd_keeps_its_data(cluster: MovingCluster) -> None:
    old = restores.databases(cluster, "e3")
    cluster.hosts["m1"].kill()
    done = cluster.does("restore", "--dead-hosts=m1", "--standby=m2", "--yes")
    assert (done["plan"]["restore"]["way"], done["added"], restores.databases(cluster, "e3")) == ("start", ["m2"], old)
    restores.must_be_healthy(cluster)


def test_master_and_member_are_rebuilt_together(cluster: MovingCluster) -> None:
    snapshot = cluster.does("snapshot")["snapshot"]
    for name in ("m2", "e3"):
        cluster.hosts[name].kill()
    done = cluster.does("restore", "--dead-hosts=m2,e3", "--standby=m3,e4", f"--snapshot={snapshot}", "--yes")
    assert (done["added"], "shop" in restores.namespaces(cluster)) == (["m3", "e4"], True)
    restores.must_be_healthy(cluster)
