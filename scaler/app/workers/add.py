"""Add workers to a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.app import addresses, dns_spread, networks, preflight
from scaler.app.networks import NetworkSnapshot
from scaler.app.rejoins import RejoinFinder
from scaler.drivers import power
from scaler.errors import InputError, PreflightError, UnreachableError
from scaler.gateways import dns, kube
from scaler.gateways.kube import kubeconfig
from scaler.gateways.parallel import Threads
from scaler.install.reference import binaries
from scaler.model import logins, versions
from scaler.model.summaries import host_list
from scaler.plan import file_sources
from scaler.plan.recipes import add_node
from scaler.plan.recipes.add_node import NodeBuild, NodeState
from scaler.plan.refused import must_be_possible
from scaler.preflight import Finding, as_text, refusals, warnings_in
from scaler.steps.workers import kept_marks

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Cluster, Host
    from scaler.model.power import PowerReading
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState
    from scaler.plan.plan import Plan


GROUPS = ("masters", "etcd", "loadbalancers", "workers", "standby")
_JOINING = {NodeState.NEW, NodeState.UNFINISHED}
OWN_GROUP = {"worker": "workers", "master": "masters", "etcd member": "etcd", "load balancer": "loadbalancers"}


class CheckedPlan(NamedTuple):
    """Hold a plan, the findings of its preflight, and the hosts that were refused (with ``keep_going``)."""

    plan: Plan
    findings: tuple[Finding, ...]
    refused: dict[str, str]


class Examination(NamedTuple):
    """Hold the state of each host, the preflight findings, the cluster's network, and how new nodes are built.

    The hosts that are ``off``, or are on and ``silent``, get their preflight in the run, once they have booted.
    """

    host_states: Mapping[str, NodeState]
    findings: tuple[Finding, ...]
    existing: NetworkSnapshot = NetworkSnapshot()
    build: NodeBuild = add_node.TEMPLATES
    off: frozenset[str] = frozenset()
    silent: frozenset[str] = frozenset()
    rejoins: Mapping[str, Rejoin] = add_node.NO_REJOINS


def choose(
    cluster: Cluster, names: Sequence[str], new: Host | None = None, *, to_be: str = "worker"
) -> tuple[Host, ...]:
    """Return the hosts in ``names``, or the ``new`` host of the command line; refuse hosts with another role."""
    chosen = [_resolve(cluster, logins.with_usual_login(cluster, new, OWN_GROUP[to_be]))] if new else []
    for name in names if new is None else ():
        if (host := cluster.host_named(name)) is None:
            candidates = host_list(host.name for host in cluster.standby) or "none"
            # set-endpoint has no --name.
            other_way = "add it to 'standby'" if to_be == "load balancer" else "give an address or DNS name with --name"
            raise InputError(
                f"{name} is not in {cluster.hosts_file}",
                hint=f"hosts on standby: {candidates}; or {other_way}",
            )
        chosen.append(host)
    _must_be_distinct(chosen)
    for host in chosen:
        # A load balancer can also become a master, if the inventory has the host in standby too.
        waits = to_be == "master" and any(host.name == other.name for other in cluster.standby)
        idle = {"standby", "loadbalancers"} if waits else {"standby"}
        idle |= {"workers"} if to_be == "master" else set()
        groups = [g for g in GROUPS if g not in idle and any(host.name == o.name for o in getattr(cluster, g))]
        a = "an" if to_be.startswith("etcd") else "a"
        # A host that already has the requested role is reported later, after the cluster was inspected.
        if groups and OWN_GROUP[to_be] not in groups and (to_be, groups[0]) != ("load balancer", "masters"):
            for_worker = f"choose a host on standby, or first: scaler remove-node {host.name}"
            raise InputError(
                f"{host.name} is one of the {groups[0]} in {cluster.hosts_file}; it cannot become {a} {to_be}",
                hint=for_worker if groups == ["workers"] else "",
            )
        if to_be == "worker" and len(groups) > 1:
            raise InputError(
                f"{host.name} is one of the {groups[0]} in {cluster.hosts_file}; it cannot become a worker"
            )
    return tuple(chosen)


def _resolve(cluster: Cluster, new: Host) -> Host:
    """Return the host of the command line with its address; raises InputError if it contradicts the inventory."""
    path, target = cluster.hosts_file, new.connection.address
    if new.by_dns and (listed := cluster.host_named(target)) and listed.name != new.name:
        raise InputError(
            f"--name goes with an address or DNS name, and {target} is a host in {path}", hint="leave --name out"
        )
    (host,) = dns.resolve([new], cluster.settings)
    if host.unresolved:
        raise InputError(host.unresolved, hint="correct the name, or give its address in the cluster with --node-ip")
    for other in cluster.hosts().values():
        if other.name == host.name:
            if other.address != host.address:
                raise InputError(
                    f"{host.name} is in {path} with address {other.address}",
                    hint="choose another name; if the host has a new address, write that into the inventory",
                )
            host = host.model_copy(update={"arch": other.arch, "listed_as": other.listed_as, "power": other.power})
        elif other.address == host.address:
            raise InputError(f"address {host.address} is {other.name}'s in {path}")
        elif other.connection.target == host.connection.target:
            raise InputError(f"address {target} is {other.name}'s in {path}")
    return host


def _must_be_distinct(hosts: Sequence[Host]) -> None:
    for attribute in ("name", "address"):
        seen = [getattr(host, attribute) for host in hosts]
        twice = next((value for value in seen if seen.count(value) > 1), None)
        if twice:
            raise InputError(f"{attribute} {twice} is given twice")


def prepare(
    session: Session, hosts: Sequence[Host], *, keep_going: bool, progress: Callable[[str], None]
) -> CheckedPlan:
    """Read the cluster, examine the new hosts, and return the plan; nothing is changed.

    Raises PreflightError with all findings of all hosts, unless ``keep_going`` is set and some hosts pass preflight.
    """
    session.require_local_files()
    cluster = session.cluster
    # A worker has the address of its Node, which the session has read since the hosts were chosen.
    members = {host.name: host for host in addresses.named_members(cluster)}
    hosts = [members.get(host.name, host) for host in hosts]
    progress(f"reading cluster {cluster.name}")
    state = kube.inspect(session.kube)
    check_version_skew(cluster, state)
    examined = examine(session, hosts, state, progress, keep_going=keep_going)
    candidates = [host for host in hosts if examined.host_states[host.name] is not NodeState.PRESENT]
    findings, refused = examined.findings, refusals(examined.findings)
    if refused and (not keep_going or set(refused) >= {host.name for host in candidates}):
        raise PreflightError(as_text(findings), hint="nothing was changed" + _keep_going_hint(refused, candidates))
    accepted = [host for host in hosts if host.name not in refused]
    return CheckedPlan(plan_join(session, state, accepted, examined), tuple(findings), refused)


def plan_join(session: Session, state: ClusterState, hosts: Sequence[Host], examined: Examination) -> Plan:
    """Return the plan that adds ``hosts``, which passed preflight, with the warnings about them and the network."""
    existing, names = examined.existing, {host.name for host in hosts}
    warnings = [*existing.warnings, *warnings_in(f for f in examined.findings if f.host in names)]
    joining = [host for host in hosts if examined.host_states[host.name] in _JOINING]
    rejoins = {name: rejoin for name, rejoin in examined.rejoins.items() if name in names}
    with_cidrs = [_with_kept_cidrs(host, rejoins.get(host.name)) for host in joining]
    build = session.installer.workers.complete_build(session, state, with_cidrs, examined.build)
    if to_boot := examined.off | examined.silent:
        session.checked |= to_boot
        session.preflight = lambda booted: examine(session, booted, kube.inspect(session.kube), booted=True).findings
    plan = add_node.plan(
        session.cluster,
        state,
        hosts,
        warnings=warnings,
        existing=existing.existing_nodes,
        build=build,
        to_boot=to_boot,
        rejoins=rejoins,
    )
    plan = dns_spread.add_to_join(session, plan)
    plan = file_sources.add_to_plan(session.cluster, state, plan)
    plan = preflight.with_preparation(session, plan, examined.findings, to_boot)
    return plan.model_copy(update={"marks": kept_marks.read(session.kube, joining)})


def _with_kept_cidrs(host: Host, rejoin: Rejoin | None) -> Host:
    """Return ``host`` with the pod CIDRs that it keeps, for a cluster in which scaler allocates them."""
    if not (rejoin and rejoin.kept_cidrs):
        return host
    return host.model_copy(update={"variables": {**host.variables, "node_pod_cidr": ",".join(rejoin.kept_cidrs)}})


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed.

    Raises PreflightError if any host fails preflight.
    """
    return prepare(session, plan.hosts, keep_going=False, progress=progress).plan


def examine(
    session: Session,
    hosts: Sequence[Host],
    state: ClusterState,
    progress: Callable[[str], None] = lambda _: None,
    *,
    booted: bool = False,
    keep_going: bool = True,
) -> Examination:
    """Verify the binaries, read the network, and probe the hosts that are not workers yet, all in parallel.

    Hosts that are off are not probed, unless they should have ``booted`` by now. Without ``keep_going``, one host
    that fails preflight ends the change.
    """
    cluster, workers = session.cluster, session.installer.workers
    states = {host.name: add_node.node_state(host, cluster, state) for host in hosts}
    finder = RejoinFinder(session, state)
    nodes = [host for host in hosts if states[host.name] not in _JOINING]
    finder.inspect(nodes)
    states |= {finding.host: NodeState.UNFINISHED for finding in finder.findings}
    candidates = [host for host in hosts if states[host.name] is not NodeState.PRESENT]
    if not candidates:
        return Examination(states, ())
    joining = [host for host in candidates if states[host.name] in _JOINING]
    if joining:
        must_be_possible(cluster, "add-node")
    model = workers.usable_model()
    denied = binaries.refused_logins(session.ssh, joining, model.programs) if model else []
    if denied and (not keep_going or len(denied) == len(candidates)):
        return Examination(states, tuple(denied))
    with Threads(2) as pool:
        build = pool.submit(workers.prepare_build, session, state, candidates, progress, joining=bool(joining))
        network = pool.submit(networks.inspect, session, state, without=[host.name for host in candidates])

        def existing() -> NetworkSnapshot:
            # The checks read the programs; an error about them is raised below.
            build.exception()
            return network.result()

        progress("examining " + host_list(host.name for host in candidates))
        servers = (cluster.settings.endpoint_for(master, master=True) for master in cluster.masters)
        endpoints = [cluster.settings.api_endpoint, *servers]
        ca = kubeconfig.read(cluster.settings.admin_kubeconfig).ca
        readings = {} if booted else power.read_all(cluster, joining)
        off = frozenset(name for name, reading in readings.items() if reading.state == "off")
        running = [host for host in candidates if host.name not in off]
        findings = preflight.inspect(
            session, running, state, ca=ca, endpoints=endpoints, existing=existing, model=model
        )
    findings, silent = _with_power(findings, readings)
    if joining:
        workers.check_authentication(network.result().proxy.without_tokens)
    if not booted:
        finder.inspect([host for host in joining if host.name in session.installed and host not in nodes])
    # A host that is a node already has a kubelet's files and ports.
    installing = {host.name for host in joining} - {name for name, each in finder.rejoins.items() if each.keeps_files}
    relevant = [f for f in findings if f.host in installing or f.check not in preflight.IGNORED_ON_RUNNING_HOSTS]
    relevant += finder.findings
    answering = [host for host in joining if host.name not in off and host.name not in silent]
    relevant += preflight.system_findings(workers.refuse_hosts(session.ssh, answering))
    return Examination(states, tuple(relevant), network.result(), build.result(), off, silent, finder.rejoins)


def _with_power(found: list[Finding], readings: Mapping[str, PowerReading]) -> tuple[list[Finding], frozenset[str]]:
    """Return the findings of preflight with those of BMCs, and the hosts that are on and may still be booting."""
    away = {each.host for each in found if each.check == UnreachableError.kind}
    silent = frozenset(name for name, each in readings.items() if each.state == "on" and name in away)
    found = [each for each in found if each.host not in silent]
    for name, each in readings.items():
        if why := "it is on, but SSH does not answer yet" if name in silent else each.why:
            fails = name in away and name not in silent
            found.append(Finding(check="power", host=name, message=why, remedy=each.next, warning=not fails))
    return found, silent


def check_version_skew(cluster: Cluster, state: ClusterState) -> None:
    """Raise PreflightError if the cluster's API servers do not support the version of the new kubelet."""
    wanted = cluster.settings.kubernetes_version
    if not versions.kubelet_may_join(wanted, state.server_version):
        raise PreflightError(
            f"the inventory's kubernetes_version {wanted} does not match the cluster's API server "
            f"{state.server_version}",
            hint="set kubernetes_version to that version, or up to 2 minor versions older (3 from 1.28 on)",
        )


def _keep_going_hint(refused: dict[str, str], candidates: Sequence[Host]) -> str:
    accepted = [host.name for host in candidates if host.name not in refused]
    return "; --keep-going would add the others: " + host_list(accepted) if accepted else ""
