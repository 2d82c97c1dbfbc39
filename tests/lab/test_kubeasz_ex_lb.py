"""Masters come and go behind kubeasz's external load balancers, which have another port than the API servers."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from scaler.model import backend_lines
from tests.lab.adopted import members, other_lines
from tests.lab.foreign import NAME, Foreign, started
from tests.lab.judge import assert_cluster_works
from tests.lab.writing import FULL, writing
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab, pytest.mark.alone]

CONFIGURATION = "/etc/l4lb/conf/l4lb.conf"
UNIT = "/etc/systemd/system/kube-apiserver.service"
RULE = "INPUT -p tcp --dport 8443 -j REJECT"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    shape = ["--workers=2", "--vip", "--loadbalancers=2"]
    with started(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), shape, ["--masters=3"]) as found:
        code, result = found.adopt("prod", f"--installer-inventory={found.copy_kubeasz_inventory()}")
        assert code == 0, result
        yield found


def add_masters(cluster: Foreign) -> list[str]:
    return ["add-master", *(f"{name}={cluster.hosts[name].address}" for name in ("m2", "m3")), "--yes"]


def backends(cluster: Foreign, balancer: str) -> set[str]:
    addresses = backend_lines.hosts(cluster.shell(balancer, f"cat {CONFIGURATION}"), 6443)
    return {name for name, host in cluster.hosts.items() if str(host.address) in addresses}


@pytest.mark.parametrize(
    ("host", "fault", "repair", "cause"),
    [
        ("lb2", f"iptables -I {RULE}", f"iptables -D {RULE}", "8443"),
        ("lb2", f"mount -o bind,ro {CONFIGURATION} {CONFIGURATION}", f"umount {CONFIGURATION}", CONFIGURATION),
        ("m1", f"mount -o bind,ro {UNIT} {UNIT}", f"umount {UNIT}", UNIT),
    ],
    ids=["closed port", "read-only backends", "read-only unit"],
)
def test_what_would_fail_after_the_promotions_refuses_the_plan(
    cluster: Foreign, host: str, fault: str, repair: str, cause: str
) -> None:
    cluster.shell(host, fault)
    code, result = cluster.json(*add_masters(cluster), "--cluster=prod")
    cluster.shell(host, repair)
    assert (code, result["error"]["message"]) == (4, naming(host, cause))


def test_one_master_becomes_three_and_no_write_is_lost(cluster: Foreign) -> None:
    before = cluster.files()
    vip = f"{cluster.hosts['lb1'].subnet[-2]}:8443"
    with writing(Lab(NAME), "ex-lb", endpoint=vip, pace=FULL, inventory=cluster.home / "prod") as done:
        assert cluster.does(*add_masters(cluster))["added"] == ["m2", "m3"]
    assert (done.figures["failures"], done.figures["lost"]) == ([], []), done.figures
    assert done.figures["written"] > 40 * done.figures["seconds"], done.figures
    assert backends(cluster, "lb1") == backends(cluster, "lb2") == set(members(cluster)[0]) == {"m1", "m2", "m3"}
    assert other_lines(before, cluster.files(), "m2", "m3") == []
    assert_cluster_works(cluster)
