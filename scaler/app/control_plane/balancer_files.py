"""Find out for a plan which files of load balancers it edits, and whether what people changed in them can be kept."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers import lb
from scaler.drivers.lb.in_place import InPlace
from scaler.errors import PreflightError, ScalerError
from scaler.gateways.ansible.playbooks import is_lost
from scaler.gateways.ssh import on_each
from scaler.steps.load_balancers.backends import clients, playbook_runner, reachable_balancers

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.gateways.ssh import Ssh
    from scaler.plan.plan import Plan
    from scaler.steps.base import StepContext

# Nodes have the same file, so some of them show its path.
_READ = 3


def changes_balancers(plan: Plan) -> bool:
    """Return whether a step of ``plan`` may write the configuration of load balancers."""
    return bool(plan.batches("sets-backends", "restarts-api-servers"))


def add_to_plan(context: StepContext, ssh: Ssh) -> Plan:
    """Return the plan of ``context`` with the files of the existing load balancers that it edits."""
    plan, cluster = context.plan, context.cluster
    driver = lb.driver_for(cluster.settings.loadbalancer)
    if not isinstance(driver, InPlace) or not changes_balancers(plan):
        return plan
    names = {balancer.name for balancer in reachable_balancers(context)}
    groups = (cluster.workers[:_READ], cluster.masters, cluster.loadbalancers)
    hosts = {host.name: host for group in groups for host in group if host.name in names}
    # A host that does not answer is left to the steps, without waiting for it here.
    direct = lb.BalancerClients(clients(context).cluster, ssh, playbook_runner(context), "")
    found = on_each(hosts.values(), lambda host: driver.files_on(direct, host))
    paths = {path for each in found.values() if not isinstance(each, ScalerError) for path in each}
    return plan.model_copy(update={"balancer_files": tuple(sorted(paths))})


def must_be_kept(context: StepContext, ssh: Ssh, edited: Collection[str]) -> None:
    """Raise PreflightError if a load balancer on the ``edited`` hosts refuses the masters that the plan leaves."""
    plan, cluster = context.plan, context.cluster
    driver, leaving = lb.driver_for(cluster.settings.loadbalancer), plan.leaving
    names = plan.hosts_of("validates-backends")
    masters = [host for host in (*cluster.masters, *map(plan.host, sorted(names))) if host not in leaving]
    balancers = [balancer for balancer in driver.balancers(cluster) if balancer.name in edited]
    # Before init there is no CA, and a validation needs none.
    failures = driver.validate(lb.BalancerClients(cluster, ssh, playbook_runner(context), ""), balancers, masters)
    if refusals := [f"{name}: {why}" for name, why in failures.items() if not is_lost(why)]:
        raise PreflightError("\n".join(refusals), hint="nothing was changed")
