"""Two of three masters, which are also the load balancers, are lost during writes, and return after the restore.

The cluster is built once; the tests run in the order of this file.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import resources
from scaler.lab.tools import within
from tests.lab import restores
from tests.lab.endpoints import manifest
from tests.lab.judge import assert_cluster_works
from tests.lab.masters import ETCDCTL
from tests.lab.writing import FULL, writing
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.endpoints import MovingCluster

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingCluster]:
    with restores.own_cluster(tmp_path_factory.mktemp("state"), *restores.VIP_ON_MASTERS) as found:
        yield found


def lead_with_m1(cluster: MovingCluster, *, lost: str) -> None:
    """Let m1 lead, and take ``lost`` away: from now on, the survivor m3 has each write that is acknowledged."""
    members = json.loads(cluster.hosts["m1"].exec([*ETCDCTL, "member", "list", "-w", "json"]).out)["members"]
    urls, (first,) = ",".join(m["clientURLs"][0] for m in members), (m for m in members if m["name"] == "m1")
    cluster.hosts["m1"].exec([*ETCDCTL[:-1], f"--endpoints={urls}", "move-leader", f"{first['ID']:x}"])
    cluster.hosts[lost].kill()


def test_a_restarted_survivor_has_every_acknowledged_write(cluster: MovingCluster) -> None:
    old = restores.databases(cluster, "m3")
    lead_with_m1(cluster, lost="m2")
    with writing(cluster.where, "restore", pace=FULL) as written:
        begun = restores.revision(cluster)
        assert within(60, lambda: restores.revision(cluster) > begun + 200, every=0.5)
        cluster.hosts["m1"].kill()
        refused = cluster.envelope("restore", "--dead-hosts=m2", "--yes")
        assert (refused["exit_code"], refused["error"]["hint"]) == (4, naming("--dead-hosts m2,m1"))
        cluster.hosts["m3"].kill()
        cluster.hosts["m3"].power_on()
        done = cluster.does("restore", "--dead-hosts=m1,m2", "--yes")
    assert (done["plan"]["restore"]["way"], done["removed"]) == ("survivor", ["m1", "m2"])
    assert (written.figures["lost"], written.figures["written"] > 200) == ([], True)
    assert old < restores.databases(cluster, "m3")


def test_no_client_uses_the_lost_masters_when_they_return(cluster: MovingCluster) -> None:
    cluster.kube.create([manifest("ConfigMap", "default", "after-the-restore")])
    restores.old_masters_must_serve(cluster, "m1", "m2")
    # Their load balancers are up now, so their Keepalived has its full priority.
    for name in ("m1", "m2"):
        assert within(60, lambda name=name: "succeeded" in keepalived_log(cluster, name), every=1)  # type: ignore[misc]
    with writing(cluster.where, "returned", pace=FULL) as written:
        problems = cluster.does("status", code=4)["problems"]
        cluster.must_renew_leases("n1")
    assert (written.figures["lost"], cluster.holders(cluster.vip)) == ([], ["m3"])
    for name in ("m1", "m2"):
        assert naming(name, "fenced", "etcd") in [each["message"] for each in problems]
        assert "returned-" not in old_keys(cluster, name)
    for _ in range(30):
        assert cluster.kubectl("get", "configmap", "after-the-restore", "--output=name")
    (service,) = cluster.kube.get(resources.ENDPOINTS, ["kubernetes"], namespace="default")
    assert [each["ip"] for each in service["subsets"][0]["addresses"]] == [str(cluster.hosts["m3"].address)]
    assert_cluster_works(cluster)


def keepalived_log(cluster: MovingCluster, name: str) -> str:
    return cluster.hosts[name].exec(["journalctl", "--boot", "--unit=keepalived"]).out


def old_keys(cluster: MovingCluster, name: str) -> str:
    keys = cluster.hosts[name].exec([*ETCDCTL, "get", "--prefix", "--keys-only", "/registry/configmaps/default/"]).out
    assert "restore-" in keys
    return keys


def test_reinstalled_hosts_join_at_their_old_addresses(cluster: MovingCluster) -> None:
    path = cluster.inventory / "hosts.yml"
    for name in ("m1", "m2"):
        cluster.hosts[name].reset()
        cluster.hosts[name].power_on()
        entry = f"        {name}:\n          ansible_host: {cluster.hosts[name].address}\n"
        path.write_text(path.read_text().replace("        n2:", f"{entry}        n2:"))
    cluster.does("add-master", "m1", "m2", "--yes")
    assert "returned" not in restores.must_be_healthy(cluster)
    assert "2379" not in cluster.hosts["m3"].exec(["iptables", "-S", "INPUT"]).out


def test_workers_return_to_a_master_that_is_rebuilt_on_standby(cluster: MovingCluster) -> None:
    cluster.kubectl("create", "secret", "generic", "kept", "--from-literal=key=value")
    snapshot = cluster.does("snapshot")["snapshot"]
    for name in ("m1", "m2", "m3"):
        cluster.hosts[name].kill()
    refused = cluster.envelope("restore", "--dead-hosts=m1,m2,m3", "--yes")
    assert (refused["exit_code"], refused["error"]["hint"]) == (4, naming(snapshot))
    done = cluster.does("restore", "--dead-hosts=m1,m2,m3", f"--snapshot={snapshot}", "--yes")
    assert (done["added"], cluster.holders(cluster.vip)) == (["n2"], ["n2"])
    assert cluster.kubectl("get", "secret", "kept", "--output=jsonpath={.data.key}") == "dmFsdWU="
    cluster.must_renew_leases("n1", "n2")
    assert {node["name"] for node in restores.must_be_healthy(cluster)["nodes"]} == {"n2", "n1"}
    assert len(cluster.does("add-node", "n3", "--yes")["added"]) == 1


def test_the_only_master_is_rebuilt_after_its_reinstallation(cluster: MovingCluster) -> None:
    snapshot = cluster.does("snapshot")["snapshot"]
    cluster.hosts["n2"].reset()
    cluster.hosts["n2"].power_on()
    done = cluster.does("restore", f"--snapshot={snapshot}", "--yes")
    assert (done["added"], done["removed"], cluster.holders(cluster.vip)) == (["n2"], [], ["n2"])
    cluster.must_renew_leases("n1", "n2", "n3")
    restores.must_be_healthy(cluster)
