"""Replace certificates in a host's files, restore the previous ones, and restart services.

Keys stay as they are, so each file changes alone, by one rename. The record of a renewal has only certificates.
"""

import base64
import contextlib
import glob
import hashlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
from functools import partial
from typing import Callable, Dict, List, Optional

from scaler.host.common import LISTEN, RECORDS, Json, Process, digest, output, read_bytes, sockets
from scaler.host.read.certificates import RENEWAL, fingerprint, load, rewrite, text_of
from scaler.host.timeouts import scaled

# Earlier releases recorded no digests. They renamed a file into place at most this long after writing its receipt, so a
# later change is an edit. The playbooks use the same limit.
RENAME_SECONDS = 10.0
GRACE_SECONDS = 5.0


def write(path: str, content: bytes, *, keep_time: bool = False) -> None:
    """Replace or create a file atomically; an existing one keeps its owner, mode and extended attributes."""
    directory = os.path.dirname(path)
    descriptor, temporary = tempfile.mkstemp(dir=directory, prefix=".scaler-")
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            if os.path.exists(path):
                with contextlib.suppress(PermissionError):
                    os.fchown(descriptor, os.stat(path).st_uid, os.stat(path).st_gid)
                shutil.copystat(path, temporary)
            if not keep_time:
                os.utime(temporary)
            os.fsync(descriptor)
        os.replace(temporary, path)
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(temporary)
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def store(path: str, value: Json, *, keep_time: bool = False) -> None:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    write(path, json.dumps(value, indent=1, sort_keys=True).encode(), keep_time=keep_time)


def receipts(records: str) -> List[str]:
    return sorted(glob.glob(glob.escape(records) + "/*.json"), key=os.path.getmtime)


def unedited_names(path: str, records: str) -> List[str]:
    """Return the names under which scaler has installed the file ``path``, unless it was edited since."""
    written, status = load(os.path.join(records, "written")).get("files", {}), os.stat(path)
    listed = {name: os.path.getmtime(each) for each in receipts(records) for name in load(each).get("files", ())}

    def is_unedited(name: str) -> bool:
        if name in written:
            return bool(written[name]["sha256"] == digest(path))
        return status.st_mtime <= listed[name] and status.st_ctime <= listed[name] + RENAME_SECONDS

    return [name for name in listed if os.path.realpath(name) == path and is_unedited(name)]


def update_records(record: Json, records: str) -> None:
    """Update the digests in scaler's records after files were changed.

    Otherwise later playbooks would treat the files as edited by hand, and a renewed CA as another cluster's.
    """
    path = os.path.join(records, "written")
    written = load(path).get("files", {})
    for name, digests in record["own"].items():
        if digest(name) in digests:
            entry = written.setdefault(name, {})
            entry["sha256"] = digest(name)
            if "text" in entry:
                entry["text"] = base64.b64encode(read_bytes(name)).decode()
            for each in receipts(records):
                receipt = load(each)
                if receipt.get("claim", {}).get("ca") in set(digests) - {entry["sha256"]}:
                    receipt["claim"]["ca"] = entry["sha256"]
                    # Keep the receipt's modification time: files that are newer than their receipt count as edited.
                    store(each, receipt, keep_time=True)
    if record["own"]:
        store(path, {"version": 1, "files": written})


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
    for path in paths:
        old = text_of(path)
        new = change(path, old)
        if new != old:
            contents[path] = new.encode("latin-1")
            for name in unedited_names(path, records):
                record["own"].setdefault(name, []).extend([digest(path), hashlib.sha256(contents[path]).hexdigest()])
    store(record_path, record)
    for path, content in contents.items():
        write(path, content)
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
        store(path, dict(record, changes=others))
    elif record:
        os.unlink(path)
        with contextlib.suppress(OSError):
            os.rmdir(records)
    return {}


def restart(name: str, unit: str) -> Json:
    """Restart a unit, and return systemctl's ``error``; kill an old process that is slow to exit, except etcd.

    An API server closes its port, and then waits a minute for watches. A kubelet that is starting ignores SIGTERM.
    """
    old = Process(output("systemctl", "show", "--property=MainPID", unit).strip().rpartition("=")[2] or "0")
    output("systemctl", "reset-failed", unit)
    job = subprocess.Popen(["systemctl", "restart", unit], stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
    deadline = time.monotonic() + scaled(GRACE_SECONDS)
    while name != "etcd" and job.poll() is None and old.read("cmdline"):
        if name == "kube-apiserver" and {each.name for each in sockets(LISTEN)} & set(old.open_files()):
            deadline = time.monotonic() + scaled(GRACE_SECONDS)
        if time.monotonic() > deadline:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(old.pid), signal.SIGKILL)
        with contextlib.suppress(subprocess.TimeoutExpired):
            job.wait(0.2)
    errors = job.communicate()[1].decode(errors="replace").strip()
    return {"error": (errors or "systemctl has failed") if job.returncode else ""}
