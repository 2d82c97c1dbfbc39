"""flannel, cilium and routed: what is read, what a node needs, and when it is in."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import SshResult
from scaler.discovery import find_modules
from scaler.errors import InputError, PreflightError
from scaler.model.inventory import Connection, Host
from scaler.model.network import REFLECTOR_LABEL
from scaler.network import cni
from scaler.network.cni import cilium, flannel, routed
from scaler.network.cni import daemonset as cni_daemonset
from tests.fakes.networks import ObjectsApi, TableSsh, clients, node
from tests.messages import naming
from tests.unit.examples import N1, cluster, facts, settings
from tests.unit.examples import node as node_state
from tests.unit.network.cni.objects import JsonObject, config, daemonset, flannels

if TYPE_CHECKING:
    from collections.abc import Sequence


def test_every_driver_implements_the_interface() -> None:
    for name, driver in find_modules("scaler.network.cni", "DRIVER").items():
        wanted = {each for each in dir(cni.Cni) if not each.startswith("_")}
        assert {each for each in wanted if not hasattr(driver, each)} == set(), name


@pytest.mark.parametrize(
    ("image", "version"),
    [
        ("docker.io/flannel/flannel:v0.22.0", "0.22.0"),
        ("registry:5000/cilium/cilium:v1.15.3@sha256:da74", "1.15.3"),
        ("registry:5000/cilium/cilium@sha256:da74", ""),
        ("quay.io/coreos/flannel:v0.12.0-amd64", "0.12.0-amd64"),
    ],
)
def test_a_version_is_read_from_an_images_tag(image: str, version: str) -> None:
    assert cni_daemonset.version_of(image) == version


@pytest.mark.parametrize(
    ("backend", "way", "module", "needs_one_subnet"),
    [
        ({"Type": "vxlan"}, "flannel, vxlan", "vxlan", False),
        ({"Type": "vxlan", "DirectRouting": True}, "flannel, vxlan, directly within a subnet", "vxlan", False),
        ({"Type": "host-gw"}, "flannel, host-gw", "", True),
        ({"Type": "wireguard"}, "flannel, wireguard", "wireguard", False),
    ],
)
def test_flannels_backend_is_read(backend: JsonObject, way: str, module: str, *, needs_one_subnet: bool) -> None:
    for namespace in ("kube-flannel", "kube-system"):
        network = flannel.DRIVER.read(clients(flannels(backend, namespace=namespace)))
        assert (network.description, network.needs_one_subnet) == (way, needs_one_subnet)
        assert set(network.needs.modules) == {"br_netfilter", module} - {""}


def test_another_network_than_the_inventorys_is_refused() -> None:
    network = flannel.DRIVER.read(clients(flannels({"Type": "vxlan"}, network="10.9.0.0/16")))
    assert network.refusals == (naming("10.9.0.0/16", "pod_cidr", "10.244.0.0/16"),)


def test_a_net_conf_that_cannot_be_read_is_reported() -> None:
    api = ObjectsApi([daemonset("kube-flannel-ds", "f:v1", "kube-flannel", "kube-flannel")])
    with pytest.raises(PreflightError, match=r"net-conf\.json"):
        flannel.DRIVER.read(clients(api))


def test_a_node_has_joined_when_flannel_has_annotated_it() -> None:
    api = flannels({"Type": "vxlan"})
    api.listed.append(node("n1", 31))
    assert "runs there" in flannel.DRIVER.lacking(clients(api), [N1])["n1"].why
    api.run_pod("kube-flannel-ds", "n1")
    assert flannel.DRIVER.lacking(clients(api), [N1])["n1"].why == naming("Node", "backend")
    prefix = "flannel.alpha.coreos.com"
    api.listed[-1]["metadata"]["annotations"] = {
        f"{prefix}/public-ip": "192.0.2.31",
        f"{prefix}/backend-type": "vxlan",
    }
    assert flannel.DRIVER.lacking(clients(api), [N1]) == {}


CRASHED = {"lastState": {"terminated": {"reason": "Error", "exitCode": 1}}}
BACK_OFF = {"reason": "CrashLoopBackOff", "message": "back-off 40s restarting failed container"}
NONE = "it is Ready on none of 3 nodes: repair the cluster's network, not this host"
NO_IMAGE = {"reason": "ImagePullBackOff", "message": "Back-off pulling image"}


@pytest.mark.parametrize(
    ("container", "others", "why"),
    [
        ({"state": {"waiting": {"reason": "ContainerCreating"}}}, 0, "phase Running"),
        ({"state": {"running": {}}}, 0, "phase Running"),
        ({"state": {"waiting": NO_IMAGE}}, 2, "container x: ImagePullBackOff: Back-off pulling image"),
        ({"state": {"waiting": BACK_OFF}, **CRASHED}, 2, "container x: CrashLoopBackOff: no route to the API"),
        ({"state": {"running": {}}, **CRASHED}, 2, "container x: Error: no route to the API"),
        ({"state": {"waiting": BACK_OFF}, **CRASHED}, 0, f"container x: CrashLoopBackOff: no route to the API; {NONE}"),
    ],
)
def test_the_reason_why_a_network_pod_does_not_run_is_reported(container: JsonObject, others: int, why: str) -> None:
    api = flannels({"Type": "vxlan"})
    api.listed[0]["status"] = {"numberReady": others, "desiredNumberScheduled": 3}
    api.run_pod("kube-flannel-ds", "n1", ready=False)
    api.pods[0]["status"]["containerStatuses"] = [{"name": "x", "ready": False, **container}]
    api.pod_log = lambda _: "no route to the API\n"
    lacking = flannel.DRIVER.lacking(clients(api), [N1])
    assert lacking["n1"].why == f"flannel: pod kube-flannel-ds-n1 is not Ready: {why}"


def test_the_failed_probe_of_a_network_pod_is_reported() -> None:
    api = flannels({"Type": "vxlan"})
    api.run_pod("kube-flannel-ds", "n1", ready=False)
    message = "Readiness probe failed: 1 peer\nBGP not established with 192.0.2.11\n"
    pod = api.pods[0]["metadata"]
    api.listed.append(
        {"kind": "Event", "metadata": pod, "involvedObject": pod, "reason": "Unhealthy", "message": message}
    )
    assert flannel.DRIVER.lacking(clients(api), [N1])["n1"].why.endswith("Ready: BGP not established with 192.0.2.11")


def test_where_flannel_runs_over_another_interface_any_address_will_do() -> None:
    api, prefix = flannels({"Type": "vxlan"}), "flannel.alpha.coreos.com"
    for name, number in (("m1", 11), ("n1", 31)):
        annotations = {f"{prefix}/public-ip": f"198.51.100.{number}", f"{prefix}/backend-type": "vxlan"}
        api.listed.append(node(name, number, annotations=annotations))
    api.run_pod("kube-flannel-ds", "n1")
    assert flannel.DRIVER.lacking(clients(api), [N1]) == {}


def test_flannels_and_ciliums_mtu_is_that_of_the_link() -> None:
    for network in (
        flannel.DRIVER.read(clients(flannels({"Type": "vxlan", "MTU": 1500}))),
        cilium.DRIVER.read(clients(ciliums("v1.16.1", routing_mode="tunnel", mtu="1500"))),
    ):
        assert network.mtu + network.overhead == 1500


def ciliums(tag: str, **conf: str) -> ObjectsApi:
    return ObjectsApi(
        [
            daemonset("cilium", f"quay.io/cilium/cilium:{tag}", "cilium-agent"),
            config("cilium-config", "kube-system", {name.replace("_", "-"): value for name, value in conf.items()}),
        ]
    )


@pytest.mark.parametrize(
    ("tag", "conf", "way", "kernel", "replaces"),
    [
        ("v1.9.5", {"tunnel": "vxlan", "kube_proxy_replacement": "probe"}, "vxlan, beside", "4.9.17", False),
        (
            "v1.13.4",
            {"tunnel": "disabled", "kube_proxy_replacement": "strict"},
            "native routing, in place",
            "4.19.57",
            True,
        ),
        ("v1.14.0", {"routing_mode": "tunnel", "tunnel_protocol": "geneve"}, "geneve, beside", "4.19.57", False),
        ("v1.16.1", {"routing_mode": "native", "kube_proxy_replacement": "true"}, "native routing, in", "5.4", True),
        ("v1.18.3", {"routing_mode": "tunnel", "kube_proxy_replacement": "false"}, "vxlan, beside", "5.10", False),
    ],
)
def test_ciliums_mode_and_its_kernel_are_read(
    tag: str, conf: dict[str, str], way: str, kernel: str, *, replaces: bool
) -> None:
    network = cilium.DRIVER.read(clients(ciliums(tag, **conf)))
    assert network.description.startswith(f"cilium {tag[1:]}, {way}")
    assert (network.needs.kernel, network.replaces_proxy) == (kernel, replaces)


def test_ciliums_pools_of_both_families_are_read() -> None:
    api = ciliums("v1.20.5", cluster_pool_ipv4_cidr="10.244.0.0/16", cluster_pool_ipv6_cidr="fd00::/104")
    assert cilium.DRIVER.read(clients(api)).cidrs == ("10.244.0.0/16", "fd00::/104")


def test_a_cilium_without_a_version_is_warned_of() -> None:
    network = cilium.DRIVER.read(clients(ciliums("latest")))
    assert network.needs.kernel == ""
    assert network.description.startswith("cilium latest")
    assert network.warnings[0] == naming("kernel")
    assert cilium.DRIVER.read(clients(ciliums("v1.16.1"))).warnings == ()


def test_a_node_has_joined_when_its_ciliumnode_has_the_address() -> None:
    api = ciliums("v1.16.1")
    api.run_pod("cilium", "n1")
    assert cilium.DRIVER.lacking(clients(api), [N1])["n1"].why == naming("CiliumNode", "address")
    addresses = [{"ip": "192.0.2.31", "type": "InternalIP"}, {"ip": "10.0.1.7", "type": "CiliumInternalIP"}]
    api.listed.append({"kind": "CiliumNode", "metadata": {"name": "n1"}, "spec": {"addresses": addresses}})
    assert cilium.DRIVER.lacking(clients(api), [N1]) == {}
    assert [str(each) for each in cilium.DRIVER.node_kinds] == ["ciliumnodes.cilium.io"]


MESH = settings(cni_routing="bgp-mesh")
REFLECTED = settings(cni_routing="bgp-reflector", cni_as_number=65010)
REFLECTOR = Host(name="n1", connection=Connection(address="192.0.2.31"), variables={"cni_reflector": True})


def test_static_routes_need_no_api_and_no_step() -> None:
    network = routed.DRIVER.read(clients(ObjectsApi([])))
    assert (network.description, network.needs_join_step) == (naming("routed", "static routes", "pod CIDR"), False)
    assert routed.DRIVER.lacking(clients(ObjectsApi([])), [N1]) == {}


def test_bird_must_be_installed_and_its_port_free() -> None:
    network = routed.DRIVER.read(clients(ObjectsApi([]), settings=MESH))
    assert network.description == naming("routed", "BIRD", "full mesh", "AS 64512")
    assert (set(network.needs.programs), set(network.needs.ports), network.needs_one_subnet) == (
        {"bird", "birdc"},
        {179},
        True,
    )


def test_a_node_has_joined_when_bird_has_a_route_to_every_ready_nodes_pods() -> None:
    there = [node("m1", 11, cidr="10.244.0.0/24"), node("w1", 21, cidr="10.244.1.0/24"), node("w2", 22, ready=False)]
    routes: list[str] = []

    def answer(_host: Host, argv: Sequence[str]) -> SshResult:
        assert argv[-2:] == ["proto", "12"]
        return SshResult(0, "".join(f"{cidr} via 192.0.2.1 dev eth0\n" for cidr in routes), "")

    known = clients(ObjectsApi(there), ssh=TableSsh(answer), settings=MESH)
    assert routed.DRIVER.lacking(known, [N1])["n1"] == (naming("BIRD", "m1, w1"), True)
    routes.append("10.244.0.0/24")
    assert routed.DRIVER.lacking(known, [N1])["n1"] == (naming("BIRD", "of w1"), False)
    routes.append("10.244.1.0/24")
    assert routed.DRIVER.lacking(known, [N1]) == {}


def test_a_reflector_is_labelled_as_one() -> None:
    api = ObjectsApi([node("n1", 31)])
    assert routed.DRIVER.join(clients(api, settings=REFLECTED), [REFLECTOR]) == {}
    assert api.of("Node")["n1"]["metadata"]["labels"] == {REFLECTOR_LABEL: "true"}
    api.requests.clear()
    routed.DRIVER.join(clients(api, settings=REFLECTED), [N1])
    assert api.requests == []


def violations(host: Host, *nodes: JsonObject, settings: Any = REFLECTED) -> list[str]:
    network = routed.DRIVER.read(clients(ObjectsApi(nodes), settings=settings))
    others = tuple(node_state(each["metadata"]["name"], "192.0.2.11") for each in nodes)
    return [each.message for each in routed.DRIVER.violations(network, host, facts(), others)]


def test_without_a_reflector_only_a_reflector_may_join() -> None:
    assert "no node is a route reflector" in violations(N1, node("m1", 11))[0]
    assert violations(REFLECTOR, node("m1", 11)) == []
    assert violations(N1, node("m1", 11, labels={REFLECTOR_LABEL: "true"})) == []


def test_a_reflector_is_refused_without_bgp_reflector() -> None:
    assert violations(REFLECTOR, node("m1", 11), settings=MESH)[0] == naming("cni_routing", "bgp-reflector")


def test_the_last_reflectors_stay() -> None:
    reflecting = {REFLECTOR_LABEL: "true"}
    nodes = [node("m1", 11, labels=reflecting), node("w1", 21, labels=reflecting), node("w2", 22)]
    network = routed.DRIVER.read(clients(ObjectsApi(nodes), settings=REFLECTED))
    there = [node_state(each["metadata"]["name"], "192.0.2.11") for each in nodes]
    dead = node_state("m1", "192.0.2.11", ready=False)
    assert routed.DRIVER.may_leave(network, ["w1"], there) == ""
    assert routed.DRIVER.may_leave(network, ["w2"], there) == ""
    assert routed.DRIVER.may_leave(network, ["w1"], [dead, *there[1:]]) == naming("w1", "reflector")
    both = routed.DRIVER.may_leave(network, ["m1", "w1"], there)
    assert both == naming("m1, w1", "reflectors", 1)


def test_an_unknown_driver_is_refused_with_the_known_ones() -> None:
    assert cluster().settings.cni == "routed"
    with pytest.raises(InputError, match="'weave'") as raised:
        cni.driver_for("weave")
    assert raised.value.hint == naming("calico", "flannel", "routed")


@pytest.mark.parametrize(("ipam", "expected"), [("cluster-pool", False), ("kubernetes", True)])
def test_cilium_uses_the_pod_cidrs_of_nodes_only_with_kubernetes_ipam(ipam: str, *, expected: bool) -> None:
    assert cilium.DRIVER.read(clients(ciliums("v1.20.5", ipam=ipam))).uses_node_cidrs is expected
