"""Keep the inventory of the installer that built a cluster up to date, or report the lines to change in it."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.drivers import installer as installers
from scaler.drivers.installer import inventory
from scaler.drivers.installer.base import HostChange
from scaler.drivers.installer.compare import differences
from scaler.drivers.installer.update import Update, manual_edit_message, usual_lines
from scaler.engine import history
from scaler.errors import InputError, ScalerError
from scaler.plan.catalog.steps import STEPS, has_tag
from scaler.plan.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.app.session import Session
    from scaler.drivers.installer.base import ClusterTool
    from scaler.drivers.installer.update import InventoryLine, State
    from scaler.engine.events import Event
    from scaler.model.inventory import Cluster, Host


def read_tool_inventory(cluster: Cluster, installer: ClusterTool, path: Path) -> inventory.Inventory:
    """Read the inventory ``path`` of ``installer``; raises InputError if it is not that of ``cluster``."""
    found = inventory.Inventory(installer, inventory.read(path))
    found.must_be_of(cluster.hosts().values())
    return found


class _Edit(NamedTuple):
    changes: Sequence[HostChange]
    file: inventory.Inventory
    lines: tuple[InventoryLine, ...]
    content: str


class Tracker:
    """An observer that learns which hosts a run changes, to update the installer's inventory when it ends."""

    def __init__(self, session: Session, plan: Plan, installer: ClusterTool) -> None:
        self._session, self._plan, self._installer = session, plan, installer
        self._cluster = session.cluster
        self._shared = installers.is_shared(self._cluster, installer)
        self._path = installers.path_of(self._cluster, installer)
        self._completed: dict[str, set[str]] = {}
        self._earlier = self._earlier_changes()
        self._last_edit: _Edit | None = None

    def on_event(self, event: Event) -> None:
        """Record the steps that succeed."""
        for name in event.hosts if event.kind == "step-done" else ():
            self._completed.setdefault(name, set()).add(event.step)

    def planned(self) -> Update | None:
        """Return what the plan will need; raises InputError if scaler is to edit the file, and could not."""
        steps = dict[str, set[str]]()
        for spec in self._plan.steps:
            for name in spec.hosts:
                steps.setdefault(name, set()).add(spec.step)
        changes, path = self._changes(steps), self._path
        if not changes:
            return None
        if path is None:
            return self._manual_update("planned", "this change makes its inventory out of date", changes)
        wait = f"Do not run {self._installer.commands} until the change is complete"
        if self._shared:
            return self._update("planned", f"{path} is scaler's inventory too. {wait}.", changes)
        try:
            _, file, lines, _ = self._edit(path, changes)
            if lines:
                file.must_be_writable()
        except InputError as e:
            raise InputError(
                f"installer_inventory: {e.message}",
                hint=f"{e.hint or 'correct the file or the variable'}; without the variable, scaler only prints the "
                "lines to change; nothing was changed",
            ) from e
        message = f"scaler edits {path} at the end. {wait}:" if lines else f"{path} needs no change"
        return self._update("planned", message, changes, lines)

    def finish(self) -> Update | None:
        """Edit the file for the hosts that changed, and return what was done or is left to do."""
        changes, path = self._changes(self._completed), self._path
        if not changes:
            return None
        if path is None:
            return self._manual_update("pending", "its inventory no longer matches the cluster", changes)
        if self._shared:
            return self._shared_update(path, changes)
        lines = tuple(usual_lines(self._installer, changes))
        try:
            _, file, lines, content = self._edit(path, changes)
            backup = file.write(content) if lines else None
        except (ScalerError, OSError) as e:
            why = e.message if isinstance(e, ScalerError) else f"{e.filename or path}: {e.strerror}"
            message = f"its inventory was not edited: {why}. {manual_edit_message(self._installer, path)}"
            return self._update("pending", message, changes, lines)
        if backup is None and self._plan.empty:
            return None
        message = (
            f"scaler edited {path}, and kept the old file as {backup.name}:" if backup else f"{path} has the change"
        )
        done = self._update("done", message, changes, lines)
        notes = (*self._other_differences(file, changes), *done.notes)
        return done.model_copy(update={"backup": str(backup or ""), "notes": notes})

    def _edit(self, path: Path, changes: Sequence[HostChange]) -> _Edit:
        """Return the edit for ``changes``; that of the plan is used again unless the hosts or the file differ."""
        if not (self._last_edit and self._last_edit.changes == changes and self._last_edit.file.is_current()):
            file = read_tool_inventory(self._cluster, self._installer, path)
            self._last_edit = _Edit(changes, file, *file.edit(changes))
        return self._last_edit

    def _other_differences(self, file: inventory.Inventory, changes: Sequence[HostChange]) -> Iterator[str]:
        """Yield a warning if ``file`` was out of date before this change."""
        changed = [each.host for each in changes]
        names = {host.name for host in changed}
        members = {role: [h for h in getattr(self._cluster, role) if h.name not in names] for role in inventory.ROLES}
        if any(differences(file, members, dict.fromkeys(inventory.ROLES, changed))):
            yield (
                f"the file differs from scaler's inventory in other hosts. Before you run {self._installer.commands}, "
                "compare it with the cluster: scaler status"
            )

    def _manual_update(self, state: State, what: str, changes: Sequence[HostChange]) -> Update:
        if not self._installer.groups:
            return self._update(state, "it has no inventory to change", changes)
        lines = tuple(usual_lines(self._installer, changes))
        return self._update(state, f"{what}. {manual_edit_message(self._installer, None)}", changes, lines)

    def _shared_update(self, path: Path, changes: Sequence[HostChange]) -> Update:
        """Return what is left to do in an inventory that the steps of the run have written."""
        written = {
            name
            for name, steps in self._completed.items()
            for step in steps
            if has_tag(step, "adds-to-inventory", "removes-from-inventory")
        }
        listed = {role: {host.name for host in getattr(self._cluster, role)} for role in inventory.ROLES}
        stale = [
            each.host.name
            for each in changes
            if each.host.name not in written and (each.host.name in listed[each.roles[0]]) is not each.joins
        ]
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

    def _update(
        self, state: State, message: str, changes: Sequence[HostChange], lines: Sequence[InventoryLine] = ()
    ) -> Update:
        return Update(
            name=self._installer.name,
            state=state,
            inventory=str(self._path or ""),
            message=message,
            lines=tuple(lines),
            notes=tuple(self._installer.notes(changes, self._path)),
        )

    def _changes(self, steps: Mapping[str, Collection[str]]) -> list[HostChange]:
        """Return the changes of the earlier runs, and those of this one once its hosts have completed ``steps``."""
        # A host that is repaired does not join.
        members = {host.name for host in getattr(self._cluster, self._plan.adds_to, ())}
        own = (each for each in self._plan_changes(self._plan, steps) if not (each.joins and each.host.name in members))
        changes = dict(self._earlier)
        for each in own:
            earlier = changes.get(each.host.name, each)
            changes[each.host.name] = each._replace(new_kubelet=each.new_kubelet or earlier.new_kubelet)
        return list(changes.values())

    def _earlier_changes(self) -> dict[str, HostChange]:
        """Return what the runs before changed for the hosts of this command, if the inventory may lack it.

        A run that was killed neither edited the file nor printed the lines.
        """
        plan, named = self._plan, {self._plan.resumes, self._plan.rolls_back} - {""}
        last = {
            change.host.name: (run, change)
            for run in (history.runs(self._cluster.name) if named or plan.present else ())
            if isinstance(run.plan, Plan)
            for change in self._plan_changes(self._as_listed(run.plan) if run.is_copy else run.plan, run.completed)
        }
        return {
            name: change
            for name, (run, change) in last.items()
            if run.name in named
            or (
                name in plan.present and change.joins is not bool(plan.removes_from) and (self._path or run.end is None)
            )
        }

    def _as_listed(self, plan: Plan) -> Plan:
        """Return a ``plan`` that was read from the cluster with the inventory's hosts: it may add no others."""
        known = self._cluster.hosts()
        hosts = (known.get(host.name, host) for host in plan.hosts if host.name in known or plan.removes(host))
        return plan.model_copy(update={"hosts": tuple(hosts)})

    def _plan_changes(self, plan: Plan, steps: Mapping[str, Collection[str]]) -> Iterator[HostChange]:
        """Yield the hosts of ``plan`` that have joined or left once they have completed ``steps``."""
        cluster = self._cluster
        # A load balancer that scaler adds is unknown to the installer; one that leaves keeps its other roles.
        for host in () if "loadbalancers" in {plan.adds_to, plan.removes_from} else plan.hosts:
            done = [STEPS[step] for step in steps.get(host.name, ()) if step in STEPS]
            joined = {group for step in done for group in step.completes_join}
            if plan.removes(host):
                roles = roles_of(cluster, plan.removes_from) if any("ends-membership" in s.tags for s in done) else ()
                if "masters" in roles and (self._path or any(each.name == host.name for each in cluster.workers)):
                    roles = (*roles, "workers")
                if "masters" in roles and any(each.name == host.name for each in cluster.loadbalancers):
                    roles = (*roles, "loadbalancers")
            elif plan.adds_to in joined:
                roles = roles_of(cluster, plan.adds_to)
            else:
                roles = ("etcd",) if "etcd" in joined else ()
            if roles:
                yield self._change(plan, host, tuple(dict.fromkeys(roles)))

    def _change(self, plan: Plan, host: Host, roles: tuple[str, ...]) -> HostChange:
        joins, user = not plan.removes(host), host.connection.user
        member = self._session.installer.masters.member_name(host) if joins and "etcd" in roles else ""
        other_user = any(each.connection.user != user for each in self._cluster.masters[:1])
        new_kubelet = host.name in plan.hosts_of("adds-node")
        return HostChange(host, joins, roles, host.name in plan.dead, member, user if other_user else "", new_kubelet)


def roles_of(cluster: Cluster, group: str) -> tuple[str, ...]:
    """Return the roles of a host in ``group``."""
    if group != "masters":
        return (group,)
    return (group, *("etcd",) * cluster.own_etcd, *("workers",) * cluster.settings.master_is_worker)
