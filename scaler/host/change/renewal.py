"""Replace certificates in a host's files, and restore the previous ones.

Keys stay as they are, so each file changes alone, by one rename. The record of a renewal has only certificates.
"""

import contextlib
import hashlib
import os
from functools import partial
from typing import Callable, Dict, List, Optional

from scaler.host.change import files, written
from scaler.host.common import RECORDS, Json, digest
from scaler.host.read.certificates import RENEWAL, fingerprint, rewrite, text_of
from scaler.host.read.records import load, receipts, unedited_names


def update_records(record: Json, records: str) -> None:
    """Update the digests in scaler's records after files were changed.

    Otherwise later playbooks would treat the files as edited by hand, and a renewed CA as another cluster's.
    """
    written.store_all(records)
    unedited = [name for name, digests in record["own"].items() if digest(name) in digests]
    for name in unedited:
        _update_claims(record["own"][name], digest(name), records)
    if unedited:
        written.record_contents(unedited, records)


def _update_claims(previous: List[str], current: str, records: str) -> None:
    """Give each receipt whose CA has one of the ``previous`` digests the ``current`` one."""
    for path in receipts(records):
        receipt = load(path)
        if receipt.get("claim", {}).get("ca") in set(previous) - {current}:
            receipt["claim"]["ca"] = current
            files.write_record(path, receipt)


def format_like(block: str, pem: str) -> str:
    """Return ``pem`` with the line ends and the indentation of ``block``."""
    rest = block[len("-----BEGIN CERTIFICATE-----") :]
    return (rest[: len(rest) - len(rest.lstrip())] or "\n").join(pem.strip().splitlines())


def change_certificates(record: Json, records: str, paths: List[str], change: Callable[[str, str], str]) -> None:
    """Pass each certificate of ``paths`` through ``change``."""
    change_files(record, os.path.join(records, RENEWAL), paths, lambda path, text: rewrite(text, partial(change, path)))


def change_files(record: Json, record_path: str, paths: List[str], change: Callable[[str, str], str]) -> None:
    """Pass the text of each of ``paths`` through ``change``; the record is stored before any file is replaced."""
    contents, records = {}, os.path.dirname(record_path)
    written.store_all(records)
    for path in paths:
        old = text_of(path)
        new = change(path, old)
        if new != old:
            contents[path] = new.encode("latin-1")
            for name in unedited_names(path, records):
                record["own"].setdefault(name, []).extend([digest(path), hashlib.sha256(contents[path]).hexdigest()])
    files.write_record(record_path, record)
    for path, content in contents.items():
        files.write(path, content)
    update_records(record, records)


def replace(run: str, paths: List[str], renewed: Dict[str, Json], records: str = RECORDS) -> Json:
    """Replace certificates in ``paths``, and record each change for a rollback.

    ``renewed`` maps the fingerprint of an old certificate to its replacement (``pem``) and the old expiry (``ends``).
    """
    record = load(os.path.join(records, RENEWAL)) or {"version": 1, "changes": [], "own": {}}

    def change(path: str, block: str) -> str:
        wanted = renewed.get(fingerprint(block))
        if wanted is None:
            return block
        new = format_like(block, wanted["pem"])
        record["changes"].append({"run": run, "path": path, "old": block, "new": new, "ends": wanted["ends"]})
        return new

    change_certificates(record, records, paths, change)
    return {}


def restore(runs: List[str], now: float, records: str = RECORDS) -> Json:
    """Restore the certificates that ``runs`` have replaced.

    If any previous certificate has expired, restore nothing, and return the affected paths as ``expired``.
    """
    record = load(os.path.join(records, RENEWAL))
    changes = [each for each in record.get("changes", ()) if each["run"] in runs]
    expired = sorted({each["path"] for each in changes if each["ends"] <= now})

    def change(path: str, block: str) -> str:
        for each in reversed(changes):
            if each["path"] == path and fingerprint(each["new"]) == fingerprint(block):
                block = each["old"]
        return block

    if changes and not expired:
        change_certificates(record, records, sorted({each["path"] for each in changes}), change)
    return {"expired": expired}


def forget(runs: Optional[List[str]] = None, records: str = RECORDS, name: str = RENEWAL) -> Json:
    """Delete the changes of ``runs``, or of all runs, from the record called ``name``."""
    path = os.path.join(records, name)
    record = load(path)
    others = [each for each in record.get("changes", ()) if runs is not None and each["run"] not in runs]
    if others:
        files.write_record(path, dict(record, changes=others))
    elif record:
        files.remove(path)
        with contextlib.suppress(OSError):
            os.rmdir(records)
    return {}
