"""Calico's ways against the real API server with Calico's kinds installed: what a join and a leave make of the objects.

No calico-node runs here: the tests write what it writes on Nodes.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients.clock import SystemClock, retry
from scaler.clients.kube import Kube, nodes, resources
from scaler.clients.kube.resources import Resource
from scaler.model.inventory import Cluster, Connection, Host
from scaler.network.cni import CniClients, calico
from scaler.network.cni.calico.objects import ADDRESS, CLUSTER_ID, Calico
from tests.messages import naming
from tests.servers.kubernetes import running
from tests.unit import calico as manifests
from tests.unit.examples import cluster, facts

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.network import Network
    from tests.servers.kubernetes import ApiServer

JsonObject = dict[str, Any]
pytestmark = [pytest.mark.cloud, pytest.mark.api_server]

DRIVER = calico.DRIVER
KINDS = {
    "ippools": "IPPool",
    "bgpconfigurations": "BGPConfiguration",
    "bgppeers": "BGPPeer",
    "felixconfigurations": "FelixConfiguration",
    "blockaffinities": "BlockAffinity",
    "ipamblocks": "IPAMBlock",
    "ipamhandles": "IPAMHandle",
}
GROUP = "crd.projectcalico.org"
BASE = [manifests.daemonset(), manifests.config(), manifests.pool(ipip="CrossSubnet"), manifests.felix()]
MESH = [*BASE, manifests.bgp(mesh=True)]
SELECTED = [
    *BASE,
    manifests.bgp(mesh=False),
    manifests.peer("to-reflectors", nodeSelector="all()", peerSelector="has(route-reflector)"),
]
# m1 is the reflector of these.
EXPLICIT = [
    *BASE,
    manifests.bgp(mesh=False),
    manifests.peer("w1-m1", node="w1", peerIP="10.0.0.1", asNumber=64512),
    manifests.peer("m1-w1", node="m1", peerIP="10.0.0.21", asNumber=64512),
]


def host(name: str, number: int, **variables: Any) -> Host:
    return Host(name=name, connection=Connection(address=f"10.0.0.{number}"), variables=variables)


N1, N2 = host("n1", 31), host("n2", 32)


@pytest.fixture(scope="module")
def api(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    with running(tmp_path_factory.mktemp("calico")) as server:
        kube = Kube.connect(server.kubeconfig)
        kube.create([definition(plural, kind) for plural, kind in KINDS.items()])
        for plural in KINDS:
            retry(SystemClock(), partial(names, kube, plural), when=lambda _: True, seconds=30)
        yield server


@pytest.fixture
def kube(api: ApiServer) -> Iterator[Kube]:
    """An API without an object of Calico's, and with a master and a worker."""
    kube = Kube.connect(api.kubeconfig)
    kube.create([node("m1", 1), node("w1", 21)])
    yield kube
    for plural in KINDS:
        kube.delete(Resource(GROUP, plural), names(kube, plural), wait=True)
    kube.delete(resources.NODES, [each.name for each in nodes(kube)], wait=True)
    kube.delete(resources.DAEMON_SETS, ["calico-node"], namespace="kube-system")
    kube.delete(resources.CONFIG_MAPS, ["calico-config"], namespace="kube-system")


def definition(plural: str, kind: str) -> JsonObject:
    """Return a CustomResourceDefinition that takes every field, as the API keeps them."""
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"plural": plural, "singular": kind.lower(), "kind": kind, "listKind": f"{kind}List"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{GROUP}"},
        "spec": {"group": GROUP, "scope": "Cluster", "names": names, "versions": [version]},
    }


def node(name: str, number: int, *, reflector: bool = False, ready: bool = True) -> JsonObject:
    annotations = {ADDRESS: f"10.0.0.{number}/24"}
    labels = {"kubernetes.io/hostname": name}
    if reflector:
        annotations[CLUSTER_ID] = "244.0.0.1"
        labels["route-reflector"] = "true"
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "annotations": annotations, "labels": labels},
        "status": {"conditions": [{"type": "Ready", "status": "True" if ready else "Unknown"}]},
    }


def clients(kube: Kube) -> CniClients:
    known: Cluster = cluster()
    return CniClients(known, kube, cast("Any", None), cast("Any", None))


def read(kube: Kube) -> Calico:
    network: Network = DRIVER.read(clients(kube))
    assert isinstance(network, Calico)
    return network


def names(kube: Kube, plural: str) -> set[str]:
    return {each["metadata"]["name"] for each in kube.get(Resource(GROUP, plural))}


def peers(kube: Kube) -> set[tuple[str, str]]:
    """Return the BGPPeers of single nodes: whose they are, and to which address."""
    found = [each["spec"] for each in kube.get(Resource(GROUP, "bgppeers"))]
    return {(spec["node"], spec["peerIP"]) for spec in found if "peerIP" in spec}


def reflector_marks(kube: Kube, name: str) -> tuple[str, str]:
    meta = kube.get(resources.NODES, [name])[0]["metadata"]
    return meta.get("annotations", {}).get(CLUSTER_ID, ""), meta.get("labels", {}).get("route-reflector", "")


def violations(kube: Kube, joining: Host) -> list[str]:
    return [each.message for each in DRIVER.violations(read(kube), joining, facts(), ()) if each.kind == "unmet"]


def test_in_a_mesh_a_join_creates_nothing_and_a_removal_deletes_the_nodes_blocks(kube: Kube) -> None:
    kube.create(MESH)
    kube.create([node("n1", 31)])
    assert read(kube).description.endswith("BGP full mesh, AS 64512, IP-in-IP across subnets, pool 10.244.0.0/16")
    assert (violations(kube, N1), DRIVER.join(clients(kube), [N1]), peers(kube)) == ([], {}, set())
    kube.create([*manifests.block("n1", "10.244.5.0/26", "n1", "n1"), *manifests.block("w1", "10.244.6.0/26", "w1")])
    kube.delete(resources.NODES, ["n1"])
    assert DRIVER.leave(clients(kube), [N1]) == {}
    assert names(kube, "ipamblocks") == {"10-244-6-0-26"}
    assert names(kube, "blockaffinities") == {"w1-10-244-6-0-26"}
    assert names(kube, "ipamhandles") == {"k8s-pod-network.0w1"}
    # Said twice.
    assert DRIVER.leave(clients(kube), [N1]) == {}


@pytest.mark.parametrize(
    ("pool", "way"),
    [
        pytest.param(
            manifests.pool(ipip="Always"),
            "BGP full mesh, AS 64512, IP-in-IP, pool 10.244.0.0/16",
        ),
        (manifests.pool(vxlan="CrossSubnet"), "BGP full mesh, AS 64512, VXLAN across subnets, pool 10.244.0.0/16"),
        pytest.param(manifests.pool(), "BGP full mesh, AS 64512, pool 10.244.0.0/16"),
    ],
)
def test_each_tunnel_is_read_joined_and_left(kube: Kube, pool: JsonObject, way: str) -> None:
    kube.create([manifests.daemonset(), manifests.config(), pool, node("n1", 31)])
    assert read(kube).description.endswith(way)
    assert DRIVER.join(clients(kube), [N1]) == {}
    kube.create(manifests.block("n1", "10.244.5.0/26", "n1"))
    kube.delete(resources.NODES, ["n1"])
    assert DRIVER.leave(clients(kube), [N1]) == {}
    assert names(kube, "ipamblocks") | names(kube, "blockaffinities") | names(kube, "bgppeers") == set()


def test_vxlan_without_bgp_has_no_peers(kube: Kube) -> None:
    kube.create([manifests.daemonset(), manifests.config("vxlan"), manifests.pool(vxlan="Always"), node("n1", 31)])
    network = read(kube)
    assert network.description.endswith("datastore kubernetes: VXLAN, pool 10.244.0.0/16")
    assert (network.needs.ports, DRIVER.join(clients(kube), [N1]), violations(kube, N1)) == ({}, {}, [])


def test_policy_only_needs_no_objects(kube: Kube) -> None:
    kube.create([manifests.daemonset(), manifests.config("none"), node("n1", 31)])
    assert read(kube).description.endswith("policy only, on top of another network")
    assert (DRIVER.join(clients(kube), [N1]), DRIVER.leave(clients(kube), [N1])) == ({}, {})


def test_a_client_of_selected_reflectors_needs_no_peer_of_its_own(kube: Kube) -> None:
    kube.create(SELECTED)
    kube.annotate(["m1"], {CLUSTER_ID: "244.0.0.1"})
    kube.label(["m1"], {"route-reflector": "true"})
    kube.create([node("n1", 31)])
    assert (violations(kube, N1), DRIVER.join(clients(kube), [N1]), peers(kube)) == ([], {}, set())
    assert read(kube).reflectors == ("m1",)
    assert "m1 is the last route reflector" in DRIVER.may_leave(read(kube), ["m1"], nodes(kube))
    assert DRIVER.may_leave(read(kube), ["w1"], nodes(kube)) == ""


def test_a_reflector_may_be_removed_after_a_new_one_has_joined(kube: Kube) -> None:
    kube.create([*SELECTED, node("r1", 2, reflector=True), node("n1", 31)])
    joining = host("n1", 31, cni_reflector=True)
    assert violations(kube, joining) == []
    DRIVER.join(clients(kube), [joining])
    assert reflector_marks(kube, "n1") == ("244.0.0.1", "true")
    assert set(read(kube).reflectors or ()) == {"n1", "r1"}
    assert DRIVER.may_leave(read(kube), ["r1"], nodes(kube)) == ""
    DRIVER.join(clients(kube), [joining])
    kube.delete(resources.NODES, ["n1"])
    assert DRIVER.leave(clients(kube), [joining]) == {}
    assert read(kube).reflectors == ("r1",)


def test_a_reflector_that_is_not_ready_does_not_count(kube: Kube) -> None:
    kube.create([*SELECTED, node("r1", 2, reflector=True), node("r2", 3, reflector=True, ready=False)])
    assert "r1 is the last route reflector" in DRIVER.may_leave(read(kube), ["r1"], nodes(kube))


def test_a_node_without_a_bgp_peer_is_refused(kube: Kube) -> None:
    kube.create(SELECTED)
    assert "no BGPPeer selects this node" in violations(kube, N1)[0]


def test_where_each_node_has_its_own_peers_the_new_one_gets_them_both_ways(kube: Kube) -> None:
    kube.create([*EXPLICIT, node("n1", 31), node("n2", 32)])
    kube.annotate(["m1"], {CLUSTER_ID: "244.0.0.1"})
    before = peers(kube)
    assert DRIVER.join(clients(kube), [N1, N2]) == {}
    both = {("n1", "10.0.0.1"), ("m1", "10.0.0.31"), ("n2", "10.0.0.1"), ("m1", "10.0.0.32")}
    assert peers(kube) == before | both
    # Said again, after a crash between the two.
    kube.delete(Resource(GROUP, "bgppeers"), ["scaler-m1-10-0-0-31"])
    DRIVER.join(clients(kube), [N1, N2])
    assert peers(kube) == before | both


def test_a_rollback_deletes_only_the_peers_of_its_node(kube: Kube) -> None:
    kube.create([*EXPLICIT, node("n1", 31), node("n2", 32)])
    kube.annotate(["m1"], {CLUSTER_ID: "244.0.0.1"})
    DRIVER.join(clients(kube), [N1, N2])
    DRIVER.unjoin(clients(kube), N1)
    assert {pair for pair in peers(kube) if "10.0.0.31" in pair or "n1" in pair} == set()
    assert ("n2", "10.0.0.1") in peers(kube)


def test_a_removal_also_deletes_peers_that_scaler_did_not_create(kube: Kube) -> None:
    kube.create(EXPLICIT)
    kube.delete(resources.NODES, ["w1"])
    assert DRIVER.leave(clients(kube), [host("w1", 21)]) == {}
    assert peers(kube) == set()


def test_a_block_that_another_node_uses_stays_and_is_reported(kube: Kube) -> None:
    kube.create([*MESH, *manifests.block("n1", "10.244.5.0/26", "n1", "w1")])
    assert DRIVER.leave(clients(kube), [N1]) == {"n1": naming("10.244.5.0/26", "w1")}
    assert names(kube, "ipamblocks") == {"10-244-5-0-26"}


def test_a_block_that_changed_after_it_was_read_stays(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    kube.create([*MESH, *manifests.block("n1", "10.244.5.0/26", "n1")])
    delete, blocks = kube.delete, Resource(GROUP, "ipamblocks")

    def delete_late(resource: Resource, *more: Any, **options: Any) -> None:
        if resource == blocks:
            kube.patch(blocks, "10-244-5-0-26", {"spec": {"affinity": "host:w1"}})
        delete(resource, *more, **options)

    monkeypatch.setattr(kube, "delete", delete_late)
    assert "changed meanwhile" in DRIVER.leave(clients(kube), [N1])["n1"].message
    assert kube.get(blocks)[0]["spec"]["affinity"] == "host:w1"
