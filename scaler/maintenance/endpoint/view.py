"""Describe the changes of a plan that moves the cluster to another API endpoint."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.undo import has_undo
from scaler.model.certificates import HERE

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.inventory import Cluster
    from scaler.plan.plan import Plan


def changes(plan: Plan, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    """Yield each change of the plan's steps, after the names of its hosts."""
    from scaler.drivers import lb  # noqa: PLC0415

    if (change := plan.endpoint) is None:
        return
    masters = plan.hosts_of("adds-certificate-name")
    yield masters, f"add {change.name} to the API server's certificate; restart the API server unless it reloads that"
    present = [each.name for each in lb.driver_for(cluster.settings.loadbalancer).balancers(cluster)]
    yield present if masters and cluster.masters[1:] else [], "disable a master as a backend, only for such a restart"
    program = "nginx" if cluster.settings.loadbalancer == "nginx" else "HAProxy"
    yield plan.hosts_of("serves-endpoint"), f"configure {program}{' and Keepalived' * change.is_vip} for {change.new}"
    hosts = dict[str, list[str]]()
    for name in plan.hosts_of("moves-kubeconfigs"):
        files, services = (", ".join(each.get(name, ())) for each in (change.kubeconfigs, change.restarts))
        text = f"change server: in {files or 'its kubeconfigs'}" + (f"; restart {services}" if services else "")
        hosts.setdefault(text, []).append(name)
    yield from ((names, text) for text, names in hosts.items())
    yield list(change.away) if plan.resumes else [], "only in a rollback: restore the servers that earlier runs changed"
    # A rollback lists only steps that have an undo.
    if not all(has_undo([spec.step]) for spec in plan.steps):
        yield from (([name], f"write {change.new}") for name in change.objects)
        yield from (([name], "restart its pods, one at a time") for name in change.workloads)
        yield [HERE] if change.local_files else [], f"change {', '.join(change.local_files)}"
