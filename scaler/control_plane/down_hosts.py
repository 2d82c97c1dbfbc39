"""Name the way out if a change of the control plane is refused because another of its hosts is down."""

from __future__ import annotations

from functools import wraps
from typing import TYPE_CHECKING, Concatenate

from scaler.clients.silence import is_silent
from scaler.clients.ssh import on_each
from scaler.control_plane.etcd.health import Reason, UnstableError
from scaler.errors import ScalerError
from scaler.model.plans.changes import REMOVE_COMMANDS
from scaler.model.quorum import even_option

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.model.inventory import Host
    from scaler.session.session import Session


def with_down_host_hints[HostsOrNames: "Sequence[Host | str]", **P, T](
    inspect: Callable[Concatenate[Session, HostsOrNames, P], T],
) -> Callable[Concatenate[Session, HostsOrNames, P], T]:
    """Decorate a function that inspects the cluster for a change of some hosts.

    If it fails because another master or etcd member is down, its error gets a hint on what to do about that host.
    """

    @wraps(inspect)
    def with_hints(session: Session, hosts: HostsOrNames, /, *args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return inspect(session, hosts, *args, **kwargs)
        except ScalerError as e:
            has_unhealthy_member = isinstance(e, UnstableError) and e.reason is Reason.UNHEALTHY
            got_no_answer = is_silent(e)
            if got_no_answer or has_unhealthy_member:
                host_names = {host if isinstance(host, str) else host.name for host in hosts}
                if advice := _down_host_advice(session, host_names):
                    e.hint = f"{e.hint}; {advice}" if e.hint else advice
            raise

    return with_hints


def removal_command(group: str, lost: Sequence[str], group_size: int) -> str:
    """Return the command that removes the permanently ``lost`` hosts from ``group``, which is masters or etcd."""
    command = f"scaler {REMOVE_COMMANDS[group]} {' '.join(lost)} --dead"
    return command + even_option(group_size - len(lost))


def _down_host_advice(session: Session, named: Collection[str]) -> str:
    """Return what to do about masters or members that do not answer; empty if the user has ``named`` them all."""
    cluster = session.cluster
    results = on_each((*cluster.masters, *cluster.etcd), lambda host: session.ssh.run(host, ["true"]))
    silent = {name for name, result in results.items() if isinstance(result, ScalerError) and is_silent(result)}
    for group, hosts in (("masters", cluster.masters), ("etcd", cluster.etcd)):
        down = [host.name for host in hosts if host.name in silent]
        not_named = [name for name in down if name not in named]
        # If no host answers, the fault is more likely on the way to them.
        if not_named and len(down) < len(hosts):
            command = removal_command(group, down, len(hosts))
            return f"bring {', '.join(not_named)} back, or remove permanently lost hosts first: {command}"
    return ""
