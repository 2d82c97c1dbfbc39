"""An adopted cluster with etcd on its own hosts and no load balancer: what is refused, and members that come and go."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.lab.layouts import LabLayout
from tests.lab.adopted import failure, planted
from tests.lab.foreign import Foreign, adopted, changed

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab

ADD = ("add-master", "n2", "--plan")
ADD_MEMBER = ("add-etcd", "e2", "--allow-even", "--yes")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    shape = ["--workers", "2", "--etcd", "1"]
    with adopted(LabLayout.opt_kubernetes, tmp_path_factory.mktemp("home"), shape, ["--etcd", "2"]) as found:
        found.put_on_standby("e2", "n2")
        yield found


def test_a_missing_ca_key_is_named_and_can_be_fetched(cluster: Foreign) -> None:
    assert "pki/etcd-ca.key is missing: the key of the CA /opt/etcd/ssl/ca.pem on m1" in failure(cluster, 3, *ADD)
    assert cluster.json("adopt", "--refresh", "--with-keys", "--name", "prod")[0] == 0
    modes = {path.name: path.stat().st_mode & 0o777 for path in (cluster.home / "prod/pki").iterdir()}
    assert modes == {"ca.key": 0o600, "etcd-ca.key": 0o600}


def test_an_api_server_that_may_not_use_kubelets_is_refused(cluster: Foreign) -> None:
    name = "clusterrolebinding apiserver-to-kubelet"
    binding = "--clusterrole=system:kubelet-api-admin --user=kubernetes"
    again = f"kubectl --kubeconfig /root/.kube/config create {name} {binding}"
    with planted(cluster, "m1", f"kubectl --kubeconfig /root/.kube/config delete {name}", again):
        assert "user kubernetes may not use kubelets" in failure(cluster, 4, *ADD)


def test_a_controller_manager_that_would_run_with_other_flags_is_refused(cluster: Foreign) -> None:
    path = "/opt/kubernetes/cfg/kube-controller-manager.conf"
    with planted(cluster, "m1", f"sed -i s/87600h/24h/ {path}", f"sed -i s/24h/87600h/ {path}"):
        assert "does not run as its files say: --cluster-signing-duration" in failure(cluster, 4, *ADD)


def test_a_member_whose_firewall_closes_the_peer_port_is_refused(cluster: Foreign) -> None:
    rule = "INPUT -p tcp --dport 2380 -j REJECT"
    with planted(cluster, "e2", f"iptables -A {rule}", f"iptables -D {rule}"):
        assert "drops connections of the cluster to port 2380" in failure(cluster, 4, *ADD_MEMBER)


def test_a_member_that_cannot_be_reached_is_rolled_back(cluster: Foreign) -> None:
    before = cluster.files()
    # Preflight would find a rule on the new host.
    rule = f"OUTPUT -d {cluster.hosts['e2'].address} -p tcp --dport 2380 -j REJECT"
    with planted(cluster, "e1", f"iptables -A {rule}", f"iptables -D {rule}"):
        assert "e1 does not reach etcd's ports of e2" in failure(cluster, 9, *ADD_MEMBER)
    assert cluster.files() == before


def test_a_member_joins_and_leaves(cluster: Foreign) -> None:
    before = cluster.files()
    assert "is not restarted" in cluster.does(*ADD_MEMBER, code=2)["later"]["m1"]
    lines = changed(before["m1"], cluster.files()["m1"])
    assert {(path, line.partition("=")[0]) for path in lines for line in lines[path]} == {
        ("/opt/kubernetes/cfg/kube-apiserver.conf", "--etcd-servers")
    }
    assert cluster.does("adopt", "--refresh")["differences"] == []
    variables = cluster.home / "prod/group_vars/all.yml"
    text = variables.read_text()
    variables.write_text(text.replace("masters_from_reference: true", ""))
    assert "scaler's own files would replace" in failure(cluster, 4, "remove-etcd", "e2", "--plan")
    variables.write_text(text)
    # The API server still runs with e1 alone, so no restart is left to do.
    cluster.does("remove-etcd", "e2", "--yes")
    assert {name: changed(before[name], files) for name, files in cluster.files().items()} == {n: {} for n in before}


def test_a_master_joins_without_any_load_balancer(cluster: Foreign) -> None:
    assert cluster.does("add-master", "n2", "--yes")["added"] == ["n2"]
    assert [master["ready"] for master in cluster.does("status")["masters"]] == [True, True]
