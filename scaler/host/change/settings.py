"""Keep the files of a group of services until their new settings or versions are verified, and restore them.

The order is: ``keep``, the playbook that writes the files, ``activate``, the restarts, and ``forget``.
The record of a group outlives a killed run, and the next run adds to it. So a restore leads back to the last settings
that worked, and each unit that may have read other settings is restarted. It never leads back behind a later
command of scaler, since the kept files may have a former endpoint, member or flag.
"""

import contextlib
import itertools
import os
import re
from typing import Dict, List, Optional, Sequence

from scaler.host.change import files, written
from scaler.host.change.kept_files import Copier, KeptFiles
from scaler.host.change.loaders import sysctl_path
from scaler.host.change.units import run_job
from scaler.host.common import RECORDS, Json, digest, read_text
from scaler.host.programs import systemctl
from scaler.host.read.records import copy_of, listed_files, load, unedited_names, written_entries
from scaler.host.read.units import is_active
from scaler.host.unit_paths import is_unit_file, reloaded_units
from scaler.migrations.on_hosts import component_records

SYSCTLS = "/proc/sys"
_KUBELET = "kubelet.service"
_IMAGES = "scaler-images.service"
_SYSCTL_NAME = re.compile(r"(?m)^-?(\w[\w./-]*) *=")
_UNIT_FILE = re.compile(r"/etc/systemd/system/([^/]+\.service)$")
_PACKAGED_UNITS = ("/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")


class _KeptGroup(KeptFiles):
    """The files of one group of services that a ``change`` keeps: "apply" or "upgrade"."""

    def __init__(self, change: str, group: str, records: str) -> None:
        component_records.merge(records)
        super().__init__(change + "-" + group, records, group)
        self.record = {"idle_units": [], "state_files": [], "sysctls": {}, **self.record}

    def _copier(self, path: str) -> Copier:
        """Programs are large, and are never edited in place, so a hard link keeps them."""
        return files.link_or_copy if path in self.record.get("linked", ()) else files.copy

    def keep_present(self, path: str) -> None:
        self.keep(path, self._copier(path))

    def follow_later_commands(self) -> None:
        """If another command has replaced a file or a program, keep all files as they are: they belong together."""
        entries = written_entries(self.records)

        def is_rewritten(path: str) -> bool:
            entry = entries.get(path, {})
            return self.is_changed_by_others(path) and digest(path) in (entry.get("sha256"), entry.get("merged"))

        is_upgraded = any(digest(path) != kept for path, kept in self.record.get("programs", {}).items())
        if not is_upgraded and not any(map(is_rewritten, self.record["files"])):
            return
        for path in list(self.record["files"]):
            self.keep_present(path)
        self.record.update(programs=self.programs(), sysctls={}, superseded=True)
        self.store()

    def programs(self) -> Dict[str, str]:
        """Return the digest of the program of each unit, by its path."""
        units = self.record["units"]
        paths = listed_files(self.records).keys() - self.record["files"].keys()
        return {path: digest(path) for path in paths if os.path.basename(path) + ".service" in units}

    def is_edited(self, path: str) -> bool:
        is_installed = os.path.isfile(path) and path in listed_files(self.records)
        return is_installed and path not in unedited_names(os.path.realpath(path), self.records)

    def original_of(self, path: str) -> str:
        """Return the copy of what the host had at ``path`` before its installation; empty if it had nothing."""
        name = load(self.receipt)["files"].get(path)
        return os.path.join(os.path.dirname(self.directory), name) if name else ""

    def _units_added_by(self, path: str) -> List[str]:
        """Return the unit whose file is ``path``, unless the host also has that unit without scaler's file."""
        if os.path.lexists(self.original_of(path)):
            return []
        return [unit for unit in _UNIT_FILE.findall(path) if not _is_packaged(unit)]

    def delete(self, path: str) -> None:
        """Uninstall one file, as a reset of the host would."""
        if path not in load(self.receipt)["files"]:
            return
        for unit in self._units_added_by(path):
            run_job("disable --now", unit)
        if os.path.lexists(self.original_of(path)):
            files.copy(self.original_of(path), path)
        else:
            files.remove(path)
        self.set_entries(path, {})

    def reinstall(self, path: str) -> None:
        """Restore one file, and enable or disable its unit."""
        was_missing = not os.path.exists(path)
        if os.path.basename(path) == _IMAGES and "receipt" not in self.record["files"][path]:
            self._uninstall_unit(_IMAGES)
        self.restore(path, self._copier(path))
        if was_missing:
            for unit in self._units_added_by(path):
                run_job("enable --now", unit)

    def _uninstall_unit(self, name: str) -> None:
        """Disable a unit that came with the new settings, and remove it from the receipt."""
        run_job("disable --now", name)
        systemctl("reset-failed", name)
        receipt = load(self.receipt)
        receipt["units"] = [unit for unit in receipt["units"] if unit["name"] != name]
        self.store_receipt(receipt)

    def prepare_restarts(self, units: List[str]) -> Json:
        """Let the units find the present files; return the ``units``, and which of them only need a ``reload``."""
        if any(map(is_unit_file, self.record["files"])):
            systemctl("daemon-reload")
        if self.record["state_files"]:
            # A running kubelet would write its state again.
            run_job("stop", _KUBELET)
            for path in self.record["state_files"]:
                files.remove(path)
        # With Requires=, the kubelet stops if containerd fails, and does not start again with it.
        may_have_stopped = self.record["state_files"] or "containerd.service" in units
        if may_have_stopped and _KUBELET not in units and not is_active(_KUBELET):
            units = [*units, _KUBELET]
        return {"units": units, "reload": reloaded_units(self.record["group"], units, self.record["files"])}


def _is_packaged(unit: str) -> bool:
    """Return whether a package has installed ``unit``, or the template of which it is an instance."""
    template = re.sub(r"@.*", "@.service", unit)
    places = itertools.product(_PACKAGED_UNITS, (unit, template))
    return any(os.path.isfile(os.path.join(directory, name)) for directory, name in places)


def keep(  # noqa: PLR0913 - the fields of a request
    *,
    change: str,
    group: str,
    digests: Dict[str, str],
    units: List[str],
    state_files: Sequence[str] = (),
    edited: Optional[Json] = None,
    versions: Optional[Dict[str, str]] = None,
    linked: Sequence[str] = (),
    records: str = RECORDS,
) -> Json:
    """Keep the files that are about to get the ``digests``; the digest of a file that will be deleted is empty.

    The ``edited`` files stay as they are; ``activate`` gives them these entries in the record of written files.
    An upgrade gives the new ``versions`` of all files of its components, by path, and its programs are ``linked``.
    """
    kept = _KeptGroup(change, group, records)
    if not kept.receipt:
        raise SystemExit("scaler has no receipt for its " + group)
    kept.follow_later_commands()
    kept.record["linked"] = sorted({*linked, *kept.record.get("linked", ())})
    earlier_versions = kept.record.get("versions", {})
    kept.record["versions"] = {**earlier_versions, **(versions or {})}
    kept_paths = list(kept.record["files"])
    for path in {*kept_paths, *digests}:
        # A restore must not lead back by two versions.
        has_other_target = earlier_versions.get(path) != kept.record["versions"].get(path)
        # Since a killed run, a person may have changed the file. A restore must not undo that.
        if path not in kept_paths or has_other_target or kept.is_changed_by_others(path):
            kept.keep_present(path)
    for path, new_digest in digests.items():
        kept.expect(path, new_digest or digest(kept.original_of(path)))
    if group == "node":
        # The user's own files may name a unit that does not exist, or that cannot run without them.
        kept.record["idle_units"] += [
            unit for unit in units if unit not in kept.record["units"] and not is_active(unit)
        ]
    kept.add_restarts(units)
    kept.record["state_files"] = sorted({*state_files, *kept.record["state_files"]})
    kept.record["programs"] = kept.programs()
    kept.record["edited"] = edited or {}
    kept.store()
    return {"receipt": kept.receipt}


def activate(change: str, group: str, deleted: List[str], records: str = RECORDS) -> Json:
    """Delete the files ``deleted``, and prepare the restarts with the new settings."""
    kept = _KeptGroup(change, group, records)
    saved = {path: kept.save(path) for path in deleted if kept.is_edited(path)}
    for path in deleted:
        kept.delete(path)
    for path in kept.record["files"]:
        if "/sysctl.d/" in path:
            kept.record["sysctls"] = {**_read_sysctls(path), **kept.record["sysctls"]}
    for path, entry in kept.record.pop("edited", {}).items():
        written.set_entry(path, entry, records)
    kept.record["activated"] = True
    kept.store()
    return {**kept.prepare_restarts(kept.record["units"]), "saved": saved}


def _read_sysctls(configuration: str) -> Dict[str, str]:
    """Return the kernel's present value of each sysctl in the file ``configuration``, by its path."""
    values = {}
    for name in _SYSCTL_NAME.findall(read_text(configuration)):
        path = os.path.join(SYSCTLS, sysctl_path(name))
        if os.path.isfile(path):
            values[path] = read_text(path)
    return values


def restore(change: str, group: str, records: str = RECORDS) -> Json:
    """Put the kept files back, and prepare the restarts; ``saved`` has a copy of each file that others have changed."""
    kept = _KeptGroup(change, group, records)
    kept.follow_later_commands()
    paths = kept.record["files"]
    has_new_files = any(digest(path) != digest(copy_of(path, kept.directory)) for path in paths)
    saved = {path: kept.save(path) for path in paths if kept.is_changed_by_others(path)}
    for path in paths:
        kept.reinstall(path)
    # The kernel would keep a value that only the new file has set.
    for path, value in kept.record["sysctls"].items():
        if read_text(path) != value:
            with contextlib.suppress(OSError), open(path, "w") as file:
                file.write(value)
    if not (has_new_files or kept.record.get("activated")):
        return {"untouched": True}
    # A unit that did not run before need not run now.
    restarts = kept.prepare_restarts([unit for unit in kept.record["units"] if unit not in kept.record["idle_units"]])
    for unit in kept.record["idle_units"]:
        run_job("try-restart --no-block", unit)
    return {**restarts, "saved": saved, "superseded": kept.record.get("superseded", False)}


def forget(change: str, group: str, records: str = RECORDS) -> Json:
    """Delete the kept files of ``group``."""
    _KeptGroup(change, group, records).forget()
    return {}
