"""Keep the files of a group of services until their new settings are verified, and restore them.

The order is: ``keep``, the playbook that writes the files, ``activate``, the restarts, and ``forget``.
The record of a group outlives a killed run, and the next run adds to it. So a restore leads back to the last settings
that worked, and each unit that may have read other settings is restarted. It never leads back behind a later
command of scaler, since the kept files may have a former endpoint, member or flag.
"""

import contextlib
import itertools
import json
import os
import re
import uuid
from typing import Dict, List, Optional

from scaler.host.change import files, kept_files, written
from scaler.host.change.loaders import sysctl_path
from scaler.host.change.units import run_job
from scaler.host.common import RECORDS, Json, digest, read_text
from scaler.host.programs import systemctl
from scaler.host.read.records import (
    copy_of,
    directory_of,
    listed_files,
    load,
    receipt_of,
    unedited_names,
    written_entries,
)
from scaler.host.read.units import is_active
from scaler.host.unit_paths import is_unit_file, reloaded_units

SYSCTLS = "/proc/sys"
_KUBELET = "kubelet.service"
_IMAGES = "scaler-images.service"
_SYSCTL_NAME = re.compile(r"(?m)^-?(\w[\w./-]*) *=")
_UNIT_FILE = re.compile(r"/etc/systemd/system/([^/]+\.service)$")
_PACKAGED_UNITS = ("/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")


class _KeptGroup:
    """The kept files of one group of services, and their ``record``."""

    def __init__(self, group: str, records: str) -> None:
        self.records = records
        self.receipt = receipt_of(group, records)
        self.directory = directory_of(group, records, "apply")
        empty = {
            "version": 1,
            "group": group,
            "files": {},
            "units": [],
            "idle_units": [],
            "state_files": [],
            "sysctls": {},
        }
        self.record: Json = load(os.path.join(self.directory, "record")) or empty

    def store(self) -> None:
        kept_files.create_directory(self.directory)
        files.write_record(os.path.join(self.directory, "record"), self.record)

    def keep(self, path: str) -> None:
        """Make the present state of ``path`` the one that a restore leads back to."""
        kept_files.create_directory(self.directory)
        if not os.path.isfile(path):
            files.remove(copy_of(path, self.directory))
        entry = kept_files.keep_file(path, self.directory, files.copy, self.records)
        # "digests" are those of the kept version, and of each version that scaler has written since.
        kept = {"written": entry, "digests": [digest(path)]}
        installed = load(self.receipt)["files"]
        if path in installed:
            kept["receipt"] = installed[path]
        self.record["files"][path] = kept

    def is_changed_by_others(self, path: str) -> bool:
        return os.path.isfile(path) and digest(path) not in self.record["files"][path]["digests"]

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
            self.keep(path)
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

    def save(self, path: str) -> str:
        """Copy a file to where it stays until the host is reset, since it may have secrets; return the copy."""
        copy = os.path.join(os.path.dirname(self.directory), "%s.%s" % (os.path.basename(path), uuid.uuid4().hex[:8]))
        files.copy(os.path.realpath(path), copy)
        return copy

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
        self._set_entries(path, {})

    def restore(self, path: str) -> None:
        was_missing = not os.path.exists(path)
        if os.path.basename(path) == _IMAGES and "receipt" not in self.record["files"][path]:
            self._uninstall_unit(_IMAGES)
        if _version_of(path) != _version_of(copy_of(path, self.directory)):
            kept_files.restore_file(path, self.directory, files.copy)
        self._set_entries(path, self.record["files"][path])
        if was_missing:
            for unit in self._units_added_by(path):
                run_job("enable --now", unit)

    def _uninstall_unit(self, name: str) -> None:
        """Disable a unit that came with the new settings, and remove it from the receipt."""
        run_job("disable --now", name)
        systemctl("reset-failed", name)
        receipt = load(self.receipt)
        receipt["units"] = [unit for unit in receipt["units"] if unit["name"] != name]
        self._store_receipt(receipt)

    def _store_receipt(self, receipt: Json) -> None:
        # Its keys keep their order.
        files.write(self.receipt, json.dumps(receipt, indent=1).encode())

    def _set_entries(self, path: str, kept: Json) -> None:
        """Give ``path`` its ``kept`` entries in the receipt and in the record of written files; without any, none."""
        receipt = load(self.receipt)
        if "receipt" in kept:
            receipt["files"][path] = kept["receipt"]
        else:
            receipt["files"].pop(path, None)
        self._store_receipt(receipt)
        entries = written_entries(self.records)
        if path in listed_files(self.records):
            entries[path] = kept.get("written", {"sha256": digest(path)})
        else:
            entries.pop(path, None)
        written.store(entries, self.records)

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


def _version_of(path: str) -> object:
    """Return the content, mode and owner of a file as one value to compare; None if it is missing."""
    if not os.path.isfile(path):
        return None
    status = os.stat(path)
    return digest(path), status.st_mode, status.st_uid, status.st_gid


def keep(
    group: str,
    digests: Dict[str, str],
    units: List[str],
    state_files: List[str],
    records: str = RECORDS,
    edited: Optional[Json] = None,
) -> Json:
    """Keep the files that are about to get the ``digests``; the digest of a file that will be deleted is empty.

    The ``edited`` files stay as they are; ``activate`` gives them these entries in the record of written files.
    """
    kept = _KeptGroup(group, records)
    if not kept.receipt:
        raise SystemExit("scaler has no receipt for its " + group)
    kept.follow_later_commands()
    kept_paths = list(kept.record["files"])
    for path in {*kept_paths, *digests}:
        # Since a killed run, a person may have changed the file. A restore must not undo that.
        if path not in kept_paths or kept.is_changed_by_others(path):
            kept.keep(path)
    for path, new_digest in digests.items():
        kept.record["files"][path]["digests"].append(new_digest or digest(kept.original_of(path)))
    if group == "node":
        # The user's own files may name a unit that does not exist, or that cannot run without them.
        kept.record["idle_units"] += [
            unit for unit in units if unit not in kept.record["units"] and not is_active(unit)
        ]
    kept.record["units"] = list(dict.fromkeys([*units, *kept.record["units"]]))
    kept.record["state_files"] = sorted({*state_files, *kept.record["state_files"]})
    kept.record["programs"] = kept.programs()
    kept.record["edited"] = edited or {}
    kept.store()
    return {"receipt": kept.receipt}


def activate(group: str, deleted: List[str], records: str = RECORDS) -> Json:
    """Delete the files ``deleted``, and prepare the restarts with the new settings."""
    kept = _KeptGroup(group, records)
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


def restore(group: str, records: str = RECORDS) -> Json:
    """Put the kept files back, and prepare the restarts; ``saved`` has a copy of each file that others have changed."""
    kept = _KeptGroup(group, records)
    kept.follow_later_commands()
    paths = kept.record["files"]
    has_new_files = any(digest(path) != digest(copy_of(path, kept.directory)) for path in paths)
    saved = {path: kept.save(path) for path in paths if kept.is_changed_by_others(path)}
    for path in paths:
        kept.restore(path)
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


def forget(group: str, records: str = RECORDS) -> Json:
    """Delete the kept files of ``group``."""
    kept_files.delete_directory("apply-" + group, records)
    return {}
