"""Probe the new hosts in parallel, and check the results; nothing is changed."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Literal

from scaler import preflight
from scaler.clients.parallel import Threads
from scaler.clients.ssh import Ssh, on_each
from scaler.errors import ScalerError
from scaler.host.read.transfer.elf import glibc_needed
from scaler.install.binaries import worker_binaries
from scaler.install.reference import binaries
from scaler.install.workers import node_ca
from scaler.inventory import fenced
from scaler.model import versions
from scaler.model.aside import Aside
from scaler.model.inventory import Host
from scaler.nodes import host_checks, returned_hosts
from scaler.nodes.join import earlier_installations, former_balancer, node_samples, preparation, reachability
from scaler.nodes.networks import NetworkSnapshot
from scaler.preflight import (
    HostFinding,
    NewHost,
    of_error,
    probe,
    resolv_conf,
    routes,
)
from scaler.preflight.reachability import name_servers
from scaler.session import addresses

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from scaler.model.findings import Finding
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel
    from scaler.preflight.proxy import ExistingProxy
    from scaler.session.session import Session

    Group = Literal["workers", "masters", "etcd"]

# So many workers, and as many masters, show which routes the running nodes have.
_SAMPLED_PER_GROUP = 2
# These checks resolve names, so they decide only after a preparation has added its lines to /etc/hosts.
_NEED_NAMES = frozenset({"reach", "images"})
_POD_ROUTE = re.compile(r" dev (cni|cbr|veth|kube-|cali|tunl|vxlan|wireguard|flannel|cilium|lxc|weave)| proto bird\b")


def system_findings(errors: Mapping[str, ScalerError]) -> list[HostFinding]:
    """Return the ``errors`` of hosts as findings of the check "system"."""
    return [of_error(name, "system", error) for name, error in errors.items()]


# Checks whose findings are ignored on a host that already runs components of the cluster.
IGNORED_ON_RUNNING_HOSTS = frozenset(
    {"leftovers", "ports", "routes", "network", "proxy", "units", "model", "images", "firewall", "reboot"}
    | {"balancer", "container", "firewalld", "ufw", "network_manager", "ipv6", "name_servers", "running_nodes"}
    | {"destinations", "dns_answers", "nftables", "nat_rules", "containerd"}
)


def inspect(  # noqa: PLR0913 - all but three are named
    session: Session,
    hosts: Sequence[Host],
    state: ClusterState,
    *,
    ca: bytes,
    endpoints: Sequence[str],
    becomes: Group = "workers",
    read_network: Callable[[], NetworkSnapshot] = NetworkSnapshot,
    model: WorkerModel | None = None,
    leftovers: Sequence[str] = (),
) -> list[HostFinding]:
    """Probe ``hosts`` and return all findings about all of them, for the group that they join (``becomes``).

    ``read_network`` returns the state of the pod network and kube-proxy; it is called after the hosts were probed.
    ``endpoints`` are the API addresses that the hosts must reach, and ``ca`` verifies their certificates.
    ``model`` is the setup of an existing worker, which new workers of an adopted cluster copy.
    ``leftovers`` are further paths at which to search for the files of an earlier installation.
    """
    comparisons = reachability.Comparisons(session, state, hosts, becomes, model)

    def probe_host(host: Host) -> probe.Probed:
        addresses.must_be_known([host])
        request = probe.request(session.cluster, host, becomes, ca, endpoints, model, leftovers)
        probed = probe.read(session.ssh, host, request, logged_in=partial(comparisons.start, host))
        # A comparison that fails is an error of this host alone.
        comparisons.result(host)
        return probed

    def probe_again(new_host: NewHost) -> NewHost:
        facts, clock = probe_host(new_host.host)
        return new_host._replace(facts=facts, clock=clock, reachability=comparisons.result(new_host.host))

    with _sampling_running_nodes(session, state, hosts, becomes, model) as samples:
        results = on_each(hosts, probe_host)
        network_snapshot = read_network()
    probed, findings = _split_results(hosts, results)
    probed_hosts = [host for host in hosts if host.name in probed]
    routes_of_running_nodes = _site_routes(session, state, probed)
    fenced_addresses = fenced.read(session.cluster)
    ca_to_install = _ca_to_install(session, ca, becomes, model)
    ca_digest = hashlib.sha256(ca_to_install).hexdigest()

    # Check each host that could be read.
    for host in probed_hosts:
        facts, clock_offset = probed[host.name]
        other_new_hosts = [(other, probed[other.name].facts) for other in probed_hosts if other.name != host.name]
        running_nodes, sample_warnings = samples.setups_for(host)
        new_host = NewHost(
            host=host,
            facts=facts,
            clock=clock_offset,
            cluster=session.cluster,
            state=state,
            others=tuple(other_new_hosts),
            ca_digest=ca_digest,
            becomes=becomes,
            network=network_snapshot.network,
            existing=_proxy_at_join(session, network_snapshot.proxy),
            model=model,
            glibc=_required_glibc(session, host, becomes, model),
            site_routes=routes_of_running_nodes,
            running=running_nodes,
            reachability=comparisons.result(host),
        )
        findings += _check_and_record(session, new_host, probe_again, is_fenced=host.address in fenced_addresses)
        findings += sample_warnings
    return findings


def _proxy_at_join(session: Session, proxy: ExistingProxy) -> ExistingProxy:
    """Return ``proxy`` with the inventory's mode and scheduler, if an earlier round gives them to the running nodes."""
    if not session.planning.earlier_rounds.reconfigures("kube-proxy"):
        return proxy
    settings = session.cluster.settings
    mode = settings.kube_proxy_mode or proxy.mode
    return proxy.model_copy(update={"mode": mode, "scheduler": settings.kube_proxy_ipvs_scheduler or proxy.scheduler})


@contextmanager
def _sampling_running_nodes(
    session: Session, state: ClusterState, new_hosts: Sequence[Host], becomes: Group, model: WorkerModel | None
) -> Iterator[node_samples.NodeSamples]:
    """While the block runs, read a few running nodes to compare ``new_hosts`` with; then wait for their answers."""
    nodes_by_new_host = node_samples.choose(session.cluster, state, new_hosts, becomes)
    resolv_confs = resolv_conf.files_to_read(session.cluster, new_hosts, model)
    with Threads(node_samples.PER_HOST * len(new_hosts), wait_on_exit=False) as pool:
        samples = node_samples.NodeSamples(pool, session.ssh, nodes_by_new_host, resolv_confs)
        yield samples
        samples.wait()


def _check_and_record(
    session: Session, new_host: NewHost, probe_again: Callable[[NewHost], NewHost], *, is_fenced: bool
) -> list[HostFinding]:
    """Run all checks on ``new_host``, record the results for the plan, and return the findings.

    ``is_fenced`` means that the masters drop the host's connections since an earlier restore.
    """
    findings = earlier_installations.examine(session, new_host)
    findings += former_balancer.findings(session.ssh, new_host)
    session.planning.record_machine_ids({new_host.host.name: new_host.facts.machine_id})
    if _may_have_node_installed(new_host):
        session.planning.record_node_files(new_host.host.name)
    if any(finding.cause == name_servers.UNVERIFIED for finding in findings):
        session.planning.keep_dns_off(new_host.host.name)
    _schedule_rechecks(session, new_host, findings, probe_again)
    if _gets_names(findings):
        findings = [finding for finding in findings if not (finding.fails and finding.check in _NEED_NAMES)]
    if is_fenced:
        # The host cannot reach the masters yet, but a step of the plan will lift the fence.
        return [finding for finding in findings if finding.check != "reach"]
    return findings


def _split_results(
    hosts: Sequence[Host], results: Mapping[str, probe.Probed | ScalerError]
) -> tuple[dict[str, probe.Probed], list[HostFinding]]:
    """Return the successful probes by host, and a finding for each host whose probe failed."""
    probed = {}
    findings = []
    for host in hosts:
        result = results[host.name]
        if isinstance(result, ScalerError):
            findings.append(of_error(host.name, result.kind, result))
        else:
            probed[host.name] = result
    return probed, findings


def _may_have_node_installed(new_host: NewHost) -> bool:
    """Return whether the host has files of a node that may belong to this cluster."""
    installed_by_scaler = new_host.ours
    if installed_by_scaler:
        return True
    # scaler leaves a receipt file on each host that it installs.
    # On an adopted cluster, a node's files without a receipt may be from the cluster's original installer.
    has_node_files = bool(new_host.facts.leftovers)
    return new_host.cluster.settings.adopted and has_node_files and not new_host.facts.receipt


def _gets_names(findings: Sequence[HostFinding]) -> bool:
    """Return whether a preparation for ``findings`` adds lines to /etc/hosts."""
    return any(finding.preparation and finding.preparation.hosts for finding in findings)


def _schedule_rechecks(
    session: Session, new_host: NewHost, findings: Sequence[HostFinding], probe_again: Callable[[NewHost], NewHost]
) -> None:
    """If scaler will prepare the host to fix some ``findings``, record the checks to repeat afterwards."""
    checks_to_repeat = {finding.check for finding in findings if finding.preparation}
    if _gets_names(findings):
        checks_to_repeat |= _NEED_NAMES
    if checks_to_repeat:
        # Two checks are always repeated: "reboot" verifies that the host's setup survives a reboot,
        # and "runtime" verifies the container runtime, which the preparation may have installed.
        checks_to_repeat |= {"reboot", "runtime"}
        recheck = partial(_repeat_checks, new_host, checks_to_repeat, probe_again)
        session.planning.set_recheck(new_host.host.name, recheck)


def _repeat_checks(
    new_host: NewHost, checks: Collection[str], probe_again: Callable[[NewHost], NewHost]
) -> list[HostFinding]:
    """Probe the host of ``new_host`` again, and return the findings of ``checks``."""
    findings = preflight.examine(probe_again(new_host), prepare=True)
    return [finding for finding in findings if finding.check in checks]


def _site_routes(session: Session, state: ClusterState, probed: Mapping[str, probe.Probed]) -> dict[str, str]:
    """Return the routes of running nodes that Kubernetes did not create, each with the name of a node that has it.

    They serve only to judge a new host's route that overlaps the cluster's networks; without one, no node is read.
    """
    cluster = session.cluster
    ready = {node.name for node in state.nodes if node.ready}
    new_names = [name for name in probed if name not in ready]

    def overlaps_cluster_networks(name: str) -> bool:
        return any(routes.overlapping(probed[name].facts.routes, cluster.settings))

    if not any(overlaps_cluster_networks(name) for name in new_names):
        return {}
    masters = [host for host in cluster.masters if host.name in ready]
    workers = [host for host in cluster.workers if host.name in ready]
    sample = masters[:_SAMPLED_PER_GROUP] + workers[:_SAMPLED_PER_GROUP]
    return _read_site_routes(session, state, sample)


def _read_site_routes(session: Session, state: ClusterState, sample: Sequence[Host]) -> dict[str, str]:
    """Map each route that Kubernetes did not create to a node of ``sample`` that has it; skip unreadable nodes."""
    node_addresses: set[str] = set()
    for node in state.nodes:
        node_addresses.update(entry.address for entry in node.status.addresses)
    results = on_each(sample, lambda host: site_routes(session.ssh, host, node_addresses))
    node_by_route = {}
    for name, result in results.items():
        if not isinstance(result, ScalerError):
            for route in result:
                node_by_route[route] = name
    return node_by_route


def _ca_to_install(session: Session, kubeconfig_ca: bytes, becomes: Group, model: WorkerModel | None) -> bytes:
    """Return the content of the ca.crt that new hosts get; empty if there is no cluster yet."""
    settings = session.cluster.settings
    cluster_exists = bool(kubeconfig_ca)
    if not cluster_exists:
        return b""
    if model:
        # A worker that is copied from an existing one (the model) trusts the CA of the administrator's kubeconfig.
        return kubeconfig_ca
    if becomes == "workers":
        # A worker from scaler's templates may get further CAs from pki_dir, as during a CA rotation.
        return node_ca(settings, master=False)
    return session.installer.masters.ca_file(settings)


def _required_glibc(session: Session, host: Host, becomes: Group, model: WorkerModel | None) -> dict[str, str]:
    """Return the minimum version of glibc for each program that ``host`` will get.

    A host that copies an existing worker (the ``model``) gets that worker's programs.
    For any other host, only containerd and runc from scaler's store of binaries count.
    """
    if model:
        requirements = {path: binaries.needs(program) for path, program in model.programs.items()}
        return {path: requirement.glibc for path, requirement in requirements.items() if requirement}
    return _glibc_of_runtime(session, host, becomes)


def _glibc_of_runtime(session: Session, host: Host, becomes: Group) -> dict[str, str]:
    """Return the minimum version of glibc for the containerd and runc that ``host`` gets from the store."""
    settings = session.cluster.settings
    if becomes == "workers":
        files = worker_binaries(settings.for_host(host))
    else:
        files = tuple(session.installer.masters.store_binaries(settings, [host], becomes))
    glibc_by_component: dict[str, str] = {}
    for binary in files:
        if binary.component in {"containerd", "containerd-static", "runc"}:
            # A file that is missing is reported when the store is verified.
            with suppress(ScalerError):
                version = glibc_needed(str(session.store.path(binary)))
                # A component can have several files; the highest version counts.
                highest_so_far = glibc_by_component.get(binary.component, "")
                glibc_by_component[binary.component] = max(highest_so_far, version, key=versions.parts)
    return glibc_by_component


def warnings_or_raise(findings: Sequence[HostFinding]) -> list[Finding]:
    """Return the actions and notes in ``findings``; raise PreflightError if a host fails preflight."""
    if any(finding.fails for finding in findings):
        raise preflight.error(findings)
    return preflight.warnings_in(findings)


def with_fence(session: Session, plan: Plan) -> Plan:
    """Return ``plan`` with a step that updates the fence, if a new host is fenced or joins the control plane.

    The fence is the list of addresses whose connections the masters drop since an earlier restore.
    """
    returned_hosts.refuse(session, plan.joining)
    return preparation.add_fence_step(plan, fenced.read(session.cluster))


def with_preparation(
    session: Session, plan: Plan, findings: Sequence[HostFinding], to_boot: Collection[str] = ()
) -> Plan:
    """Return ``plan`` with the steps that prepare its hosts.

    One step updates the addresses that an earlier restore has blocked (the fence). If scaler may prepare hosts,
    another step fixes ``findings``. ``to_boot`` names the hosts that cannot be checked until they have booted.
    The first step moves earlier installations aside.
    """
    plan = with_fence(session, plan)
    if session.may_prepare:
        plan = _with_fixes(session, plan, findings, to_boot)
    # The earlier installation of a host that is off is not known yet.
    may_have_one = to_boot if session.cluster.settings.adopted or session.may_move_aside else ()
    after_boot = dict.fromkeys(may_have_one, Aside(is_requested=session.may_move_aside))
    return preparation.add_aside_step(plan, after_boot | preflight.asides(findings))


def _with_fixes(session: Session, plan: Plan, findings: Sequence[HostFinding], to_boot: Collection[str]) -> Plan:
    # Preparation also installs the load balancer programs that the plan's hosts lack.
    missing_program_findings = host_checks.missing_balancers(session.ssh, session.cluster, plan)
    preparations = preflight.preparations([*findings, *missing_program_findings])
    return preparation.add_step(plan, preparations, to_boot)


def site_routes(ssh: Ssh, host: Host, node_addresses: Collection[str]) -> set[str]:
    """Return the destinations of the IPv4 and IPv6 routes that use neither a node as gateway nor a pod interface."""
    lines = ssh.run(host, ["ip", "route", "show", "table", "all"], timeout=10).out.splitlines()
    return {
        line.split()[0]
        for line in filter(str.strip, lines)
        if not (_POD_ROUTE.search(line) or any(hop in node_addresses for hop in re.findall(r" via (\S+)", line)))
    }
