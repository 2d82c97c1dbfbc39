"""The autoscaler's state on the disk, for one server. It is replaced atomically, and flushed before a confirmation."""

from __future__ import annotations

import threading
from contextlib import contextmanager
from typing import TYPE_CHECKING

from filelock import FileLock, Timeout
from pydantic import ValidationError

from scaler.autoscaler.model import State
from scaler.clients.local.files import write_atomically
from scaler.engine.journal import make_writable_dir, state_dir
from scaler.errors import InputError, LockedError, ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path


def state_path(cluster: str) -> Path:
    """Return the path of the state of ``cluster``."""
    return state_dir() / cluster / "autoscaler.json"


@contextmanager
def lock_server(cluster: str) -> Iterator[None]:
    """Prevent a second server of ``cluster`` on this machine. The lock ends with the process."""
    path = state_path(cluster).with_suffix(".lock")
    make_writable_dir(path.parent)
    lock = FileLock(path)
    try:
        lock.acquire(timeout=0)
    except Timeout:
        raise LockedError(
            f"the autoscaler server for cluster {cluster} is already running on this machine",
            hint=f"stop that one first: systemctl stop scaler-autoscaler-{cluster}, or end its process",
        ) from None
    try:
        yield
    finally:
        lock.release()


class StateFile:
    """The state, in memory and on the disk. A change takes effect only after it is on the disk."""

    def __init__(self, cluster: str) -> None:
        self._path = state_path(cluster)
        self._lock = threading.RLock()
        self._state = _read(self._path)

    @property
    def state(self) -> State:
        """Return the current state."""
        return self._state

    @contextmanager
    def locked(self) -> Iterator[State]:
        """Yield the state, and prevent changes until the end of the block."""
        with self._lock:
            yield self._state

    def change(self, transition: Callable[[State], State]) -> State:
        """Replace the state by the result of ``transition``, one change after the other; return the new one.

        If the new state cannot be written, nothing is changed and ScalerError is raised.
        """
        with self._lock:
            new = transition(self._state)
            if new != self._state:
                try:
                    write_atomically(self._path, new.model_dump_json(indent=1).encode(), mode=0o600)
                except OSError as e:
                    raise ScalerError(
                        f"{self._path} cannot be written: {e.strerror}", hint="free disk space; nothing was changed"
                    ) from e
                self._state = new
            return new


def _read(path: Path) -> State:
    try:
        text = path.read_bytes()
    except FileNotFoundError:
        return State()
    try:
        return State.model_validate_json(text)
    except ValidationError as e:
        raise InputError(
            f"{path} is not a valid state file: {e.errors()[0]['msg']}",
            hint="move it away; the autoscaler repeats its pending requests",
        ) from e
