"""Save a verified snapshot of etcd on this machine, and delete old ones."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.engine.journal import state_dir
from scaler.engine.runner import new_run_id
from scaler.errors import InputError, StepError
from scaler.gateways.local.files import sha256

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.app.session import Session

# Snapshots that a change takes are called etcd-…; each kind has its own limit.
_NAME = "snapshot"


class SavedSnapshot(NamedTuple):
    """Describe a snapshot: its path, its content, and the older snapshots that were deleted."""

    path: Path
    revision: int
    keys: int | None
    size: int
    digest: str
    removed: tuple[Path, ...]


def take(session: Session, directory: Path | None, *, keep: int, progress: Callable[[str], None]) -> SavedSnapshot:
    """Save a snapshot on a voting member, verify it, copy it here, verify the copy, and delete all but the newest.

    ``keep`` is the number of snapshots to keep. Raises StepError if the snapshot is older than etcd was before; then no
    other snapshot is deleted.
    """
    place = directory or state_dir() / session.name / "snapshots"
    try:
        place.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as e:
        raise InputError(f"{place} cannot be created: {e.strerror}") from e
    progress("reading etcd's revision")
    before = max((each.header.revision for each in session.etcd.status(session.etcd.members()).values()), default=0)
    target = place / f"{_NAME}-{session.name}-{new_run_id(session.clock.now())}.db"
    progress(f"saving a snapshot to {target}")
    try:
        saved = session.etcd.snapshot(target)
    except BaseException:
        target.unlink(missing_ok=True)
        raise
    if saved.revision < before:
        target.unlink()
        raise StepError(f"the snapshot has revision {saved.revision}, etcd was at {before} before it")
    # The names end with the time, so the oldest come first. Other clusters may share the directory.
    ours = re.compile(rf"{_NAME}-{re.escape(session.name)}-\d{{8}}-\d{{6}}-[0-9a-f]{{4}}\.db")
    old = sorted(path for path in place.iterdir() if ours.fullmatch(path.name))[:-keep]
    for path in old:
        path.unlink()
    return SavedSnapshot(target, saved.revision, saved.total_key, target.stat().st_size, sha256(target), tuple(old))
