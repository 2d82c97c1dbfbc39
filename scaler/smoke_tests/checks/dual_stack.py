"""Check the second IP family of a dual-stack cluster, usually IPv6; all other checks use the first one."""

from __future__ import annotations

from scaler.smoke_tests.checks import (
    NO_OTHER_NODE,
    Absent,
    ApiCheck,
    CheckContext,
    CheckTarget,
    Peer,
    ShellCheck,
    each_peer,
    fetch,
)

_ONE_FAMILY = Absent("the test pods do not have addresses of both IP families")


def _address(context: CheckContext) -> str | Absent:
    own = context.target.own
    if own.second_ip:
        return ""
    peer = next((each for each in context.target.peers if each.second_ip), None)
    if peer is None:
        return _ONE_FAMILY
    return (
        f"the pod on {own.name} has only the address {own.pod_ip}, "
        f"and the pod on {peer.name} has {peer.pod_ip} and {peer.second_ip}"
    )


def _fetch_from(node: Peer) -> str:
    return fetch(node.second_ip, f"the pod on {node.name} at {node.second_ip}")


def _why_untestable(target: CheckTarget) -> Absent | None:
    """Return why connections between nodes cannot be tested in the second IP family; None if they can."""
    if not all(each.second_ip for each in (target.own, *target.peers)):
        return _ONE_FAMILY
    return None if target.peers else NO_OTHER_NODE


def _service(target: CheckTarget) -> str | Absent:
    if not (address := target.second_service_ip):
        return Absent("Services of this cluster have one IP family")
    return fetch(address, f"the Service at {address}") if target.own.second_ip else _ONE_FAMILY


# The pod on this node has an address of each IP family, if a peer's pod has both.
ADDRESS = ApiCheck("dual-stack-address", "dual-stack", _address, full=False)
# A pod on a peer reaches the second address of the pod on this node.
REACHED = ShellCheck(
    "dual-stack-reached", "peer", lambda t: _why_untestable(t) or _fetch_from(t.own), "dual-stack", full=False
)
# The pod on this node reaches the second address of a pod on a peer.
REACHES = ShellCheck(
    "dual-stack-reaches", "node", lambda t: _why_untestable(t) or each_peer(t, _fetch_from), "dual-stack", full=False
)
# A Service answers at its second ClusterIP.
SERVICE = ShellCheck("dual-stack-service", "node", _service, "dual-stack", full=False)

CHECKS = (ADDRESS, REACHED, REACHES, SERVICE)
