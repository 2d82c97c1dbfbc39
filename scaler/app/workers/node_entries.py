"""Find the existing hosts that need a line for each worker: its name in /etc/hosts, or a route to its pods."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

from scaler.errors import PreflightError, ScalerError
from scaler.gateways.ssh import on_each
from scaler.install.reference import stored
from scaler.model import entry_lines
from scaler.model.names import is_address
from scaler.model.worker_model import is_for_peers
from scaler.plan.plan import Entries

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel


def to_add(session: Session, model: WorkerModel, state: ClusterState, hosts: Sequence[Host]) -> Entries:
    """Return where new ``hosts`` need entries; raises PreflightError if an API server would not find their kubelets."""
    masters = session.cluster.masters if model.control_plane.needs_names else ()
    known = {model.reference, *(node.name for node in state.nodes)}
    lacking = on_each(masters, lambda master: _lacks_names(session, master, hosts, known - {master.name}))
    for error in lacking.values():
        if isinstance(error, ScalerError):
            raise error
    entries = _entries(session.cluster, model, state, hosts, [name for name, lacks in lacking.items() if lacks])
    lines = of_new_hosts(session.cluster, state, hosts, model.hosts, [*model.nodes, *model.verified, model.reference])
    return entries.model_copy(update={"hosts": lines})


def of_new_hosts(
    cluster: Cluster, state: ClusterState, hosts: Sequence[Host], lines: Sequence[str], former: Iterable[str]
) -> tuple[str, ...]:
    """Return the ``lines`` of a reference's /etc/hosts for new ``hosts``, with today's nodes for ``former`` ones."""
    nodes = {node.name: node.internal_ip for node in state.nodes if node.internal_ip}
    nodes |= {host.name: host.address for host in (*cluster.masters, *cluster.etcd, *cluster.workers, *hosts)}
    known = {name: address for name, address in sorted(nodes.items()) if name != address and is_address(address)}
    return entry_lines.with_nodes(lines, known, set(former))


def to_remove(cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> Entries | None:
    """Return where ``hosts`` may have entries; None if the cluster is not adopted."""
    if cluster.settings.worker_model is None:
        return Entries() if cluster.settings.masters_from_reference else None
    if not cluster.settings.masters_are_nodes and any(host in cluster.masters for host in hosts):
        return Entries()
    model = stored.read(cluster.settings.worker_model)
    masters = [master.name for master in cluster.masters if model.control_plane.needs_names and master not in hosts]
    return _entries(cluster, model, state, hosts, masters)


def warnings(entries: Entries | None, state: ClusterState, hosts: Sequence[Host]) -> Iterator[str]:
    """Yield a warning if the routes of some nodes cannot be updated."""
    if entries and entries.file:
        others = {node.name for node in state.nodes} - {*entries.routes_on, *(host.name for host in hosts)}
        if others:
            yield f"update {entries.file} yourself on {', '.join(sorted(others))}: not Ready, or not in the inventory"


def _lacks_names(session: Session, master: Host, hosts: Sequence[Host], nodes: set[str]) -> bool:
    lacks = False
    for host in hosts:
        answer = session.ssh.run(master, ["getent", "ahosts", host.name]).out
        addresses = sorted({line.split()[0] for line in answer.splitlines()})
        if host.address in addresses:
            continue
        if addresses or nodes.isdisjoint(session.ssh.run(master, ["cat", "/etc/hosts"]).out.split()):
            raise PreflightError(
                f"the API server on {master.name} finds kubelets by name, and {host.name} "
                f"{f'is {addresses[0]}' if addresses else 'is unknown'} there: kubectl logs and exec would fail",
                hint=f"let {host.name} resolve to {host.address} there, in DNS or /etc/hosts; nothing was changed",
            )
        lacks = True
    return lacks


def _entries(
    cluster: Cluster, model: WorkerModel, state: ClusterState, hosts: Sequence[Host], masters: Sequence[str]
) -> Entries:
    others = cluster.hosts().keys() - {host.name for host in hosts}
    ready = tuple(node.name for node in state.nodes if node.ready and node.name in others)
    for path, text in model.texts.items():
        for before, line in pairwise(text.split("\n")):
            if is_for_peers(line):
                return Entries(names_on=tuple(masters), routes_on=ready, file=path, route=line, after=before)
    return Entries(names_on=tuple(masters))
