"""What of a cluster's network and of its kube-proxy speaks against a host."""

from __future__ import annotations

from typing import Any

import pytest

from scaler.model.facts import Link, Listener
from scaler.model.network import Needs, Network
from scaler.preflight import NewHost, examine
from scaler.preflight.proxy import ExistingProxy
from tests.messages import naming
from tests.unit.examples import N1, cluster, facts, node, settings, state

OLD = (node("m1", "192.0.2.11"), node("w1", "192.0.2.21"))


def findings(
    *nodes: Any, network: Network | None = None, existing: ExistingProxy | None = None, **more: Any
) -> list[tuple[str, str, str]]:
    """Return check, severity and message for the checks network and proxy; ``more`` are facts and settings."""
    wanted = more.pop("settings", {})
    seen = facts(**more)
    subject = NewHost(
        N1,
        seen,
        (0.0, 0.1),
        cluster(settings=settings(**wanted)),
        state(*(nodes or OLD)),
        (),
        "digest",
        network=network or Network(description="a network"),
        existing=existing or ExistingProxy(mode="iptables", host="m1"),
    )
    found = [each for each in examine(subject) if each.check in {"network", "proxy"}]
    return [(each.check, "error" if each.fails else "warning", each.message) for each in found]


def test_a_suitable_host_has_no_findings() -> None:
    assert findings() == []


VXLAN = Needs(modules={"vxlan": "Calico's VXLAN"})


def test_a_kernel_without_the_module_is_refused_with_its_name() -> None:
    lacking = {"vxlan": "absent", "nf_conntrack": "there"}
    assert findings(network=Network(needs=VXLAN), modules=lacking) == [
        ("network", "error", naming("vxlan", "Calico's VXLAN"))
    ]


def test_a_kernel_with_unknown_modules_gets_a_warning() -> None:
    assert findings(network=Network(needs=VXLAN), modules={"nf_conntrack": "there"}) == [
        ("network", "warning", naming("vxlan", "Calico's VXLAN"))
    ]


@pytest.mark.parametrize(
    ("kernel", "os_id", "good"),
    [("5.10.0-21-amd64", "debian", True), ("5.4.0", "ubuntu", False), ("4.18.0-372.el8", "rhel", True)],
)
def test_an_old_kernel_is_refused_and_one_with_backports_warned_of(kernel: str, os_id: str, *, good: bool) -> None:
    network = Network(needs=Needs(kernel="5.10", kernel_for="Cilium 1.18.3"))
    found = findings(network=network, kernel=kernel, os_id=os_id)
    assert all(severity == "warning" for _, severity, _ in found) is good


def test_a_program_and_a_port_that_the_network_wants() -> None:
    network = Network(needs=Needs(programs={"bird": "routed"}, ports={179: "BIRD's sessions"}))
    assert findings(
        network=network, programs=("iptables", "conntrack"), listeners=(Listener(port=179, process="bgpd"),)
    ) == [("network", "error", naming("bird", "routed")), ("network", "error", naming(179, "BIRD's sessions", "bgpd"))]


def test_a_unit_that_would_be_in_the_way() -> None:
    network = Network(needs=Needs(conflicting_units={"bird.service": "it deletes routes"}))
    assert findings(network=network) == []
    assert findings(network=network, active=("bird.service",)) == [
        ("network", "error", naming("bird.service", "it deletes routes"))
    ]


def test_the_overhead_of_a_tunnel_counts_where_the_host_will_tunnel() -> None:
    network = Network(mtu=1500, overhead=20, tunnels="across subnets")
    link = (Link(name="eth0", mtu=1500, addresses=("192.0.2.31/24",)),)
    assert findings(network=network, links=link) == []
    far = node("w2", "198.51.100.7")
    assert ("network", "error", naming(1500, 20)) in findings(*OLD, far, network=network, links=link)


def test_nodes_on_another_link_are_refused_where_all_must_be_on_one() -> None:
    far = node("w2", "198.51.100.7")
    network = Network(description="flannel, host-gw", needs_one_subnet=True)
    assert findings(*OLD, far, network=network) == [
        ("network", "error", naming("w2", "192.0.2.31/24", network.description))
    ]
    assert findings(*OLD, network=network) == []


def test_the_nodes_that_it_will_tunnel_to_are_named() -> None:
    network = Network(description="calico", tunnels="across subnets", subnets={"w2": "198.51.100.7/24"})
    assert findings(network=network) == [("network", "warning", naming("w2", "192.0.2.31/24", 2))]


@pytest.mark.parametrize(("mtu", "good"), [(1480, True), (1481, False)])
def test_pods_whose_packets_do_not_fit_the_link_are_refused(mtu: int, *, good: bool) -> None:
    assert (findings(network=Network(mtu=mtu, overhead=20)) == []) is good


def test_the_link_is_the_one_with_the_hosts_address() -> None:
    links = (Link(name="eth0", mtu=1400, addresses=("192.0.2.31/24",)), Link(name="eth1", mtu=9000))
    assert "eth0 has 1400" in findings(network=Network(mtu=1450), links=links)[0][2]


def test_pods_that_overlap_something_else_are_warned_of() -> None:
    assert findings(network=Network(cidrs=("10.96.0.0/12",))) == [
        ("network", "warning", naming("10.96.0.0/12", "service_cidr", "10.96.0.0/16")),
        ("network", "warning", naming("10.96.0.0/12", "pod_cidr", "10.244.0.0/16")),
    ]
    assert findings(network=Network(cidrs=("10.240.0.0/12",)), routes=("default", "10.243.7.0/24")) == [
        ("network", "warning", naming("10.243.7.0/24", "10.240.0.0/12"))
    ]


def test_the_refusals_of_the_network_are_reported() -> None:
    assert findings(network=Network(refusals=("broken",))) == [("network", "error", "broken")]


# kube-proxy.


def test_a_new_node_follows_those_that_live() -> None:
    existing = ExistingProxy(mode="ipvs", scheduler="wrr", host="m1")
    assert findings(existing=existing) == []
    assert findings(existing=existing, modules={"ip_vs": "there", "nf_conntrack": "there", "ip_set": "there"}) == [
        ("proxy", "warning", naming("ip_vs_wrr", "ipvs"))
    ]


def test_a_difference_is_refused_with_both_values() -> None:
    found = findings(
        existing=ExistingProxy(mode="ipvs", scheduler="rr", host="m1"), settings={"kube_proxy_mode": "iptables"}
    )
    assert found == [("proxy", "error", naming("kube_proxy_mode", "iptables", "ipvs", "m1"))]
    wanted = {"kube_proxy_mode": "ipvs", "kube_proxy_ipvs_scheduler": "sh"}
    assert findings(existing=ExistingProxy(mode="ipvs", scheduler="rr", host="m1"), settings=wanted) == [
        ("proxy", "error", naming("kube_proxy_ipvs_scheduler", "sh", "rr", "m1"))
    ]


def test_an_unknown_mode_of_the_existing_nodes_gets_a_warning() -> None:
    assert findings(existing=ExistingProxy(why="m1: no answer")) == [
        ("proxy", "warning", naming("m1: no answer", "iptables"))
    ]
    assert findings(existing=ExistingProxy(why="m1: no answer"), settings={"kube_proxy_mode": "ipvs"}) == [
        ("proxy", "warning", naming("m1: no answer", "ipvs"))
    ]


@pytest.mark.parametrize(
    ("version", "kernel", "found"),
    [
        ("1.28.0", "6.1.0", [("proxy", "error", naming("1.28.0", "nftables", "1.29"))]),
        ("1.30.1", "6.1.0", [("proxy", "warning", naming("nftables", "alpha", "1.30.1"))]),
        ("1.31.0", "6.1.0", []),
        ("1.33.0", "5.10.0", [("proxy", "error", naming("5.10.0", "5.13", "nftables"))]),
    ],
)
def test_nftables_has_bounds_of_version_and_kernel(version: str, kernel: str, found: list[Any]) -> None:
    wanted = {"kube_proxy_mode": "nftables", "kubernetes_version": version}
    assert findings(existing=ExistingProxy(mode="nftables", host="m1"), settings=wanted, kernel=kernel) == found


def test_ipvs_is_warned_of_once_it_is_deprecated() -> None:
    wanted = {"kube_proxy_mode": "ipvs", "kubernetes_version": "1.35.0"}
    found = findings(existing=ExistingProxy(mode="ipvs", scheduler="rr", host="m1"), settings=wanted)
    assert found == [("proxy", "warning", naming("ipvs", "1.35", "nftables"))]


def test_a_host_without_the_program_of_its_mode_is_refused() -> None:
    assert findings(programs=("conntrack",)) == [("proxy", "error", naming("iptables", "mode iptables"))]


def test_none_asks_for_something_that_stands_in() -> None:
    existing = ExistingProxy(mode="none", host="m1")
    assert findings(existing=existing, network=Network(description="cilium", replaces_proxy=True), programs=()) == []
    assert findings(existing=existing) == [("proxy", "warning", naming("Services", "no kube-proxy", "a network"))]
    assert findings(existing=existing.model_copy(update={"in_pods": True})) == []


def test_a_kube_proxy_beside_its_replacement_is_refused() -> None:
    network = Network(description="cilium", replaces_proxy=True)
    found = findings(existing=ExistingProxy(), network=network, settings={"kube_proxy_mode": "iptables"})
    assert found == [("proxy", "error", naming("kube_proxy_mode", "iptables", "cilium"))]
