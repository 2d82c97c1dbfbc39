"""Find out for a plan which files of load balancers it edits, and whether what people changed in them can be kept."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ansible.playbooks import is_lost
from scaler.clients.ssh import on_each
from scaler.control_plane.load_balancers.steps.backends import driver_clients, playbook_runner, reachable_balancers
from scaler.control_plane.load_balancers.steps.update import VALIDATE_LOAD_BALANCERS
from scaler.engine.down_balancers import changes_balancers
from scaler.errors import PreflightError, ScalerError
from scaler.network import load_balancers
from scaler.network.load_balancers.in_place import InPlace
from scaler.preflight import NEXT_STEP

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.clients.ssh import Ssh
    from scaler.engine.host_context import StepContext
    from scaler.model.plans.plan import Plan

_SAMPLED_WORKERS = 3


def add_to_plan(context: StepContext, ssh: Ssh) -> Plan:
    """Return the plan of ``context``, with ``balancer_files`` set to the paths that it edits on load balancers.

    This applies only to a driver that edits existing files in place.
    """
    plan = context.plan
    cluster = context.cluster
    driver = load_balancers.driver_for(cluster.settings.loadbalancer)
    if not isinstance(driver, InPlace) or not changes_balancers(plan):
        return plan
    reachable_names = {balancer.name for balancer in reachable_balancers(context)}
    # If each worker runs a load balancer, all have the same file, so a few workers are enough to find its path.
    sampled_workers = cluster.workers[:_SAMPLED_WORKERS]
    candidates = (*sampled_workers, *cluster.masters, *cluster.loadbalancers)
    balancer_hosts = {host.name: host for host in candidates if host.name in reachable_names}
    cluster_with_new_masters = driver_clients(context).cluster
    # Unlike ``context.ssh``, ``ssh`` does not retry: a host that does not answer is left to the steps.
    # Finding the files needs no CA.
    clients_without_retries = load_balancers.BalancerClients(
        cluster=cluster_with_new_masters, ssh=ssh, play=playbook_runner(context), ca=""
    )
    files_or_error_by_host = on_each(
        balancer_hosts.values(), lambda host: driver.files_on(clients_without_retries, host)
    )
    paths: set[str] = set()
    for result in files_or_error_by_host.values():
        if not isinstance(result, ScalerError):
            paths.update(result)
    return plan.model_copy(update={"balancer_files": tuple(sorted(paths))})


def must_validate(context: StepContext, ssh: Ssh, names: Collection[str]) -> None:
    """Raise PreflightError if one of the load balancers ``names`` is invalid with the planned backends."""
    plan = context.plan
    cluster = context.cluster
    driver = load_balancers.driver_for(cluster.settings.loadbalancer)
    new_masters = [plan.host(name) for name in sorted(plan.hosts_of(VALIDATE_LOAD_BALANCERS))]
    backends = [host for host in (*cluster.masters, *new_masters) if host not in plan.leaving]
    balancers = [balancer for balancer in driver.balancers(cluster) if balancer.name in names]
    # Before init there is no CA, and a validation needs none.
    without_ca = load_balancers.BalancerClients(cluster, ssh, playbook_runner(context), "")
    failures = driver.validate(without_ca, balancers, backends)
    refusals = [f"{name}: {reason}" for name, reason in failures.items() if not is_lost(reason)]
    if refusals:
        raise PreflightError("\n".join(refusals), hint=NEXT_STEP)
