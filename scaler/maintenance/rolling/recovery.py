"""Find out over SSH what an interrupted run has left unfinished, while the API is down."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import ForbiddenError, UnauthorizedError
from scaler.clients.kube.errors import TunnelError
from scaler.clients.parallel import catch_error
from scaler.clients.ssh import on_each
from scaler.engine import history
from scaler.errors import InputError, ScalerError
from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.model.inventory import Host
    from scaler.session.session import Session


def read_if_api_is_down[T](
    session: Session, hosts: Iterable[Host], read: Callable[[Host], T], progress: Callable[[str], None]
) -> dict[str, T]:
    """Return the result of ``read`` for each host that answers; empty if the API needs no recovery."""
    if not needs_recovery(session):
        return {}
    progress("the API is not ready: reading the control plane over SSH")
    distinct = {host.name: host for host in hosts}
    results = on_each(distinct.values(), read)
    return {name: result for name, result in results.items() if not isinstance(result, ScalerError)}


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
