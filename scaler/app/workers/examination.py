"""Examine the hosts that are to become workers, and the cluster that they join; nothing is changed."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.app import networks, preflight
from scaler.app.networks import NetworkSnapshot
from scaler.app.rejoins import RejoinFinder
from scaler.drivers import power
from scaler.errors import UnreachableError
from scaler.gateways.kube import kubeconfig
from scaler.gateways.parallel import Threads
from scaler.install.reference import binaries
from scaler.model.summaries import host_list
from scaler.plan import refused as refused_commands
from scaler.plan.recipes import add_node
from scaler.plan.recipes.add_node import NodeBuild, NodeState
from scaler.preflight import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from concurrent.futures import Future

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.model.power import PowerReading
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel


class Examination(NamedTuple):
    """Hold the state of each host, the preflight findings, the cluster's network, and how new nodes are built.

    The hosts that are ``off``, or are on and ``silent``, get their preflight in the run, once they have booted.
    """

    host_states: Mapping[str, NodeState]
    findings: tuple[Finding, ...]
    network: NetworkSnapshot = NetworkSnapshot()
    build: NodeBuild = add_node.BUILD_FROM_TEMPLATES
    off: frozenset[str] = frozenset()
    silent: frozenset[str] = frozenset()
    rejoins: Mapping[str, Rejoin] = add_node.NO_REJOINS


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

    ``booted`` means that the run has powered the hosts on; otherwise hosts that are off are not probed.
    Without ``keep_going``, one refused login ends the examination.
    """
    installer = session.installer.workers
    host_states = {host.name: add_node.node_state(host, session.cluster, state) for host in hosts}

    # A host that is a node already may need a repair, for which it joins again.
    existing_nodes = [host for host in hosts if not host_states[host.name].needs_join]
    rejoin_finder = RejoinFinder(session, state)
    rejoin_finder.inspect(existing_nodes)
    nodes_to_repair = [finding.host for finding in rejoin_finder.findings]
    for name in nodes_to_repair:
        host_states[name] = NodeState.UNFINISHED

    candidates = [host for host in hosts if host_states[host.name] is not NodeState.PRESENT]
    if not candidates:
        return Examination(host_states, findings=())
    joining = [host for host in candidates if host_states[host.name].needs_join]
    if joining:
        refused_commands.must_be_possible(session.cluster, "add-node")

    # On an adopted cluster, report a wrong login before the slow work on the programs of the worker model.
    model = installer.usable_model()
    refused_logins = binaries.refused_logins(session.ssh, joining, model.programs) if model else []
    all_are_refused = len(refused_logins) == len(candidates)
    if refused_logins and (all_are_refused or not keep_going):
        return Examination(host_states, findings=tuple(refused_logins))

    with Threads(2) as pool:
        build_task = pool.submit(installer.prepare_build, session, state, candidates, progress, joining=bool(joining))
        network_task = pool.submit(networks.inspect, session, state, without=[host.name for host in candidates])
        wait_for_network = partial(_network_after_build, network_task, build_task)
        progress("examining " + host_list(host.name for host in candidates))
        power_readings = {} if booted else power.read_all(session.cluster, joining)
        probed = _probe(session, state, candidates, power_readings, model, wait_for_network)

    if joining:
        master_without_bootstrap_tokens = network_task.result().proxy.without_tokens
        installer.check_authentication(master_without_bootstrap_tokens)
    if not booted:
        # The probes have shown which other hosts still have a node installed.
        still_installed = [host for host in joining if host.name in session.installed and host not in existing_nodes]
        rejoin_finder.inspect(still_installed)
    return Examination(
        host_states,
        findings=_collect_findings(session, joining, probed, rejoin_finder),
        network=network_task.result(),
        build=build_task.result(),
        off=probed.off,
        silent=probed.silent,
        rejoins=rejoin_finder.rejoins,
    )


def _network_after_build(network_task: Future[NetworkSnapshot], build_task: Future[NodeBuild]) -> NetworkSnapshot:
    """Return the network once the build has finished too, since the checks of preflight read the build's programs."""
    # exception() waits without raising the build's error, which examine() raises at its end.
    build_task.exception()
    return network_task.result()


class _ProbedHosts(NamedTuple):
    """Hold the findings of preflight and of BMCs, the hosts that are ``off``, and those that are on but ``silent``."""

    findings: list[Finding]
    off: frozenset[str]
    silent: frozenset[str]


def _probe(
    session: Session,
    state: ClusterState,
    hosts: Sequence[Host],
    power_readings: Mapping[str, PowerReading],
    model: WorkerModel | None,
    wait_for_network: Callable[[], NetworkSnapshot],
) -> _ProbedHosts:
    """Run preflight on the ``hosts`` that are not powered off, and add the findings about their power."""
    settings = session.cluster.settings
    api_servers = [settings.endpoint_for(master, master=True) for master in session.cluster.masters]
    off = frozenset(name for name, reading in power_readings.items() if reading.state == "off")
    running = [host for host in hosts if host.name not in off]
    findings = preflight.inspect(
        session,
        running,
        state,
        ca=kubeconfig.read(settings.admin_kubeconfig).ca,
        endpoints=[settings.api_endpoint, *api_servers],
        read_network=wait_for_network,
        model=model,
    )
    findings, silent = _with_power_findings(findings, power_readings)
    return _ProbedHosts(findings, off, silent)


def _with_power_findings(
    preflight_findings: Sequence[Finding], power_readings: Mapping[str, PowerReading]
) -> tuple[list[Finding], frozenset[str]]:
    """Return the findings of preflight and of BMCs, and the silent hosts: powered on, but not reachable over SSH."""
    unreachable = {finding.host for finding in preflight_findings if finding.check == UnreachableError.kind}
    powered_on = {name for name, reading in power_readings.items() if reading.state == "on"}
    silent = frozenset(powered_on & unreachable)
    # A silent host may still be booting, so it gets a warning instead of a refusal.
    findings = [finding for finding in preflight_findings if finding.host not in silent]
    for name, reading in power_readings.items():
        bmc_error = reading.why
        remedy = reading.next
        if name in silent:
            message = "it is on, but SSH does not answer yet"
            findings.append(Finding(check="power", host=name, message=message, remedy=remedy, warning=True))
        elif bmc_error:
            # An unknown power state is only a warning if the host answers over SSH.
            is_reachable = name not in unreachable
            findings.append(Finding(check="power", host=name, message=bmc_error, remedy=remedy, warning=is_reachable))
    return findings, silent


def _collect_findings(
    session: Session, joining: Sequence[Host], probed: _ProbedHosts, rejoin_finder: RejoinFinder
) -> tuple[Finding, ...]:
    """Return the findings of preflight that apply, the findings about rejoins, and the installer's refusals."""
    keeping_files = {name for name, rejoin in rejoin_finder.rejoins.items() if rejoin.keeps_files}
    to_install = {host.name for host in joining} - keeping_files
    # A host that needs no installation runs as a node already, so a kubelet's files and ports are expected there.
    applicable = [
        finding
        for finding in probed.findings
        if finding.host in to_install or finding.check not in preflight.IGNORED_ON_RUNNING_HOSTS
    ]
    answering = [host for host in joining if host.name not in probed.off and host.name not in probed.silent]
    errors_of_incompatible_hosts = session.installer.workers.refuse_hosts(session.ssh, answering)
    return (*applicable, *rejoin_finder.findings, *preflight.system_findings(errors_of_incompatible_hosts))
