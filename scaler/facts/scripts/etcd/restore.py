"""Prepare restored data beside an etcd member's own, and swap the two. No function deletes a member's data.

A ``place`` has the member's directories ``data`` and ``wal``, its ``user``, and its program ``etcd``.
"""

import contextlib
import fcntl
import glob
import json
import os
import shutil
import subprocess
import time
from typing import Any, Callable, Dict, Iterator, List, Optional, Tuple

from scaler.facts.scripts.common import SYSTEM_PATH, Json, digest, output, read_text
from scaler.facts.scripts.etcd.database import raise_revision, summarize
from scaler.facts.scripts.etcd.log import commit_all, read_log
from scaler.facts.scripts.timeouts import limit_text, scaled

# Below the data directory, which may be a mount point: data is only renamed.
WORK = "scaler-restore"
SOURCE, SNAPSHOT = "source.db", "snapshot.db"
START_SECONDS, PROGRAM_SECONDS = 300, 1500
_LOCK = "/run/scaler-restore.lock"
_URL = "http://127.0.0.1:23790"
_ENVIRONMENT = {"PATH": SYSTEM_PATH, "ETCDCTL_API": "3"}
Place = Dict[str, str]


def _work(place: Place, *names: str) -> str:
    return os.path.join(place["data"], WORK, *names)


def _database(data: str) -> str:
    return os.path.join(data, "member", "snap", "db")


def _wal(place: Place) -> str:
    return place["wal"] or os.path.join(place["data"], "member", "wal")


def _program(place: Place, name: str) -> str:
    return shutil.which(name, path=os.path.dirname(place["etcd"]) + ":" + SYSTEM_PATH) or ""


def _run(*argv: str) -> str:
    """Run a program; return its output, or raise SystemExit with its last line."""
    done = subprocess.run(
        argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=_ENVIRONMENT, timeout=scaled(PROGRAM_SECONDS)
    )
    if done.returncode:
        raise SystemExit("%s: %s" % (os.path.basename(argv[0]), _cause(done.stderr.decode(errors="replace"))))
    return done.stdout.decode(errors="replace")


def _cause(log: str) -> str:
    lines = log.strip().splitlines() or ["no output"]
    return next((line for line in lines if line.startswith(("panic", "Error")) or '"fatal"' in line), lines[-1])[:500]


@contextlib.contextmanager
def _alone() -> Iterator[None]:
    """Wait for the script of an earlier run, which continues if scaler is killed."""
    with open(_LOCK, "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _write_record(place: Place, record: Json) -> None:
    with open(_work(place, "record.new"), "w") as file:
        json.dump(record, file)
        file.flush()
        os.fsync(file.fileno())
    os.rename(file.name, _work(place, "record"))
    output("sync", "--file-system", place["data"], seconds=PROGRAM_SECONDS)


def _record(place: Place) -> Json:
    return dict(json.loads(read_text(_work(place, "record")) or "{}"))


def _repeated(read_once: Callable[[str], Any], path: str) -> Any:
    """Read a file up to three times: a member with quorum changes it meanwhile."""
    for _ in range(2):
        with contextlib.suppress(OSError, ValueError):
            return read_once(path)
    return read_once(path)


def read(place: Place) -> Json:
    """Read the member's log and database, the free space beside them, and the record of the last restore."""
    existing = place["data"]
    while not os.path.isdir(existing):
        existing = os.path.dirname(existing)
    files = [_database(place["data"]), *glob.glob(os.path.join(glob.escape(_wal(place)), "*.wal"))]
    found: Json = {
        "free_bytes": shutil.disk_usage(existing).free,
        "size_bytes": sum(os.path.getsize(path) for path in files if os.path.isfile(path)),
        "tool": _program(place, "etcdutl"),
        "record": _record(place) or None,
    }
    try:
        if found["size_bytes"]:
            log = _repeated(read_log, _wal(place))
            found["data"] = _repeated(summarize, files[0])
            found["log"] = {name: getattr(log, name) for name in ("cluster_id", "member_id", "term", "last_index")}
    except (OSError, ValueError) as e:
        found["damage"] = str(e)
    return found


def begin(place: Place) -> Json:
    """Create the private directory for the copies of a restore, without the copies of an earlier one."""
    with _alone():
        os.makedirs(place["data"], mode=0o700, exist_ok=True)
        os.makedirs(_work(place), mode=0o700, exist_ok=True)
        _delete_copies(place)
    return {}


def _delete_copies(place: Place) -> None:
    shutil.rmtree(_work(place, "trial"), ignore_errors=True)
    for name in (SOURCE, SNAPSHOT):
        with contextlib.suppress(FileNotFoundError):
            os.remove(_work(place, name))


def _restore(place: Place, snapshot: str, target: str, *options: str) -> None:
    tool = _program(place, "etcdutl") or _program(place, "etcdctl")
    _run(tool, "snapshot", "restore", snapshot, "--data-dir", target, *options)


@contextlib.contextmanager
def _isolated(place: Place, data: str, *options: str) -> Iterator[Callable[..., str]]:
    """Run etcd on ``data`` in a network namespace of its own, where no member and no client reaches it."""
    argv = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", place["etcd"], "--data-dir", data]
    argv += ["--listen-client-urls", _URL, "--advertise-client-urls", _URL, "--quota-backend-bytes=-1", *options]
    log = os.path.join(data, "log")
    with open(log, "w") as file:
        etcd = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=_ENVIRONMENT)

    def etcdctl(*words: str, seconds: int = PROGRAM_SECONDS) -> str:
        enter = ["nsenter", "--net=/proc/%d/ns/net" % etcd.pid, _program(place, "etcdctl"), "--endpoints", _URL]
        return _run(*enter, "--dial-timeout=%ds" % seconds, "--command-timeout=%ds" % seconds, "-w", "json", *words)

    try:
        end = time.monotonic() + scaled(START_SECONDS)
        # etcd serves a linearizable read only after it has applied its whole log.
        while not _succeeds(lambda: etcdctl("get", "health", seconds=1)):
            if etcd.poll() is not None:
                raise SystemExit("etcd does not start with it: " + _cause(read_text(log)))
            if time.monotonic() > end:
                raise SystemExit("etcd is not ready after %s: %s" % (limit_text(START_SECONDS), _cause(read_text(log))))
        yield etcdctl
    finally:
        etcd.terminate()
        etcd.wait()


def _succeeds(request: Callable[[], object]) -> bool:
    """Return whether etcd served ``request``; with authentication, it serves a refusal."""
    try:
        request()
    except SystemExit as e:
        return "user name is empty" in str(e)
    return True


def _compact(etcdctl: Callable[..., str]) -> None:
    """Compact the data, and clear its alarms, which a snapshot would keep."""
    revision = json.loads(etcdctl("endpoint", "status"))[0]["Status"]["header"]["revision"]
    # This fails if the revision is compacted already.
    _succeeds(lambda: etcdctl("compact", str(revision), "--physical"))
    if json.loads(etcdctl("alarm", "list") or "{}").get("alarms"):
        etcdctl("defrag")
        etcdctl("alarm", "disarm")


def prove(place: Place, from_file: bool) -> Json:  # noqa: FBT001 - a keyword argument in JSON
    """Start etcd on the sent file, or on a copy of the member's data, and turn the result into a snapshot."""
    trial, snapshot = _work(place, "trial"), _work(place, SNAPSHOT)
    with _alone():
        shutil.rmtree(trial, ignore_errors=True)
        position = None
        if from_file:
            # The controller has verified the digest, and the copy here. A member's own database has no digest.
            _restore(place, _work(place, SOURCE), trial, "--skip-hash-check")
        else:
            shutil.copytree(os.path.dirname(_database(place["data"])), os.path.dirname(_database(trial)))
            shutil.copytree(_wal(place), trial + "/member/wal", ignore=shutil.ignore_patterns("*.tmp"))
            log = read_log(trial + "/member/wal")
            commit_all(log)
            position = log.term, log.last_index
        with _isolated(place, trial, *([] if from_file else ["--force-new-cluster"])) as etcdctl:
            _succeeds(lambda: _compact(etcdctl))
        data = summarize(_database(trial))
        os.rename(_database(trial), snapshot)
        shutil.rmtree(trial)
        checksum = bytes.fromhex(digest(snapshot))
        with open(snapshot, "ab") as file:
            file.write(checksum)
    return {"data": data, "position": position, "size_bytes": os.path.getsize(snapshot), "sha256": digest(snapshot)}


def _swaps(place: Place) -> List[Tuple[str, str]]:
    """Return each directory of the member with the restored directory that replaces it."""
    member = os.path.join(place["data"], "member"), _work(place, "restored", "member")
    return [member, (place["wal"], place["wal"] + "." + WORK)] if place["wal"] else [member]


def stage(place: Place, options: List[str], revision: int, bump: Optional[int], record: Json) -> Json:
    """Restore the snapshot beside the member's data, at ``revision``; ``bump`` is None if the tool cannot raise it."""
    restored, directories = _work(place, "restored"), [new for _, new in _swaps(place)]
    with _alone():
        for directory in (restored, *directories):
            shutil.rmtree(directory, ignore_errors=True)
        options = [*options, *(["--wal-dir", directories[1]] if place["wal"] else [])]
        options += ["--bump-revision", str(bump), "--mark-compacted"] if bump else []
        _restore(place, _work(place, SNAPSHOT), restored, *options)
        if not bump:
            raise_revision(_database(restored), revision)
        if summarize(_database(restored))["revision"] < revision:
            raise SystemExit("the restored data does not have the revision %d" % revision)
        _run("chown", "-R", place["user"] + ":", *directories)
        _run("chown", place["user"] + ":", place["data"])
        _write_record(place, dict(record, phase="staged"))
    return {}


def swap(place: Place, suffix: str) -> Json:
    """Rename the member's directories to end with ``suffix``, and put the restored ones in their place."""
    with _alone():
        _write_record(place, dict(_record(place), phase="swapping"))
        for current, restored in _swaps(place):
            if os.path.isdir(restored):
                if os.path.lexists(current):
                    os.rename(current, current + suffix)
                os.rename(restored, current)
                output("restorecon", "-R", current)
        _write_record(place, dict(_record(place), phase="swapped"))
    return {}


def finish(place: Place, suffix: str) -> Json:
    """Delete the copies, and record the end of the restore; return the directories with the old data."""
    with _alone():
        _delete_copies(place)
        _write_record(place, dict(_record(place), phase="finished"))
    return {"paths": [current + suffix for current, _ in _swaps(place) if os.path.lexists(current + suffix)]}
