"""Find the hosts that a restore has fenced, and that run their old control plane again."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.probes import etcd_data
from scaler.errors import PreflightError, ScalerError
from scaler.inventory import fenced
from scaler.model.status import ReturnedHost

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.inventory import Host
    from scaler.session.session import Session


def find(session: Session, names: Mapping[str, str]) -> tuple[ReturnedHost, ...]:
    """Return the hosts that run a control plane, as a member of etcd sees them; ``names`` is by address."""
    if not names:
        return ()
    for host in session.cluster.etcd:
        with suppress(ScalerError):
            found = etcd_data.running_at(session.ssh, host, list(names), session.cluster.settings.api_server_port)
            return tuple(ReturnedHost(name=names[at], address=at, components=found[at]) for at in found)
    return ()


def among(session: Session, hosts: Iterable[Host]) -> tuple[ReturnedHost, ...]:
    """Return those of ``hosts`` that are fenced, and have returned."""
    lost = fenced.read_lost(session.cluster)
    return find(session, {host.address: host.name for host in hosts if host.address in lost})


def refuse(session: Session, joining: Iterable[Host]) -> None:
    """Raise PreflightError if a ``joining`` host has returned: its join would lift the fence."""
    for host in among(session, joining):
        raise PreflightError(host.message, hint=host.advice)
