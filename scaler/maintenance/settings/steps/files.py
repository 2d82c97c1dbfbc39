"""Write the files of a group of services, restart its units, and give it its previous files back."""

from __future__ import annotations

import base64
import hashlib
from typing import TYPE_CHECKING, Any

from pydantic import Field

from scaler.errors import StepError
from scaler.gateways.ssh import host_script
from scaler.maintenance.settings.compare.facts import IMAGES_SERVICE, unit_path
from scaler.maintenance.settings.compare.hosts import files_to_write
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.imported_images import IMAGES_ON_HOSTS
from scaler.model.settings_change import HostChange, ServiceGroup, SettingsChange
from scaler.steps import units
from scaler.steps.base import StepContext, run_playbook
lazy from scaler.plan.step import Failures

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.plan.plan import Plan

PLAYBOOK = "settings.yml"
ADVICE = "correct the inventory, then run: scaler apply"


class _OperationResult(Value):
    """What the operations of ``host/change/settings.py`` return."""

    receipt: str = ""
    units: tuple[str, ...] = ()
    reload: tuple[str, ...] = ()
    saved: dict[str, str] = Field(default={})
    untouched: bool = False
    superseded: bool = False


def settings_in(plan: Plan) -> SettingsChange:
    """Return the change of settings that ``plan`` makes."""
    return plan.settings_change or SettingsChange()


def change_on(context: StepContext, host: Host) -> HostChange:
    """Return the new settings of ``host``."""
    return settings_in(context.plan).hosts.get(host.name, HostChange())


def keep(context: StepContext, host: Host, group: ServiceGroup) -> dict[str, Any]:
    """Keep the present files on the host, and return the variables with which ``write`` replaces them."""
    change = change_on(context, host)
    new_files = files_to_write(context.cluster, context.ssh, host, change, group)
    digests = dict.fromkeys(_deleted_paths(change, group), "")
    entries = []
    edited_paths = {file.path for file in change.files if file.action == "keep"}
    edited: dict[str, dict[str, object]] = {}
    for number, file in enumerate(new_files):
        digests[file.path] = hashlib.sha256(file.content).hexdigest()
        if file.path in edited_paths:
            text = {} if file.secret else {"text": base64.b64encode(file.content).decode()}
            edited[file.path] = {"sha256": digests[file.path], "secret": file.secret, **text}
            continue
        source = context.secrets(host.name) / f"settings-{group}-{number}"
        source.touch(mode=0o600)
        source.write_bytes(file.content)
        entries.append(file.as_entry(source) | {"restorable": True})
    for planned in change.files:
        if planned.binary and planned.group == group:
            mode = "0644" if planned.path.startswith(IMAGES_ON_HOSTS) else "0755"
            entries.append(
                {"dest": planned.path, "binary": planned.binary, "sha256": planned.fingerprint, "mode": mode}
            )
            digests[planned.path] = planned.fingerprint
    state_files = change.stale_state_files if group == "node" else ()
    kept = _call(
        context,
        host,
        "keep",
        group,
        digests=digests,
        units=change.restarts[group],
        state_files=state_files,
        edited=edited,
    )
    # The plan has an edited file only if it may be replaced.
    paths = [entry["dest"] for entry in entries]
    variables: dict[str, Any] = {"scaler_receipt": kept.receipt, "scaler_files": entries, "overwrite_files": paths}
    if unit_path(IMAGES_SERVICE) in paths:
        # With the first archive, this unit is new: enable it, and add it to the receipt.
        variables["scaler_units"] = [{"name": f"{IMAGES_SERVICE}.service", "state": "placed"}]
    return variables


def write(context: StepContext, hosts: Sequence[Host], variables: dict[str, dict[str, Any]]) -> Failures:
    """Validate and write the new files; nothing is restarted. ``variables`` has the result of ``keep`` by host."""
    with_files = [host for host in hosts if variables[host.name]["scaler_files"]]
    return run_playbook(context, PLAYBOOK, "workers", with_files, variables) if with_files else {}


def activate(context: StepContext, host: Host, group: ServiceGroup) -> None:
    """Delete the files that are no longer wanted, and restart the units; raises StepError if one does not stay up."""
    deleted = _deleted_paths(change_on(context, host), group)
    _restart(context, host, _call(context, host, "activate", group, deleted=deleted))


def restore(context: StepContext, host: Host, group: ServiceGroup, *, must_start: bool = True) -> bool:
    """Put the previous files back, and restart the units that may have read new ones; False if there were none."""
    result = _call(context, host, "restore", group)
    if result.untouched:
        return False
    context.say(f"{host.name}: restoring its previous files")
    if result.superseded:
        message = "it keeps the settings of an interrupted run, since a later command has changed the same services"
        fix = "compare them with the inventory: scaler apply --plan"
        context.warn(Finding.action("settings-not-restored", message, fix=fix, subject=host.name))
    if must_start:
        _restart(context, host, result)
    else:
        for unit in result.units:
            units.restart(context, host, unit.removesuffix(".service"), unit)
    return True


def forget(context: StepContext, host: Host, group: ServiceGroup) -> None:
    """Delete the previous files; the group no longer counts as unfinished."""
    _call(context, host, "forget", group)


def _deleted_paths(change: HostChange, group: ServiceGroup) -> list[str]:
    return [file.path for file in change.files if file.group == group and file.action == "delete"]


def _call(context: StepContext, host: Host, verb: str, group: ServiceGroup, **arguments: object) -> _OperationResult:
    request = {"group": group, **arguments}
    failed = "cannot activate its new files" if verb == "activate" else f"cannot {verb} its previous files"
    result = host_script.change(
        context.ssh, host, f"settings.{verb}", request, _OperationResult, failed=failed, timeout=300
    )
    for path, copy in result.saved.items():
        message = f"{path} was changed by hand, and is replaced"
        fix = f"if you still need that edit, take it from {copy}"
        context.warn(Finding.action("edited-file-saved", message, fix=fix, subject=host.name))
    return result


def _restart(context: StepContext, host: Host, pending: _OperationResult) -> None:
    for unit in pending.units:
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
