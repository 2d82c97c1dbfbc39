"""Choose the peers for a node's network checks: Ready nodes whose kubelet answers the API servers."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube as api
from scaler.clients.kube import ForbiddenError, KubeError, NoAnswerError, NotFoundError, resources
from scaler.clients.parallel import run_each
from scaler.clients.timeouts import limit_text
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.state import Node
from scaler.pki.approval import waiting

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.clients.kube import Kube
    from scaler.model.inventory import Host

PEERS = 3
# The number of further nodes to try if none of the first PEERS nodes is usable.
_FALLBACK_PEERS = 30
PROBE_SECONDS = 5
_PROBLEMS = {"MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable"}


class Peers(NamedTuple):
    """The chosen peers; ``faulty`` has a finding for each node whose kubelet does not answer.

    The ``spare`` nodes are tried if the chosen peers run no test pod, or have a faulty network.
    """

    names: list[str]
    faulty: dict[str, Finding]
    spare: list[str]


def candidates(kube: Kube, names: Sequence[str], least_preferred: Sequence[str]) -> list[Node]:
    """Return the Nodes from which to choose peers for the nodes ``names``.

    In a large cluster, read only the first Nodes by name and a few of the nodes in ``least_preferred``. If too few of
    the first Nodes are Ready and schedulable, read on until there are enough.
    """
    others, limit = {*names, *least_preferred}, len(names) + len(least_preferred) + PEERS + _FALLBACK_PEERS
    first = [Node.model_validate(each) for each in kube.get(resources.NODES, limit=limit)]
    if len(first) < limit:
        return first
    found = {node.name: node for node in first}

    def complete(suitable: Callable[[Node], bool], fields: str = "") -> None:
        lacking = _FALLBACK_PEERS // 2 - sum(node.name not in others and suitable(node) for node in found.values())
        unread = (node for node in kube.scan(resources.NODES, Node, fields=fields) if node.name not in found)
        more = islice((node for node in unread if node.name not in others and suitable(node)), max(lacking, 0))
        found.update({node.name: node for node in more})

    complete(lambda node: node.ready and not node.spec.unschedulable, "spec.unschedulable!=true")
    complete(lambda node: node.ready)
    missing = set(least_preferred) - found.keys()
    return [*found.values(), *(api.nodes(kube, sorted(missing)[:PEERS]) if missing else [])]


def choose_peers(
    kube: Kube,
    names: Sequence[str],
    existing: Iterable[Node],
    least_preferred: Iterable[str],
    hosts: Mapping[str, Host],
) -> Peers:
    """Choose up to three peers for ``names``; prefer healthy, schedulable nodes outside ``least_preferred``.

    Several peers are chosen, since a node may be down while it is still reported as Ready. ``hosts`` are the
    inventory's hosts, if there are any; they serve to validate a faulty kubelet's pending certificate request.
    """
    old, deferred = [node for node in existing if node.name not in names and node.ready], set(least_preferred)
    old.sort(key=lambda node: (_has_problem(node), node.spec.unschedulable, node.name in deferred, node.name))
    ordered = [node.name for node in old]
    usable, faulty = list[str](), dict[str, str]()
    for batch in (ordered[:PEERS], ordered[PEERS : PEERS + _FALLBACK_PEERS]):
        if batch and not usable:
            errors = run_each(batch, kube.within(PROBE_SECONDS).probe_kubelet)
            # Forbidden and NotFound are no faults: not every kubeconfig may access kubelets, and not every node has a
            # kubelet.
            faulty |= {
                name: kubelet_fault(error)
                for name, error in errors.items()
                if error and not isinstance(error, ForbiddenError | NotFoundError)
            }
            usable = [name for name in batch if name not in faulty][:PEERS]
    rest = [name for name in ordered if name not in usable and name not in faulty]
    # The deferred nodes, usually masters, are the first spares: they still have room when all workers are full.
    spare = list(dict.fromkeys([*[name for name in rest if name in deferred][:PEERS], *rest]))[:_FALLBACK_PEERS]
    return Peers(usable, _explain_faults(kube, faulty, old, hosts), spare)


def unusable_peers(reason_by_node: Mapping[str, str]) -> list[Finding]:
    """Return a note for each node that ran no test pod, so that others took its place."""
    return [
        Finding.note("peer-unusable", f"it cannot take part in the tests: {why}", subject=name)
        for name, why in reason_by_node.items()
    ]


def kubelet_fault(error: ScalerError) -> str:
    """Return why a kubelet failed a probe of ``PROBE_SECONDS``."""
    if isinstance(error, NoAnswerError):
        # The request timed out because the API server was waiting for the kubelet.
        return f"timed out after {limit_text(PROBE_SECONDS)}; the host may be down"
    return error.detail if isinstance(error, KubeError) else error.message


def _has_problem(node: Node) -> bool:
    return any(each.type in _PROBLEMS and each.status == "True" for each in node.status.conditions)


def _explain_faults(
    kube: Kube, faulty: dict[str, str], nodes: Sequence[Node], hosts: Mapping[str, Host]
) -> dict[str, Finding]:
    if not faulty:
        return {}
    try:
        requests = {
            name: each.request for name, each in waiting(api.csrs(kube), nodes, hosts).items() if not each.refusal
        }
    except ScalerError:
        requests = {}
    return {name: _describe_fault(name, why, requests.get(name, "")) for name, why in faulty.items()}


def _describe_fault(name: str, why: str, request: str) -> Finding:
    message = f"kubectl exec and logs fail on this node, its kubelet does not answer the API servers: {why}"
    fix = f"see journalctl -u kubelet on {name}"
    if request:
        fix = f"its request for a serving certificate waits: scaler kubectl -- certificate approve {request}"
    return Finding.action("kubelet-unreachable", message, fix=fix, subject=name)
