"""Check every host that a plan will touch, not only new ones, before the first change."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from pydantic import ConfigDict

from scaler.app.preflight import as_text
from scaler.checks.preflight import Finding, balancer, firewalld, system
from scaler.drivers import lb
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.gateways import python
from scaler.gateways.addresses import interface_of
from scaler.gateways.host_script import output_of, script
from scaler.gateways.ssh import on_each
from scaler.model.facts import SystemFacts
from scaler.plan.recipes import init

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import Plan

_CONTROL_PLANE = {"masters", "etcd"}


class _Facts(SystemFacts):
    model_config = ConfigDict(extra="ignore")


def touched(cluster: Cluster, plan: Plan) -> list[Host]:
    """Return the hosts on which ``plan`` may run a playbook or a script; none of them is permanently lost."""
    if plan.empty:
        return []
    hosts = list(plan.hosts)
    # Without the API, a change does no more than remove a member of etcd, or is init, which lists all its hosts.
    if _changes_control_plane(plan) and not plan.without_api:
        balancers = lb.of(cluster.settings.loadbalancer).balancers(cluster)
        hosts += [*cluster.masters, *cluster.etcd, *(each.host for each in balancers if each.host)]
    return plan.reachable(({host.name: host for host in hosts} | {host.name: host for host in plan.hosts}).values())


def must_pass(ssh: Ssh, cluster: Cluster, plan: Plan, checked: set[str]) -> None:
    """Raise PreflightError if a host of ``plan`` lacks what its steps need; add the others to ``checked``.

    A host that does not answer is left to the steps: some can do without it.
    """
    hosts = [host for host in touched(cluster, plan) if host.name not in checked]
    findings = []
    for name, result in on_each(hosts, lambda host: list(_findings(ssh, cluster, plan, host))).items():
        if isinstance(result, UnreachableError):
            continue
        if isinstance(result, ScalerError):
            findings.append(Finding(check="system", host=name, message=result.message, remedy=result.hint))
        else:
            findings += [finding for finding in result if not finding.warning]
    if findings:
        raise PreflightError(as_text(findings), hint="nothing was changed")
    checked.update(host.name for host in hosts)


def _changes_control_plane(plan: Plan) -> bool:
    return bool({plan.makes, plan.leaves} & _CONTROL_PLANE)


def _findings(ssh: Ssh, cluster: Cluster, plan: Plan, host: Host) -> Iterator[Finding]:
    # A host that leaves gets no new configuration.
    configured = _changes_control_plane(plan) and host not in plan.leaving(plan.hosts)
    worker = host.name not in {each.name for each in (*cluster.masters, *cluster.etcd, *plan.hosts)}
    programs = balancer.programs(cluster, host, worker=worker) if configured else []
    new_balancer = bool(programs) and plan.change == init.CHANGE
    facts = _read(ssh, host, {"balancers": programs, "joins": new_balancer})
    found = {"system": system.old_python(facts), "balancer": balancer.violations(facts)}
    if new_balancer and facts.firewalld:
        clients = [each.address for each in cluster.hosts().values()]
        peers = [each.address for each in cluster.loadbalancers if each.name != host.name and cluster.settings.vip]
        ports = {f"{cluster.settings.api_port}/tcp": clients, "vrrp": peers}
        found["firewalld"] = firewalld.closed(facts.firewalld, interface_of(ssh, host, host.address), ports)
    for check, violations in found.items():
        yield from (Finding(check=check, host=host.name, **each._asdict()) for each in violations)


def _read(ssh: Ssh, host: Host, request: dict[str, object]) -> SystemFacts:
    try:
        return output_of(
            ssh,
            host,
            ["-", json.dumps(request)],
            _Facts,
            failed="its system cannot be read",
            nonsense="unexpected output about its system",
            stdin=script("scaler.checks", "system_script.py"),
        )
    except ScalerError as e:
        if not isinstance(e, UnreachableError):
            python.must_be_usable(ssh, host)
        raise
