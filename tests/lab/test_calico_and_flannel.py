"""Nodes come, leave and come back on the networks that most clusters run, with the projects' own daemons."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from tests.lab.conftest import keep_labs, running_cluster
from tests.lab.networks import LEFT, verified

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.rotating("networked")]

NETWORKS = {
    # n2 is in the other subnet, so one of the nodes is reached through a tunnel, the others are not.
    "calico-vxlan": ("--subnets", "2"),
    "calico-bgp": (),
    "calico-reflectors": (),
    "calico-policy": (),
    "flannel": ("--subnets", "2"),
    "flannel-host-gw": ("--subnets", "2"),
}

# What a site may have set up: no pod talks unless a policy allows it, and no node borrows addresses of another.
SITE = """
apiVersion: crd.projectcalico.org/v1
kind: GlobalNetworkPolicy
metadata: {name: default.deny-by-default}
spec: {namespaceSelector: "projectcalico.org/name != 'kube-system'", types: [Ingress, Egress]}
---
apiVersion: crd.projectcalico.org/v1
kind: IPAMConfig
metadata: {name: default}
spec: {strictAffinity: true, autoAllocateBlocks: true}
"""


@pytest.fixture(scope="module", params=NETWORKS)
def networked(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster with one master and the network, brought by init."""
    network = request.param
    up = ("--workers", "3", "--loadbalancers", "0", "--network", network, *NETWORKS[network])
    with running_cluster(network, tmp_path_factory.mktemp("state"), keep=keep_labs(), up=up) as cluster:
        yield cluster


def left(cluster: Cluster, name: str) -> list[str]:
    return cluster.hosts[name].exec(["sh", "-c", LEFT], check=False).out.splitlines()


def test_a_host_that_left_is_as_it_was_and_joins_again(networked: Cluster) -> None:
    far = "n3" if networked.where.name == "flannel-host-gw" else "n2"
    before = left(networked, far)
    code, envelope = networked.add("n1", far)
    assert (code, envelope["data"]["added"]) == (0, ["n1", far]), envelope
    outcomes = verified(networked, "n1", far)
    assert outcomes["dns-service"] == "passed"
    has_policies = networked.where.name.startswith("calico")
    assert outcomes["network-policy"] == ("passed" if has_policies else "not there")
    if has_policies:
        networked.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=SITE)
    code, envelope = networked.change("remove-node", far)
    assert code == 0, envelope
    assert left(networked, far) == before
    code, envelope = networked.add(far)
    assert (code, envelope["data"]["added"]) == (0, [far]), envelope


def test_what_the_site_or_the_network_forbids_is_refused_before_anything_changes(networked: Cluster) -> None:
    name = networked.where.name
    refused = {"flannel-host-gw": _with_a_host_behind_a_router, "calico-reflectors": _with_the_last_reflector}
    refuse = refused.get(name, _with_a_pool_for_others if name in {"calico-vxlan", "calico-bgp"} else None)
    if refuse is None:
        pytest.skip(f"nothing of {name} forbids a node")
    refuse(networked)


def _with_a_host_behind_a_router(cluster: Cluster) -> None:
    code, envelope = cluster.add("n2")
    assert code == 4, envelope
    assert "10.213" in envelope["error"]["message"]


def _with_the_last_reflector(cluster: Cluster) -> None:
    marks = {"annotate": "projectcalico.org/RouteReflectorClusterID", "label": "route-reflector"}
    was = {verb: _mark(cluster.nodes()["m1"]["metadata"], verb, mark) for verb, mark in marks.items()}
    for verb, mark in marks.items():
        cluster.kubectl(verb, "node", "m1", f"{mark}-")
    try:
        code, envelope = cluster.change("remove-node", "n1")
    finally:
        for verb, mark in marks.items():
            cluster.kubectl(verb, "node", "m1", f"{mark}={was[verb]}")
    assert code == 5, envelope
    assert "n1 is the last route reflector" in envelope["error"]["message"]


def _mark(metadata: dict[str, dict[str, str]], verb: str, name: str) -> str:
    return metadata["annotations" if verb == "annotate" else "labels"][name]


def _with_a_pool_for_others(cluster: Cluster) -> None:
    def select(nodes: str) -> None:
        spec = json.dumps({"spec": {"nodeSelector": nodes}})
        cluster.kubectl("patch", "ippools.crd.projectcalico.org", "default-ipv4-ippool", "--type=merge", "-p", spec)

    select("rack == 'a'")
    try:
        code, envelope = cluster.add("n3")
    finally:
        select("all()")
    assert code == 4, envelope
    assert "no IPPool selects this node" in envelope["error"]["message"]
