"""Check the hosts and the VIP of new load balancers; nothing is changed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import is_unanswered, on_each, vrrp
from scaler.control_plane.load_balancers.steps.install import planned_priorities, validate_balancers
from scaler.engine import down_balancers
from scaler.errors import InputError, PreflightError, ScalerError
from scaler.model import edited_files
from scaler.model.findings import Finding
from scaler.network import balancer_host
from scaler.nodes.join import preparation
from scaler.nodes.join.new_hosts import choose
from scaler.nodes.join.preflight import system_findings, warnings_or_raise
from scaler.preflight import HostFinding, balancers, on_host, preparations, priorities, selinux
from scaler.session import addresses

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.network.balancer_host import BalancerFacts
    from scaler.session.session import Session


def choose_hosts(cluster: Cluster, given: Sequence[str | Host]) -> list[Host]:
    """Return the ``given`` hosts, of the inventory or of the command line; refuse workers and etcd hosts."""
    return list(choose(cluster, given, to_be="load balancer"))


def with_checks(session: Session, target: Cluster, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Check the load balancers of ``target``, the cluster after ``plan``; return the plan with its preparations."""
    _must_be_supported(target)
    addresses.must_be_known([*target.loadbalancers, *target.masters])
    names = ", ".join(host.name for host in target.loadbalancers)
    progress(f"checking the load balancers {names}")
    facts = read_hosts(session, target, plan)
    hosts = [host for host in target.loadbalancers if host.name in facts]

    findings: list[HostFinding] = []
    for host in hosts:
        findings += _check_host(session, target, plan, host, facts[host.name])
    # The priorities that scaler chooses itself are close to each other.
    if target.settings.vip and priorities.of_inventory(target, hosts):
        present = {name: edited_files.priority(found.files.get("keepalived", "")) for name, found in facts.items()}
        before = {name: priority for name, priority in present.items() if priority}
        findings += priorities.findings(before, planned_priorities(session.context(plan), target, hosts))
    warnings = warnings_or_raise(findings)
    to_prepare = preparations(findings)
    if target.settings.vip:
        _check_vip(session, target, hosts, facts)

    ready_hosts = [host for host in hosts if host.name not in to_prepare]
    refusals = validate_balancers(session.context(plan), target, ready_hosts)
    warnings_or_raise(
        [on_host(name, "balancer", Finding.unmet("invalid-configuration", why)) for name, why in refusals.items()]
    )
    for name in to_prepare:
        _add_recheck(session, target, plan, plan.host(name))

    warnings += down_balancers.balancer_warnings(plan, target, session.planning.balancers_down)
    return session.with_skipped_balancers(preparation.extend_step(plan, to_prepare), warnings)


def _check_host(session: Session, target: Cluster, plan: Plan, host: Host, facts: BalancerFacts) -> list[HostFinding]:
    """Return the findings of preflight for ``host`` as a load balancer of ``target``."""
    violations = balancers.violations(session.cluster, target, host, facts)
    # Only the hosts that the plan names may be prepared.
    prepare = session.may_prepare if host in plan.hosts else None
    findings = [on_host(host.name, "balancer", violation, prepare=prepare) for violation in violations]
    if host in plan.hosts:
        denials = selinux.violations(facts, target.settings.api_port)
        findings += [on_host(host.name, "selinux", denial) for denial in denials]
    return findings


def _add_recheck(session: Session, target: Cluster, plan: Plan, host: Host) -> None:
    """Add the checks of a load balancer to the checks that are repeated after the preparation of ``host``."""
    earlier_recheck = session.planning.rechecks.get(host.name)

    def recheck() -> list[HostFinding]:
        findings = list(earlier_recheck()) if earlier_recheck else []
        facts = balancer_host.inspect(session.ssh, host, target.settings)
        return findings + _check_host(session, target, plan, host, facts)

    session.planning.set_recheck(host.name, recheck)


def read_hosts(session: Session, target: Cluster, plan: Plan) -> dict[str, BalancerFacts]:
    """Return the facts of the load balancers of ``target``; an existing one that is down is left out from now on."""
    results = on_each(target.loadbalancers, lambda host: balancer_host.inspect(session.ssh, host, target.settings))
    _record_down_balancers(session, plan, results, target.settings.api_port)
    remaining = {name: result for name, result in results.items() if name not in session.planning.balancers_down}
    errors = {name: result for name, result in remaining.items() if isinstance(result, ScalerError)}
    # Load balancers that are down fail the check only if no other one remains.
    warnings_or_raise(system_findings(errors if remaining else session.planning.balancers_down))
    return {name: result for name, result in remaining.items() if not isinstance(result, ScalerError)}


def _record_down_balancers(
    session: Session, plan: Plan, results: Mapping[str, BalancerFacts | ScalerError], port: int
) -> None:
    """Record each existing load balancer that is unreachable, or does not listen at ``port``."""
    for host in session.cluster.loadbalancers:
        if host.name not in results:
            continue
        result = results[host.name]
        if is_unanswered(result):
            session.planning.skip_balancer(host.name, result)
        elif not isinstance(result, ScalerError) and host not in plan.hosts and port not in result.ports:
            session.planning.skip_balancer(host.name, ScalerError(f"nothing listens at port {port}"))
    # A host that the operator has named is repaired, and not left out.
    for host in plan.joining:
        session.planning.include_balancer(host.name)


def _must_be_supported(target: Cluster) -> None:
    """Raise InputError if scaler cannot set up a shared load balancer with the settings of ``target``."""
    settings = target.settings
    why = ""
    if settings.loadbalancer in {"local", "external"}:
        why = f"with loadbalancer: {settings.loadbalancer}, scaler sets up no shared load balancer"
    elif any(master.variables.get("kube_apiserver_anonymous_auth") is False for master in target.masters):
        why = "the health checks of scaler's load balancers need kube_apiserver_anonymous_auth"
    if why:
        raise InputError(why, hint="use a load balancer of your site: scaler set-endpoint --address HOST:PORT")


def _check_vip(session: Session, target: Cluster, hosts: Sequence[Host], facts: Mapping[str, BalancerFacts]) -> None:
    """Refuse a VIP that ``hosts`` cannot hold, or that is in use by anything but their own Keepalived."""
    vip = target.settings.vip or ""
    is_new = vip != session.cluster.settings.vip
    outside_subnet = [host for host in hosts if not facts[host.name].is_in_subnet(host, vip)]
    # A site may route an existing VIP to its load balancers.
    is_routed = not is_new and any(host in session.cluster.loadbalancers for host in outside_subnet)
    if outside_subnet and not is_routed:
        names = ", ".join(host.display_name for host in outside_subnet)
        raise PreflightError(
            f"the VIP {vip} is no host address in an IPv4 subnet of {names}",
            hint="the VIP and all load balancers must be in one subnet; nothing was changed",
        )
    if owner := _find_other_owner(session, target, hosts[0], facts):
        down = ", ".join(session.planning.balancers_down) or "that host"
        remedy = "choose a free address" if is_new else f"repair the load balancer on {down}, or power {down} off"
        raise PreflightError(f"the VIP {vip} is in use by {owner}", hint=f"{remedy}; nothing was changed")
    if is_new:
        check_router_id(session, hosts[0], target.loadbalancers)


def _find_other_owner(session: Session, target: Cluster, prober: Host, facts: Mapping[str, BalancerFacts]) -> str:
    """Return the host that has the VIP's address other than through Keepalived; empty if there is none."""
    vip = target.settings.vip or ""
    for host in target.hosts().values():
        if vip in host.aliases:
            return host.name
    holders = [name for name in facts if facts[name].interface_with(vip)]
    for name in holders:
        if vip not in facts[name].files.get("keepalived", ""):
            return name
    if holders:
        return ""
    # No known host has the address, so ``prober`` searches its network.
    interface = facts[prober.name].vip_interface(prober)
    mac = balancer_host.find_owner(session.ssh, prober, interface, vip)
    return f"the host with the MAC address {mac}" if mac else ""


def check_router_id(session: Session, host: Host, new: Sequence[Host] = ()) -> None:
    """Refuse a VRRP router ID that other routers already use: each group would take over the other's address."""
    own_addresses = {balancer.address for balancer in (*session.cluster.loadbalancers, *new)}
    router = session.cluster.settings.vrrp_router_id
    senders = [advert.source for advert in vrrp.listen(session.ssh, host) if advert.router == router]
    others = [address for address in senders if address not in own_addresses]
    if others:
        raise PreflightError(
            f"{host.name} receives VRRP advertisements for router id {router} from {', '.join(others)}",
            hint="set another vrrp_router_id; nothing was changed",
        )
