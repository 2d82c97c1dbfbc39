"""Describe a plan that moves the cluster to another API endpoint."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.change_view import ChangeView
from scaler.engine.undo import has_undo
from scaler.maintenance.endpoint.steps.balancers import SET_UP_BALANCERS
from scaler.maintenance.endpoint.steps.certificates import ADD_NAME
from scaler.maintenance.endpoint.steps.edits import change_in
from scaler.maintenance.endpoint.steps.kubeconfigs import MOVE_KUBECONFIGS
from scaler.model.certificates import HERE
from scaler.network import load_balancers

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.engine.change_view import PlannedEdit
    from scaler.model.inventory import Cluster
    from scaler.model.plans.endpoint_change import EndpointChange
    from scaler.model.plans.plan import Plan


class EndpointView(ChangeView):
    """The view of set-endpoint."""

    plan: Plan

    def result(self, cluster: Cluster, arrow: str) -> Iterator[str]:
        """Yield the old and the new endpoint."""
        del cluster
        change = change_in(self.plan)
        if change.old == change.new:
            yield f"API endpoint {change.new}"
        else:
            yield f"API endpoint {change.old} {arrow} {change.new}"

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Add the changes of certificates, load balancers, kubeconfigs and objects."""
        change = change_in(self.plan)
        yield from common
        yield from _server_edits(self.plan, change, cluster)
        yield from _kubeconfig_edits(self.plan, change)
        # A rollback lists only steps that have an undo.
        if not all(has_undo([spec.step]) for spec in self.plan.steps):
            yield from _final_edits(change)


def _server_edits(plan: Plan, change: EndpointChange, cluster: Cluster) -> Iterator[PlannedEdit]:
    """Yield the changes that make API servers and load balancers serve the new endpoint."""
    masters = plan.hosts_of(ADD_NAME)
    yield masters, f"add {change.name} to the API server's certificate; restart the API server unless it reloads that"
    if masters and len(cluster.masters) > 1:
        balancers = load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)
        yield [balancer.name for balancer in balancers], "disable a master as a backend, only for such a restart"
    programs = "nginx" if cluster.settings.loadbalancer == "nginx" else "HAProxy"
    if change.is_vip:
        programs += " and Keepalived"
    yield plan.hosts_of(SET_UP_BALANCERS), f"configure {programs} for {change.new}"


def _kubeconfig_edits(plan: Plan, change: EndpointChange) -> Iterator[PlannedEdit]:
    """Yield the kubeconfigs that change and the services that restart; hosts with the same ones share an entry."""
    hosts_by_text: dict[str, list[str]] = {}
    for name in plan.hosts_of(MOVE_KUBECONFIGS):
        files = ", ".join(change.kubeconfigs.get(name, ())) or "its kubeconfigs"
        text = f"change server: in {files}"
        if services := change.restarts.get(name):
            text += f"; restart {', '.join(services)}"
        hosts_by_text.setdefault(text, []).append(name)
    for text, names in hosts_by_text.items():
        yield names, text
    if plan.resumes:
        yield list(change.away), "only in a rollback: restore the servers that earlier runs changed"


def _final_edits(change: EndpointChange) -> Iterator[PlannedEdit]:
    """Yield the changes after the point of no return."""
    for name in change.objects:
        yield [name], f"write {change.new}"
    for name in change.workloads:
        yield [name], "restart its pods, one at a time"
    if change.local_files:
        yield [HERE], f"change {', '.join(change.local_files)}"
