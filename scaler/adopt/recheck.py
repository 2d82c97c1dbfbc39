"""Find out whether a command that ``adopt`` has refused still has an obstacle."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.adopt import commands, control_plane, hosts
from scaler.adopt.cluster_hosts import SAMPLE
from scaler.adopt.model import ClusterReading
from scaler.errors import UNREACHABLE_HINT, UnreachableError
from scaler.install.reference import stored
from scaler.model.findings import Finding
from scaler.session.refused_commands import CONTROL_PLANE
from scaler.setup.existing import read_api

if TYPE_CHECKING:
    from scaler.model.worker_model import WorkerModel
    from scaler.session.session import Session


def current_obstacles(session: Session, command: str, *, dead: bool) -> tuple[Finding, ...] | None:
    """Read the cluster, and return the obstacles of ``command``, if any; None if ``adopt`` does not judge it.

    With ``dead``, the command removes lost hosts, which the session's cluster lacks.
    """
    if command not in {"add-node", *CONTROL_PLANE}:
        return None
    settings = session.cluster.settings
    model = stored.read(settings.worker_model) if settings.worker_model else None
    snapshot = _read_cluster(session, model)
    # A lost host serves no client, whatever the load balancers list.
    front = None if dead else _balancer_obstacle(session, snapshot, model)
    judged = commands.judge(snapshot, etcd=settings.etcd_client is not None, model=model, front=front)
    return next(each.obstacles for each in judged if each.name == command)


def _read_cluster(session: Session, model: WorkerModel | None) -> ClusterReading:
    """Read the masters, the etcd members and a sample of the Ready workers; leave out those that do not answer."""
    cluster = session.cluster
    api = read_api(session.kube)
    ready = {node.name for node in api.nodes if node.ready}
    reference = model.reference if model else ""
    workers = [host for host in cluster.workers if host.name in ready]
    sample = sorted(workers, key=lambda host: host.name != reference)[:SAMPLE]
    readings, away = hosts.read_each(session.ssh, [*cluster.control_plane.values(), *sample], binaries_of="")
    masters = tuple(readings[host.name] for host in cluster.masters if host.name in readings)
    if not masters:
        raise UnreachableError(f"no master can be read: {'; '.join(away.values())}", hint=UNREACHABLE_HINT)
    return ClusterReading(
        api=api,
        masters=masters,
        etcd=tuple(readings[host.name] for host in cluster.etcd if host.name in readings),
        workers=tuple(readings[host.name] for host in sample if host.name in readings),
        away=away,
    )


def _balancer_obstacle(session: Session, snapshot: ClusterReading, model: WorkerModel | None) -> Finding | None:
    """Return why a change with this inventory would leave a load balancer with the wrong masters."""
    cluster, settings = session.cluster, session.cluster.settings
    if settings.loadbalancer == "external":
        return None
    found = control_plane.inspect(
        session.ssh,
        lambda name, _: cluster.hosts()[name],
        snapshot,
        settings.api_endpoint,
        cluster.loadbalancers,
        settings,
        model,
    )
    if found.refusal:
        return found.refusal
    listed = {host.name for host in cluster.loadbalancers}
    if unlisted := sorted(found.hosts.keys() - listed):
        named = " ".join(f"--loadbalancer {name}" for name in unlisted)
        message = f"the inventory lacks the load balancers on {', '.join(unlisted)}"
        return Finding.action("balancers-not-listed", message, fix=f"scaler adopt --refresh {named}")
    are_local = any(each.value == "existing-local" for each in found.variables)
    if are_local and not settings.balancer_on_each_node:
        message = "each node has a load balancer, which the inventory does not say"
        return Finding.action("balancers-not-listed", message, fix="set loadbalancer: existing-local")
    return None
