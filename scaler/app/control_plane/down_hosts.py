"""Name the way out if a change of the control plane is refused because another of its hosts is down."""

from __future__ import annotations

from functools import wraps
from typing import TYPE_CHECKING, Concatenate, ParamSpec, TypeVar

from scaler.app.leaving_hosts import is_silent
from scaler.errors import ScalerError
from scaler.gateways.ssh import on_each
from scaler.steps.etcd.health import Reason, UnstableError

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host

P = ParamSpec("P")
Named = TypeVar("Named", bound="Sequence[Host | str]")
T = TypeVar("T")


def with_down_host_hints(
    inspect: Callable[Concatenate[Session, Named, P], T],
) -> Callable[Concatenate[Session, Named, P], T]:
    """Return ``inspect`` with a next step for masters and etcd members that are down and not among its hosts."""

    @wraps(inspect)
    def with_hints(session: Session, hosts: Named, /, *args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return inspect(session, hosts, *args, **kwargs)
        except ScalerError as e:
            if is_silent(e) or (isinstance(e, UnstableError) and e.reason is Reason.UNHEALTHY):
                named = {host if isinstance(host, str) else host.name for host in hosts}
                e.hint = "; ".join(filter(None, [e.hint, _hint(session, named)]))
            raise

    return with_hints


def _hint(session: Session, named: Collection[str]) -> str:
    cluster = session.cluster
    results = on_each((*cluster.masters, *cluster.etcd), lambda host: session.ssh.run(host, ["true"]))
    silent = {name for name, result in results.items() if isinstance(result, ScalerError) and is_silent(result)}
    for command, group in (("remove-master", cluster.masters), ("remove-etcd", cluster.etcd)):
        down = [host.name for host in group if host.name in silent]
        others, staying = [name for name in down if name not in named], len(group) - len(down)
        # If no host answers, the fault is more likely on the way to them.
        if others and staying:
            even = "" if staying % 2 else " --allow-even"
            return (
                f"bring {', '.join(others)} back, or remove permanently lost hosts first: "
                f"scaler {command} {' '.join(down)} --dead{even}"
            )
    return ""
