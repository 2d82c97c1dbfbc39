"""Check a cluster and the new hosts before masters or members of etcd are added."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.app import addresses, networks, preflight
from scaler.app.control_plane import balancer_checks, parity, promotion
from scaler.app.control_plane.down_hosts import with_down_host_hints
from scaler.app.rejoins import RejoinFinder
from scaler.app.workers.add import check_version_skew
from scaler.errors import GuardError, PreflightError, UnreachableError
from scaler.gateways import kube
from scaler.gateways.kube import kubeconfig
from scaler.gateways.parallel import Threads
from scaler.model import versions
from scaler.plan import etcd_versions
from scaler.plan.catalog.changes import ADD_COMMANDS
from scaler.plan.membership import RowKind, removal_advice
from scaler.plan.recipes.add_master import MasterBuild
from scaler.plan.refused import must_be_possible
from scaler.steps.control_plane import membership
from scaler.steps.etcd import health as etcd_health

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.app.session import Session
    from scaler.install.masters import Addition, Group
    from scaler.model.etcd import EtcdState
    from scaler.model.inventory import Cluster, Host
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState
    from scaler.plan.membership import MembershipTable
    from scaler.plan.plan import ExistingNodes
    from scaler.preflight import Finding


class ClusterSnapshot(NamedTuple):
    """Hold the state of a cluster that passed all checks; ``table`` is its control-plane membership."""

    state: ClusterState
    table: MembershipTable
    warnings: tuple[str, ...]
    existing: ExistingNodes
    build: MasterBuild
    findings: tuple[Finding, ...]
    rejoins: dict[str, Rejoin]


@with_down_host_hints
def inspect(
    session: Session,
    hosts: Sequence[Host],
    *,
    becomes: Group,
    progress: Callable[[str], None],
    lost: Sequence[Host] = (),
) -> ClusterSnapshot:
    """Check the cluster and the new ``hosts`` in parallel, and return the state of the cluster.

    Raises InputError, GuardError, PreflightError or IntegrityError if the change is not possible. ``lost`` are
    permanently lost hosts, in no group of the session's cluster, that are removed before a host is added.
    """
    session.require_local_files()
    cluster = session.cluster
    must_be_possible(cluster, ADD_COMMANDS[becomes])
    addresses.must_be_known([*hosts, *lost, *cluster.control_plane.values()])
    installer = session.installer.masters
    installer.check_local_files(cluster, hosts, becomes, session.clock.now())
    if version_refusal := etcd_versions.refusal(cluster.settings.etcd_version):
        raise GuardError(version_refusal, hint="upgrade etcd first")

    progress(f"reading cluster {cluster.name}, and watching etcd for {etcd_health.HOLD_SECONDS:g} s")
    lost_peer_urls = [etcd_health.peer_url(host) for host in lost]
    with Threads(3) as pool:
        etcd_task = pool.submit(
            etcd_health.wait_until_stable,
            session.etcd,
            session.clock,
            session.own_members(),
            going=lost_peer_urls or None,
        )
        binaries = installer.store_binaries(cluster.settings, hosts, becomes)
        binaries_task = pool.submit(session.store.verify, binaries, progress)
        cluster_task = pool.submit(_inspect_cluster, session, hosts, becomes, lost, progress)
        # If etcd is unhealthy, most other checks fail too: report the cause and not its effects.
        etcd_state = etcd_task.result()
        snapshot = cluster_task.result()
        binaries_task.result()

    if lost:
        _others_must_be_healthy(etcd_state, lost_peer_urls)
    # Record for the steps when etcd was last known to be stable.
    session.stable_at = session.clock.monotonic()
    if difference := etcd_health.data_difference(session.etcd, etcd_state):
        raise GuardError(difference, hint="find the inconsistent member first; nothing was changed")
    version_warnings = _check_etcd_version(cluster, etcd_state)
    return snapshot._replace(warnings=(*snapshot.warnings, *version_warnings))


def _others_must_be_healthy(state: EtcdState, lost_peer_urls: Collection[str]) -> None:
    """Raise GuardError if a member is down that is not being removed: then no member can be added."""
    staying = [member for member in state.voting_members if set(member.peer_urls).isdisjoint(lost_peer_urls)]
    unhealthy = [member.called for member in staying if member.id not in state.healthy]
    if unhealthy:
        raise GuardError(
            f"{', '.join(unhealthy)} is down too: no member can be added then",
            hint="bring it back first, or remove both with remove-master --dead; nothing was changed",
        )


def _check_etcd_version(cluster: Cluster, state: EtcdState) -> list[str]:
    """Return warnings about the inventory's version of etcd; raises PreflightError if a member has another minor."""
    version = cluster.settings.etcd_version
    for status in state.status.values():
        if _major_and_minor(status.version) != _major_and_minor(version):
            raise PreflightError(
                f"the inventory's etcd_version {version} is not the cluster's {status.version}",
                hint="set etcd_version to the minor version of the running members",
            )
    compatibility_warnings = etcd_versions.check_kubernetes(version, cluster.settings.kubernetes_version)
    return [*etcd_versions.known_issues(version), *compatibility_warnings]


def _major_and_minor(version: str) -> list[str]:
    return version.split(".")[:2]


def _inspect_cluster(
    session: Session,
    hosts: Sequence[Host],
    becomes: Group,
    lost: Sequence[Host],
    progress: Callable[[str], None],
) -> ClusterSnapshot:
    """Check the running cluster and the ``hosts`` that join the group ``becomes``; return a snapshot for the plan.

    ``lost`` are permanently lost hosts that are removed first. Raises PreflightError with the problems.
    """
    cluster = session.cluster
    installer = session.installer.masters
    names = [host.name for host in hosts]
    lost_names = [host.name for host in lost]
    member_names = {host.name for host in getattr(cluster, becomes)}
    new_hosts = [host for host in hosts if host.name not in member_names]

    # Check the running cluster.
    state = _read_state(session, becomes)
    if becomes == "masters":
        _check_kubernetes_version(cluster, state)
    installer.must_be_changeable(session.ssh, cluster.settings, cluster.masters)
    running_hosts = parity.RunningHosts(session, becomes, lost)
    membership_table = _read_membership(session, hosts, becomes, lost)
    warnings = check_membership(membership_table, cluster, new=names, leaving=lost_names)
    serving_names = membership_table.hosts_of(RowKind.VOTERS) | membership_table.hosts_of(RowKind.BACKENDS)
    network = networks.NetworkSnapshot()
    if becomes == "masters" and hosts:
        not_serving = [host for host in new_hosts if host.name not in serving_names]
        promotion.must_be_possible(cluster, state, not_serving)
        # A lost master is a member of etcd only if etcd runs on the masters.
        lost_members = lost if cluster.own_etcd else ()
        network = networks.inspect(session, state, without=names + lost_names, lost=lost_members)

    # Check the new hosts.
    addition = running_hosts.addition_of(new_hosts)
    build = MasterBuild()
    findings: list[Finding] = []
    if new_hosts:
        build = installer.prepare_build(session, _without_nodes(state, lost_names), addition, progress)
        findings = _run_preflight(session, state, addition, build, network)
    rejoin_finder = _find_rejoins(session, state, addition)
    findings = _without_expected(findings + rejoin_finder.findings, serving_names)
    warnings += [*build.warnings, *network.warnings]
    warnings += preflight.must_pass(findings)
    warnings += running_hosts.check(addition)

    # New hosts inherit the profile of the running control plane, not that of the kubelets.
    network_with_profile = network._replace(profile=running_hosts.profile)
    inherited_settings = network_with_profile.existing_nodes
    return ClusterSnapshot(
        state, membership_table, tuple(warnings), inherited_settings, build, tuple(findings), rejoin_finder.rejoins
    )


def _read_state(session: Session, becomes: Group) -> ClusterState:
    """Read the cluster from its API; if that is unreachable, check whether the load balancers are the cause."""
    try:
        return kube.inspect(session.kube)
    except UnreachableError:
        balancer_checks.explain_outage(session.context_for_planning(ADD_COMMANDS[becomes]))
        raise


def _check_kubernetes_version(cluster: Cluster, state: ClusterState) -> None:
    """Raise PreflightError unless a new master would get the minor version of the running masters."""
    check_version_skew(cluster, state)
    version = cluster.settings.kubernetes_version
    if versions.minor(version) != versions.minor(state.server_version):
        raise PreflightError(
            f"the inventory's kubernetes_version {version} is not the masters' {state.server_version}",
            hint="set kubernetes_version to the version of the running masters",
        )


def _read_membership(session: Session, hosts: Sequence[Host], becomes: Group, lost: Sequence[Host]) -> MembershipTable:
    """Read which hosts etcd, the API servers and the load balancers list; the ``lost`` hosts are not contacted."""
    lost_names = tuple(host.name for host in lost)
    context = session.context_for_planning(ADD_COMMANDS[becomes], (*hosts, *lost), adds_to=becomes, dead=lost_names)
    with balancer_checks.as_preflight_error():
        # If etcd runs on its own hosts, only the load balancers show whether a host already serves the API.
        etcd_is_external = not session.cluster.own_etcd
        return membership.inspect(context, everywhere=etcd_is_external, configured=True)


def _without_nodes(state: ClusterState, names: Collection[str]) -> ClusterState:
    """Return ``state`` without the Nodes called ``names``."""
    nodes = tuple(node for node in state.nodes if node.name not in names)
    return state.model_copy(update={"nodes": nodes})


def _run_preflight(
    session: Session, state: ClusterState, addition: Addition, build: MasterBuild, network: networks.NetworkSnapshot
) -> list[Finding]:
    """Probe the hosts of ``addition``, and return the findings; a new master must reach all running API servers."""
    cluster = session.cluster
    api_servers = []
    if addition.group == "masters":
        api_servers = [f"{master.address}:6443" for master in cluster.masters]
    node_model = build.node_source.model if build.node_source else None
    return preflight.inspect(
        session,
        addition.hosts,
        state,
        ca=kubeconfig.read(cluster.settings.admin_kubeconfig).ca,
        endpoints=api_servers,
        becomes=addition.group,
        existing=lambda: network,
        model=node_model,
        leftovers=build.leftovers,
    )


def _find_rejoins(session: Session, state: ClusterState, addition: Addition) -> RejoinFinder:
    """Return a finder that has inspected the new masters which are workers or still have a node installed.

    The finder stays empty for members of etcd, and on an adopted cluster, where masters copy a reference master.
    """
    finder = RejoinFinder(session, state, as_masters=True)
    if addition.group == "masters" and not session.cluster.settings.masters_from_reference:
        workers = {node.name for node in state.nodes if not node.is_master}
        installed = [host for host in addition.hosts if host.name in workers or host.name in session.installed]
        finder.inspect(installed, without_role=workers)
    return finder


def _without_expected(findings: Sequence[Finding], serving: Collection[str]) -> list[Finding]:
    """Drop the findings that are expected on a host that is ``serving`` already, such as ports in use."""
    return [
        finding
        for finding in findings
        if finding.host not in serving or finding.check not in preflight.IGNORED_ON_RUNNING_HOSTS
    ]


def check_membership(
    table: MembershipTable, cluster: Cluster, new: Collection[str], leaving: Collection[str] = ()
) -> list[str]:
    """Raise PreflightError if a list of masters or etcd members (a row of ``table``) differs from the inventory.

    The ``new`` and ``leaving`` hosts of this command are not counted as differences.
    Returns a warning for each difference that this run will correct.
    """
    etcd_members = {host.name for host in cluster.etcd}
    masters = {host.name for host in cluster.masters}
    problems: list[str] = []
    warnings = []
    hint = "finish or undo the earlier change first (the same command again finishes it)"
    for row in table.rows:
        # Skip a list that is kept on a leaving host.
        if row.owner in leaving:
            continue
        expected = etcd_members if row.of_etcd else masters
        unknown = sorted(set(row.hosts) - expected - set(new) - set(leaving))
        missing = sorted(expected - set(row.hosts) - set(leaving))
        if unknown:
            problems.append(f"{row.title}: {', '.join(unknown)} is not in the inventory")
        if missing and row.kind in {RowKind.BACKENDS, RowKind.ETCD_LIST}:
            warnings.append(f"{row.title}: {', '.join(missing)} is missing; this run adds it")
        elif missing:
            if row.kind is RowKind.NODES and not problems:
                hint = f"repair the Node first: scaler add-master {' '.join(missing)}"
            problems.append(f"{row.title}: {', '.join(missing)} is missing")
    partially_removed = table.without_vote(etcd_members)
    if any(name not in leaving for name in partially_removed):
        hint = removal_advice(partially_removed, on_masters=cluster.own_etcd)
    if problems:
        raise PreflightError(
            "the cluster does not match its inventory:\n" + "\n".join(problems),
            hint=f"{hint}; nothing was changed",
        )
    return warnings
