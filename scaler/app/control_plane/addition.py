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
    from scaler.install.masters import Group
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
    if why := etcd_versions.refusal(cluster.settings.etcd_version):
        raise GuardError(why, hint="upgrade etcd first")
    progress(f"reading cluster {cluster.name}, and watching etcd for {etcd_health.HOLD_SECONDS:g} s")
    with Threads(3) as pool:
        going = [etcd_health.peer_url(host) for host in lost] if lost else None
        etcd = pool.submit(
            etcd_health.wait_until_stable, session.etcd, session.clock, session.own_members(), going=going
        )
        binaries = pool.submit(
            session.store.verify, installer.store_binaries(cluster.settings, hosts, becomes), progress
        )
        inspected = pool.submit(_inspect_cluster, session, hosts, becomes, lost, progress)
        # If etcd is unhealthy, most other checks fail too: report the cause and not its effects.
        etcd_state = etcd.result()
        snapshot = inspected.result()
        binaries.result()
    if lost:
        _others_must_be_healthy(etcd_state, going or [])
    session.stable_at = session.clock.monotonic()
    if difference := etcd_health.data_difference(session.etcd, etcd_state):
        raise GuardError(difference, hint="find the inconsistent member first; nothing was changed")
    wrong = [s.version for s in etcd_state.status.values() if s.version.split(".")[:2] != _minor(cluster)]
    if wrong:
        raise PreflightError(
            f"the inventory's etcd_version {cluster.settings.etcd_version} is not the cluster's {wrong[0]}",
            hint="set etcd_version to the minor version of the running members",
        )
    settings = cluster.settings
    old = etcd_versions.check_kubernetes(settings.etcd_version, settings.kubernetes_version)
    return snapshot._replace(warnings=(*snapshot.warnings, *etcd_versions.known_issues(settings.etcd_version), *old))


def _others_must_be_healthy(state: EtcdState, going: Collection[str]) -> None:
    """Raise GuardError if a member is down that is not being removed: then no member can be added."""
    unhealthy = [
        m.called for m in state.voting_members if m.id not in state.healthy and not set(going) & set(m.peer_urls)
    ]
    if unhealthy:
        raise GuardError(
            f"{', '.join(unhealthy)} is down too: no member can be added then",
            hint="bring it back first, or remove both with remove-master --dead; nothing was changed",
        )


def _minor(cluster: Cluster) -> list[str]:
    return cluster.settings.etcd_version.split(".")[:2]


def _inspect_cluster(
    session: Session,
    hosts: Sequence[Host],
    becomes: Group,
    lost: Sequence[Host],
    progress: Callable[[str], None],
) -> ClusterSnapshot:
    """Read nodes, masters, load balancers and the new hosts; raises PreflightError with the problems."""
    cluster = session.cluster
    try:
        state = kube.inspect(session.kube)
    except UnreachableError:
        balancer_checks.explain_outage(session.context_for_planning(ADD_COMMANDS[becomes]))
        raise
    if becomes == "masters":
        check_version_skew(cluster, state)
        if versions.minor(cluster.settings.kubernetes_version) != versions.minor(state.server_version):
            raise PreflightError(
                f"the inventory's kubernetes_version {cluster.settings.kubernetes_version} is not the masters' "
                f"{state.server_version}",
                hint="set kubernetes_version to the version of the running masters",
            )
    session.installer.masters.must_be_changeable(session.ssh, cluster.settings, cluster.masters)
    running = parity.RunningHosts(session, becomes, lost)
    dead = tuple(host.name for host in lost)
    context = session.context_for_planning(ADD_COMMANDS[becomes], (*hosts, *lost), adds_to=becomes, dead=dead)
    with balancer_checks.as_preflight_error():
        # If etcd runs on its own hosts, only the load balancers show whether a host already serves the API.
        table = membership.inspect(context, everywhere=not cluster.own_etcd, configured=True)
    warnings = check_membership(table, cluster, {host.name for host in hosts}, {host.name for host in lost})
    listed = {host.name for host in getattr(cluster, becomes)}
    new = [host for host in hosts if host.name not in listed]
    # On a host that already is a voting member or a backend, the components are expected to run.
    runs = table.hosts_of(RowKind.VOTERS) | table.hosts_of(RowKind.BACKENDS)
    findings, network = [], networks.NetworkSnapshot()
    if becomes == "masters" and hosts:
        promotion.must_be_possible(cluster, state, [host for host in new if host.name not in runs])
        away = [host.name for host in (*hosts, *lost)]
        network = networks.inspect(session, state, without=away, lost=lost if cluster.own_etcd else ())
    addition, build = running.addition_of(new), MasterBuild()
    if new:
        staying = state.model_copy(update={"nodes": tuple(node for node in state.nodes if node.name not in dead)})
        build = session.installer.masters.prepare_build(session, staying, addition, progress)
        ca = kubeconfig.read(cluster.settings.admin_kubeconfig).ca
        endpoints = [f"{master.address}:6443" for master in cluster.masters] if becomes == "masters" else []
        findings = preflight.inspect(
            session,
            new,
            state,
            ca=ca,
            endpoints=endpoints,
            becomes=becomes,
            existing=lambda: network,
            model=build.node_source.model if build.node_source else None,
            leftovers=build.leftovers,
        )
    finder = RejoinFinder(session, state, as_masters=True)
    if becomes == "masters" and not cluster.settings.masters_from_reference:
        without_role = {node.name for node in state.nodes if not node.is_master}
        finder.inspect([h for h in new if h.name in session.installed | without_role], without_role=without_role)
    findings += finder.findings
    findings = [f for f in findings if not (f.host in runs and f.check in preflight.IGNORED_ON_RUNNING_HOSTS)]
    warnings += [*build.warnings, *network.warnings, *preflight.must_pass(findings), *running.check(addition)]
    existing = network._replace(profile=running.profile).existing_nodes
    return ClusterSnapshot(state, table, tuple(warnings), existing, build, tuple(findings), finder.rejoins)


def check_membership(
    table: MembershipTable, cluster: Cluster, new: Collection[str], leaving: Collection[str] = ()
) -> list[str]:
    """Raise PreflightError if control-plane membership is inconsistent, apart from the hosts of this command.

    Returns a warning for each difference that this run will correct.
    """
    wanted = {True: {h.name for h in cluster.etcd}, False: {h.name for h in cluster.masters}}
    problems, warnings = [], []
    hint = "finish or undo the earlier change first (the same command again finishes it)"
    for row in table.rows:
        foreign = sorted(set(row.hosts) - wanted[row.of_etcd] - {*new, *leaving})
        lacking = sorted(wanted[row.of_etcd] - set(row.hosts) - set(leaving))
        if row.owner in leaving:
            continue
        if foreign:
            problems.append(f"{row.title}: {', '.join(foreign)} is not in the inventory")
        if lacking and row.kind in {RowKind.BACKENDS, RowKind.ETCD_LIST}:
            warnings.append(f"{row.title}: {', '.join(lacking)} is missing; this run adds it")
        elif lacking:
            problems.append(f"{row.title}: {', '.join(lacking)} is missing")
            if row.kind is RowKind.NODES and len(problems) == 1:
                hint = f"repair the Node first: scaler add-master {' '.join(lacking)}"
    if set(removed := table.without_vote(wanted[True])) - set(leaving):
        hint = removal_advice(removed, on_masters=cluster.own_etcd)
    if problems:
        raise PreflightError(
            "the cluster does not match its inventory:\n" + "\n".join(problems),
            hint=f"{hint}; nothing was changed",
        )
    return warnings
