"""Plan how the API comes back, if an interrupted upgrade has left it down. Only SSH is used."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine import history
from scaler.errors import InputError, ScalerError
from scaler.gateways.kube import ForbiddenError, UnauthorizedError
from scaler.gateways.kube.errors import TunnelError
from scaler.gateways.parallel import catch_error
from scaler.gateways.ssh import on_each
from scaler.maintenance.upgrade import checks, recipe
from scaler.maintenance.upgrade.hosts import read_components
from scaler.model.upgrade import API_SERVER, MEMBER, HostUpgrade, Upgrade
from scaler.model.versions import parts
from scaler.plan.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.app.session import Session


def prepare(session: Session, *, progress: Callable[[str], None]) -> Plan | None:
    """Return the plan; None if the API is ready, or if no member or API server is in the middle of its upgrade."""
    if not needs_recovery(session):
        return None
    progress("the API is not ready: reading the control plane over SSH")
    cluster = session.cluster
    hosts = {host.name: host for host in (*cluster.etcd, *cluster.masters)}
    results = on_each(hosts.values(), lambda host: read_components(session.ssh, cluster, host, node=False))
    found = {name: result for name, result in results.items() if not isinstance(result, ScalerError)}

    interrupted = {}
    for name, installed in found.items():
        if components := tuple(component for component in (*MEMBER, *API_SERVER) if component in installed.unfinished):
            interrupted[name] = HostUpgrade(components=components)
    if not interrupted:
        return None

    members = sorted(checks.found_versions(found, *MEMBER), key=parts) or [cluster.settings.etcd_version]
    upgrade = Upgrade(
        versions={"kubernetes": cluster.settings.kubernetes_version, "etcd": members[-1]},
        before={"etcd": checks.etcd_before(found, members[0])},
        hosts=interrupted,
    )
    return recipe.recovery(cluster, upgrade)


def needs_recovery(session: Session) -> bool:
    """Return whether the API is down, and not because a restore has stopped it."""
    return _is_api_down(session) and not _is_being_restored(session)


def _is_api_down(session: Session) -> bool:
    error = catch_error(session.kube.within(10).must_be_ready)
    # A wrong kubeconfig or a broken tunnel says nothing about the API.
    return error is not None and not isinstance(error, InputError | UnauthorizedError | ForbiddenError | TunnelError)


def _is_being_restored(session: Session) -> bool:
    """Return whether a restore has stopped the control plane; only that restore may start it."""
    unfinished = history.unfinished(history.runs(session.name))
    return any(isinstance(run.plan, Plan) and run.plan.restore for run in unfinished)
