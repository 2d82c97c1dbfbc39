"""What people changed on the hosts of scaler's own cluster stays, and add-master repairs the lists of members."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from tests.lab.by_hand import INGRESS, append, read
from tests.lab.conftest import NAME, create_cluster, keep_labs

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

HAPROXY, KEEPALIVED = "/etc/haproxy/haproxy.cfg", "/etc/keepalived/keepalived.conf"
ENVIRONMENT, UNIT = "/etc/kubernetes/kube-apiserver.env", "/etc/systemd/system/kube-apiserver.service"
GET = "import urllib.request as r; print(r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:8080').read())"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Return a cluster whose second master was added after files of lb1 and m1 had been edited."""
    name, up = f"{NAME}-edit", ("--vip", "--loadbalancers", "2", "--masters", "2", "--workers", "0")
    try:
        cluster = create_cluster(name, tmp_path_factory.mktemp("state"), keep=keep_labs(), up=up)
        append(cluster, "lb1", HAPROXY, INGRESS)
        append(cluster, "lb1", KEEPALIVED, "# ask the network team\n")
        append(cluster, "m1", ENVIRONMENT, "GOGC=90\n")
        cluster.hosts["lb1"].exec(["systemctl", "reload", "haproxy"])
        code, result = cluster.change("add-master", "m2", "--allow-even")
        assert code == 0, result["error"]
        yield cluster
    finally:
        lab.down(name)


def serves_the_shop(cluster: Cluster) -> bool:
    return "shop" in cluster.hosts["lb1"].exec(["python3", "-c", GET], check=False).out


def etcd_servers(cluster: Cluster, host: str) -> list[str]:
    command = cluster.hosts[host].exec(["sh", "-c", "tr '\\0' ' ' < /proc/$(pidof kube-apiserver)/cmdline"]).out
    return str(re.findall(r"--etcd-servers=(\S+)", command)[0]).split(",")


def test_edits_stay_when_a_master_is_added(cluster: Cluster) -> None:
    assert serves_the_shop(cluster)
    assert "server m2 " in read(cluster, "lb1", HAPROXY)
    assert "network team" in read(cluster, "lb1", KEEPALIVED)
    assert "GOGC=90" in read(cluster, "m1", ENVIRONMENT)
    assert len(etcd_servers(cluster, "m1")) == 2
    assert cluster.hosts["lb2"].exec(["test", "-e", "/var/lib/scaler/saved"], check=False).status != 0


def test_a_change_that_conflicts_with_an_edit_is_refused_in_the_plan(cluster: Cluster) -> None:
    variables = cluster.variables.read_text()
    cluster.variables.write_text(re.sub(r"(?m)^haproxy_maxconn: .*", "haproxy_maxconn: 777", variables))
    try:
        code, result = cluster.change("remove-master", "m2", "--plan")
    finally:
        cluster.variables.write_text(variables)
    assert code == 4, result["error"]
    assert "-listen ingress" in result["error"]["message"]
    assert f"overwrite_files: [{HAPROXY}]" in result["error"]["message"]


def test_add_master_repairs_backends_and_etcd_servers(cluster: Cluster) -> None:
    for name in ("lb1", "lb2"):
        cluster.hosts[name].exec(["sh", "-c", f"sed -i '/server m2 /d' {HAPROXY}; systemctl reload haproxy"])
    own = etcd_servers(cluster, "m2")[0]
    cluster.hosts["m2"].exec(["sed", "-i", f"s|[$]{{ETCD_SERVERS}}|{own}|", UNIT])
    cluster.hosts["m2"].exec(["sh", "-c", "systemctl daemon-reload; systemctl restart kube-apiserver"], timeout=180)
    code, result = cluster.change("add-master", "m1")
    assert code == 0, result["error"]
    assert all("server m2 " in read(cluster, name, HAPROXY) for name in ("lb1", "lb2"))
    assert len(etcd_servers(cluster, "m2")) == 2
    assert serves_the_shop(cluster)
    assert cluster.change("add-master", "m1")[1]["data"]["changed"] is False


def test_edits_stay_or_are_copied_when_a_master_is_removed(cluster: Cluster) -> None:
    append(cluster, "m2", "/var/lib/kubelet/config.yaml", "# tuned\n")
    code, result = cluster.change("remove-master", "m2")
    assert code == 0, result["error"]
    assert serves_the_shop(cluster)
    assert "server m2 " not in read(cluster, "lb1", HAPROXY)
    copies = [line.split()[-1] for line in result["data"]["warnings"] if line.startswith("m2: /var/lib/kubelet/config")]
    assert [read(cluster, "m2", path).endswith("# tuned\n") for path in copies] == [True]
