"""Predict what a rolling reboot or upgrade does to the workloads, batch by batch."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import pods
from scaler.clients.kube.released_pods import with_denials
from scaler.drain.check import read_workload
from scaler.drain.forecast import batches as drain_batches
from scaler.drain.forecast import surge
from scaler.drain.forecast.annotations import loses_empty_dirs
from scaler.drain.forecast.forecast import Forecast, forecast
from scaler.drain.forecast.node_data import empty_dir_losses
from scaler.drain.forecast.obstacles import Cause
from scaler.drain.last_endpoints import EndpointReader, with_lost_endpoints
from scaler.drain.node_agents import DaemonRole
from scaler.drain.steps import evicted, replacements
from scaler.drain.traffic.exposure import Exposure
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.model import scheduling
from scaler.model.findings import Finding
from scaler.model.plans.plan import RecordedIdentity
from scaler.model.state import Condition
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from scaler.model.drain import Drain
    from scaler.model.plans.pods import Leaving
    from scaler.model.pods import Pod
    from scaler.model.state import ClusterState, Node
    from scaler.model.workload import Workload
    from scaler.session.session import Session

# The pods of a batch are first packed into this many other nodes, so that a batch costs the same in a large cluster.
_SAMPLE = 16


class RollingForecast(NamedTuple):
    """The ``batches`` of a rolling change, split where a workload needs that, and the forecast of all their drains."""

    batches: list[Sequence[str]]
    pods: list[Leaving]
    obstacles: list[Finding]
    warnings: list[Finding]


def predict_batches(  # noqa: PLR0913 - all but four are named
    session: Session,
    state: ClusterState,
    names: Sequence[str],
    drain: Drain,
    *,
    batching: Callable[[Sequence[str]], Sequence[Sequence[str]]],
    begun: Collection[str],
    drained: Collection[str],
    returning: Collection[str],
    stops: bool = False,
) -> RollingForecast:
    """Put the hosts ``names`` into batches with ``batching``, and predict the drains of the ``drained`` nodes.

    An earlier run has ``begun`` some nodes. The run waits for the pods that were evicted from the ``returning`` nodes.
    With ``stops``, the pods end too that a drain leaves on a node.
    """
    later_state = _in_service(state, begun)
    to_drain = [name for name in names if name in drained]
    total = RollingForecast([], [], [], [])
    if to_drain:
        own = read_workload(session, later_state, to_drain)
        batches = batching(_emptiest_first(names, own, fixed={*begun, *session.cluster.control_plane}))
        for batch, result in _forecasts(session, later_state, batches, own, drain, stops=stops):
            total.batches.append(batch)
            total.pods.extend(result.pods)
            total.obstacles.extend(result.obstacles)
            total.warnings.extend(result.warnings)
        if stops:
            _add_daemon_losses(total, session, own, drain)
    else:
        total.batches.extend(batching(names))
    still_down = _still_down(session, later_state, returning, total.pods)
    return total._replace(obstacles=[*still_down, *total.obstacles])


def _add_daemon_losses(total: RollingForecast, session: Session, own: Workload, drain: Drain) -> None:
    """Add the emptyDirs of the DaemonSets' pods that are deleted before their nodes stop.

    Without an option that accepts the loss, a pod is left to the shutdown, unless its clients would notice that.
    """
    exposure = cache(lambda: Exposure(session.kube))
    for pod in chain.from_iterable(own.pods.values()):
        if not pod.owner or pod.owner.kind != "DaemonSet" or pod.finished or not loses_empty_dirs(pod):
            continue
        losses = ", ".join(empty_dir_losses(pod).values())
        if not drain.may_lose_empty_dirs:
            if exposure().has_remote_clients(pod):
                total.obstacles.append(Cause.empty_dir.on(pod.spec.node, f"{pod.key} ({losses})"))
        elif exposure().role_of(pod) is not DaemonRole.network:
            message = f"the pod of {own.title_of(pod)} loses {losses}"
            total.warnings.append(Finding.impact("daemon-emptydir-lost", message, subject=pod.spec.node))


def _emptiest_first(names: Sequence[str], own: Workload, fixed: Collection[str]) -> list[str]:
    """Return ``names`` with the emptiest worker before the others: only the pods of the first node may move twice."""
    # A cordoned node takes no pods afterwards, and keeps its turn.
    schedulable = {name for name in own.pods if not own.by_name[name].spec.unschedulable}
    workers = [name for name in names if name in schedulable and name not in fixed]
    if not workers:
        return list(names)

    def count_evicted(name: str) -> int:
        return sum(pod.is_evicted_by_drain for pod in own.pods[name])

    emptiest = min(workers, key=count_evicted)
    ordered = [name for name in names if name != emptiest]
    ordered.insert(names.index(workers[0]), emptiest)
    return ordered


def node_identities(state: ClusterState, names: Collection[str]) -> dict[str, RecordedIdentity]:
    """Return the identity of each of the hosts ``names`` that has a Node."""
    identities = {}
    for name in names:
        if node := state.node(name):
            identities[name] = RecordedIdentity(uid=node.metadata.uid, machine_id=node.status.info.machine_id)
    return identities


def _in_service(state: ClusterState, begun: Collection[str]) -> ClusterState:
    """Return ``state`` as later batches find it: the nodes that an earlier run has ``begun`` are back."""

    def back(node: Node) -> Node:
        taints = tuple(taint for taint in node.spec.taints if not taint.key.startswith("node.kubernetes.io/"))
        cordoned = node.spec.unschedulable and LEAVING_ANNOTATION not in node.metadata.annotations
        spec = node.spec.model_copy(update={"unschedulable": cordoned, "taints": taints})
        status = node.status.model_copy(update={"conditions": (Condition(type="Ready"),)})
        return node.model_copy(update={"spec": spec, "status": status})

    return state.model_copy(update={"nodes": tuple(back(n) if n.name in begun else n for n in state.nodes)})


def _forecasts(
    session: Session,
    state: ClusterState,
    batches: Sequence[Sequence[str]],
    own: Workload,
    drain: Drain,
    *,
    stops: bool,
) -> Iterator[tuple[Sequence[str], Forecast]]:
    """Yield the batches, split where a workload needs that, each with its forecast; ``own`` has the drained nodes."""
    names = [name for batch in batches for name in batch if name in own.pods]
    own = with_denials(session.kube, own, surge.candidates(own, names, drain))
    endpoints = EndpointReader(session.kube)
    # The pods that cannot return to their node, by the node that they move to.
    moved: dict[str, list[Pod]] = {}

    @cache
    def sample() -> dict[str, Sequence[Pod]]:
        others = [node.name for node in state.nodes if node.takes_pods and node.name not in own.pods]
        read = pods.by_node(session.kube, (), others[: max(0, _SAMPLE - len(names))])
        return {**read, **{name: own.pods[name] for name in names[:_SAMPLE]}}

    everything = cache(lambda: own.pods if len(names) == len(state.nodes) else pods.by_node(session.kube, state.nodes))
    positions = {node.name: position for position, node in enumerate(own.nodes)}

    def with_only(node_pods: Mapping[str, Sequence[Pod]]) -> Workload:
        """Return the workload of these nodes alone; the others matter only if a pod does not fit."""
        nodes = [own.by_name[name] for name in sorted(node_pods, key=positions.__getitem__)]
        return replace(own, nodes=nodes, pods=node_pods, is_sample=len(nodes) < len(own.nodes))

    def predict(batch: Sequence[str]) -> Iterator[tuple[Sequence[str], Forecast]]:
        here = {name: [*own.pods[name], *moved.get(name, ())] for name in batch if name in own.pods}
        result = forecast(with_only(here), here, drain)
        for others in (sample, everything):
            result = result if result.fits else forecast(with_only({**others(), **here}), here, drain)
        lost = endpoints.lost_with(with_only(here), result.pods) if stops else []
        parts = drain_batches.for_reboot(batch, result.pods, lost)
        if len(parts) == 1:
            for pod in _moved_for_good(with_only(here), result.pods):
                moved.setdefault(pod.spec.node, []).append(pod)
            yield batch, with_lost_endpoints(result, lost, drain)
            return
        message = f"{host_list(batch)} are not drained together, since more pods of one workload would be down"
        warning = Finding.note("batch-split", message)
        for part in parts:
            yield from ((group, each._replace(warnings=(*each.warnings, warning))) for group, each in predict(part))

    for batch in batches:
        yield from predict(batch)


def _moved_for_good(workload: Workload, leaving: Sequence[Leaving]) -> Iterator[Pod]:
    """Yield the pods that their node does not accept again, as they run on the node with room for them."""
    room = {pod.key: pod.room_on for pod in leaving}
    for name, here in workload.pods.items():
        for pod in here:
            if room[pod.key] and scheduling.return_hint(pod, workload.by_name[name]):
                yield pod.model_copy(update={"spec": pod.spec.model_copy(update={"node": room[pod.key]})})


def _still_down(
    session: Session, state: ClusterState, names: Collection[str], leaving: Sequence[Leaving]
) -> Iterator[Finding]:
    """Yield the pods that an earlier run left down, if this run would wait for them in vain, or evict more replicas."""
    for node in state.nodes:
        for each in replacements.incomplete(session.kube, evicted.recorded(node)):
            if node.name in names:
                waiting = [pod for pod in replacements.not_working(session.kube, each) if not pod.spec.node]
                blocked = [node.name] if any(scheduling.return_hint(pod, node) for pod in waiting) else []
            else:
                down = {pod.key for pod in replacements.not_working(session.kube, each)}
                replicas = (pod for pod in leaving if pod.controller_key == each.key and not pod.stays)
                blocked = sorted({pod.node for pod in replicas if pod.key not in down})
            for name in blocked:
                subject, hint = evicted.describe(session.kube, each, node)
                remedy = f"{hint}; {evicted.forget_hint(node.name)}"
                yield Cause.still_down.on(name, f"{subject} (from {node.name})", remedy)
