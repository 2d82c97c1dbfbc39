"""Check the hosts and the VIP of new load balancers; nothing is changed."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.app import addresses
from scaler.app.new_hosts import choose
from scaler.app.preflight import must_pass, system_findings
from scaler.drivers import lb
from scaler.errors import InputError, PreflightError, ScalerError, UnreachableError
from scaler.facts import balancer_host
from scaler.gateways.ssh import on_each, vrrp
from scaler.plan.recipes import member_lists, prepare_hosts
from scaler.preflight import Finding, balancers, preparations
from scaler.steps.load_balancers.install import validate_balancers

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.app.session import Session
    from scaler.facts.balancer_host import BalancerFacts
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.plan import Plan


def choose_hosts(cluster: Cluster, names: Sequence[str], new: Host | None = None) -> list[Host]:
    """Return the hosts in ``names``, or the ``new`` host of the command line; refuse workers and etcd hosts."""
    return list(choose(cluster, names, new, to_be="load balancer"))


def with_checks(session: Session, target: Cluster, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Check the load balancers of ``target``, the cluster after ``plan``; return the plan with its preparations."""
    _must_be_supported(target)
    addresses.must_be_known([*target.loadbalancers, *target.masters])
    progress(f"checking the load balancers {', '.join(host.name for host in target.loadbalancers)}")
    facts = read_hosts(session, target, plan)
    hosts = [host for host in target.loadbalancers if host.name in facts]

    def examine(host: Host, known: BalancerFacts | None = None) -> list[Finding]:
        known = known or balancer_host.inspect(session.ssh, host, target.settings)
        prepare, found = session.may_prepare, balancers.violations(session.cluster, target, host, known)
        found = found if host in plan.hosts else (each._replace(preparation=None) for each in found)
        return [each.as_finding("balancer", host.name, prepare=prepare) for each in found]

    def recheck(host: Host, earlier: Callable[[], Sequence[Finding]]) -> list[Finding]:
        return [*earlier(), *examine(host)]

    findings = [finding for host in hosts for finding in examine(host, facts[host.name])]
    warnings, needed = must_pass(findings), preparations(findings)
    if target.settings.vip:
        _check_vip(session, target, hosts, facts)
    refusals = validate_balancers(session.context(plan), target, [host for host in hosts if host.name not in needed])
    must_pass([Finding(check="balancer", host=name, message=why) for name, why in refusals.items()])
    for name in needed:
        session.rechecks[name] = partial(recheck, plan.host(name), session.rechecks.get(name, list))
    warnings += member_lists.balancer_warnings(plan, target, session.balancers_down)
    update = {"warnings": (*plan.warnings, *warnings), "skipped": session.skipped_balancers}
    return prepare_hosts.extend_step(plan, needed).model_copy(update=update)


def read_hosts(session: Session, target: Cluster, plan: Plan) -> dict[str, BalancerFacts]:
    """Return the facts of the load balancers of ``target``; a present one that is down is left out from now on."""
    results = on_each(target.loadbalancers, lambda host: balancer_host.inspect(session.ssh, host, target.settings))
    for host in (host for host in session.cluster.loadbalancers if host.name in results and host not in plan.joining):
        found = results[host.name]
        if isinstance(found, UnreachableError):
            session.balancers_down[host.name] = found
        elif not (isinstance(found, ScalerError) or host in plan.hosts or target.settings.api_port in found.ports):
            session.balancers_down[host.name] = ScalerError(f"nothing listens at port {target.settings.api_port}")
    # A host that the operator has named is repaired.
    for host in plan.joining:
        session.balancers_down.pop(host.name, None)
    serving = {name: found for name, found in results.items() if name not in session.balancers_down}
    errors = {name: found for name, found in serving.items() if isinstance(found, ScalerError)}
    must_pass(system_findings(errors if serving else session.balancers_down))
    return {name: found for name, found in serving.items() if not isinstance(found, ScalerError)}


def _must_be_supported(target: Cluster) -> None:
    settings, why = target.settings, ""
    if settings.loadbalancer in {"local", "external"}:
        why = f"with loadbalancer: {settings.loadbalancer}, scaler sets up no shared load balancer"
    elif settings.api_server_port != lb.API_SERVER_PORT:
        why = f"scaler's load balancers need API servers at port {lb.API_SERVER_PORT}, not {settings.api_server_port}"
    elif any(master.variables.get("kube_apiserver_anonymous_auth") is False for master in target.masters):
        why = "the health checks of scaler's load balancers need kube_apiserver_anonymous_auth"
    if why:
        raise InputError(why, hint="use a load balancer of your site: scaler set-endpoint --address HOST:PORT")


def _check_vip(session: Session, target: Cluster, hosts: Sequence[Host], facts: Mapping[str, BalancerFacts]) -> None:
    """Refuse a VIP that ``hosts`` cannot hold, or that is in use by anything but their own Keepalived."""
    vip, is_new = target.settings.vip or "", target.settings.vip != session.cluster.settings.vip
    outside = [host for host in hosts if not facts[host.name].is_in_subnet(host, vip)]
    # A site may route an existing VIP to its load balancers.
    if outside and (is_new or not any(host in session.cluster.loadbalancers for host in outside)):
        raise PreflightError(
            f"the VIP {vip} is no host address in an IPv4 subnet of {', '.join(h.display_name for h in outside)}",
            hint="the VIP and all load balancers must be in one subnet; nothing was changed",
        )
    holders = [name for name, each in facts.items() if each.interface_with(vip)]
    owners = [host.name for host in target.hosts().values() if vip in host.aliases]
    owners += [name for name in holders if vip not in facts[name].files.get("keepalived", "")]
    if not (owners or holders):
        interface = facts[hosts[0].name].vip_interface(hosts[0])
        mac = balancer_host.find_owner(session.ssh, hosts[0], interface, vip)
        owners = [f"the host with the MAC address {mac}"] if mac else []
    if owners:
        down = ", ".join(session.balancers_down) or "that host"
        remedy = "choose a free address" if is_new else f"repair the load balancer on {down}, or power {down} off"
        raise PreflightError(f"the VIP {vip} is in use by {owners[0]}", hint=f"{remedy}; nothing was changed")
    if is_new:
        check_router_id(session, hosts[0], target.loadbalancers)


def check_router_id(session: Session, host: Host, new: Sequence[Host] = ()) -> None:
    """Refuse a VRRP router ID that other routers already use: each group would take over the other's address."""
    own = {balancer.address for balancer in (*session.cluster.loadbalancers, *new)}
    router = session.cluster.settings.vrrp_router_id
    others = [a.source for a in vrrp.listen(session.ssh, host) if a.router == router and a.source not in own]
    if others:
        raise PreflightError(
            f"{host.name} receives VRRP advertisements for router id {router} from {', '.join(others)}",
            hint="set another vrrp_router_id; nothing was changed",
        )
