"""Probe the new hosts in parallel, and check the results; nothing is changed."""

from __future__ import annotations

import hashlib
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Literal

from scaler import preflight
from scaler.app import addresses, host_checks, node_samples
from scaler.app.networks import NetworkSnapshot
from scaler.errors import PreflightError, ScalerError
from scaler.facts.routes import site_routes
from scaler.gateways.inventory import fenced
from scaler.gateways.parallel import Threads
from scaler.gateways.ssh import on_each
from scaler.host.change.transfer.elf import glibc_needed
from scaler.install.binaries import worker_binaries
from scaler.install.reference import binaries
from scaler.install.workers import node_ca
from scaler.model import versions
from scaler.plan.recipes import prepare_hosts
from scaler.preflight import Finding, NewHost, probe, resolv_conf, routes

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel
    from scaler.plan.plan import Plan

    Group = Literal["workers", "masters", "etcd"]

# So many workers, and as many masters, show which routes the running nodes have.
_SAMPLE = 2


def system_findings(errors: Mapping[str, ScalerError]) -> list[Finding]:
    """Return the ``errors`` of hosts as findings of the check "system"."""
    return [Finding(check="system", host=name, message=e.message, remedy=e.hint) for name, e in errors.items()]


# Checks whose findings are ignored on a host that already runs components of the cluster.
IGNORED_ON_RUNNING_HOSTS = frozenset(
    {"leftovers", "ports", "routes", "network", "proxy", "units", "model", "images", "firewall", "reboot"}
    | {"balancer", "container", "firewalld", "ufw", "network_manager", "ipv6", "name_servers", "running_nodes"}
)


def inspect(  # noqa: PLR0913 - all but three are named
    session: Session,
    hosts: Sequence[Host],
    state: ClusterState,
    *,
    ca: bytes,
    endpoints: Sequence[str],
    becomes: Group = "workers",
    existing: Callable[[], NetworkSnapshot] = NetworkSnapshot,
    model: WorkerModel | None = None,
    leftovers: Sequence[str] = (),
) -> list[Finding]:
    """Probe ``hosts`` and return all findings about all of them, for the group that they join (``becomes``).

    ``existing`` returns the state of the cluster's network and kube-proxy; it is called after the hosts were probed.
    """

    def read(host: Host) -> probe.Probed:
        addresses.must_be_known([host])
        wanted = probe.request(session.cluster, host, becomes, ca, endpoints, model, leftovers)
        return probe.read(session.ssh, host, wanted)

    chosen = node_samples.choose(session.cluster, state, hosts, becomes)
    resolv_confs = resolv_conf.files_to_read(session.cluster, hosts, model)
    with Threads(node_samples.PER_HOST * len(hosts), wait_on_exit=False) as pool:
        samples = node_samples.NodeSamples(pool, session.ssh, chosen, resolv_confs)
        results = on_each(hosts, read)
        seen = existing()
        samples.wait()
    findings, probed = [], {}
    for host in hosts:
        result = results[host.name]
        if isinstance(result, ScalerError):
            findings.append(Finding(check=result.kind, host=host.name, message=result.message, remedy=result.hint))
        else:
            probed[host.name] = result
            session.machine_ids[host.name] = result.facts.machine_id
    of_site, blocked = _site_routes(session, state, probed), fenced.read(session.cluster)
    digest = hashlib.sha256(_installed_ca(session, ca, becomes, model)).hexdigest()

    def recheck(subject: NewHost, checks: Collection[str]) -> list[Finding]:
        facts, clock = read(subject.host)
        found = preflight.examine(subject._replace(facts=facts, clock=clock), prepare=True)
        return [finding for finding in found if finding.check in checks]

    for host in hosts:
        if host.name in probed:
            others = tuple((o, probed[o.name].facts) for o in hosts if o.name in probed and o.name != host.name)
            facts, clock = probed[host.name]
            about = (session.cluster, state, others, digest, becomes, seen.network, seen.proxy, model)
            running, not_compared = samples.of(host)
            glibc = _glibc(session, host, becomes, model)
            subject = NewHost(host, facts, clock, *about, glibc, of_site, running, seen.features)
            if subject.ours or (facts.leftovers and not facts.receipt and session.cluster.settings.adopted):
                session.installed.add(host.name)
            found = preflight.examine(subject, prepare=session.may_prepare) + not_compared
            if checks := {finding.check for finding in found if finding.preparation}:
                # A package may be the runtime, whose version is known only afterwards.
                session.rechecks[host.name] = partial(recheck, subject, {*checks, "reboot", "runtime"})
            # The masters drop connections from a fenced address until the plan's step lifts the fence.
            findings += [each for each in found if each.check != "reach" or host.address not in blocked]
    return findings


def _site_routes(session: Session, state: ClusterState, probed: Mapping[str, probe.Probed]) -> dict[str, str]:
    """Return a Ready node for each route that is not of Kubernetes; read nodes only if a new host has an overlap."""
    cluster, ready = session.cluster, {node.name for node in state.nodes if node.ready}
    if not any(any(routes.overlapping(probed[name].facts.routes, cluster.settings)) for name in probed.keys() - ready):
        return {}
    groups = ([host for host in group if host.name in ready] for group in (cluster.masters, cluster.workers))
    of_nodes = {each.address for node in state.nodes for each in node.status.addresses}
    found = on_each([x for group in groups for x in group[:_SAMPLE]], lambda x: site_routes(session.ssh, x, of_nodes))
    return {route: name for name, own in found.items() if not isinstance(own, ScalerError) for route in own}


def _installed_ca(session: Session, ca: bytes, becomes: Group, model: WorkerModel | None) -> bytes:
    """Return the ca.crt that new hosts get; ``ca`` is the kubeconfig's, and empty if there is no cluster yet."""
    settings = session.cluster.settings
    if model or not ca:
        return ca
    return node_ca(settings, master=False) if becomes == "workers" else session.installer.masters.ca_file(settings)


def _glibc(session: Session, host: Host, becomes: Group, model: WorkerModel | None) -> dict[str, str]:
    """Return the glibc that each program of the model needs, or containerd and runc from the store."""
    if model:
        return {path: needs.glibc for path, each in model.programs.items() if (needs := binaries.needs(each))}
    settings, masters = session.cluster.settings, session.installer.masters
    files = (
        worker_binaries(settings.for_host(host))
        if becomes == "workers"
        else masters.store_binaries(settings, [host], becomes)
    )
    needed: dict[str, str] = {}
    for binary in files:
        if binary.component in {"containerd", "containerd-static", "runc"}:
            # A file that is missing is reported when the store is verified.
            with suppress(ScalerError):
                found = glibc_needed(str(session.store.path(binary)))
                needed[binary.component] = max(needed.get(binary.component, ""), found, key=versions.parts)
    return needed


def must_pass(findings: Sequence[Finding]) -> list[str]:
    """Return the warnings in ``findings``; raise PreflightError if a host fails preflight."""
    if any(not finding.warning for finding in findings):
        raise PreflightError(preflight.as_text(findings), hint="nothing was changed")
    return preflight.warnings_in(findings)


def with_fence(session: Session, plan: Plan) -> Plan:
    """Return ``plan`` with the step that updates the fence of an earlier restore, if its hosts need that."""
    return prepare_hosts.add_fence_step(plan, fenced.read(session.cluster))


def with_preparation(session: Session, plan: Plan, findings: Iterable[Finding], to_boot: Collection[str] = ()) -> Plan:
    """Return ``plan`` with the steps that admit and prepare its hosts, if that is allowed and a host may need it."""
    plan = with_fence(session, plan)
    if not session.may_prepare:
        return plan
    of_balancers = host_checks.missing_balancers(session.ssh, session.cluster, plan)
    return prepare_hosts.add_step(plan, preflight.preparations([*findings, *of_balancers]), to_boot)
