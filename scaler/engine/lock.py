"""Lock a cluster on this machine, so that only one command at a time changes it from here."""

from __future__ import annotations

import getpass
import os
import socket
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from filelock import BaseFileLock, FileLock, Timeout
from pydantic import ValidationError

from scaler.clients.ansible import orphans
from scaler.clients.local.files import write_atomically
from scaler.clients.local.scaler_process import JOB_VARIABLE
from scaler.clients.timeouts import scaled
from scaler.engine.journal import is_open, make_writable_dir, state_dir
from scaler.errors import InputError, LockedError
from scaler.model.holder import Holder

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

# ``inspect`` holds the lock for a moment.
_WAIT_SECONDS = 0.2


@dataclass
class _ClusterLock:
    """The lock of a cluster, for the command ``holder``."""

    cluster: str
    file: BaseFileLock
    holder: Holder

    def acquire(self) -> None:
        try:
            self.file.acquire(timeout=scaled(_WAIT_SECONDS))
        except Timeout:
            other = _read_holder(self.cluster)
            by_whom = other.sentence if other else "by a command that has just started"
            hint = other.wait_or_stop_hint if other else "wait until it has ended, then try again"
            raise LockedError(f"cluster {self.cluster} is being changed: {by_whom}", hint=hint) from None
        # A killed command has left its own name there.
        _delete_holder(self.cluster)
        _write_holder(self.cluster, self.holder)

    def release(self) -> None:
        if self.file.is_locked:
            _delete_holder(self.cluster)
            self.file.release()


# The lock of the command that is running.
_OWN_LOCK = ContextVar[_ClusterLock | None]("own_lock", default=None)


@contextmanager
def locked(cluster: str, doing: str) -> Iterator[None]:
    """Hold the cluster's lock for the command ``doing``; raises LockedError if another command holds it.

    Without a writable state directory there is no lock: nothing can be changed then, since no run starts without a
    journal, but a plan can be shown.
    """
    try:
        file = FileLock(make_writable_dir(state_dir() / cluster) / "lock")
    except InputError:
        yield
        return
    lock = _ClusterLock(cluster, file, this_process(doing, datetime.now(UTC)))
    outer_lock = _OWN_LOCK.get()
    try:
        lock.acquire()
        _OWN_LOCK.set(lock)
        # A killed scaler may have left Ansible processes behind that still change hosts.
        orphans.kill_orphans()
        yield
    finally:
        _OWN_LOCK.set(outer_lock)
        lock.release()


def lend() -> None:
    """Release the lock of this command, if it has one, until ``take_back``."""
    if lock := _OWN_LOCK.get():
        lock.release()


def take_back() -> None:
    """Acquire the lock that was lent; raises LockedError if another command holds it."""
    if lock := _OWN_LOCK.get():
        lock.acquire()


def this_process(doing: str, since: datetime, run: str = "") -> Holder:
    """Return this process as the holder of a lock; ``doing`` is its command, like "add-node n1"."""
    try:
        user = getpass.getuser()
    except KeyError, OSError:
        # In a container, the user may have no entry in /etc/passwd.
        user = f"uid {os.getuid()}"
    if job := os.environ.get(JOB_VARIABLE):
        doing = f"{doing} (job {job})"
    return Holder(user=user, host=socket.gethostname(), pid=os.getpid(), since=since, doing=doing, run=run)


def note_run(cluster: str, run: str) -> None:
    """Record the name of the run for the lock, if this process holds it."""
    lock = _OWN_LOCK.get()
    if lock and lock.cluster == cluster:
        lock.holder = lock.holder.model_copy(update={"run": run})
        _write_holder(cluster, lock.holder)


def inspect(cluster: str) -> Holder | None:
    """Return the holder of the lock, or None; no other command is refused because of this."""
    holder = _read_holder(cluster)
    return holder if holder and is_open(state_dir() / cluster / "lock") else None


def _holder_path(cluster: str) -> Path:
    return state_dir() / cluster / "lock.holder"


def _read_holder(cluster: str) -> Holder | None:
    """Return the recorded holder of the lock; None if its file is missing or invalid."""
    try:
        return Holder.model_validate_json(_holder_path(cluster).read_text(encoding="utf-8"))
    except OSError, ValidationError:
        return None


def _write_holder(cluster: str, holder: Holder) -> None:
    """Record the holder for other commands' messages; the lock holds without that, so a full disk can be pruned."""
    with suppress(OSError):
        write_atomically(_holder_path(cluster), holder.model_dump_json().encode(), mode=0o600)


def _delete_holder(cluster: str) -> None:
    with suppress(OSError):
        _holder_path(cluster).unlink()
