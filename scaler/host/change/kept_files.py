"""Keep what a change replaces in a host's files, until the new versions are verified.

Each unfinished change has a directory ``RECEIPT.kept/NAME`` or ``host.kept/NAME``, which a reset of the host deletes.
Its file ``record`` has the ``units`` that may still need a restart, and an entry for each of the ``files``. A change
may add other keys.

A file that is replaced as a whole has a copy in the directory, unless it did not exist. Its entry has its previous
entries in the record of ``written`` files and in the ``receipt``, and the ``digests`` of the kept version and of each
version that scaler has written since.

Of a file that is edited, only the replaced passages are kept, in ``edits``: so the record has no key or token, and a
rollback leaves the rest of the file as it is by then. Its entry has the ``digests`` before and after the last edit.
"""

import contextlib
import hashlib
import json
import os
import uuid
from typing import Callable, Iterable, Iterator, List, Optional

from scaler.host import disk
from scaler.host.change import files, written
from scaler.host.common import Json, digest, small_file
from scaler.host.read.kept_files import RECORD, WHOLE_HOST, directories_named, directory_of, load_record
from scaler.host.read.records import copy_of, listed_files, load, receipt_of, receipts, written_entries
from scaler.migrations.on_hosts import separate_records

# Copies a file, given its source and its target.
Copier = Callable[[str, str], None]


class KeptFiles:
    """The record ``name`` in the directory ``records``, about a ``group`` of services or about the whole host.

    Only ``store`` writes the record: call it before any of its files changes.
    """

    def __init__(self, name: str, records: str, group: str = "") -> None:
        self.name = name
        self.records = records
        self.receipt = receipt_of(group, records) if group else ""
        self.directory = directory_of(name, records, group)
        self.record: Json = {"version": 1, "group": group, "files": {}, "units": [], **load_record(name, records)}

    def store(self) -> None:
        self._create_directory()
        files.write_record(os.path.join(self.directory, RECORD), self.record)
        _delete_separate_records(self.records, self.name)

    def _create_directory(self) -> None:
        disk.make_directories(self.records)
        for path in (os.path.dirname(self.directory), self.directory):
            disk.make_directories(path, 0o700)

    def forget(self) -> None:
        """Delete the record with its copies."""
        _delete_separate_records(self.records, self.name)
        for directory in directories_named(self.name, self.records):
            # The record first: without its copy, a file would be deleted by a restore.
            files.remove(os.path.join(directory, RECORD))
            files.remove_directory(directory)
            with contextlib.suppress(OSError):
                os.rmdir(os.path.dirname(directory))
        with contextlib.suppress(OSError):
            os.rmdir(self.records)

    def add_restarts(self, units: Iterable[str]) -> None:
        """Note that ``units`` need a restart; they come before those of earlier runs."""
        self.record["units"] = list(dict.fromkeys([*units, *self.record["units"]]))

    def forget_restarts(self) -> None:
        self.record["units"] = []
        self._store_or_forget()

    def _store_or_forget(self) -> None:
        if self.record.get("edits") or self.record["units"]:
            self.store()
        else:
            self.forget()

    def keep(self, path: str, copy: Copier = files.copy) -> None:
        """Make the present state of ``path`` the one that a restore leads back to."""
        self._create_directory()
        written.store_all(self.records)
        if os.path.isfile(path):
            copy(os.path.realpath(path), copy_of(path, self.directory))
        else:
            files.remove(copy_of(path, self.directory))
        entry = {"written": written_entries(self.records).get(path, {"sha256": ""}), "digests": [digest(path)]}
        installed = load(self.receipt).get("files", {})
        if path in installed:
            entry["receipt"] = installed[path]
        self.record["files"][path] = entry

    def expect(self, path: str, new_digest: str) -> None:
        """Note that scaler is about to write the version ``new_digest`` of the kept file ``path``."""
        self.record["files"][path]["digests"].append(new_digest)

    def is_changed_by_others(self, path: str) -> bool:
        return os.path.isfile(path) and digest(path) not in self.record["files"][path]["digests"]

    def save(self, path: str) -> str:
        """Copy a file to where it stays until the host is reset, since it may have secrets; return the copy."""
        copy = os.path.join(os.path.dirname(self.directory), "%s.%s" % (os.path.basename(path), uuid.uuid4().hex[:8]))
        files.copy(os.path.realpath(path), copy)
        return copy

    def restore(self, path: str, copy: Copier = files.copy) -> None:
        """Put the kept version of ``path`` back, with scaler's entries for it; delete the file if it is new."""
        kept = copy_of(path, self.directory)
        if not os.path.exists(kept):
            files.remove(path)
        elif _version_of(path) != _version_of(kept):
            copy(kept, os.path.realpath(path))
        entry = self.record["files"][path]
        self.set_entries(path, entry)
        kept_digest = entry["digests"][0]
        # Another change may have edited the copy.
        if kept_digest and entry["written"].get("sha256") == kept_digest:
            written.record_contents([path], self.records)

    def set_entries(self, path: str, kept: Json) -> None:
        """Give ``path`` its ``kept`` entries in the receipt and in the record of written files; without any, none."""
        receipt = load(self.receipt)
        if "receipt" in kept:
            receipt["files"][path] = kept["receipt"]
        else:
            receipt.get("files", {}).pop(path, None)
        self.store_receipt(receipt)
        entries = written_entries(self.records)
        if path in listed_files(self.records):
            entries[path] = kept.get("written", {"sha256": digest(path)})
        else:
            entries.pop(path, None)
        written.store(entries, self.records)

    def store_receipt(self, receipt: Json) -> None:
        if self.receipt:
            # Its keys keep their order.
            files.write(self.receipt, json.dumps(receipt, indent=1).encode())

    def add_edit(self, edit: Json) -> None:
        """Note that a ``run`` replaces the passage ``old`` of the file at the real ``path`` by ``new``."""
        self.record.setdefault("edits", []).append(edit)

    def edits_of(self, runs: Optional[List[str]]) -> List[Json]:
        """Return the edits of ``runs``, or of all runs, the oldest first."""
        return [edit for edit in self.record.get("edits", ()) if runs is None or edit["run"] in runs]

    def forget_edits(self, edits: List[Json]) -> None:
        """Delete ``edits``, and the record if it then has no edits and no restarts."""
        self._record_edited_files()
        self.record["edits"] = [edit for edit in self.edits_of(None) if edit not in edits]
        self._store_or_forget()

    def edit(self, paths: Iterable[str], change: Callable[[str, str], str]) -> None:
        """Pass each of the real ``paths`` with its text through ``change``; store the record, and then the files."""
        written.store_all(self.records)
        # A run may have been killed after it wrote a file.
        self._record_edited_files()
        contents = {}
        for path in sorted(set(paths)):
            # Otherwise the rollback of another change would undo the edit.
            for target in (*_copies_of(path, self.records), path):
                old = small_file(target)
                new = change(path, old.decode("latin-1")).encode("latin-1")
                if new != old:
                    contents[target] = new
            if path in contents:
                self.record["files"][path] = {"digests": [digest(path), hashlib.sha256(contents[path]).hexdigest()]}
        self.store()
        for target, content in contents.items():
            files.write(target, content)
        self._record_edited_files()

    def _record_edited_files(self) -> None:
        """Record each edited file as scaler's own if it was so before; otherwise it would count as edited by hand."""
        for name, entry in written_entries(self.records).items():
            digests = self.record["files"].get(os.path.realpath(name), {}).get("digests", [])
            if entry.get("sha256") in digests and digest(name) in digests:
                _update_claims(digests, digest(name), self.records)
                written.record_contents([name], self.records)


def forget_host(records: str) -> None:
    """Delete the records that belong to no receipt, when the host leaves its cluster."""
    _delete_separate_records(records)
    files.remove_directory(os.path.join(records, WHOLE_HOST))


def forget_host_with(receipt: str) -> None:
    """Delete the records that belong to no receipt, if ``receipt`` is the last one of a node or an etcd member."""
    records = os.path.dirname(receipt)
    bundles = [os.path.join(records, bundle + ".json") for bundle in ("worker", "master", "etcd")]
    if list(filter(os.path.exists, bundles)) == [receipt]:
        forget_host(records)


def _delete_separate_records(records: str, name: str = "") -> None:
    for path in separate_records.paths(records, name):
        files.remove(path)


def _copies_of(path: str, records: str) -> Iterator[str]:
    """Yield the copies that unfinished changes keep of the file at the real ``path``."""
    for directory in directories_named("*", records):
        for name in load(os.path.join(directory, RECORD)).get("files", ()):
            if os.path.realpath(name) == path and os.path.exists(copy_of(name, directory)):
                yield copy_of(name, directory)


def _update_claims(previous: List[str], current: str, records: str) -> None:
    """Give each receipt whose CA has one of the ``previous`` digests the ``current`` one: it is still this cluster."""
    for path in receipts(records):
        receipt = load(path)
        if receipt.get("claim", {}).get("ca") in set(previous) - {current}:
            receipt["claim"]["ca"] = current
            files.write_record(path, receipt)


def _version_of(path: str) -> object:
    """Return the content, mode and owner of a file as one value to compare; None if it is missing."""
    if not os.path.isfile(path):
        return None
    status = os.stat(path)
    return digest(path), status.st_mode, status.st_uid, status.st_gid
