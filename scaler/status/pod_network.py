"""Find the API servers that cannot reach pods, and so cannot call webhooks and aggregated APIs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.probes import running
from scaler.clients.ssh import on_each
from scaler.control_plane.steps import reach
from scaler.errors import ScalerError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Host
    from scaler.model.status import Status
    from scaler.session.session import Session

_REQUEST_SECONDS = 8


def find_problems(session: Session) -> list[Finding]:
    """Return a problem for each master that fails twice; a pod that has just ended fails only once."""
    first = dict(_find_faults(session))
    second = dict(_find_faults(session)) if first else {}
    return [_problem(session, name, why) for name, why in second.items() if name in first]


def findings(status: Status, result: list[Finding] | ScalerError) -> list[Finding]:
    """Return the result of ``find_problems``; an API that does not answer is reported already."""
    if not isinstance(result, ScalerError):
        return result
    if not status.api:
        return []
    return [Finding.note("part-unknown", f"cannot check whether the API servers reach pods: {result.message}")]


def _find_faults(session: Session) -> Iterator[tuple[str, str]]:
    """Yield the masters that miss a target of another one, or all pods of the webhooks and aggregated APIs."""
    masters = session.cluster.masters
    targets = reach.read_targets(session.kube.within(_REQUEST_SECONDS), {master.name for master in masters})
    results = on_each(masters, lambda master: reach.find_unreached(session.ssh, master, targets))
    # A host that does not answer is reported already.
    unreached_by_master = {name: result for name, result in results.items() if not isinstance(result, ScalerError)}
    called_pods = {target for target in targets if target.serves_api}
    for master in masters:
        unreached = unreached_by_master.get(master.name, {})
        faults = {}
        for target, error in unreached.items():
            is_reached_by_another = any(target not in other for other in unreached_by_master.values())
            if is_reached_by_another or (target.serves_api and called_pods <= unreached.keys()):
                faults[target] = error
        if faults and _calls_directly(session, master):
            yield master.name, reach.describe(faults)


def _calls_directly(session: Session, master: Host) -> bool:
    """Return whether an API server runs on ``master``, and uses no proxy like Konnectivity to reach pods."""
    flags = running.read_flags(session.ssh, master).components.get(running.APISERVER)
    return flags is not None and "egress-selector-config-file" not in flags


def _problem(session: Session, name: str, why: str) -> Finding:
    message = f"the API server of {name} cannot call webhooks and aggregated APIs: {why}"
    fix = f"on {name}, check the routes, the firewall, kube-proxy and the CNI; then: scaler status"
    settings = session.cluster.settings
    if settings.adopted and not settings.masters_are_nodes:
        fix = f"give it the other masters' routes: scaler add-master {name}; if that does not help: {fix}"
    return Finding.unmet("api-server-without-network", message, fix=fix)
