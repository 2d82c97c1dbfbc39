"""Give the only member of etcd and the only API server other files, and restore the previous ones.

Each is one operation, which ends by itself: without the API, no run could finish it or roll it back.
The record stays until the host is reset. It has the ``runs`` that may restore the previous files.
"""

import contextlib
import fcntl
import os
import re
import time
from typing import Iterator, List, Tuple

from scaler.host import disk
from scaler.host.change import files, units
from scaler.host.change.kept_files import KeptFiles
from scaler.host.common import RECORDS, Json, Process, digest
from scaler.host.programs import run_checked, systemctl
from scaler.host.read import https
from scaler.host.read.units import is_active, main_pid, properties
from scaler.host.timeouts import limit_text, scaled

RECORD = "etcd-tls"
ETCD = "etcd.service"
# They exit if they cannot renew their Lease, and their units may not restart them.
CONTROLLERS = ("kube-controller-manager.service", "kube-scheduler.service")
READY_SECONDS = 40.0
# An API server that refuses anonymous requests has reached etcd too.
_SERVING = (200, 401, 403)


def move(runs: List[str], new_files: List[Json], readyz: Json, records: str = RECORDS) -> Json:
    """Write ``new_files``, and restart etcd and the API server; if they do not work then, restore the previous files.

    A file has a ``path``, a ``text`` and the digest that it had ``before``. A new one has a ``mode``, and belongs to
    the user of its ``unit``. ``readyz`` is the request that tests the API server.
    Returns the ``seconds`` for which the API was away, and the ``error`` of a ``unit``.
    """
    with _alone():
        if not set(KeptFiles(RECORD, records).record.get("runs", ())) & set(runs):
            KeptFiles(RECORD, records).forget()
        kept = KeptFiles(RECORD, records)
        kept.record["runs"] = runs
        _write(kept, new_files)
        result = _restart(kept, readyz)
        if result.get("error"):
            _restore_files(kept)
            if not _restart(kept, readyz).get("error"):
                kept.forget()
        return result


def restore(runs: List[str], readyz: Json, records: str = RECORDS) -> Json:
    """Restore the files that one of ``runs`` has replaced; the result also has the copies that were ``saved``."""
    with _alone():
        kept = KeptFiles(RECORD, records)
        if not set(kept.record.get("runs", ())) & set(runs):
            return {}
        saved = {path: kept.save(path) for path in kept.record["files"] if kept.is_changed_by_others(path)}
        _restore_files(kept)
        result = _restart(kept, readyz)
        if not result.get("error"):
            kept.forget()
        return dict(result, saved=saved)


@contextlib.contextmanager
def _alone() -> Iterator[None]:
    """Wait for an earlier call whose connection was lost."""
    descriptor = os.open("/etc/systemd", os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _write(kept: KeptFiles, new_files: List[Json]) -> None:
    pending = [each for each in new_files if digest(each["path"]) != each["sha256"]]
    for each in pending:
        if each["path"] not in kept.record["files"]:
            if digest(each["path"]) != each["before"]:
                raise SystemExit("%s is not as scaler has read it" % each["path"])
            kept.keep(each["path"])
        kept.expect(each["path"], each["sha256"])
    if pending:
        _note_restarts(kept)
    owners = {unit: _user_of(unit) for unit in (ETCD, units.APISERVER)}
    for each in pending:
        path = os.path.realpath(each["path"])
        content = each["text"].encode("latin-1")
        if not each["mode"]:
            files.write(path, content)
            continue
        if not os.path.isdir(os.path.dirname(path)):
            disk.make_directories(os.path.dirname(path))
            os.chmod(os.path.dirname(path), 0o755)  # noqa: S103 - the services may have users of their own
        with files.StagedFile(path) as staged:
            staged.fill([content], mode=each["mode"], owner=owners.get(each["unit"]))
            staged.commit()


def _note_restarts(kept: KeptFiles) -> None:
    kept.add_restarts([ETCD, units.APISERVER, *filter(is_active, CONTROLLERS)])
    kept.store()


def _user_of(unit: str) -> Tuple[int, int]:
    """Return the user and the group of the running ``unit``."""
    status = Process(str(main_pid(unit))).read("status")
    user, group = re.findall(r"(?m)^[UG]id:\s+(\d+)", status) or ("0", "0")
    return int(user), int(group)


def _restore_files(kept: KeptFiles) -> None:
    _note_restarts(kept)
    for path, entry in kept.record["files"].items():
        kept.restore(path)
        if not entry["digests"][0]:
            with contextlib.suppress(OSError):
                os.rmdir(os.path.dirname(path))


def _restart(kept: KeptFiles, readyz: Json) -> Json:
    """Restart the services that still need it."""
    pending = kept.record["units"]
    if not pending:
        return {}
    run_checked("systemctl", "daemon-reload")
    began = time.monotonic()
    # Its watches would hold up the end of etcd.
    units.stop_only_api_server()
    systemctl("reset-failed", ETCD, units.APISERVER)
    for unit in (ETCD, units.APISERVER):
        error = units.begin_job("restart", unit, scaled(READY_SECONDS))
        if error:
            return {"unit": unit, "error": error}
    failure = _wait_until_ready(readyz)
    if failure:
        return failure
    seconds = time.monotonic() - began
    for unit in CONTROLLERS:
        if unit in pending:
            systemctl("reset-failed", unit)
            units.run_job("start --no-block", unit)
    kept.record["units"] = []
    kept.store()
    return {"seconds": seconds}


def _wait_until_ready(readyz: Json) -> Json:
    """Wait for the API server; return the ``error`` of the ``unit`` that keeps it from serving, if any."""
    deadline = time.monotonic() + scaled(READY_SECONDS)
    while True:
        response = https.get(readyz, 2)
        if response["status"] in _SERVING:
            return {}
        for unit in (ETCD, units.APISERVER):
            state = properties(unit, "ActiveState", "SubState")
            if state["ActiveState"] in ("failed", "inactive") or state["SubState"] == "auto-restart":
                return {"unit": unit, "error": "it has exited"}
        if time.monotonic() > deadline:
            error = "not ready after %s: %s" % (limit_text(READY_SECONDS), response["error"])
            return {"unit": units.APISERVER, "error": error}
        time.sleep(0.2)
