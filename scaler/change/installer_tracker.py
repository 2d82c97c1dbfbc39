"""Keep the inventory of the installer that built a cluster up to date, or report the lines to change in it."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.engine import history
from scaler.errors import InputError, ScalerError
from scaler.inventory import installers
from scaler.inventory.installers import inventory
from scaler.inventory.installers.base import RoleChange
from scaler.inventory.installers.compare import differences, unknown_balancers
from scaler.inventory.installers.update import Update, manual_edit_message, usual_lines
from scaler.model.findings import Finding
from scaler.model.plans import known_steps
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.engine.events import Event
    from scaler.engine.run_summary import Run
    from scaler.inventory.installers.base import ClusterTool
    from scaler.inventory.installers.update import InventoryLine, State
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session


def read_tool_inventory(cluster: Cluster, installer: ClusterTool, path: Path) -> inventory.Inventory:
    """Read the inventory ``path`` of ``installer``; raises InputError if it is not that of ``cluster``."""
    file = inventory.Inventory(installer, inventory.read(path))
    file.must_be_of(cluster.hosts().values())
    return file


class _Edit(NamedTuple):
    changes: Sequence[RoleChange]
    file: inventory.Inventory
    lines: tuple[InventoryLine, ...]
    content: str


class Tracker:
    """Observe which hosts a run changes, to update the installer's inventory before hooks and at its end."""

    def __init__(self, session: Session, plan: Plan, installer: ClusterTool) -> None:
        self._session = session
        self._plan = plan
        self._installer = installer
        self._cluster = session.cluster
        self._shared = installers.is_shared(self._cluster, installer)
        self._path = installers.path_of(self._cluster, installer)
        self._completed: dict[str, set[str]] = {}
        self._earlier = self._earlier_changes()
        self._last_edit: _Edit | None = None
        # The lines that this run has written, and the copy of the file before it.
        self._written: tuple[InventoryLine, ...] = ()
        self._backup: Path | None = None

    def on_event(self, event: Event) -> None:
        """Record the steps that succeed, and edit the file before hooks, which may run the installer."""
        if event.kind == "step-intent" and step_matches(event.step, Tag.RUNS_HOOKS):
            # A failure is reported at the end, after another attempt.
            self.finish()
        if event.kind == "step-done":
            for name in event.hosts:
                self._completed.setdefault(name, set()).add(event.step)

    def planned(self) -> Update | None:
        """Return the update that the installer's inventory will need after the plan; None if no host joins or leaves.

        Raises InputError if scaler is to edit the file, and could not.
        """
        steps = dict[str, set[str]]()
        for spec in self._plan.steps:
            for name in spec.hosts:
                steps.setdefault(name, set()).add(spec.step)
        changes = self._changes(steps)
        path = self._path
        if not changes:
            return None
        if path is None:
            return self._manual_update("planned", "this change makes its inventory out of date", changes)
        caution = f"Do not run {self._installer.commands} until the change is complete"
        if self._shared:
            return self._update("planned", f"{path} is scaler's inventory too. {caution}.", changes)
        try:
            edit = self._prepare_edit(path, changes)
            if edit.lines:
                edit.file.must_be_writable()
        except InputError as e:
            remedy = e.hint or "correct the file or the variable"
            raise InputError(
                f"installer_inventory: {e.message}",
                hint=f"{remedy}; without the variable, scaler only prints the lines to change; nothing was changed",
            ) from e
        message = f"scaler edits {path} at the end. {caution}:" if edit.lines else f"{path} needs no change"
        return self._update("planned", message, changes, edit.lines)

    def finish(self) -> Update | None:
        """Update the installer's inventory after the run; return the edit that was made, or is left to the operator."""
        changes = self._changes(self._completed)
        path = self._path
        if not changes:
            return None
        if path is None:
            return self._manual_update("pending", "its inventory no longer matches the cluster", changes)
        if self._shared:
            return self._shared_update(path, changes)
        return self._write(path, changes)

    def _write(self, path: Path, changes: Sequence[RoleChange]) -> Update | None:
        """Write ``changes`` into the installer's inventory; if that fails, return the lines to change by hand."""
        # The installer's usual lines are reported if the file cannot even be read.
        lines = tuple(usual_lines(self._installer, changes))
        try:
            edit = self._prepare_edit(path, changes)
            lines = edit.lines
            if lines:
                self._backup = edit.file.write(edit.content, keep_backup=bool(self._backup))
                self._written += lines
        except (ScalerError, OSError) as e:
            reason = e.message if isinstance(e, ScalerError) else f"{e.filename or path}: {e.strerror}"
            message = f"its inventory was not edited: {reason}. {manual_edit_message(self._installer, path)}"
            return self._update("pending", message, changes, lines)
        if backup := self._backup:
            message = f"scaler edited {path}, and kept the old file as {backup.name}:"
        elif self._plan.empty:
            return None
        else:
            message = f"{path} has the change"
        update = self._update("done", message, changes, self._written)
        notes = (*self._other_differences(edit.file, changes), *update.notes)
        return update.model_copy(update={"backup": str(backup or ""), "notes": notes})

    def _prepare_edit(self, path: Path, changes: Sequence[RoleChange]) -> _Edit:
        """Compute the edit of ``path`` for ``changes``; the last edit is reused if neither has changed since."""
        if self._last_edit and self._last_edit.changes == changes and self._last_edit.file.is_current():
            return self._last_edit
        file = read_tool_inventory(self._cluster, self._installer, path)
        lines, content = file.edit(changes)
        self._last_edit = _Edit(changes, file, lines, content)
        return self._last_edit

    def _other_differences(self, file: inventory.Inventory, changes: Sequence[RoleChange]) -> Iterator[Finding]:
        """Yield an action if ``file`` was out of date before this change."""
        changed_hosts = [change.host for change in changes]
        changed_names = {host.name for host in changed_hosts}
        expected = {}
        for role in inventory.ROLES:
            expected[role] = [host for host in getattr(self._cluster, role) if host.name not in changed_names]
        ignored = dict.fromkeys(inventory.ROLES, changed_hosts)
        if any(differences(file, expected, ignored)):
            yield Finding.action(
                "installer-differs",
                "the file differs from scaler's inventory in other hosts",
                fix=f"before you run {self._installer.commands}, compare it with the cluster: scaler status",
            )

    def _manual_update(self, state: State, reason: str, changes: Sequence[RoleChange]) -> Update:
        """Return the lines that the operator has to change, since scaler has no path of the installer's inventory."""
        if not self._installer.groups:
            return self._update(state, "it has no inventory to change", changes)
        lines = tuple(usual_lines(self._installer, changes))
        return self._update(state, f"{reason}. {manual_edit_message(self._installer, None)}", changes, lines)

    def _shared_update(self, path: Path, changes: Sequence[RoleChange]) -> Update:
        """Return the update for an inventory that scaler shares with the installer, and that the run has written."""
        stale = [change.host.name for change in changes if not self._is_in_inventory(change)]
        if stale:
            message = (
                f"{path} is out of date for {', '.join(stale)}. Do not run {self._installer.commands} until the run is "
                "complete: scaler runs resume"
            )
            return self._update("pending", message, changes)
        try:
            lines = tuple(read_tool_inventory(self._cluster, self._installer, path).corrections(changes))
        except InputError:
            # An inventory that is a directory or a program; the run has checked its groups.
            lines = ()
        if lines:
            return self._update("pending", manual_edit_message(self._installer, path), changes, lines)
        return self._update("done", f"{path} is scaler's inventory too, and has the change", changes)

    def _is_in_inventory(self, change: RoleChange) -> bool:
        """Return whether scaler's inventory has ``change``: this run wrote it, or it was there before the run."""
        completed_steps = self._completed.get(change.host.name, ())
        if any(step_matches(step, Tag.ADDS_TO_INVENTORY, Tag.REMOVES_FROM_INVENTORY) for step in completed_steps):
            return True
        main_group = getattr(self._cluster, change.roles[0])
        is_listed = any(host.name == change.host.name for host in main_group)
        return is_listed if change.joins else not is_listed

    def _update(
        self, state: State, message: str, changes: Sequence[RoleChange], lines: Sequence[InventoryLine] = ()
    ) -> Update:
        """Build the report about the installer's inventory, with the installer's own notes on ``changes``."""
        notes = list(self._installer.notes(changes, self._path))
        changes_masters = any("masters" in change.roles for change in changes)
        if changes_masters and self._last_edit and (unknown := unknown_balancers(self._last_edit.file, self._cluster)):
            notes.append(unknown)
        return Update(
            name=self._installer.name,
            state=state,
            inventory=str(self._path or ""),
            message=message,
            lines=tuple(lines),
            notes=tuple(notes),
        )

    def _changes(self, steps: Mapping[str, Collection[str]]) -> list[RoleChange]:
        """Return the changes of the earlier runs, and those of this one once its hosts have completed ``steps``."""
        existing_members = {host.name for host in getattr(self._cluster, self._plan.adds_to, ())}
        changes = dict(self._earlier)
        for change in self._plan_changes(self._plan, steps):
            name = change.host.name
            if change.joins and name in existing_members:
                # The host is only repaired.
                continue
            got_kubelet_earlier = name in changes and changes[name].new_kubelet
            changes[name] = change._replace(new_kubelet=change.new_kubelet or got_kubelet_earlier)
        return list(changes.values())

    def _earlier_changes(self) -> dict[str, RoleChange]:
        """Return the changes of earlier runs that concern this command, and that the installer's inventory may lack."""
        plan = self._plan
        if not (plan.resumes or plan.rolls_back or plan.present):
            return {}
        latest_by_host = {}
        for run in history.runs(self._cluster.name):
            if isinstance(run.plan, Plan):
                earlier_plan = self._with_inventory_hosts(run.plan) if run.is_copy else run.plan
                for change in self._plan_changes(earlier_plan, run.completed):
                    latest_by_host[change.host.name] = (run, change)
        return {name: change for name, (run, change) in latest_by_host.items() if self._takes_over(run, change)}

    def _takes_over(self, run: Run, change: RoleChange) -> bool:
        """Return whether this command has to write or report the ``change`` of an earlier ``run``."""
        plan = self._plan
        if run.name in {plan.resumes, plan.rolls_back}:
            return True
        command_adds = not plan.removes_from
        repeats_change = change.host.name in plan.present and change.joins == command_adds
        # Without a file to compare, the lines are printed only if the run was killed before it printed them.
        was_killed = run.end is None
        return repeats_change and (self._path is not None or was_killed)

    def _with_inventory_hosts(self, plan: Plan) -> Plan:
        """Return ``plan`` with its hosts as the inventory has them, and without joining hosts that the inventory lacks.

        This is for a plan that was read from the cluster, where others can have changed it.
        """
        known = self._cluster.hosts()
        hosts = []
        for host in plan.hosts:
            if host.name in known:
                hosts.append(known[host.name])
            elif plan.removes(host):
                hosts.append(host)
        return plan.model_copy(update={"hosts": tuple(hosts)})

    def _plan_changes(self, plan: Plan, steps: Mapping[str, Collection[str]]) -> Iterator[RoleChange]:
        """Yield the hosts of ``plan`` that have joined or left once they have completed ``steps``."""
        # A load balancer that scaler adds is unknown to the installer; one that leaves keeps its other roles.
        if "loadbalancers" in {plan.adds_to, plan.removes_from}:
            return
        for host in plan.hosts:
            completed_steps = steps.get(host.name, ())
            if plan.removes(host):
                roles = self._lost_roles(host, plan.removes_from, completed_steps)
            else:
                roles = self._gained_roles(plan.adds_to, completed_steps)
            if roles:
                yield self._change(plan, host, tuple(roles))

    def _gained_roles(self, group: str, completed_steps: Collection[str]) -> list[str]:
        """Return the roles that a host which joins ``group`` has after ``completed_steps``."""
        joined_groups: set[str] = set()
        for step in completed_steps:
            if known := known_steps.get(step):
                joined_groups.update(known.completes_join)
        if group in joined_groups:
            return _roles_of(self._cluster, group)
        # An unfinished master can be a voting member of etcd already.
        return ["etcd"] if "etcd" in joined_groups else []

    def _lost_roles(self, host: Host, group: str, completed_steps: Collection[str]) -> list[str]:
        """Return the roles that ``host``, which leaves ``group``, has lost after ``completed_steps``."""
        if not any(step_matches(step, Tag.ENDS_MEMBERSHIP) for step in completed_steps):
            return []
        roles = _roles_of(self._cluster, group)
        if group == "masters":
            is_worker = any(worker.name == host.name for worker in self._cluster.workers)
            # The installer's file may list a master as a worker, even if scaler's inventory does not.
            if "workers" not in roles and (is_worker or self._path):
                roles.append("workers")
            if any(balancer.name == host.name for balancer in self._cluster.loadbalancers):
                roles.append("loadbalancers")
        return roles

    def _change(self, plan: Plan, host: Host, roles: tuple[str, ...]) -> RoleChange:
        """Describe for the installer's inventory that ``host`` gains or loses ``roles`` in ``plan``."""
        joins = not plan.removes(host)
        member_name = ""
        if joins and "etcd" in roles:
            member_name = self._session.installer.masters.member_name(host)
        # The SSH user is written only if it differs from that of the first master.
        masters = self._cluster.masters
        user = ""
        if masters and host.connection.user != masters[0].connection.user:
            user = host.connection.user
        return RoleChange(
            host=host,
            joins=joins,
            roles=roles,
            dead=host.name in plan.dead,
            member=member_name,
            user=user,
            new_kubelet=host.name in plan.hosts_of(Tag.ADDS_NODE),
        )


def _roles_of(cluster: Cluster, group: str) -> list[str]:
    """Return the roles of a host in ``group``; a master can also be an etcd member and a worker."""
    roles = [group]
    if group == "masters" and cluster.has_stacked_etcd:
        roles.append("etcd")
    if group == "masters" and cluster.settings.master_is_worker:
        roles.append("workers")
    return roles
