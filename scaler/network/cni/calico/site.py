"""Find settings of a site in Calico with which a new node's pods get no address, or cannot communicate."""

from __future__ import annotations

from collections import Counter
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.model.pods import VERIFICATION
from scaler.model.state import ApiObject
from scaler.network.cni.calico.objects import spec_of
from scaler.network.cni.calico.selector import SelectorError, matches

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.network.cni.calico.objects import Datastore, IpPool

# The order that Calico gives to a Kubernetes NetworkPolicy among its own policies.
_KUBERNETES_ORDER = 1000


class GlobalPolicy(ApiObject):
    """spec of a GlobalNetworkPolicy."""

    tier: str = "default"
    order: float = float("inf")
    selector: str = ""
    namespaces: str = Field(default="", alias="namespaceSelector")
    ingress: tuple[dict[str, object], ...] = ()
    egress: tuple[dict[str, object], ...] = ()


def full_pools(objects: Datastore, pools: Sequence[IpPool]) -> tuple[str, ...]:
    """Return the CIDRs of the pools from which a new node gets no address.

    A node takes whole blocks. Without a free one it borrows single addresses, unless strictAffinity forbids that.
    """
    taken: Counter[str] = Counter()
    networks = {pool.cidr: ip_network(pool.cidr) for pool in pools}
    for each in objects.list_objects("blockaffinities"):
        taken.update(_containing_pools(each["spec"]["cidr"], networks))
    blocks = {pool.cidr: 1 << max(pool.block_size - networks[pool.cidr].prefixlen, 0) for pool in pools}
    without = {cidr for cidr, count in blocks.items() if taken[cidr] >= count}
    if not without:
        return ()
    strict = any(spec_of(each).get("strictAffinity") for each in objects.list_objects("ipamconfigs"))
    free = set[str]()
    for each in [] if strict else objects.list_objects("ipamblocks"):
        if each["spec"].get("unallocated"):
            free.update(_containing_pools(each["spec"]["cidr"], networks))
    return tuple(sorted(without - free))


def _containing_pools(block: str, networks: Mapping[str, IPv4Network | IPv6Network]) -> list[str]:
    """Return the pools that contain ``block``."""
    return [cidr for cidr, network in networks.items() if ip_network(block).network_address in network]


def denying_policies(
    objects: Datastore, labels: Mapping[str, str], namespace_labels: Mapping[str, str]
) -> tuple[str, ...]:
    """Return the GlobalNetworkPolicies that deny all traffic of test pods with these labels, whatever others allow."""
    return tuple(
        each["metadata"]["name"]
        for each in objects.list_objects("globalnetworkpolicies")
        if _denies(GlobalPolicy.model_validate(spec_of(each)), labels, namespace_labels)
    )


def _denies(policy: GlobalPolicy, labels: Mapping[str, str], namespace_labels: Mapping[str, str]) -> bool:
    """Return whether ``policy`` denies all ingress or egress of the smoke test's pods before others can allow it."""
    comes_first = policy.tier != "default" or policy.order < _KUBERNETES_ORDER
    # global() selects only objects without a namespace.
    if "global()" in policy.namespaces or not comes_first:
        return False
    pod = {**labels, **VERIFICATION, "projectcalico.org/orchestrator": "k8s"}
    try:
        chosen = matches(policy.selector, pod) and matches(policy.namespaces, namespace_labels)
    except SelectorError:  # what newer versions add
        return False
    first = [rules[0] for rules in (policy.ingress, policy.egress) if rules]
    # calicoctl writes fields that do not limit a rule as empty.
    everything = [{name: value for name, value in rule.items() if value} == {"action": "Deny"} for rule in first]
    return chosen and any(everything)
