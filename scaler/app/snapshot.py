"""Save a verified snapshot of etcd on this machine, and delete old ones."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.engine.journal import state_dir
from scaler.engine.runner import new_run_id
from scaler.errors import InputError
from scaler.facts import snapshots
from scaler.gateways.local.files import sha256
from scaler.host import disk
from scaler.steps.etcd.snapshot import save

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
    # The snapshots from before etcd was emptied or replaced, which are never deleted.
    of_other_data: tuple[Path, ...]


def take(session: Session, directory: Path | None, *, keep: int, progress: Callable[[str], None]) -> SavedSnapshot:
    """Save a snapshot on a voting member, verify it, copy it here, verify the copy, and delete all but the newest.

    ``keep`` is the number of snapshots to keep. Raises StepError if the snapshot is older than etcd was before; then no
    other snapshot is deleted.
    """
    place = directory or state_dir() / session.name / "snapshots"
    try:
        disk.make_directories(place, 0o700)
    except OSError as e:
        raise InputError(f"{place} cannot be created: {e.strerror}") from e
    now = session.clock.now()
    target = place / f"{_NAME}-{session.name}-{new_run_id(now)}.db"
    progress(f"saving a snapshot to {target}")
    saved = save(session.etcd, session.name, target, now, progress)
    # Other clusters may share the directory.
    own_name = re.compile(rf"{_NAME}-{re.escape(session.name)}-\d{{8}}-\d{{6}}-[0-9a-f]{{4}}\.db")
    own_files = [path for path in place.iterdir() if own_name.fullmatch(path.name)]
    removed, of_other_data = snapshots.rotate(own_files, target, keep)
    # Reading gigabytes again for the same digest would take seconds.
    record = snapshots.read_record(target)
    digest = record.sha256 if record else sha256(target)
    size = target.stat().st_size
    return SavedSnapshot(target, saved.revision, saved.total_key, size, digest, tuple(removed), tuple(of_other_data))
