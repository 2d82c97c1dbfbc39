"""Add workers to a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.app import addresses, networks
from scaler.app import preflight as architectures
from scaler.app.networks import NetworkSnapshot
from scaler.app.workers import node_entries, worker_model
from scaler.errors import InputError, IntegrityError, PreflightError
from scaler.gateways import dns, kube
from scaler.gateways.kube import kubeconfig
from scaler.gateways.local.process import run
from scaler.gateways.parallel import Threads
from scaler.model import logins, versions
from scaler.plan.recipes import add_node
from scaler.plan.recipes.add_node import HostState
from scaler.plan.refused import must_be_possible
from scaler.steps.base import binaries_for, kubectl_binary, worker_binaries
from scaler.steps.workers import kept_marks

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState
    from scaler.plan.plan import FromModel, Plan
    from scaler.preflight import Finding


GROUPS = ("masters", "etcd", "loadbalancers", "workers", "standby")
_JOINING = {HostState.NEW, HostState.UNFINISHED}
OWN_GROUP = {"worker": "workers", "master": "masters", "etcd member": "etcd"}


class Prepared(NamedTuple):
    """Hold a plan, the findings of its preflight, and the hosts that were refused (with ``keep_going``)."""

    plan: Plan
    findings: tuple[Finding, ...]
    refused: dict[str, str]


class Examined(NamedTuple):
    """Hold the state of each host, the preflight findings, and the snapshot of the cluster's network."""

    stands: Mapping[str, HostState]
    findings: tuple[Finding, ...]
    existing: NetworkSnapshot = NetworkSnapshot()
    from_model: FromModel | None = None

    def of(self, names: Collection[str]) -> tuple[Finding, ...]:
        """Return the findings about the hosts in ``names``."""
        return tuple(finding for finding in self.findings if finding.host in names)


def choose(
    cluster: Cluster, names: Sequence[str], new: Host | None = None, *, to_be: str = "worker"
) -> tuple[Host, ...]:
    """Return the hosts in ``names``, or the ``new`` host of the command line; refuse hosts with another role."""
    chosen = [_checked(cluster, logins.completed(cluster, new, OWN_GROUP[to_be]))] if new else []
    for name in names if new is None else ():
        if (host := cluster.host_named(name)) is None:
            candidates = ", ".join(host.name for host in cluster.standby) or "none"
            raise InputError(
                f"{name} is not in {cluster.hosts_file}",
                hint=f"hosts on standby: {candidates}; or give an address or DNS name with --name",
            )
        chosen.append(host)
    _each_once(chosen)
    for host in chosen:
        # A load balancer can also become a master, if the inventory has the host in standby too.
        waits = to_be == "master" and any(host.name == other.name for other in cluster.standby)
        idle = {"standby", "loadbalancers"} if waits else {"standby"}
        duties = [g for g in GROUPS if g not in idle and any(host.name == o.name for o in getattr(cluster, g))]
        a = "an" if to_be.startswith("etcd") else "a"
        # A host that already has the requested role is reported later, after the cluster was inspected.
        if duties and OWN_GROUP[to_be] not in duties:
            raise InputError(
                f"{host.name} is one of the {duties[0]} in {cluster.hosts_file}; it cannot become {a} {to_be}",
                hint="" if duties != ["workers"] else "take it out of the workers first, or choose a host on standby",
            )
        if to_be == "worker" and len(duties) > 1:
            raise InputError(
                f"{host.name} is one of the {duties[0]} in {cluster.hosts_file}; it cannot become a worker"
            )
    return tuple(chosen)


def _checked(cluster: Cluster, new: Host) -> Host:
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
            host = host.model_copy(update={"arch": other.arch, "listed_as": other.listed_as})
        elif other.address == host.address:
            raise InputError(f"address {host.address} is {other.name}'s in {path}")
        elif other.connection.target == host.connection.target:
            raise InputError(f"address {target} is {other.name}'s in {path}")
    return host


def _each_once(hosts: Sequence[Host]) -> None:
    for attribute in ("name", "address"):
        seen = [getattr(host, attribute) for host in hosts]
        twice = next((value for value in seen if seen.count(value) > 1), None)
        if twice:
            raise InputError(f"{attribute} {twice} is given twice")


def prepare(session: Session, hosts: Sequence[Host], *, keep_going: bool, progress: Callable[[str], None]) -> Prepared:
    """Read the cluster, examine the new hosts, and return the plan; nothing is changed.

    Raises PreflightError with all findings of all hosts, unless ``keep_going`` is set and some hosts pass preflight.
    """
    session.needs_local_files()
    cluster = session.cluster
    # A worker has the address of its Node, which the session has read since the hosts were chosen.
    members = {host.name: host for host in addresses.named_members(cluster)}
    hosts = [members.get(host.name, host) for host in hosts]
    progress(f"reading cluster {cluster.name}")
    state = kube.inspect(session.kube)
    versions_agree(cluster, state)
    examined = examine(session, hosts, state, progress)
    candidates = [host for host in hosts if examined.stands[host.name] is not HostState.PRESENT]
    findings = examined.findings
    refused: dict[str, str] = {}
    for f in findings:
        if not f.warning:
            refused[f.host] = "; ".join([*filter(None, [refused.get(f.host)]), f"{f.check}: {f.message}"])
    if refused and (not keep_going or set(refused) >= {host.name for host in candidates}):
        raise PreflightError(
            architectures.as_text(findings), hint="nothing was changed" + _only_some(refused, candidates)
        )
    accepted = [host for host in hosts if host.name not in refused]
    planning = planned(session, state, accepted, examined)
    return Prepared(planning, tuple(findings), refused)


def planned(session: Session, state: ClusterState, hosts: Sequence[Host], examined: Examined) -> Plan:
    """Return the plan that adds ``hosts``, which passed preflight, with the warnings about them and the network."""
    cluster, existing, found = session.cluster, examined.existing, examined.from_model
    findings = examined.of([host.name for host in hosts])
    warnings = [*existing.warnings, *(f"{f.host}: {f.message}" for f in findings if f.warning)]
    joining = [host for host in hosts if examined.stands[host.name] in _JOINING]
    plan = add_node.plan(cluster, state, hosts, existing=existing.existing_nodes)
    if found and joining:
        entries = node_entries.to_add(session, found.model, state, joining)
        warnings += [*worker_model.warnings(found, cluster), *node_entries.warnings(entries, state, hosts)]
        warnings += worker_model.not_copied(session, found, joining)
        plan = add_node.from_model(plan, worker_model.with_pod_cidrs(found, cluster, state, joining), entries)
    marks = kept_marks.read(session.kube, joining)
    return plan.model_copy(update={"warnings": (*warnings, *plan.warnings), "marks": marks})


def again(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed.

    Raises PreflightError if any host fails preflight.
    """
    return prepare(session, plan.hosts, keep_going=False, progress=progress).plan


def examine(session: Session, hosts: Sequence[Host], state: ClusterState, progress: Callable[[str], None]) -> Examined:
    """Verify the binaries, read the network, and probe the hosts that are not workers yet, all in parallel."""
    cluster = session.cluster
    states = {host.name: add_node.standing(host, cluster, state) for host in hosts}
    candidates = [host for host in hosts if states[host.name] is not HostState.PRESENT]
    if not candidates:
        return Examined(states, ())
    joining = not _JOINING.isdisjoint(states.values())
    if joining:
        must_be_possible(cluster, "add-node")
    model = worker_model.usable(cluster)

    def sources() -> FromModel | None:
        if model is None:
            _verify_binaries(session, candidates, progress)
        return worker_model.inspect(session, model, state, progress) if model and joining else None

    with Threads(2) as pool:
        verified = pool.submit(sources)
        network = pool.submit(networks.inspect, session, state, without=[host.name for host in candidates])

        def existing() -> NetworkSnapshot:
            # The checks read the programs; an error about them is raised below.
            verified.exception()
            return network.result()

        progress(f"examining {', '.join(host.name for host in candidates)}")
        endpoints = [cluster.settings.api_endpoint, *(f"{master.address}:6443" for master in cluster.masters)]
        ca = kubeconfig.read(cluster.settings.admin_kubeconfig).ca
        findings = architectures.inspect(
            session, candidates, state, ca=ca, endpoints=endpoints, existing=existing, model=model
        )
    if joining and model is None and (master := network.result().proxy.without_tokens):
        raise PreflightError(
            f"the API server on {master} accepts no bootstrap tokens (--enable-bootstrap-token-auth)",
            hint="workers of an adopted cluster need none: scaler adopt ADDRESS --name NAME; nothing was changed",
        )
    relevant = tuple(f for f in findings if not (_adopted(states, f) and f.check in architectures.RUNNING))
    found = verified.result()
    if found:
        new = [host for host in candidates if states[host.name] in _JOINING]
        relevant += tuple(architectures.findings(session.ssh, new, found.model.programs, found.model.reference))
    return Examined(states, relevant, network.result(), found)


def _verify_binaries(session: Session, hosts: Sequence[Host], progress: Callable[[str], None]) -> None:
    """Verify the digests of a worker's binaries, and that the kubelet reports the version that the store has for it."""
    settings = session.cluster.settings
    wanted = binaries_for(settings, hosts, worker_binaries)
    session.store.verify(wanted, progress)
    # Only a kubelet of this machine's architecture runs here.
    if (kubelet := kubectl_binary(settings)._replace(name="kubelet")) in wanted:
        output = run([str(session.store.path(kubelet)), "--version"]).out.strip()
        if not output.endswith(f" v{settings.kubernetes_version}"):
            raise IntegrityError(f"{kubelet.path} says {output!r}", hint="put the right file into the store")


def _adopted(states: Mapping[str, HostState], finding: Finding) -> bool:
    """Return whether the finding is about a host that already is a node: it must have a kubelet's files and ports."""
    return states[finding.host] is HostState.ADOPTED


def versions_agree(cluster: Cluster, state: ClusterState) -> None:
    """Raise PreflightError if the cluster's API servers do not support the version of the new kubelet."""
    wanted = cluster.settings.kubernetes_version
    if not versions.kubelet_may_join(wanted, state.server_version):
        raise PreflightError(
            f"the inventory's kubernetes_version {wanted} does not match the cluster's API server "
            f"{state.server_version}",
            hint="a kubelet is never newer than the API server, and at most 2 minors older (3 from 1.28 on)",
        )


def _only_some(refused: dict[str, str], candidates: Sequence[Host]) -> str:
    accepted = [host.name for host in candidates if host.name not in refused]
    return f"; --keep-going would add the others: {', '.join(accepted)}" if accepted else ""
