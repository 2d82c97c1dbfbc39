"""Choose the other nodes to verify a node with: they are Ready, and their kubelet answers the API servers."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import ScalerError
from scaler.gateways import kube as api
from scaler.gateways.parallel import Threads
from scaler.pki.approval import waiting

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Host
    from scaler.model.state import Node

PEERS = 3
# These are only tried if none of the first ones is usable.
_MORE = 30
_SECONDS = 5
# Not every kubeconfig has access to kubelets, and not every node has a kubelet.
_NO_ANSWER = ("(Forbidden)", "(NotFound)")


class Peers(NamedTuple):
    """The names of usable nodes, and those that are not, each with the reason and the next step."""

    names: list[str]
    faulty: dict[str, str]


def peers_of(
    kube: Kube, names: Sequence[str], there: Iterable[Node], last: Iterable[str], hosts: Mapping[str, Host]
) -> Peers:
    """Return up to three existing nodes, those in ``last`` after the others.

    There are several, since one of them may be down before the cluster notices it. ``hosts`` are those of the
    inventory, if it has any.
    """
    old, behind = [node for node in there if node.name not in names and node.ready], set(last)
    old.sort(key=lambda node: (node.spec.unschedulable, node.name in behind, node.name))
    ordered = [node.name for node in old]
    usable, silent = list[str](), dict[str, str]()
    for batch in (ordered[:PEERS], ordered[PEERS : PEERS + _MORE]):
        if batch and not usable:
            with Threads(len(batch)) as pool:
                result = dict(zip(batch, pool.map(partial(_kubelet_error, kube), batch), strict=True))
            usable = [name for name, why in result.items() if not why][:PEERS]
            silent |= {name: why for name, why in result.items() if why}
    return Peers(usable, _explained(kube, silent, old, hosts))


def _kubelet_error(kube: Kube, name: str) -> str:
    """Return why the API servers get no response from a kubelet; kubectl exec and logs use the same connection."""
    path, limit = f"/api/v1/nodes/{name}/proxy/healthz", f"--request-timeout={_SECONDS}s"
    try:
        kube.call(["get", "--raw", path, limit], timeout=_SECONDS + 1)
    except ScalerError as e:
        return "" if any(sign in e.message for sign in _NO_ANSWER) else e.message
    return ""


def _explained(kube: Kube, silent: dict[str, str], nodes: Sequence[Node], hosts: Mapping[str, Host]) -> dict[str, str]:
    if not silent:
        return {}
    try:
        requests = {
            name: each.request for name, each in waiting(api.csrs(kube), nodes, hosts).items() if not each.refusal
        }
    except ScalerError:
        requests = {}
    return {name: _sentence(name, why, requests.get(name, "")) for name, why in silent.items()}


def _sentence(name: str, why: str, request: str) -> str:
    text = f"kubectl exec and logs fail on node {name}, its kubelet does not answer the API servers: {why}"
    if request:
        return f"{text}; its request for a serving certificate waits: scaler kubectl -- certificate approve {request}"
    return f"{text}; see journalctl -u kubelet on {name}"
