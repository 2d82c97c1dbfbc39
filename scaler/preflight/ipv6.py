"""Check that a host of a dual-stack cluster has IPv6."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.endpoints import first_ipv6, routable_ipv6
from scaler.model.findings import Finding, FindingKind
from scaler.preflight import Check, NewHost, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check_ipv6(subject: NewHost) -> Iterator[Finding]:
    """Check that a host of a dual-stack cluster has an IPv6 address; it is refused only if its files need that."""
    host, facts, model = subject.host, subject.facts, subject.model
    dual_stack = subject.cluster.settings.dual_stack
    required = model.uses("node_ip6") if model else dual_stack and subject.gets_own_files
    if not (required or dual_stack or any(node.internal_ip6 for node in subject.state.nodes)):
        return
    link = facts.link_of(host.address)
    if not first_ipv6(facts.addresses):
        fault = "IPv6 is disabled"
        remedy = "remove disable_ipv6 from the sysctls and ipv6.disable from the kernel's command line, and reboot"
    elif host.node_ip6 and host.node_ip6 not in facts.addresses:
        fault, remedy = f"its node_ip6 {host.node_ip6} is not on the host", "correct node_ip6 in the inventory"
    elif not (host.node_ip6 or routable_ipv6(link.addresses if link else facts.addresses)):
        fault = f"{link.name if link else 'the host'} has no IPv6 address that other nodes can reach"
        remedy = "add one, or set node_ip6 in the inventory to the address of another interface"
    else:
        return
    yield Finding(
        unmet_unless(not required, FindingKind.action),
        "ipv6-missing",
        f"the cluster is dual-stack, and {fault}",
        remedy,
    )


CHECKS = [Check("ipv6", _check_ipv6, of_nodes=True)]
