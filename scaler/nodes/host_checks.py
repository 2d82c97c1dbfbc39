"""Check every host that a plan will touch, not only new ones, before the first change."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from pydantic import ConfigDict

from scaler import preflight
from scaler.clients.ssh import host_script, on_each
from scaler.clients.ssh.addresses import interface_of
from scaler.engine.down_balancers import changes_balancers
from scaler.errors import ScalerError, UnreachableError
from scaler.model.facts import SystemFacts
from scaler.network import load_balancers
from scaler.network.load_balancers.on_hosts import KEEPALIVED_FILES, UNIT_FILES
from scaler.nodes.join.steps.prepare_hosts import planned_preparations
from scaler.preflight import (
    HostFinding,
    components,
    firewall,
    of_error,
    on_host,
    selinux,
    system,
)

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan

_CONTROL_PLANE = {"masters", "etcd"}


class _Facts(SystemFacts):
    model_config = ConfigDict(extra="ignore")

    # Whether a file of its load balancer may have been changed by hand.
    edited: bool = False


class _Result(NamedTuple):
    findings: list[HostFinding]
    balancer_was_edited: bool


def affected_hosts(cluster: Cluster, plan: Plan) -> list[Host]:
    """Return the hosts on which ``plan`` may run a playbook or a script; none of them is permanently lost."""
    if plan.empty:
        return []
    hosts = list(plan.hosts)
    # A plan that runs without the Kubernetes API needs no further hosts:
    # either it only removes a member of etcd, or it is the plan of init, which lists all its hosts.
    if _changes_control_plane(plan) and not plan.without_api:
        balancers = load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)
        hosts += [*cluster.masters, *cluster.etcd]
        hosts += [balancer.host for balancer in balancers if balancer.host]
    by_name = {host.name: host for host in hosts}
    # If both the plan and the inventory have a host, the plan's copy counts.
    by_name |= {host.name: host for host in plan.hosts}
    return [host for host in by_name.values() if host.name not in plan.dead]


def check_and_find_edited_balancers(ssh: Ssh, cluster: Cluster, plan: Plan, checked: set[str]) -> list[str]:
    """Check the hosts that ``plan`` affects; raise PreflightError if one of them cannot run its steps.

    Hosts named in ``checked`` are skipped. If no check fails, the other hosts are added to that set.
    An unreachable host is not refused here, since some steps can do without it.
    Returns the names of the hosts whose load balancer files may have been edited by hand.
    """
    hosts = [host for host in affected_hosts(cluster, plan) if host.name not in checked]
    hosts_to_prepare = planned_preparations(plan)
    result_or_error_by_host = on_each(
        hosts, lambda host: _check_host(ssh, cluster, plan, host, prepare=host.name in hosts_to_prepare)
    )
    failures = []
    edited_balancers = []
    for name, result in result_or_error_by_host.items():
        if isinstance(result, UnreachableError):
            continue
        if isinstance(result, ScalerError):
            failures.append(of_error(name, "system", result))
        else:
            failures += [finding for finding in result.findings if finding.fails]
            if result.balancer_was_edited:
                edited_balancers.append(name)
    if failures:
        raise preflight.error(failures)
    checked.update(host.name for host in hosts)
    return edited_balancers


def missing_balancers(ssh: Ssh, cluster: Cluster, plan: Plan) -> list[HostFinding]:
    """Return the findings about programs of load balancers that scaler can install on the hosts of ``plan``."""
    if not _changes_control_plane(plan):
        return []
    results = on_each(plan.hosts, lambda host: _check_host(ssh, cluster, plan, host, prepare=True))
    findings = []
    for result in results.values():
        # check_and_find_edited_balancers reports the hosts that cannot be read.
        if not isinstance(result, ScalerError):
            findings += [finding for finding in result.findings if finding.preparation]
    return findings


def _changes_control_plane(plan: Plan) -> bool:
    """Return whether ``plan`` changes masters, etcd members or the configuration of load balancers."""
    return plan.adds_to in _CONTROL_PLANE or plan.removes_from in _CONTROL_PLANE or changes_balancers(plan)


def _check_host(ssh: Ssh, cluster: Cluster, plan: Plan, host: Host, *, prepare: bool) -> _Result:
    """Check the Python of ``host``, and the programs and ports of its load balancer, if ``plan`` configures one.

    With ``prepare``, a problem that scaler can fix on a new host does not fail the check.
    """
    programs = _balancer_programs(cluster, plan, host)
    configures_balancer = bool(programs)
    is_new_balancer = configures_balancer and plan.creates_cluster
    # The host reports in ``facts.edited`` whether one of these files may have been edited by hand.
    files = _balancer_files(cluster) if configures_balancer else []
    # With "joins", the facts include those needed for a new host, such as the state of firewalld.
    request: dict[str, object] = {"balancers": programs, "joins": is_new_balancer, "balancer_files": files}
    facts = _read_system_facts(ssh, host, request)

    variables = cluster.variables_of(host)
    balancer_violations = list(components.balancer_violations(variables, facts))
    if is_new_balancer:
        balancer_violations += components.wrong_nginx_paths(variables, facts)
    # scaler installs no packages on hosts that are in service.
    may_prepare = prepare if host in plan.joining else None
    python_violations = list(system.old_python(variables, facts))
    violations_by_check = {"system": python_violations, "balancer": balancer_violations}
    if is_new_balancer:
        violations_by_check["selinux"] = list(selinux.violations(facts, cluster.settings.api_port))
    if is_new_balancer and facts.firewalld:
        interface = interface_of(ssh, host, host.address)
        ports = _balancer_ports(cluster, host)
        violations_by_check["firewalld"] = list(firewall.closed_ports(facts.firewalld, interface, ports))

    findings = []
    for check, violations in violations_by_check.items():
        findings += [on_host(host.name, check, violation, prepare=may_prepare) for violation in violations]
    return _Result(findings, balancer_was_edited=facts.edited)


def _balancer_programs(cluster: Cluster, plan: Plan, host: Host) -> list[str]:
    """Return the programs that ``host`` needs so that ``plan`` can configure its load balancer."""
    # A host that leaves gets no new configuration.
    if not _changes_control_plane(plan) or host in plan.leaving:
        return []
    # The plan changes the control plane, so its own hosts do not count as workers.
    control_plane = {member.name for member in (*cluster.masters, *cluster.etcd, *plan.hosts)}
    is_worker = host.name not in control_plane
    # The role matters with "loadbalancer: local", where each worker runs its own HAProxy.
    return components.balancer_programs(cluster, host, worker=is_worker)


def _balancer_ports(cluster: Cluster, balancer: Host) -> dict[str, list[str]]:
    """Return the addresses that the firewall of ``balancer`` must admit, by port or protocol."""
    clients = [host.address for host in cluster.hosts().values()]
    vrrp_peers = []
    if cluster.settings.vip:
        vrrp_peers = [host.address for host in cluster.loadbalancers if host.name != balancer.name]
    return {f"{cluster.settings.api_port}/tcp": clients, "vrrp": vrrp_peers}


def _balancer_files(cluster: Cluster) -> list[str]:
    """Return the files that the playbook of a load balancer writes."""
    driver = load_balancers.driver_for(cluster.settings.loadbalancer)
    configuration_path = driver.configuration
    files = [configuration_path, *UNIT_FILES]
    if cluster.settings.vip:
        files += KEEPALIVED_FILES
    return files


def _read_system_facts(ssh: Ssh, host: Host, request: dict[str, object]) -> _Facts:
    """Read the facts in ``request`` about the system of ``host``."""
    try:
        return host_script.read(ssh, host, "system.read", request, _Facts, failed="its system cannot be read")
    except ScalerError as e:
        if not isinstance(e, UnreachableError):
            # If the host cannot run any script, raise that more helpful error instead.
            host_script.must_be_usable(ssh, host)
        raise
