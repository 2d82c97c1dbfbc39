"""Replace the files of a group of services, restart its units, and give it its previous files back.

The order is: ``keep``, ``write``, ``activate``, the step's verification, and ``forget``; after a failure, ``restore``.
"""

from __future__ import annotations

import hashlib
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pydantic import Field

from scaler.clients.parallel import catch_error
from scaler.clients.ssh import host_script
from scaler.engine.host_context import StepContext, run_playbook
from scaler.errors import ScalerError, StepError
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.control_plane.may_stop import StopPolicy
    from scaler.control_plane.steps.restart import HostRestart
    from scaler.inventory.role_files import RoleFile
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from scaler.model.settings_change import HostChange, ServiceGroup

PLAYBOOK = "settings.yml"


@dataclass
class NewFiles:
    """What a group of services gets on one host."""

    rendered: list[RoleFile] = field(default_factory=list)
    # The entries for ``scaler_bundle`` of the files from the store, and of the units that are new.
    binaries: list[dict[str, str]] = field(default_factory=list)
    units: list[dict[str, str]] = field(default_factory=list)
    # The paths that are written even if they were changed by hand.
    overwritten: list[str] = field(default_factory=list)
    # Files that stay as they were edited, each with its new entry in the host's record of written files.
    edited: dict[str, dict[str, object]] = field(default_factory=dict)
    # In an upgrade: the new version of the component that each path belongs to.
    versions: dict[str, str] = field(default_factory=dict)
    # The programs, which the host keeps as hard links.
    linked: list[str] = field(default_factory=list)


class _OperationResult(Value):
    """What the operations of ``host/change/settings.py`` return."""

    receipt: str = ""
    units: tuple[str, ...] = ()
    reload: tuple[str, ...] = ()
    saved: dict[str, str] = Field(default={})
    untouched: bool = False
    superseded: bool = False


class Rollout(ABC):
    """Brings new files to running services. A subclass says which files, and may add checks."""

    # Names the hosts' records of previous files.
    name: str
    policy: StopPolicy
    # The command that continues an unfinished rollout, and what to do after a rollback.
    command: str
    advice: str

    @abstractmethod
    def change_on(self, context: StepContext, host: Host) -> HostChange:
        """Return which groups of services change on ``host``, and their units."""

    @abstractmethod
    def new_files(self, context: StepContext, host: Host, group: ServiceGroup) -> NewFiles:
        """Return what ``group`` gets on ``host``; raises StepError if that is no longer as planned."""

    def check_written(self, context: StepContext, host: Host, group: ServiceGroup) -> None:
        """Raise StepError if the services must not start with the files that were just written."""
        del context, host, group

    def current_units(self, context: StepContext, host: Host) -> set[str]:
        """Return the units that are known to run with their present files, and need no restart."""
        del context, host
        return set()

    def why_node_is_behind(self, context: StepContext, host: Host) -> str:
        """Return why a Ready node does not work with its present files yet; empty if it does."""
        del context, host
        return ""

    def remedy(self, restart: HostRestart, group: ServiceGroup, cause: ScalerError) -> Failures:
        """Restore the previous files, and return ``cause`` as the failure; raises StepError if they do not work."""
        name = restart.host.name

        def roll_back() -> None:
            self.restore(restart.context, restart.host, group)
            restart.verify()

        if error := catch_error(roll_back):
            raise StepError(f"{cause.message}\nthe rollback failed too: {error.message}", hint=error.hint) from cause
        return {name: f"{cause.with_hint}\n{name} has its previous files back; {self.advice}"}

    def keep(self, context: StepContext, host: Host, group: ServiceGroup) -> dict[str, Any]:
        """Keep the present files on the host, and return the variables with which ``write`` replaces them."""
        change = self.change_on(context, host)
        new = self.new_files(context, host, group)
        digests = dict.fromkeys(_deleted_paths(change, group), "")
        digests |= {entry["dest"]: entry["sha256"] for entry in new.binaries}
        entries = []
        for number, file in enumerate(new.rendered):
            digests[file.path] = hashlib.sha256(file.content).hexdigest()
            if file.path in new.edited:
                continue
            source = context.secrets(host.name) / f"settings-{group}-{number}"
            source.touch(mode=0o600)
            source.write_bytes(file.content)
            entries.append(file.as_entry(source) | {"restorable": True})
        kept = self._call(
            context,
            host,
            "keep",
            group,
            digests=digests,
            units=change.restarts[group],
            state_files=change.stale_state_files if group == "node" else (),
            edited=new.edited,
            versions=new.versions,
            linked=new.linked,
        )
        return {
            "scaler_receipt": kept.receipt,
            "scaler_files": [*entries, *new.binaries],
            "scaler_units": new.units,
            "overwrite_files": new.overwritten,
        }

    def write(self, context: StepContext, hosts: Sequence[Host], variables: dict[str, dict[str, Any]]) -> Failures:
        """Validate and write the new files; nothing is restarted. ``variables`` has the result of ``keep`` by host."""
        with_files = [host for host in hosts if variables[host.name]["scaler_files"]]
        return run_playbook(context, PLAYBOOK, "workers", with_files, variables) if with_files else {}

    def install(self, context: StepContext, host: Host, group: ServiceGroup, variables: dict[str, Any]) -> None:
        """Write and activate the new files on one host; ``variables`` is the result of ``keep``."""
        if failures := self.write(context, [host], {host.name: variables}):
            raise StepError(failures[host.name])
        self.check_written(context, host, group)
        self.activate(context, host, group)

    def activate(self, context: StepContext, host: Host, group: ServiceGroup) -> None:
        """Delete the files that are no longer wanted, and restart the units; raises StepError if one exits."""
        deleted = _deleted_paths(self.change_on(context, host), group)
        self._restart(context, host, self._call(context, host, "activate", group, deleted=deleted))

    def restore(self, context: StepContext, host: Host, group: ServiceGroup, *, must_start: bool = True) -> bool:
        """Put the previous files back, and restart the units that may have read new ones; False if there were none."""
        result = self._call(context, host, "restore", group)
        if result.untouched:
            return False
        context.say(f"{host.name}: restoring its previous files")
        if result.superseded:
            message = "it keeps the files of an interrupted run, since a later command has changed the same services"
            fix = "compare them with the inventory: scaler apply --plan"
            context.warn(Finding.action("settings-not-restored", message, fix=fix, subject=host.name))
        if must_start:
            self._restart(context, host, result)
        else:
            for unit in result.units:
                units.restart(context, host, unit.removesuffix(".service"), unit)
        return True

    def forget(self, context: StepContext, host: Host, group: ServiceGroup) -> None:
        """Delete the previous files; the group no longer counts as unfinished."""
        self._call(context, host, "forget", group)

    def _call(
        self, context: StepContext, host: Host, verb: str, group: ServiceGroup, **arguments: object
    ) -> _OperationResult:
        request = {"change": self.name, "group": group, **arguments}
        failed = "cannot activate its new files" if verb == "activate" else f"cannot {verb} its previous files"
        result = host_script.change(
            context.ssh, host, f"settings.{verb}", request, _OperationResult, failed=failed, timeout=300
        )
        for path, copy in result.saved.items():
            message = f"{path} was changed by hand, and is replaced"
            fix = f"if you still need that edit, take it from {copy}"
            context.warn(Finding.action("edited-file-saved", message, fix=fix, subject=host.name))
        return result

    def _restart(self, context: StepContext, host: Host, pending: _OperationResult) -> None:
        current = self.current_units(context, host)
        for unit in pending.units:
            if unit in current:
                continue
            if unit in pending.reload:
                context.say(f"{host.name}: reloading {unit}")
                error = units.reload(context, host, unit)
                failure = "does not load its files"
            else:
                context.say(f"{host.name}: restarting {unit}")
                error = units.restart(context, host, unit.removesuffix(".service"), unit)
                failure = "does not start"
            if error:
                raise StepError(f"{unit} {failure}: {error}{units.log_excerpt(context, host, unit)}")
        units.must_stay_up(context, host, pending.units)


def _deleted_paths(change: HostChange, group: ServiceGroup) -> list[str]:
    return [file.path for file in change.files if file.group == group and file.action == "delete"]
