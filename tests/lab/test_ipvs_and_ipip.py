"""A worker joins and leaves an adopted cluster with IPVS and Calico's IP-in-IP; each node has its own kernel.

Without KVM the two machines are emulated: these tests take about an hour, so run nothing beside them.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layouts import LabLayout
from scaler.lab.network import SERVICE_NETWORK
from tests.lab.foreign import Foreign, adopted

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab, pytest.mark.alone]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    shape = ["--workers=2", "--vm=n1,n2", "--proxy-mode=ipvs", "--network=calico-ipip"]
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SCALER_TIMEOUT_FACTOR", "10")
        with adopted(LabLayout.hard_way, tmp_path_factory.mktemp("home"), shape, []) as found:
            # With four system pods, an emulated node needs up to nine minutes to start another pod.
            for name, replicas in (("coredns", 1), ("calico-kube-controllers", 0)):
                found.kubectl("-n", "kube-system", "scale", f"deployment/{name}", f"--replicas={replicas}")
            found.put_on_standby("n2")
            yield found


def test_a_newly_installed_machine_joins(cluster: Foreign) -> None:
    added = cluster.does("add-node", "n2", "--prepare", "--yes")
    assert (added["added"], added["later"]) == (["n2"], {})
    assert f"{int(SERVICE_NETWORK[1]):08X}:01BB" in cluster.shell("n2", "cat /proc/net/ip_vs")


def test_its_pod_reaches_a_pod_of_the_old_node_through_the_tunnel(cluster: Foreign) -> None:
    (old,) = cluster.start_pod_and_resolve("n1")
    cluster.start_pod_and_resolve("n2")
    counter = "cat /sys/class/net/tunl0/statistics/rx_packets"
    before = int(cluster.shell("n2", counter))
    assert "3 packets received" in cluster.kubectl("exec", "n2", "--", "ping", "-c", "3", old)
    assert int(cluster.shell("n2", counter)) >= before + 3
    cluster.kubectl("delete", "pod", "n1", "n2")


def test_it_leaves_no_virtual_server_and_no_route(cluster: Foreign) -> None:
    assert cluster.does("remove-node", "n2", "--yes")["removed"] == ["n2"]
    left = cluster.shell("n2", "cat /proc/net/ip_vs; ip address; ip route; ipset list -name; iptables-save")
    assert re.findall(r"(?im)^(?:TCP|UDP) .*|.*(?:kube|cali|10\.244\.).*", left) == []
