"""Pools and policies of a site in Calico: what keeps a new node's pods from an address, or from talking, is named."""

from __future__ import annotations

from typing import Any

import pytest

from scaler.model.inventory import Connection, Host
from scaler.network.cni import calico
from scaler.network.cni.calico.objects import ApiDatastore
from scaler.network.cni.calico.site import denying_policies
from tests.fakes.networks import ObjectsApi, clients
from tests.messages import naming
from tests.unit import calico as manifests
from tests.unit.examples import facts

JsonObject = dict[str, Any]
DRIVER = calico.DRIVER
N1 = Host(name="n1", connection=Connection(address="192.0.2.31"))
SMALL = "10.244.0.0/25"


def read(*objects: JsonObject) -> Any:
    known = clients(ObjectsApi([manifests.daemonset(), manifests.config(), *objects]))
    return DRIVER.examine(known, DRIVER.read(known))


def violations(*objects: JsonObject) -> list[str]:
    return [each.message for each in DRIVER.violations(read(*objects), N1, facts(), ())]


def test_a_node_that_no_pool_selects_is_refused_with_the_pools() -> None:
    racked = manifests.pool(nodeSelector="rack == 'a'")
    assert violations(racked) == [naming("IPPool", "10.244.0.0/16", "rack == 'a'")]
    assert violations(racked, manifests.pool("10.9.0.0/16", nodeSelector="kubernetes.io/hostname == 'n1'")) == []


def test_a_pool_without_automatic_assignment_to_pods_does_not_count() -> None:
    for more in ({"allowedUses": ["LoadBalancer"]}, {"assignmentMode": "Manual"}):
        racked = manifests.pool(nodeSelector="rack == 'a'")
        assert len(violations(racked, manifests.pool("10.9.0.0/16", **more))) == 1


@pytest.mark.parametrize(
    ("blocks", "strict", "full"),
    [
        (["10.244.0.0/26"], True, False),
        (["10.244.0.0/26", "10.244.0.64/26"], True, True),
        # A node without a block of its own borrows from others.
        (["10.244.0.0/26", "10.244.0.64/26"], False, False),
    ],
)
def test_a_pool_without_a_block_is_full_where_addresses_are_not_borrowed(
    blocks: list[str], *, strict: bool, full: bool
) -> None:
    config = manifests.custom_object("IPAMConfig", "default", {"strictAffinity": strict, "autoAllocateBlocks": True})
    taken = [each for at, cidr in enumerate(blocks) for each in manifests.block(f"w{at}", cidr, f"w{at}")]
    messages = violations(manifests.pool(SMALL), config, *taken)
    assert messages == ([naming("IPPool", SMALL, "no address")] if full else [])


def policy(**spec: Any) -> JsonObject:
    return manifests.custom_object("GlobalNetworkPolicy", "default.site", {"types": ["Ingress", "Egress"], **spec})


DENY = {"action": "Deny", "source": {}, "destination": {}}


@pytest.mark.parametrize(
    ("spec", "named"),
    [
        # Of these a NetworkPolicy comes first, by which a verification's pods may talk.
        ({"selector": "all()"}, False),
        ({"selector": "all()", "ingress": [DENY], "egress": [DENY]}, False),
        ({"selector": "all()", "order": 10, "ingress": [DENY]}, True),
        ({"tier": "security", "order": 2000, "egress": [DENY]}, True),
        ({"order": 10, "egress": [{"action": "Deny", "protocol": "UDP"}]}, False),
        ({"order": 10, "egress": [DENY], "selector": "app == 'web'"}, False),
        ({"order": 10, "egress": [DENY], "namespaceSelector": "app != 'scaler-verify'"}, False),
        ({"order": 10, "egress": [DENY], "namespaceSelector": "global()"}, False),
    ],
)
def test_a_policy_that_denies_before_any_other_allows_is_named(spec: JsonObject, *, named: bool) -> None:
    messages = read(manifests.pool(), policy(**spec)).refusals
    assert [each.partition(" denies")[0] for each in messages] == (
        ["GlobalNetworkPolicy default.site"] if named else []
    )


def test_a_policy_that_leaves_out_the_labels_of_the_test_namespace_is_not_named() -> None:
    objects = ApiDatastore(
        clients(ObjectsApi([policy(order=10, egress=[DENY], namespaceSelector="team != 'ops'")])).kube
    )
    assert (denying_policies(objects, {}, {}), denying_policies(objects, {}, {"team": "ops"})) == (
        ("default.site",),
        (),
    )
