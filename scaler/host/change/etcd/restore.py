"""Prepare restored data beside an etcd member's own, and swap the two. No function deletes a member's data."""

import contextlib
import fcntl
import hashlib
import json
import os
import pwd
import shutil
import subprocess
import tarfile
import time
from typing import Callable, Iterator, List, Optional

from scaler.host import disk
from scaler.host.change import files
from scaler.host.change.etcd.data_files import commit_all, raise_revision, set_authentication
from scaler.host.change.etcd.directories import move_to_its_disk, replace
from scaler.host.common import SYSTEM_PATH, Json, digest, output, read_text
from scaler.host.read.etcd import directories
from scaler.host.read.etcd.database import authenticates, last_key_revision, summarize
from scaler.host.read.etcd.directories import (
    Place,
    files_in,
    restored_wal,
    snap_directory,
    swaps,
    wal_directory,
    work,
)
from scaler.host.read.etcd.log import read_log
from scaler.host.read.etcd.restore import copies_in, database_in, log_end, read_record
from scaler.host.timeouts import limit_text, scaled

SOURCE, SNAPSHOT, ARCHIVE = "source.db", "snapshot.db", "source.tar"
# For a small database; the caller passes a timeout that follows the size.
PROGRAM_SECONDS = 300
_LOCK = "/run/scaler-restore.lock"
_URL = "http://127.0.0.1:23790"
# Without ETCD_UNSUPPORTED_ARCH, etcd 3.4 exits on arm64; elsewhere it has no effect.
_ENVIRONMENT = {"PATH": SYSTEM_PATH, "ETCDCTL_API": "3", "ETCD_UNSUPPORTED_ARCH": "arm64"}
# What an etcd that is ready answers if it has authentication, or the alarm CORRUPT.
_REFUSALS = ("user name is empty", "corrupt cluster")
Client = Callable[..., str]


def _run(*argv: str, seconds: int = PROGRAM_SECONDS) -> str:
    """Run a program; return its output, or raise SystemExit with its last line."""
    done = subprocess.run(
        argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=_ENVIRONMENT, timeout=scaled(seconds)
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
    files.write(work(place, "record"), json.dumps(record).encode())
    disk.flush_file_systems([place["data"]])


def begin(place: Place) -> Json:
    """Create the private directory for the copies of a restore, without the copies of an earlier one."""
    with _alone():
        os.makedirs(place["data"], mode=0o700, exist_ok=True)
        os.makedirs(work(place), mode=0o700, exist_ok=True)
        _delete_copies(place)
    return {}


def _delete_copies(place: Place) -> None:
    if read_record(place).get("phase") in ("staged", "swapping"):
        # That restore cannot continue without its copies.
        _delete(work(place, "record"))
    _delete(*copies_in(place))


def _delete(*paths: str) -> None:
    for path in paths:
        if os.path.isdir(path):
            shutil.rmtree(path)
        elif os.path.lexists(path):
            os.remove(path)


def _restore(place: Place, snapshot: str, target: str, options: List[str], seconds: int) -> None:
    tool = directories.find_program(place, "etcdutl") or directories.find_program(place, "etcdctl")
    _run(tool, "snapshot", "restore", snapshot, "--data-dir", target, *options, seconds=seconds)


@contextlib.contextmanager
def _isolated(place: Place, data: str, options: List[str], timeout: int) -> Iterator[Client]:
    """Run etcd on ``data`` in a network namespace of its own, where no member and no client reaches it."""
    argv = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", place["etcd"], "--data-dir", data]
    argv += ["--listen-client-urls", _URL, "--advertise-client-urls", _URL, "--quota-backend-bytes=-1", *options]
    log = os.path.join(data, "log")
    with open(log, "w") as file:
        etcd = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=_ENVIRONMENT)

    def etcdctl(*words: str, seconds: int = timeout) -> str:
        enter = [
            "nsenter",
            "--net=/proc/%d/ns/net" % etcd.pid,
            directories.find_program(place, "etcdctl"),
            "--endpoints",
            _URL,
        ]
        limits = ["--%s-timeout=%ds" % (kind, scaled(seconds)) for kind in ("dial", "command")]
        return _run(*enter, *limits, "-w", "json", *words, seconds=timeout)

    try:
        end = time.monotonic() + scaled(timeout)
        while not _is_ready(etcdctl):
            if etcd.poll() is not None:
                raise SystemExit("etcd does not start with it: " + _cause(read_text(log)))
            if time.monotonic() > end:
                raise SystemExit("etcd is not ready after %s: %s" % (limit_text(timeout), _cause(read_text(log))))
        yield etcdctl
    finally:
        etcd.terminate()
        etcd.wait()


def _is_ready(etcdctl: Client) -> bool:
    """Return whether etcd serves a linearizable read, which it does only after it has applied its whole log."""
    try:
        etcdctl("get", "health", seconds=1)
    except SystemExit as e:
        return any(refusal in str(e) for refusal in _REFUSALS)
    return True


def _shrink(etcdctl: Client) -> List[Json]:
    """Clear the alarms, which a snapshot would keep, then compact and defragment; return those alarms."""
    alarms = json.loads(etcdctl("alarm", "list") or "{}").get("alarms", [])
    if alarms:
        etcdctl("alarm", "disarm")
    revision = json.loads(etcdctl("endpoint", "status"))[0]["Status"]["header"]["revision"]
    # This fails if the revision is compacted already.
    with contextlib.suppress(SystemExit):
        etcdctl("compact", str(revision), "--physical")
    etcdctl("defrag")
    return list(alarms)


def _run_trial(place: Place, trial: str, options: List[str], seconds: int) -> List[Json]:
    """Let etcd apply the log in ``trial``, and shrink the result; return the alarms that it had."""
    database = database_in(trial)
    needs_login = authenticates(database)
    with _isolated(place, trial, options, seconds) as etcdctl:
        if not needs_login:
            return _shrink(etcdctl)
    # Only now: without authentication, etcd would also apply the entries that the cluster has refused.
    set_authentication(database, enabled=False)
    with _isolated(place, trial, [], seconds) as etcdctl:
        alarms = _shrink(etcdctl)
    set_authentication(database, enabled=True)
    return alarms


def _copy_member(place: Place, trial: str) -> None:
    # The database comes first, so that the log has all that the database lacks.
    for name, directory in (("snap", snap_directory(place)), ("wal", wal_directory(place))):
        target = os.path.join(trial, "member", name)
        os.makedirs(target)
        for path in files_in(directory):
            shutil.copy(path, target)


def pack(place: Place) -> Json:
    """Write the member's files into an archive, for a trial on another host."""
    trial, path = work(place, "trial"), work(place, ARCHIVE)
    with _alone():
        _delete(trial)
        _copy_member(place, trial)
        with tarfile.open(path, "w") as archive:
            archive.add(os.path.join(trial, "member"), "member")
        _delete(trial)
    return {"size_bytes": os.path.getsize(path), "sha256": digest(path)}


def _unpack(path: str, trial: str) -> None:
    with tarfile.open(path) as archive:
        for entry in filter(tarfile.TarInfo.isfile, archive):
            directory = "wal" if entry.name.startswith("member/wal/") else "snap"
            entry.name = os.path.basename(entry.name)
            archive.extract(entry, os.path.join(trial, "member", directory))


def prove(place: Place, *, from_file: bool, seconds: int = PROGRAM_SECONDS) -> Json:
    """Start etcd on the file or the archive that was sent, or on a copy of the member's data; save a snapshot of it."""
    trial, snapshot = work(place, "trial"), work(place, SNAPSHOT)
    with _alone():
        _delete(trial)
        if from_file:
            # The controller has verified the digest, and the copy here. A member's own database has no digest.
            _restore(place, work(place, SOURCE), trial, ["--skip-hash-check"], seconds)
        elif os.path.exists(work(place, ARCHIVE)):
            _unpack(work(place, ARCHIVE), trial)
        else:
            _copy_member(place, trial)
        # Defragmenting needs the room.
        _delete(work(place, SOURCE), work(place, ARCHIVE))
        log, options = None, []
        if not from_file:
            log, options = log_end(trial + "/member/wal"), ["--force-new-cluster"]
            commit_all(read_log(trial + "/member/wal"))
        alarms = _run_trial(place, trial, options, seconds)
        data = summarize(database_in(trial))
        if data["alarms"]:
            raise SystemExit("its alarms cannot be cleared")
        os.rename(database_in(trial), snapshot)
        _delete(trial)
        sha256 = _append_digest(snapshot)
    found = {"data": dict(data, alarms=alarms), "log": log}
    return dict(found, size_bytes=os.path.getsize(snapshot), sha256=sha256)


def _append_digest(path: str) -> str:
    """Make a database a snapshot, which ends with the SHA-256 of its data; return the SHA-256 of the whole file."""
    sha256 = hashlib.sha256()
    for block in files.blocks_of(path):
        sha256.update(block)
    checksum = sha256.digest()
    with open(path, "ab") as file:
        file.write(checksum)
    sha256.update(checksum)
    return sha256.hexdigest()


def stage(
    place: Place, options: List[str], revision: int, record: Json, *, bumps: bool, seconds: int = PROGRAM_SECONDS
) -> Json:
    """Restore the snapshot beside the member's data, at ``revision``; a tool that ``bumps`` sets that itself."""
    snapshot, restored = work(place, SNAPSHOT), work(place, "restored")
    with _alone():
        _delete(*(path for path in copies_in(place) if path != snapshot))
        if place["wal"]:
            options = [*options, "--wal-dir", restored_wal(place)]
        if bumps:
            options = [*options, "--bump-revision", str(revision - last_key_revision(snapshot)), "--mark-compacted"]
        _restore(place, snapshot, restored, options, seconds)
        if not bumps:
            raise_revision(database_in(restored), revision)
        elif last_key_revision(database_in(restored)) != revision:
            raise SystemExit("the restored data does not have the revision %d" % revision)
        _hand_over(place)
        _write_record(place, dict(record, phase="staged"))
    return {}


def _owner(place: Place) -> str:
    """Return the owner for chown: that of the data directory if it is the member's, and else the member's user."""
    found = os.stat(place["data"])
    with contextlib.suppress(KeyError):
        if place["user"] in ("root", str(found.st_uid), pwd.getpwuid(found.st_uid).pw_name):
            return "%d:%d" % (found.st_uid, found.st_gid)
    return place["user"] + ":"


def _hand_over(place: Place) -> None:
    """Put the restored files on their disks, and give them to the member's user."""
    owner = _owner(place)
    _run("chown", owner, place["data"])
    for directory in swaps(place):
        move_to_its_disk(directory)
        if os.path.isdir(directory.staged):
            _run("chown", "-R", owner, directory.staged)
        if directory.by_file:
            _run("chown", owner, directory.current)
            disk.flush_file_systems([directory.current])


def record_stop(place: Place) -> Json:
    """Record and return where the stopped member's log ends: if it ends elsewhere later, the member has run again."""
    log: Optional[Json] = None
    with contextlib.suppress(OSError, ValueError):
        log = log_end(wal_directory(place))
    with _alone():
        if read_record(place).get("phase") == "staged":
            _write_record(place, dict(read_record(place), stopped_at=log))
    return {"log": log}


def swap(place: Place, suffix: str) -> Json:
    """Keep the member's files in directories that end with ``suffix``, and put the restored ones in their place."""
    with _alone():
        record = read_record(place)
        if not record:
            raise SystemExit("another restore has deleted the staged data")
        if record["phase"] in ("swapped", "finished"):
            return {}
        _write_record(place, dict(record, phase="swapping"))
        # Another run may have staged the files. This step changes nothing if they are in place.
        _hand_over(place)
        for directory in swaps(place):
            replace(directory, suffix)
            output("restorecon", "-R", os.path.realpath(directory.current))
            disk.flush(directory.current)
            disk.flush_parent(directory.current)
        record.pop("stopped_at", None)
        _write_record(place, dict(record, phase="swapped"))
    return {}


def finish(place: Place, suffix: str) -> Json:
    """Delete the copies, and record the end of the restore; return the directories with the old data."""
    with _alone():
        _delete_copies(place)
        if read_record(place):
            _write_record(place, dict(read_record(place), phase="finished"))
    old = [directory.old(suffix) for directory in swaps(place)]
    return {"paths": list(filter(os.path.lexists, old))}
