"""Save a verified snapshot of etcd on this machine, and delete old ones of the same owner.

A name ends with its owner: ``.manual.db``, or ``.job-NAME.db``. A file without an owner is never deleted.
"""

from __future__ import annotations

import os
import re
import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.scaler_process import JOB_VARIABLE
from scaler.control_plane.etcd import snapshot_files
from scaler.control_plane.etcd.snapshot import save
from scaler.engine.journal import state_dir
from scaler.engine.runner import new_run_id
from scaler.errors import InputError
from scaler.host import disk
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from scaler.session.session import Session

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
    findings: tuple[Finding, ...]


def take(
    session: Session, directory: Path | None, *, keep: int | None, progress: Callable[[str], None]
) -> SavedSnapshot:
    """Save a snapshot on a voting member, verify it, copy it here, and verify the copy.

    With ``keep``, only that many of the owner's snapshots stay. Raises StepError if the snapshot is older than etcd was
    before; then no other snapshot is deleted.
    """
    place = directory or state_dir() / session.name / "snapshots"
    try:
        disk.make_directories(place, 0o700)
    except OSError as e:
        raise InputError(f"{place} cannot be created: {e.strerror}") from e
    now = session.clock.now()
    ending = f".{_owner()}.db"
    target = place / f"{_NAME}-{session.name}-{new_run_id(now)}{ending}"
    progress(f"saving a snapshot to {target}")
    saved = save(session.etcd, session.name, target, now, progress)
    of_cluster = _snapshots_in(place, session.name)
    findings = tuple(_former_data_findings(of_cluster, target))
    of_owner = [path for path in of_cluster if path.name.endswith(ending)]
    removed = snapshot_files.rotate(of_owner, target, keep) if keep else []
    size = target.stat().st_size
    return SavedSnapshot(target, saved.revision, saved.total_key, size, saved.sha256, tuple(removed), findings)


def _owner() -> str:
    job = os.environ.get(JOB_VARIABLE)
    return f"job-{job}" if job else "manual"


def _snapshots_in(directory: Path, cluster: str) -> list[Path]:
    """Return the snapshots of ``cluster``, whoever owns them; other clusters may share the directory."""
    name = re.compile(rf"{_NAME}-{re.escape(cluster)}-\d{{8}}-\d{{6}}-[0-9a-f]{{4}}(\.[^.]+)?\.db")
    return [path for path in directory.iterdir() if name.fullmatch(path.name)]


def _former_data_findings(paths: Sequence[Path], newest: Path) -> Iterator[Finding]:
    if former := snapshot_files.of_other_data(paths, newest):
        last = shlex.quote(str(former[-1]))
        yield Finding.action(
            "etcd-data-replaced",
            f"etcd has been emptied or replaced, so the snapshots of its former data ({len(former)}) are kept",
            fix=f"move them away if that was intended; to go back: scaler restore --snapshot {last}",
        )
