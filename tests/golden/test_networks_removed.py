"""What daemons of pod networks leave in a kernel goes, in a network namespace of the test's own; the rest stays."""

from __future__ import annotations

import shutil

import pytest

from scaler.clients.host_sources import loader
from tests.golden.namespaces import Namespace, namespace
from tests.golden.privileges import UNPRIVILEGED
from tests.pythons import HOST_PYTHON

__all__ = ("namespace",)

pytestmark = pytest.mark.skipif(
    UNPRIVILEGED or not all(shutil.which(program) for program in ("ip", "ipset", "nft")),
    reason="takes root, iproute2, ipset and nft",
)
SITES = """
    ip link add eth0 type bridge
    ip address add 192.0.2.31/24 dev eth0
    ip link set eth0 up
    ip link add br0 type bridge
    ip route add 10.9.0.0/16 via 192.0.2.1
    ipset create blocked hash:net
    nft add table ip site
    ip link set lo up
    ip rule add priority 9 fwmark 7 table 7
"""
NETWORKS = """
    ip link add vxlan.calico type bridge
    ip address add 10.244.1.1/32 dev vxlan.calico
    ip link set vxlan.calico up
    ip link add flannel.1 type bridge
    ip link add cni0 type bridge
    ip link add kube-ipvs0 type bridge
    ip link add nodelocaldns type bridge
    ip link add cali0123456789a type bridge
    ip route add 10.244.7.0/26 via 192.0.2.32 proto bird
    ip route add blackhole 10.244.1.0/26 proto bird
    ip address add 10.244.3.3/32 dev eth0
    ipset create cali40all-ipam-pools hash:net
    ipset create KUBE-6-CLUSTER-IP hash:ip,port family inet6
    nft add table ip calico
    for family in -4 -6; do
        ip $family rule add priority 100 table local protocol kernel
        ip $family rule delete priority 0 || true
        ip $family rule add priority 9 fwmark 0x200/0xf00 table 2004 protocol kernel
        ip $family route add local default dev lo table 2004
    done
"""
SHOW = """
    ip -brief link; ip -brief -4 address; ip -4 route show table all; ipset list -name; nft list tables
    ip -4 -details rule; ip -6 -details rule
"""
WITH_VRFS = "ip rule add priority 32765 table local; ip rule delete priority 0"


@pytest.mark.long
@pytest.mark.parametrize("rules", ["", WITH_VRFS])
def test_only_what_networks_created_is_removed(namespace: Namespace, rules: str) -> None:
    namespace.run("sh", "-ec", SITES + rules)
    before = namespace.run("sh", "-c", SHOW)
    namespace.run("sh", "-ec", NETWORKS)
    code = loader("scaler_networks", 1) + "module.remove_networks(['10.244.0.0/16'])"
    for _ in range(2):
        namespace.run(HOST_PYTHON, "-", stdin=code)
        assert namespace.run("sh", "-c", SHOW) == before
