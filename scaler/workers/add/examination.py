"""Examine the hosts that are to become workers, and the cluster that they join; nothing is changed."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import power
from scaler.clients.kube import kubeconfig
from scaler.clients.parallel import Threads
from scaler.errors import UnreachableError
from scaler.install.builds import BUILD_FROM_TEMPLATES, NodeBuild
from scaler.install.reference import binaries
from scaler.model.findings import Finding, FindingKind
from scaler.model.summaries import host_list
from scaler.nodes import networks
from scaler.nodes.join import preflight
from scaler.nodes.join import recipe as join_node
from scaler.nodes.join.rejoins import RejoinFinder
from scaler.nodes.networks import NetworkSnapshot
from scaler.preflight import HostFinding, on_host, unmet_unless
from scaler.session.refusals import must_be_possible
from scaler.workers.add import recipe as add_node
from scaler.workers.add.recipe import NodeState

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from concurrent.futures import Future

    from scaler.model.inventory import Host
    from scaler.model.power import PowerReading
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel
    from scaler.session.session import Session


class Examination(NamedTuple):
    """Hold the state of each host, the preflight findings, the cluster's network, and how new nodes are built.

    The hosts that are ``off``, or are on and ``silent``, get their preflight in the run, once they have booted.
    """

    host_states: Mapping[str, NodeState]
    findings: tuple[HostFinding, ...]
    network: NetworkSnapshot = NetworkSnapshot()
    build: NodeBuild = BUILD_FROM_TEMPLATES
    off: frozenset[str] = frozenset()
    silent: frozenset[str] = frozenset()
    rejoins: Mapping[str, Rejoin] = join_node.NO_REJOINS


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

    existing_nodes = [host for host in hosts if not host_states[host.name].needs_join]
    rejoin_finder = RejoinFinder(session, state)
    for name in _find_nodes_to_repair(rejoin_finder, existing_nodes):
        host_states[name] = NodeState.UNFINISHED

    candidates = [host for host in hosts if host_states[host.name] is not NodeState.PRESENT]
    if not candidates:
        return Examination(host_states, findings=())
    # The other candidates are nodes already, and only the inventory lacks them.
    joining = [host for host in candidates if host_states[host.name].needs_join]
    if joining:
        must_be_possible(session, "add-node")

    # On an adopted cluster, new workers are built from a model: a copy of an existing worker's setup.
    model = installer.usable_model()
    if refused_logins := _fatal_login_refusals(session, candidates, joining, model, keep_going=keep_going):
        return Examination(host_states, findings=refused_logins)

    candidate_names = [host.name for host in candidates]
    with Threads(2) as pool:
        build_task = pool.submit(installer.prepare_build, session, state, candidates, progress, joining=bool(joining))
        network_task = pool.submit(networks.inspect, session, state, without=candidate_names)
        wait_for_network = partial(_network_after_build, network_task, build_task)
        progress("examining " + host_list(candidate_names))
        power_readings = {} if booted else power.read_all(session.cluster, joining)
        probed = _probe(session, state, candidates, power_readings, model, wait_for_network)

    if joining:
        _check_kubelet_authentication(session, network_task.result())
    if not booted:
        # A host whose Node was deleted may still be installed. Only planning, before any boot, decides how it rejoins.
        new_nodes = [host for host in joining if host not in existing_nodes]
        rejoin_finder.inspect(_still_installed(session, new_nodes))
    return Examination(
        host_states,
        findings=_collect_findings(session, joining, probed, rejoin_finder),
        network=network_task.result(),
        build=build_task.result(),
        off=probed.off,
        silent=probed.silent,
        rejoins=rejoin_finder.rejoins,
    )


def _find_nodes_to_repair(rejoin_finder: RejoinFinder, existing_nodes: Sequence[Host]) -> list[str]:
    """Inspect ``existing_nodes``, and return the names of the nodes that have to join again."""
    rejoin_finder.inspect(existing_nodes)
    # Each such node has a finding: the impact that describes its repair, or the reason why it is refused.
    return [finding.subject for finding in rejoin_finder.findings]


def _fatal_login_refusals(
    session: Session,
    candidates: Sequence[Host],
    joining: Sequence[Host],
    model: WorkerModel | None,
    *,
    keep_going: bool,
) -> tuple[HostFinding, ...]:
    """Return the refused logins of the ``joining`` hosts; none if the command continues with other ``candidates``.

    If new workers copy an existing one (the ``model``), preflight waits for the slow inspection of its programs.
    Only then are logins tried in advance, so that the command fails early.
    """
    if not model:
        return ()
    refused_logins = binaries.refused_logins(session.ssh, joining, model.programs)
    all_are_refused = len(refused_logins) == len(candidates)
    if keep_going and not all_are_refused:
        return ()
    return tuple(refused_logins)


def _check_kubelet_authentication(session: Session, network: NetworkSnapshot) -> None:
    """Raise an error if new kubelets need bootstrap tokens, and an API server does not accept them."""
    # The API server's flags were read with the kube-proxy mode. This is a master's name, or empty if none was found.
    master_without_bootstrap_tokens = network.proxy.without_tokens
    session.installer.workers.check_authentication(master_without_bootstrap_tokens)


def _still_installed(session: Session, hosts: Sequence[Host]) -> list[Host]:
    """Return the ``hosts`` on which preflight found the files of a node that may belong to this cluster."""
    return [host for host in hosts if host.name in session.planning.hosts_with_node_files]


def _network_after_build(network_task: Future[NetworkSnapshot], build_task: Future[NodeBuild]) -> NetworkSnapshot:
    """Wait for both tasks, and return the network snapshot.

    Preflight must wait for ``build_task`` too, because it checks the programs that this task prepares for new nodes.
    """
    # exception() waits without raising the build's error, which examine() raises at its end.
    build_task.exception()
    return network_task.result()


class _ProbedHosts(NamedTuple):
    """Hold the findings of preflight and of BMCs, the hosts that are ``off``, and those that are on but ``silent``."""

    findings: list[HostFinding]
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
    # The endpoint for a master is its own API server.
    api_servers = [settings.endpoint_for(master, master=True) for master in session.cluster.masters]
    off = frozenset(name for name, reading in power_readings.items() if reading.state == "off")
    running = [host for host in hosts if host.name not in off]
    findings = preflight.inspect(
        session,
        running,
        state,
        ca=kubeconfig.read(settings.admin_kubeconfig).ca,
        endpoints=list(dict.fromkeys([settings.api_endpoint, *api_servers])),
        read_network=wait_for_network,
        model=model,
    )
    # A silent host is powered on, but does not answer over SSH yet.
    findings, silent = _with_power_findings(findings, power_readings)
    return _ProbedHosts(findings, off, silent)


def _with_power_findings(
    preflight_findings: Sequence[HostFinding], power_readings: Mapping[str, PowerReading]
) -> tuple[list[HostFinding], frozenset[str]]:
    """Return the findings of preflight and of BMCs, and the silent hosts: powered on, but not reachable over SSH."""
    unreachable = {finding.subject for finding in preflight_findings if finding.check == UnreachableError.kind}
    powered_on = {name for name, reading in power_readings.items() if reading.state == "on"}
    silent = frozenset(powered_on & unreachable)
    # A silent host may still be booting, so it is not refused.
    findings = [finding for finding in preflight_findings if finding.subject not in silent]
    for name, reading in power_readings.items():
        if name in silent:
            findings.append(
                on_host(name, "power", Finding.impact("still-booting", "it is on, but SSH does not answer yet"))
            )
        elif reading.why:
            # A host that answers over SSH can join although its power state is unknown.
            kind = unmet_unless(name not in unreachable, FindingKind.action)
            findings.append(on_host(name, "power", Finding(kind, "power-unknown", reading.why, reading.next)))
    return findings, silent


def _collect_findings(
    session: Session, joining: Sequence[Host], probed: _ProbedHosts, rejoin_finder: RejoinFinder
) -> tuple[HostFinding, ...]:
    """Return the findings of preflight that apply, the findings about rejoins, and the installer's refusals."""
    names_keeping_files = {name for name, rejoin in rejoin_finder.rejoins.items() if rejoin.keeps_files}
    names_to_install = {host.name for host in joining} - names_keeping_files
    # A host that needs no installation runs as a node already, so a kubelet's files and ports are expected there.
    applicable = [
        finding
        for finding in probed.findings
        if finding.subject in names_to_install or finding.check not in preflight.IGNORED_ON_RUNNING_HOSTS
    ]
    # A silent host is powered on, but does not answer over SSH yet.
    answering = [host for host in joining if host.name not in probed.off and host.name not in probed.silent]
    errors_of_incompatible_hosts = session.installer.workers.refuse_hosts(session.ssh, answering)
    return (*applicable, *rejoin_finder.findings, *preflight.system_findings(errors_of_incompatible_hosts))
