"""Check a cluster and the new hosts before masters or members of etcd are added."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube
from scaler.clients.kube import kubeconfig
from scaler.clients.parallel import Threads
from scaler.control_plane.add import parity, promotion
from scaler.control_plane.add.recipe import has_worker_node, quorum_warnings
from scaler.control_plane.down_hosts import with_down_host_hints
from scaler.control_plane.etcd import health as etcd_health
from scaler.control_plane.etcd import watch as etcd_watch
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.steps import membership
from scaler.engine.own_members import member_ids_added_by_scaler
from scaler.errors import GuardError, PreflightError, UnreachableError
from scaler.install.builds import MasterBuild
from scaler.install.reference.binaries import check_logins
from scaler.model import etcd_versions, versions
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.membership import RowKind, removal_advice
from scaler.model.plans.changes import ADD_COMMANDS
from scaler.nodes import networks, returned_hosts
from scaler.nodes.join import lost_names as reused_names
from scaler.nodes.join import preflight
from scaler.nodes.join.rejoins import RejoinFinder
from scaler.session import addresses
from scaler.session.refusals import must_be_possible
from scaler.workers.add.planning import check_version_skew
from scaler.workers.add.recipe import must_have_free_cidrs

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.install.masters import Addition, Group
    from scaler.model.etcd import EtcdState
    from scaler.model.inventory import Cluster, Host
    from scaler.model.membership import MembershipTable
    from scaler.model.plans.plan import InheritedSettings
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState
    from scaler.preflight import HostFinding
    from scaler.session.session import Session

_FINISH_FIRST = "finish or undo the earlier change first (the same command again finishes it)"


class ClusterSnapshot(NamedTuple):
    """Hold the state of a cluster that passed all checks."""

    state: ClusterState
    membership_table: MembershipTable
    warnings: tuple[Finding, ...]
    inherited_settings: InheritedSettings
    build: MasterBuild
    findings: tuple[HostFinding, ...]
    rejoins: dict[str, Rejoin]


@with_down_host_hints
def inspect(
    session: Session,
    hosts: Sequence[Host],
    *,
    becomes: Group,
    progress: Callable[[str], None],
    lost: Sequence[Host] = (),
    allow_even: bool = True,
) -> ClusterSnapshot:
    """Check the cluster and the ``hosts`` that join the group ``becomes``; return the state of the cluster.

    Raises InputError, GuardError, PreflightError or IntegrityError if the change is not possible. ``lost`` are
    permanently lost hosts, in no group of the session's cluster, that are removed before a host is added.
    """
    _check_inventory_and_local_files(session, hosts, becomes, lost)
    preflight.warnings_or_raise(check_logins(session.ssh, hosts))
    # The other checks would only report the effects.
    returned_hosts.refuse(session, hosts)

    cluster = session.cluster
    if not allow_even and (becomes == "etcd" or cluster.has_stacked_etcd):
        _must_end_odd(session, hosts)
    progress(f"reading cluster {cluster.name}, and watching etcd for {etcd_health.HOLD_SECONDS:g} s")
    # The lost members are about to be removed, so they may be unhealthy.
    leaving_peer_urls = [peer_url(host) for host in lost]
    # Each plan watches etcd for the full time.
    session.planning[etcd_health.STABLE_PERIOD].end()
    wait_until_stable = partial(
        etcd_health.wait_until_stable,
        session.etcd,
        session.clock,
        # The check of etcd accepts a learner only if an earlier run of scaler added it.
        member_ids_added_by_scaler(session.name, session.etcd),
        leaving_urls=leaving_peer_urls or None,
        period=None if lost else session.planning[etcd_health.STABLE_PERIOD],
    )
    with Threads(1) as pool, etcd_watch.watching(wait_until_stable) as watch:
        # The binaries to install must be in the store on this machine.
        needed_binaries = session.installer.masters.store_binaries(cluster.settings, hosts, becomes)
        binaries_task = pool.submit(session.store.verify, needed_binaries, progress)
        snapshot = _inspect_cluster(session, hosts, becomes, lost, progress)
        binaries_task.result()
    etcd_state = watch.result()

    if lost:
        _staying_members_must_be_healthy(etcd_state, leaving_peer_urls)
    session.planning.keep(etcd_health.STABLE_AT, session.clock.monotonic())
    if difference := etcd_health.data_difference(session.etcd, etcd_state):
        raise GuardError(difference, hint="find the inconsistent member first; nothing was changed")
    version_warnings = _check_etcd_version(cluster, etcd_state)
    return snapshot._replace(warnings=(*snapshot.warnings, *version_warnings))


def _check_inventory_and_local_files(
    session: Session, hosts: Sequence[Host], group: Group, lost: Sequence[Host]
) -> None:
    """Raise an error if the inventory or the files on this machine do not allow adding ``hosts`` to ``group``."""
    session.require_local_files()
    cluster = session.cluster
    command = ADD_COMMANDS[group]
    must_be_possible(session, command)
    addresses.must_be_known([*hosts, *lost, *cluster.control_plane.values()])
    master_installer = session.installer.masters
    master_installer.check_local_files(cluster, hosts, group, session.clock.now())
    if version_refusal := etcd_versions.refusal(cluster.settings.etcd_version):
        raise GuardError(version_refusal, hint="upgrade etcd first")


def _must_end_odd(session: Session, hosts: Sequence[Host]) -> None:
    """Raise GuardError, without a wait, if ``hosts`` would give a healthy etcd an even number of voting members."""
    listed = [host.name for host in session.cluster.etcd]
    names = [host.name for host in hosts]
    if len({*listed, *names}) % 2:
        return
    own_members = member_ids_added_by_scaler(session.name, session.etcd)
    state = etcd_health.wait_until_stable(session.etcd, session.clock, own_members, min_stable_seconds=0)
    # If etcd differs from the inventory, the later checks decide.
    if len(state.voting_members) == len(listed):
        quorum_warnings(session.cluster, hosts, listed, allow_even=False)


def _staying_members_must_be_healthy(state: EtcdState, leaving_peer_urls: Collection[str]) -> None:
    """Raise GuardError if a member is down that is not being removed: then no member can be added."""
    staying = [member for member in state.voting_members if set(member.peer_urls).isdisjoint(leaving_peer_urls)]
    unhealthy = [member.called for member in staying if member.id not in state.healthy]
    if unhealthy:
        raise GuardError(
            f"{', '.join(unhealthy)} is down too: no member can be added then",
            hint="bring it back first, or remove both with remove-master --dead; nothing was changed",
        )


def _check_etcd_version(cluster: Cluster, state: EtcdState) -> list[Finding]:
    """Return warnings about the inventory's version of etcd.

    Raises PreflightError if a member runs another minor version.
    """
    version = cluster.settings.etcd_version
    for status in state.status.values():
        if _major_and_minor(status.version) != _major_and_minor(version):
            raise PreflightError(
                f"the inventory's etcd_version {version} is not the cluster's {status.version}",
                hint="set etcd_version to the minor version of the running members",
            )
    issues = [
        *etcd_versions.known_issues(version),
        *etcd_versions.check_kubernetes(version, cluster.settings.kubernetes_version),
    ]
    return [Finding.action("etcd-outdated", issue, fix="upgrade etcd") for issue in issues]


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
    master_installer = session.installer.masters
    joining_names = [host.name for host in hosts]
    lost_names = [host.name for host in lost]
    hosts_not_in_group = _hosts_not_in_group(cluster, hosts, becomes)

    # Check the running cluster.
    state = _read_state(session, becomes)
    if becomes == "masters":
        _check_kubernetes_version(cluster, state)
    else:
        _must_be_no_workers(cluster, state, hosts_not_in_group)
    # Refuse masters and load balancers whose configuration scaler cannot edit safely.
    master_installer.must_be_changeable(session.ssh, cluster.settings, cluster.masters)
    running_hosts = parity.RunningHosts(session, becomes, lost)
    membership_table = _read_membership(session, hosts, becomes, lost)
    warnings = check_membership(membership_table, cluster, new=joining_names, leaving=lost_names)
    # After an interrupted run, a host may be serving although the inventory does not list it in the group yet.
    serving_names = _voting_members_and_backends(membership_table)
    network = networks.NetworkSnapshot()
    if becomes == "masters" and hosts:
        hosts_not_serving = [host for host in hosts_not_in_group if host.name not in serving_names]
        # Refuse a worker that cannot be promoted to a master.
        promotion.must_be_possible(cluster, state, hosts_not_serving)
        network = _inspect_network(session, state, hosts, lost)
        warnings += reused_names.findings(session, hosts_not_in_group)

    # Check the new hosts.
    addition = running_hosts.addition_of(hosts_not_in_group)
    build, preflight_findings = _prepare_build_and_probe(
        session, state, addition, network, lost_names=lost_names, progress=progress
    )
    if becomes == "masters" and build.node and not build.node_source:
        must_have_free_cidrs(cluster, _without_nodes(state, lost_names), joining_names)
        session.installer.workers.check_authentication(network.proxy.without_tokens)
    rejoin_finder = _find_rejoins(session, state, addition)
    findings = _drop_expected_findings(preflight_findings + rejoin_finder.findings, serving_names)
    warnings += [*build.warnings, *network.warnings]
    warnings += preflight.warnings_or_raise(findings)
    warnings += running_hosts.check(addition)

    inherited_settings = network.settings_to_inherit()
    return ClusterSnapshot(
        state, membership_table, tuple(warnings), inherited_settings, build, tuple(findings), rejoin_finder.rejoins
    )


def _must_be_no_workers(cluster: Cluster, state: ClusterState, new_members: Sequence[Host]) -> None:
    """Refuse a host that still runs as a worker, although the inventory has it on standby."""
    if workers := [host.name for host in new_members if has_worker_node(host, cluster, state)]:
        raise PreflightError(
            f"{', '.join(workers)}: a worker cannot become an etcd member while it is a node",
            hint=f"run the same command again after: scaler remove-node {' '.join(workers)}",
        )


def _hosts_not_in_group(cluster: Cluster, hosts: Sequence[Host], group: Group) -> list[Host]:
    """Return the ``hosts`` that the inventory does not list in ``group`` yet."""
    members = cluster.masters if group == "masters" else cluster.etcd
    member_names = {host.name for host in members}
    return [host for host in hosts if host.name not in member_names]


def _voting_members_and_backends(table: MembershipTable) -> Collection[str]:
    """Return the names of the hosts that are voting members of etcd or backends of a load balancer."""
    return table.hosts_of(RowKind.VOTERS) | table.hosts_of(RowKind.BACKENDS)


def _prepare_build_and_probe(
    session: Session,
    state: ClusterState,
    addition: Addition,
    network: networks.NetworkSnapshot,
    *,
    lost_names: Collection[str],
    progress: Callable[[str], None],
) -> tuple[MasterBuild, list[HostFinding]]:
    """Return the build, which says how the installer sets up the new hosts, and the findings of their preflight."""
    if not addition.hosts:
        return MasterBuild(), []
    master_installer = session.installer.masters
    # The lost Nodes are removed before the new hosts are set up, so the build must not count on them.
    state_without_lost_nodes = _without_nodes(state, lost_names)
    build = master_installer.prepare_build(session, state_without_lost_nodes, addition, progress)
    findings = _run_preflight(session, state, addition, build, network)
    return build, findings


def _inspect_network(
    session: Session, state: ClusterState, joining: Sequence[Host], lost: Sequence[Host]
) -> networks.NetworkSnapshot:
    """Read the pod network and the kube-proxy mode; the ``joining`` and ``lost`` masters are not queried."""
    skipped_names = [host.name for host in (*joining, *lost)]
    # A CNI that stores its data in etcd may still list the lost members, and must recognise their addresses.
    lost_etcd_members = lost if session.cluster.has_stacked_etcd else ()
    return networks.inspect(session, state, without=skipped_names, lost=lost_etcd_members)


def _read_state(session: Session, becomes: Group) -> ClusterState:
    """Read the cluster from its API; if that is unreachable, check whether the load balancers are the cause."""
    try:
        return kube.inspect(session.kube)
    except UnreachableError:
        context = session.context_for_planning(ADD_COMMANDS[becomes])
        plan_checks.raise_if_balancers_cause_outage(context)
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
    # Some clusters run a load balancer on every worker. Query all of those only if etcd runs on its own hosts:
    # the members of etcd then do not show which hosts are masters already.
    query_balancers_on_workers = not session.cluster.has_stacked_etcd
    with plan_checks.as_preflight_error():
        table = membership.inspect(context, query_workers=query_balancers_on_workers, include_down_backends=True)
    if session.planning.earlier_rounds.moves_etcd:
        # Only the member's later URL will name its host.
        members = (session.cluster.etcd[0].name,)
        rows = tuple(row.model_copy(update={"hosts": members}) if row.of_etcd else row for row in table.rows)
        return table.model_copy(update={"rows": rows})
    return table


def _without_nodes(state: ClusterState, names: Collection[str]) -> ClusterState:
    """Return ``state`` without the Nodes called ``names``."""
    nodes = tuple(node for node in state.nodes if node.name not in names)
    return state.model_copy(update={"nodes": nodes})


def _run_preflight(
    session: Session, state: ClusterState, addition: Addition, build: MasterBuild, network: networks.NetworkSnapshot
) -> list[HostFinding]:
    """Probe the hosts of ``addition``, and return the findings; a new master must reach all running API servers."""
    cluster = session.cluster
    api_servers = []
    if addition.group == "masters":
        api_servers = [cluster.settings.endpoint_for(master, master=True) for master in cluster.masters]
    # On an adopted cluster, a model describes the files and units that a new node copies from an existing one.
    node_model = build.node_source.model if build.node_source else None
    paths_that_must_not_exist = build.leftovers
    return preflight.inspect(
        session,
        addition.hosts,
        state,
        ca=kubeconfig.read(cluster.settings.admin_kubeconfig).ca,
        endpoints=api_servers,
        becomes=addition.group,
        read_network=lambda: network,
        model=node_model,
        leftovers=paths_that_must_not_exist,
    )


def _find_rejoins(session: Session, state: ClusterState, addition: Addition) -> RejoinFinder:
    """Find the new masters that are or were nodes, and so must join again; the returned finder holds the results.

    Nothing is searched for members of etcd, or on an adopted cluster, where new masters copy an existing master.
    """
    finder = RejoinFinder(session, state, as_masters=True)
    copies_existing_master = session.cluster.settings.masters_from_reference
    if addition.group == "masters" and not copies_existing_master:
        nodes_without_master_role = {node.name for node in state.nodes if not node.is_master}
        # Preflight has recorded the names of the hosts on which it found the files of a node.
        hosts_with_node_files = session.planning.hosts_with_node_files
        candidate_names = nodes_without_master_role | hosts_with_node_files
        candidates = [host for host in addition.hosts if host.name in candidate_names]
        finder.inspect(candidates, without_role=nodes_without_master_role)
    return finder


def _drop_expected_findings(findings: Sequence[HostFinding], serving: Collection[str]) -> list[HostFinding]:
    """Drop the findings that are expected on a host that is ``serving`` already, such as ports in use."""
    return [
        finding
        for finding in findings
        if not (finding.subject in serving and finding.check in preflight.IGNORED_ON_RUNNING_HOSTS)
    ]


def check_membership(
    table: MembershipTable, cluster: Cluster, new: Collection[str], leaving: Collection[str] = ()
) -> list[Finding]:
    """Raise PreflightError if a list of masters or etcd members (a row of ``table``) differs from the inventory.

    The ``new`` and ``leaving`` hosts of this command are not counted as differences.
    Returns a warning for each difference that this run will correct.
    """
    etcd_members = {host.name for host in cluster.etcd}
    masters = {host.name for host in cluster.masters}
    mismatches: list[Finding] = []
    warnings = []
    for row in table.rows:
        host_storing_list = row.owner
        if host_storing_list in leaving:
            continue
        lists_etcd_members = row.of_etcd
        expected = etcd_members if lists_etcd_members else masters
        unknown = sorted(set(row.hosts) - expected - set(new) - set(leaving))
        # A master that waits for its removal needs no Node.
        optional = cluster.surplus_masters() if row.kind is RowKind.NODES else set()
        missing = sorted(expected - set(row.hosts) - set(leaving) - optional)
        if unknown:
            message = f"{row.title}: {', '.join(unknown)} is not in the inventory"
            mismatches.append(Finding.unmet("unlisted-member", message, fix=_FINISH_FIRST))
        if not missing:
            continue
        message = f"{row.title}: {', '.join(missing)} is missing"
        if row.kind in {RowKind.BACKENDS, RowKind.ETCD_LIST}:
            # The run rewrites the backends and each --etcd-servers anyway.
            warnings.append(Finding.note("list-completed", f"{message}; this run adds it"))
        elif row.kind is RowKind.NODES:
            fix = f"repair the Node first: scaler add-master {' '.join(missing)}"
            mismatches.append(Finding.unmet("missing-master-node", message, fix=fix))
        else:
            mismatches.append(Finding.unmet("missing-member", message, fix=_FINISH_FIRST))
    if mismatches:
        raise _mismatch_error(mismatches, table, cluster, leaving)
    return warnings


def _mismatch_error(
    mismatches: Sequence[Finding], table: MembershipTable, cluster: Cluster, leaving: Collection[str]
) -> PreflightError:
    """Return the error that lists ``mismatches``, with the hint for an unfinished removal or for the first mismatch."""
    members_in_inventory = {host.name for host in cluster.etcd}
    removed_from_etcd = table.without_vote(members_in_inventory)
    other_removal_is_unfinished = any(name not in leaving for name in removed_from_etcd)
    if other_removal_is_unfinished:
        hint = removal_advice(removed_from_etcd, on_masters=cluster.has_stacked_etcd)
    else:
        hint = mismatches[0].fix
        if cluster.listed is None:
            hint += "; if you have edited the inventory to add or remove hosts: scaler apply --prune --plan"
    listing = "\n".join(mismatch.message for mismatch in mismatches)
    return PreflightError(f"the cluster does not match its inventory:\n{listing}", hint=f"{hint}; nothing was changed")
