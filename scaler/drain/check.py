"""Read what a drain depends on, predict it, and refuse it if its options do not allow the result."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.clients.kube import pods
from scaler.clients.kube.released_pods import with_denials
from scaler.drain.forecast import fates, obstacles, surge
from scaler.drain.forecast.forecast import Forecast, forecast
from scaler.drain.last_endpoints import EndpointReader, with_lost_endpoints
from scaler.engine import history
from scaler.model.findings import Finding
from scaler.model.plans.pods import Fate

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.engine.runner import Runner
    from scaler.model.drain import Drain
    from scaler.model.state import ClusterState
    from scaler.model.workload import Workload

# In a cluster with more nodes, the pods of all are read only if the newest ones have too little room.
_MANY = 100
_NEWEST = 16


def read_workload(session: Runner, state: ClusterState, names: Iterable[str] | None = None) -> Workload:
    """Return the workload with the pods of the nodes called ``names``, or of all nodes."""
    workload = pods.workload(session.kube, state.nodes, names, surge=session.cluster.settings.drain_surge)
    return replace(workload, once_operated=_once_operated(session, workload))


def _once_operated(session: Runner, workload: Workload) -> frozenset[str]:
    """Return the UIDs of the pods that the plans of earlier runs have as an operator's, if any pod may need that."""
    candidates = (pod for node_pods in workload.pods.values() for pod in node_pods if fates.may_be_operated(pod))
    if all(pod.finished or workload.budgets_of(pod) for pod in candidates):
        return frozenset()
    # The journals in the cluster have no pods.
    planned = (pod for run in history.runs(session.name) if run.plan for pod in run.plan.pods)
    return frozenset(pod.uid for pod in planned if pod.fate is Fate.operated)


def check_drain(
    session: Runner,
    state: ClusterState,
    names: Iterable[str],
    drain: Drain,
    *,
    dead: bool = False,
    joining: bool = False,
    workload: Workload | None = None,
) -> Forecast:
    """Return the forecast for those of ``names`` that have a Node; raises PreflightError if it has obstacles.

    The pods of ``dead`` nodes are lost already, so no budget holds them and nothing is refused. With ``joining`` a node
    is added before. A given ``workload`` has the pods of all nodes, so that none are read.
    """
    leaving = {name for name in names if state.node(name)}
    if not leaving:
        return Forecast()
    may_read_more = workload is None and not joining
    workload = workload or read_workload(session, state, leaving)
    if dead:
        workload = replace(workload, budgets=(), ready={})
    workload = with_denials(session.kube, workload, surge.candidates(workload, leaving, drain))
    result = forecast(workload, leaving, drain, joining=joining)
    if may_read_more and not result.fits:
        result = _forecast_with_other_nodes(session, state, workload, leaving, drain)
    if dead:
        lost_data = [_lost_data(each) for each in result.obstacles if each.cause == obstacles.Cause.data]
        return result._replace(warnings=(*result.warnings, *lost_data))
    warned = with_lost_endpoints(result, EndpointReader(session.kube).lost_with(workload, result.pods), drain)
    # A joining node runs the DaemonSets of the node that it replaces.
    obstacles.refuse(result.obstacles if joining else warned.obstacles)
    return warned


def _lost_data(obstacle: Finding) -> Finding:
    message = f"data is lost with the host: {obstacles.blocker_of(obstacle)}"
    fix = "restore it from a backup; a pod with a local volume stays Pending until you delete its claim"
    return Finding.action("data-on-lost-host", message, fix=fix, subject=obstacle.subject)


def must_keep_data(session: Runner, state: ClusterState, name: str, drain: Drain) -> None:
    """Raise PreflightError if giving up the node ``name`` would lose a volume's data that ``drain`` does not allow.

    This is for a host that scaler itself takes for lost, whose disks may well be intact.
    """
    found = forecast(read_workload(session, state, [name]), [name], drain).obstacles
    obstacles.refuse([each for each in found if each.cause == obstacles.Cause.data])


def _forecast_with_other_nodes(
    session: Runner, state: ClusterState, workload: Workload, leaving: set[str], drain: Drain
) -> Forecast:
    """Read the pods of the nodes that stay, and predict the drain; in a large cluster, try the newest nodes first."""
    if len(state.nodes) > _MANY:
        usable = [node for node in state.nodes if node.takes_pods and node.name not in leaving]
        newest = sorted(usable, key=lambda node: str(node.metadata.created))[-_NEWEST:]
        sample = pods.by_node(session.kube, state.nodes, [node.name for node in newest])
        result = forecast(replace(workload, pods={**workload.pods, **sample}), leaving, drain)
        if result.fits:
            return result
    all_pods = pods.by_node(session.kube, state.nodes)
    return forecast(replace(workload, pods=all_pods), leaving, drain)
