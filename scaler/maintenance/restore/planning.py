"""Plan a restore from the state of the hosts."""

from __future__ import annotations

from datetime import UTC
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.scaler_process import runs_as_job
from scaler.clients.probes.running import APISERVER
from scaler.clients.ssh import host_files, on_each
from scaler.control_plane import down_hosts, endpoint
from scaler.engine import down_balancers, history
from scaler.engine.lease import UNLOCK
from scaler.errors import GuardError, LockedError, PreflightError, ScalerError
from scaler.inventory import fenced
from scaler.maintenance.restore import checks, earlier, encryption, nodes, recipe, replacement, source, standby, survey
from scaler.maintenance.restore.rules import new_balancers
from scaler.maintenance.restore.steps.data import etcdutl_for
from scaler.maintenance.restore.steps.fence import ETCD_SERVERS, FENCE_LOST_HOSTS, leave_out_stopped_balancers
from scaler.maintenance.restore.steps.guard import must_be_replaceable
from scaler.maintenance.restore.survey import UNCHANGED
from scaler.model import versions
from scaler.model.etcd_data import Restore
from scaler.model.findings import Finding
from scaler.model.plans.changes import ADD_COMMANDS, REMOVE_COMMANDS
from scaler.model.plans.endpoint import find_owner
from scaler.model.plans.plan import Plan
from scaler.model.quorum import quorum, tolerance
from scaler.model.summaries import host_list
from scaler.network import cni, load_balancers
from scaler.nodes import networks
from scaler.nodes.join import connections
from scaler.session import addresses
from scaler.session.refused_commands import must_have_etcd_tls

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from scaler.control_plane.etcd.snapshot_files import Snapshot
    from scaler.install.masters import Group
    from scaler.maintenance.restore.survey import HostSurvey
    from scaler.model.etcd_data import DataSummary
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session

_DNS_PORT = 53


class RestoreRequest(NamedTuple):
    """The options of the command; those of a run that is resumed are ``from_journal``."""

    snapshot: Path | None = None
    dead: Sequence[str] = ()
    standby: Sequence[str] = ()
    from_journal: bool = False


def prepare(session: Session, request: RestoreRequest, *, progress: Callable[[str], None]) -> Plan:
    """Read the hosts and the snapshot, and return the plan; nothing is changed."""
    cluster = session.cluster
    if runs_as_job():
        raise GuardError("a job cannot restore a control plane", hint="run the command by hand")
    must_have_etcd_tls(cluster, "restore")
    session.require_local_files()
    addresses.must_be_known(cluster.control_plane.values())
    snapshot = source.read_snapshot(cluster, request.snapshot) if request.snapshot else None
    if (other := session.other_run) and other.ends_in(session.clock.now()) > 0:
        raise LockedError(
            f"cluster {cluster.name} is being changed: {other.describe(session.clock.now())}",
            hint=f"wait until that run has ended; if its process no longer exists: {UNLOCK}",
        )
    progress("reading the masters and the data of etcd's members")
    found = survey.take(session, request.dead)
    roles = standby.assign_roles(session, found, request.standby, progress)
    begun = earlier.find(cluster, found)
    restore, done = begun.to_continue(cluster, found, snapshot, roles)
    warnings = list(roles.warnings)
    if restore is None:
        try:
            chosen = _choose_data(cluster, found, snapshot, roles, begun)
            restore = _restore(session, found, chosen, snapshot, roles, begun)
            if restore.way != "start":
                names_file = snapshot is not None and not request.from_journal
                must_be_replaceable(cluster, restore, found.members, names_file=names_file)
        except GuardError as e:
            for run in begun.unfinished[-1:]:
                e.hint += f"; {history.abandon_hint(run.name)}"
            raise
        warnings += chosen.warnings
        if chosen.data:
            warnings += _check_hosts(session, found, restore, chosen.data)
    else:
        began = f"{restore.began:%Y-%m-%d %H:%M:%S} UTC"
        message = f"this continues the restore that began on {began}; no member's data is replaced twice"
        warnings.append(Finding.impact("restore-continues", message))
        # The cluster may still have the journals of the snapshot, by which the inventory would be out of date.
        session.ignore_shared_journals()
    warnings += standby.balancer_warnings(session, new_balancers(session.cluster, restore))
    plan = _plan(session, found, restore, done, warnings)
    plan = nodes.with_nodes(session, plan, _restored_nodes(found, snapshot))
    return _with_balancers(session, plan) if plan.has_step(FENCE_LOST_HOSTS) else plan


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Plan the rest of an earlier run's ``plan``; a journal from the cluster names no snapshot."""
    restore = plan.restore
    request = RestoreRequest(dead=plan.dead, from_journal=True)
    if restore:
        request = request._replace(snapshot=restore.snapshot, standby=restore.rebuilt)
    return prepare(session, request, progress=progress)


def _restored_nodes(found: HostSurvey, snapshot: Snapshot | None) -> list[str]:
    """Return the Nodes that the restored data may have; during a swap, the members differ."""
    if snapshot:
        return list(snapshot.data.nodes)
    names = set[str]()
    for member in (*found.survivors, *found.outsiders):
        names.update(member.data.nodes)
    return sorted(names)


def _choose_data(
    cluster: Cluster, found: HostSurvey, snapshot: Snapshot | None, roles: standby.Roles, begun: earlier.EarlierRestores
) -> source.DataSource:
    """Return the source of a new restore; raises GuardError if etcd has quorum, and nothing is left to start."""
    serving = [member for member in found.survivors if found.states[member.name].has_leader]
    may_start = len(serving) >= quorum(len(cluster.etcd)) or not begun.is_half_done(cluster, found)
    chosen = source.choose(cluster, found, snapshot, may_start=may_start)
    if chosen.way != "start" or not found.has_quorum or roles.rebuilt:
        return chosen
    # Without the API, the journal of another machine's restore cannot be read, and no run can be given up.
    has_api = any(APISERVER in state.installed.running for state in found.states.values())
    was_halted = not has_api and any(record.phase != "finished" for record in found.records)
    if was_halted or (begun.unfinished and not found.outsiders):
        message = "this ends the unfinished restore, and keeps the present data; to replace it, add --snapshot FILE"
        return chosen._replace(warnings=(Finding.impact("restore-ends", message),))
    raise _quorum_error(cluster, found)


def _quorum_error(cluster: Cluster, found: HostSurvey) -> GuardError:
    """Return the refusal of a restore while etcd works, with the commands that help instead."""
    message = "etcd has quorum: there is nothing to restore"
    hints = []
    for group, hosts in (("masters", cluster.masters), ("etcd", cluster.etcd)):
        if lost := [host.name for host in found.lost if host in hosts]:
            hints.append(f"to remove the lost hosts: {down_hosts.removal_command(group, lost, len(hosts))}")
            break
    if others := [member.name for member in found.outsiders]:
        role, names = "masters" if cluster.has_stacked_etcd else "etcd", " ".join(others)
        message += f"\nthe data on {host_list(others)} is that of another etcd cluster"
        hints += [
            f"to replace it with the data that is served: scaler {REMOVE_COMMANDS[role]} {names} --allow-even",
            f"then: scaler {ADD_COMMANDS[role]} {names}",
            "to use that data instead, copy its member/snap/db to this machine as a snapshot",
        ]
    hints += ["to go back to a snapshot, add --snapshot FILE", "for other faults: scaler status"]
    return GuardError(message, hint="; ".join(hints))


def _restore(
    session: Session,
    found: HostSurvey,
    chosen: source.DataSource,
    snapshot: Snapshot | None,
    roles: standby.Roles,
    begun: earlier.EarlierRestores,
) -> Restore:
    masters, members = roles.masters, roles.members
    rebuilt = [host.name for host in roles.rebuilt] or [name for name in begun.rebuilt if name in found.states]
    names = [host.name for host in members]
    lost, needs_tool = list(found.lost), list[str]()
    if chosen.way == "start":
        # The lost members stay members of this etcd cluster. Lost masters leave only if none is left.
        names = [name for name in names if _can_start(found, name)]
        has_master = masters[0] in session.cluster.masters
        lost = [] if has_master else [host for host in lost if host not in session.cluster.etcd]
    else:
        needs_tool = [host.name for host in members if _needs_tool(session, found.states[host.name])]
    written = chosen.data.written if chosen.data else None
    taken = snapshot.record.taken if snapshot and snapshot.record else None
    return Restore(
        way=chosen.way,
        began=session.clock.now().astimezone(UTC).replace(microsecond=0),
        source=chosen.member or replacement.trial_host(_versions(session.cluster, found, names), names[0]),
        snapshot=snapshot.path if snapshot else None,
        sha256=snapshot.sha256 if snapshot else "",
        revision=chosen.data.revision if chosen.data else 0,
        written=written or taken,
        members=tuple(names),
        masters=tuple(host.name for host in masters),
        rebuilt=tuple(dict.fromkeys(rebuilt)),
        fenced={host.address: host.name for host in lost},
        needs_tool=tuple(needs_tool),
    )


def _can_start(found: HostSurvey, name: str) -> bool:
    """Return whether a member runs or has its data; an empty one could found another cluster."""
    outsider = any(each.name == name for each in found.outsiders)
    return not outsider and (found.states[name].has_leader or any(each.name == name for each in found.survivors))


def _needs_tool(session: Session, state: survey.HostState) -> bool:
    """Return whether a member lacks etcdutl, which alone restores from 3.6 on; refuse it if the store lacks it too."""
    member = state.installed.member
    if member is None or versions.parts(member.version) < (3, 6) or (state.files and state.files.tool):
        return False
    try:
        session.store.path(etcdutl_for(session.cluster, state.host, member))
    except ScalerError as e:
        raise PreflightError(
            f"{state.host.name} has no etcdutl, which restores etcd {member.version}, and neither has this machine: "
            + e.message,
            hint=f"copy etcdutl from etcd's release to the directory of {member.etcd} on each member; or {e.hint}",
        ) from e
    return True


def _versions(cluster: Cluster, found: HostSurvey, names: Sequence[str]) -> dict[str, str]:
    """Return the version of etcd that each member starts with; a host that is rebuilt gets the inventory's."""
    installed = {name: found.states[name].installed.member for name in names}
    return {name: member.version if member else cluster.settings.etcd_version for name, member in installed.items()}


def _check_hosts(session: Session, found: HostSurvey, restore: Restore, data: DataSummary) -> list[Finding]:
    """Raise PreflightError if a host cannot serve ``data``; return the warnings."""
    warnings = encryption.check_keys(session, found, restore, data)
    if restore.way == "start":
        return warnings
    checks.must_read_the_data(_versions(session.cluster, found, restore.members), data)
    size = restore.snapshot.stat().st_size if restore.snapshot else found.members[restore.source].size_bytes
    for name, files in found.members.items():
        checks.must_have_room(name, files, size)
    installed = {name: member for name in restore.members if (member := found.states[name].installed.member)}
    return [*warnings, *checks.quota_warnings(installed, data)]


def _plan(session: Session, found: HostSurvey, restore: Restore, done: str, warnings: Sequence[Finding]) -> Plan:
    cluster = session.cluster
    serving = [found.states[name].host for name in restore.serving]
    lost = [host for host in found.lost if host.address in restore.fenced]
    # A run that continues another finishes its removals, also without --dead-hosts.
    lost += [fenced.host_at(name, at) for at, name in restore.fenced.items() if all(h.address != at for h in lost)]
    names = [host.name for host in lost]
    early = _masters_with_network(session, [host for host in serving if host.name in restore.masters])
    early_names = [host.name for host in early]
    direct = cluster.settings.endpoint_for(early[0], master=True)
    moves = endpoint.moves_from_lost(cluster, lost, direct)
    # The endpoint may be lost, or lead to the old data.
    session.use_server(direct)
    network = cni.driver_for(cluster.settings.cni).brought_by_scaler(cluster.settings)
    if restore.fenced and done != "swapped":
        _must_set_etcd_servers(session, found, restore)
    # An interrupted restore may have fenced a member that answers now.
    still_fenced = fenced.read(cluster)
    returned = any(found.states[name].host.address in still_fenced for name in restore.members)
    inherited = networks.inspect_workers(session).settings_to_inherit().inherited_variables if restore.rebuilt else {}
    # Without a lost master, the lost hosts are those of an etcd on its own hosts.
    group: Group = "masters" if cluster.has_stacked_etcd or any(host in cluster.masters for host in lost) else "etcd"
    return Plan(
        change=recipe.CHANGE,
        cluster=cluster.name,
        hosts=(*serving, *lost),
        steps=(
            *recipe.data_steps(restore, done, fences=bool(restore.fenced) or returned),
            *recipe.service_steps(cluster, restore, names, early_names, moves=bool(moves), network=network),
        ),
        warnings=(*warnings, *_risks(session, restore, lost)),
        on_failure="stop",
        adds_to=("masters" if set(restore.rebuilt) & set(restore.masters) else "etcd") if restore.rebuilt else "",
        removes_from=group if lost else "",
        joins=tuple(host.name for host in serving) if lost else (),
        dead=tuple(dict.fromkeys([*names, *(host.name for host in found.lost)])),
        without_api=True,
        endpoint_moves=moves,
        inherited_variables=inherited,
        restore=restore,
    )


def _masters_with_network(session: Session, masters: Sequence[Host]) -> Sequence[Host]:
    """Return the masters that reach the cluster's DNS, which takes routes and kube-proxy's rules; all if none does."""

    def reaches_dns(host: Host) -> bool:
        (connection,) = connections.probe(session.ssh, host, [(session.cluster.settings.cluster_dns, _DNS_PORT)])
        return not connection.error

    # Each result is True, False, or the error of a host that could not be asked.
    results = on_each(masters, reaches_dns)
    return [host for host in masters if results[host.name] is True] or masters


def _with_balancers(session: Session, plan: Plan) -> Plan:
    """Return ``plan`` with a warning for each way by which clients can still reach a lost host."""
    cluster, context = session.cluster, session.context(plan)
    leave_out_stopped_balancers(context)
    warnings = down_balancers.balancer_warnings(plan, cluster, session.planning.balancers_down)
    lost = [host for host in plan.leaving if host in cluster.masters]
    warnings += [] if endpoint.lost_owner(cluster, lost) else endpoint.warnings(cluster, lost, plan.endpoint_moves)
    has_balancers = load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)
    if lost and not has_balancers and not find_owner(cluster.masters, cluster.settings.api_host, ()):
        names = host_list(host.name for host in lost)
        fix = f"first remove {names} from {cluster.settings.api_endpoint}"
        warnings.append(Finding.action("lost-hosts-are-backends", "scaler manages no load balancer", fix=fix))
    return session.with_skipped_balancers(plan, warnings)


def _must_set_etcd_servers(session: Session, found: HostSurvey, restore: Restore) -> None:
    setting = host_files.UnitSetting(ETCD_SERVERS, "https://")
    for state in (found.states[name] for name in restore.masters if name not in restore.rebuilt):
        paths = state.installed.files[APISERVER]
        if not host_files.setting_changes(session.ssh, state.host, paths, setting):
            raise PreflightError(
                f"{state.host.name}: none of {', '.join(paths)} sets --etcd-servers",
                hint=f"set it in the unit or in its environment file; {UNCHANGED}",
            )


def _risks(session: Session, restore: Restore, lost: Sequence[Host]) -> Iterator[Finding]:
    if lost and restore.way != "start" and not tolerance(len(restore.members)):
        count = len(restore.members)
        yield Finding.impact(
            "no-fault-tolerance",
            f"etcd has {count} member{'s' * (count > 1)} afterwards, and tolerates no failure until you add more",
        )
    if owner := endpoint.lost_owner(session.cluster, lost):
        yield Finding.impact(
            "endpoint-lost",
            f"api_endpoint {session.cluster.settings.api_endpoint} is lost with {owner}: workers have no API until you "
            f"run set-endpoint, and would use the old data if {owner} returned",
        )
