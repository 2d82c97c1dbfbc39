"""The files that ``scaler apply`` rolls out."""

from __future__ import annotations

import base64
import hashlib
from typing import TYPE_CHECKING

from scaler.control_plane import may_stop
from scaler.maintenance.rolling.rollout import NewFiles, Rollout
from scaler.maintenance.settings.compare.facts import IMAGES_SERVICE, unit_path
from scaler.maintenance.settings.compare.hosts import files_to_write
from scaler.model.imported_images import IMAGES_ON_HOSTS
from scaler.model.settings_change import HostChange, ServiceGroup, SettingsChange

if TYPE_CHECKING:
    from scaler.engine.host_context import StepContext
    from scaler.inventory.role_files import RoleFile
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan


def settings_in(plan: Plan) -> SettingsChange:
    """Return the change of settings that ``plan`` makes."""
    return plan.settings_change or SettingsChange()


class SettingsRollout(Rollout):
    """Gives running services the settings of the inventory."""

    name = "apply"
    policy = may_stop.RESTART
    command = "scaler apply"
    advice = "correct the inventory, then run: scaler apply"

    def change_on(self, context: StepContext, host: Host) -> HostChange:
        """Return the new settings of ``host``."""
        return settings_in(context.plan).hosts.get(host.name, HostChange())

    def new_files(self, context: StepContext, host: Host, group: ServiceGroup) -> NewFiles:
        """Compare the host with the inventory again, and return the planned files of ``group``."""
        change = self.change_on(context, host)
        new = NewFiles(rendered=files_to_write(context.cluster, context.ssh, host, change, group))
        rendered = {file.path: file for file in new.rendered}
        for file in change.files:
            if file.group != group or file.action == "delete":
                continue
            if file.action == "keep":
                new.edited[file.path] = _written_entry(rendered[file.path])
                continue
            # The plan has an edited file only if it may be replaced.
            new.overwritten.append(file.path)
            if file.binary:
                mode = "0644" if file.path.startswith(IMAGES_ON_HOSTS) else "0755"
                entry = {"dest": file.path, "binary": file.binary, "sha256": file.fingerprint, "mode": mode}
                new.binaries.append(entry)
            if file.path == unit_path(IMAGES_SERVICE):
                # With the first archive, this unit is new: enable it, and add it to the receipt.
                new.units.append({"name": f"{IMAGES_SERVICE}.service", "state": "placed"})
        return new


def _written_entry(file: RoleFile) -> dict[str, object]:
    """Return the entry of ``file`` in the host's record of written files."""
    text = {} if file.secret else {"text": base64.b64encode(file.content).decode()}
    return {"sha256": hashlib.sha256(file.content).hexdigest(), "secret": file.secret, **text}


SETTINGS = SettingsRollout()
