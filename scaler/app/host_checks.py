"""Check every host that a plan will touch, not only new ones, before the first change."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from pydantic import ConfigDict

from scaler.app.control_plane.balancer_files import changes_balancers
from scaler.drivers import lb
from scaler.drivers.lb.on_hosts import KEEPALIVED_FILES, UNIT_FILES
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.gateways.ssh import host_script, on_each
from scaler.gateways.ssh.addresses import interface_of
from scaler.model.facts import SystemFacts
from scaler.plan.recipes import prepare_hosts
from scaler.preflight import Finding, as_text, components, firewall, system

if TYPE_CHECKING:
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import Plan

_CONTROL_PLANE = {"masters", "etcd"}


class _Facts(SystemFacts):
    model_config = ConfigDict(extra="ignore")

    # Whether a file of its load balancer may have been changed by hand.
    edited: bool = False


class _Result(NamedTuple):
    findings: list[Finding]
    edited: bool


def affected_hosts(cluster: Cluster, plan: Plan) -> list[Host]:
    """Return the hosts on which ``plan`` may run a playbook or a script; none of them is permanently lost."""
    if plan.empty:
        return []
    hosts = list(plan.hosts)
    # Without the API, a change does no more than remove a member of etcd, or is init, which lists all its hosts.
    if _changes_control_plane(plan) and not plan.without_api:
        balancers = lb.driver_for(cluster.settings.loadbalancer).balancers(cluster)
        hosts += [*cluster.masters, *cluster.etcd, *(each.host for each in balancers if each.host)]
    return plan.reachable(({host.name: host for host in hosts} | {host.name: host for host in plan.hosts}).values())


def must_pass(ssh: Ssh, cluster: Cluster, plan: Plan, checked: set[str]) -> list[str]:
    """Raise PreflightError if a host of ``plan`` lacks what its steps need; add the others to ``checked``.

    Returns the hosts on which the files of a load balancer may have been changed by hand. A host that does not answer
    is left to the steps: some can do without it.
    """
    hosts = [host for host in affected_hosts(cluster, plan) if host.name not in checked]
    findings, edited, prepared = [], [], prepare_hosts.planned(plan)
    for name, result in on_each(
        hosts, lambda host: _check(ssh, cluster, plan, host, prepare=host.name in prepared)
    ).items():
        if isinstance(result, UnreachableError):
            continue
        if isinstance(result, ScalerError):
            findings.append(Finding(check="system", host=name, message=result.message, remedy=result.hint))
        else:
            findings += [finding for finding in result.findings if not finding.warning]
            edited += [name] if result.edited else []
    if findings:
        raise PreflightError(as_text(findings), hint="nothing was changed")
    checked.update(host.name for host in hosts)
    return edited


def missing_balancers(ssh: Ssh, cluster: Cluster, plan: Plan) -> list[Finding]:
    """Return the findings about programs of load balancers that scaler can install on the hosts of ``plan``."""
    hosts = plan.hosts if _changes_control_plane(plan) else ()
    # must_pass reports the hosts that cannot be read.
    results = on_each(hosts, lambda host: _check(ssh, cluster, plan, host, prepare=True)).values()
    return [each for result in results if isinstance(result, _Result) for each in result.findings if each.preparation]


def _changes_control_plane(plan: Plan) -> bool:
    return bool({plan.adds_to, plan.removes_from} & _CONTROL_PLANE) or changes_balancers(plan)


def _check(ssh: Ssh, cluster: Cluster, plan: Plan, host: Host, *, prepare: bool) -> _Result:
    # A host that leaves gets no new configuration.
    configured = _changes_control_plane(plan) and host not in plan.leaving
    worker = host.name not in {each.name for each in (*cluster.masters, *cluster.etcd, *plan.hosts)}
    programs = components.balancer_programs(cluster, host, worker=worker) if configured else []
    new_balancer = bool(programs) and plan.creates_cluster
    files = _balancer_files(cluster) if programs else []
    facts = _read(ssh, host, {"balancers": programs, "joins": new_balancer, "balancer_files": files})
    found = {"system": system.old_python(facts), "balancer": components.balancer_violations(facts)}
    if new_balancer and facts.firewalld:
        clients = [each.address for each in cluster.hosts().values()]
        peers = [each.address for each in cluster.loadbalancers if each.name != host.name and cluster.settings.vip]
        ports = {f"{cluster.settings.api_port}/tcp": clients, "vrrp": peers}
        found["firewalld"] = firewall.closed_ports(facts.firewalld, interface_of(ssh, host, host.address), ports)
    if host not in plan.joining:
        # scaler installs no packages on hosts that are in service.
        found["balancer"] = (each._replace(preparation=None) for each in found["balancer"])
    findings = [each.as_finding(check, host.name, prepare=prepare) for check in found for each in found[check]]
    return _Result(findings, facts.edited)


def _balancer_files(cluster: Cluster) -> list[str]:
    """Return the files that the playbook of a load balancer writes."""
    own = lb.driver_for(cluster.settings.loadbalancer).configuration
    return [own, *UNIT_FILES, *(KEEPALIVED_FILES if cluster.settings.vip else ())]


def _read(ssh: Ssh, host: Host, request: dict[str, object]) -> _Facts:
    try:
        return host_script.read(ssh, host, "system.read", request, _Facts, failed="its system cannot be read")
    except ScalerError as e:
        if not isinstance(e, UnreachableError):
            host_script.must_be_usable(ssh, host)
        raise
