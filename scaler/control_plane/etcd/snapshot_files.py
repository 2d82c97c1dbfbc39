"""Verify the snapshots of etcd on this machine, keep a record beside each, and delete the old ones."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING, Literal, NamedTuple

from pydantic import ConfigDict

from scaler.clients.local.files import write_atomically
from scaler.errors import InputError, IntegrityError
from scaler.host.read.etcd.database import read_uid, summarize
from scaler.model.base import Value
from scaler.model.etcd_data import DataSummary
from scaler.model.snapshot_digest import SnapshotDigest

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

# A database is whole sectors; a snapshot has the SHA-256 of its database after it.
_SECTOR, _BLOCK = 512, 1 << 18
# One upgrade can pass two points of no return: that of etcd, and that of Kubernetes.
_WAYS_BACK = 2


class SnapshotRecord(Value):
    """The file beside a snapshot; ``uid`` is that of the namespace kube-system, empty if the data has none."""

    model_config = ConfigDict(extra="ignore")

    version: Literal[1] = 1
    cluster: str
    cluster_id: str
    uid: str
    revision: int
    etcd_version: str
    taken: datetime
    sha256: str
    # The minors of Kubernetes and etcd, if an upgrade took the snapshot before it left one of them.
    before_upgrade_from: str = ""


class Snapshot(NamedTuple):
    """A verified file with its content; a member's own database ``has_digest`` neither at its end nor in a record."""

    path: Path
    sha256: str
    data: DataSummary
    record: SnapshotRecord | None
    has_digest: bool


def record_path(path: Path) -> Path:
    """Return the path of the record of the snapshot ``path``."""
    return path.with_name(f"{path.name}.json")


def write_record(path: Path, record: SnapshotRecord) -> None:
    """Write the record of the snapshot ``path``."""
    write_atomically(record_path(path), record.model_dump_json(indent=2).encode() + b"\n", mode=0o600)


def read_record(path: Path) -> SnapshotRecord | None:
    """Return the record of the snapshot ``path``; None if it has none that can be read."""
    with suppress(OSError, ValueError):
        return SnapshotRecord.model_validate_json(record_path(path).read_bytes())
    return None


def uid_in(path: Path) -> str:
    """Return the UID of kube-system in the snapshot ``path``; empty if it has none, or cannot be read."""
    if record := read_record(path):
        return record.uid
    with suppress(OSError, ValueError):
        return read_uid(str(path))
    return ""


def verify(path: Path) -> Snapshot:
    """Read a snapshot; raises InputError if there is no such file, and IntegrityError if it is damaged."""
    if not path.is_file():
        hint = "name the .db file of a snapshot of etcd; nothing was changed"
        raise InputError(f"{path}: {'not a file' if path.exists() else 'no such file'}", hint=hint)
    hint = "use another snapshot, or unpack this one if it is compressed; nothing was changed"
    try:
        if not path.stat().st_size:
            raise IntegrityError(f"{path} is empty", hint="use another snapshot; nothing was changed")
        data = DataSummary.model_validate(summarize(str(path)))
        digest, record, has_digest = _digest_of(path), read_record(path), path.stat().st_size % _SECTOR != 0
        if has_digest and not digest.matches_end():
            raise IntegrityError(f"{path} is damaged: the digest at its end does not match its data", hint=hint)
    except OSError as e:
        raise InputError(f"{path} cannot be read: {e.strerror}", hint="nothing was changed") from e
    except ValueError as e:
        raise IntegrityError(f"{path} is damaged, or no snapshot of etcd: {str(e).splitlines()[0]}", hint=hint) from e
    if record and record.sha256 != digest.hexdigest():
        raise IntegrityError(f"{path} is damaged: it does not have the digest in {record_path(path).name}", hint=hint)
    return Snapshot(path, digest.hexdigest(), data, record, has_digest or record is not None)


def _digest_of(path: Path) -> SnapshotDigest:
    digest = SnapshotDigest()
    with path.open("rb") as file:
        while block := file.read(_BLOCK):
            digest.update(block)
    return digest


def rotate(paths: Iterable[Path], newest: Path, keep: int) -> list[Path]:
    """Delete all but ``keep`` of the snapshots with the same data as ``newest``; their names begin with their time.

    Returns the deleted snapshots. Those from before etcd was emptied or replaced stay, and so do those that lead back
    from the last upgrades.
    """
    uid = uid_in(newest)
    older = [path for path in sorted(paths) if path != newest and uid_in(path) == uid]
    own = [*older, newest]
    ways_back = _ways_back(own)
    old = [path for path in own[:-keep] if path not in ways_back]
    for path in old:
        path.unlink()
        record_path(path).unlink(missing_ok=True)
    return old


def of_other_data(paths: Iterable[Path], newest: Path) -> list[Path]:
    """Return those of ``paths`` that have another Kubernetes cluster than ``newest``, the oldest first."""
    uid = uid_in(newest)
    return [path for path in sorted(paths) if uid_in(path) not in {uid, ""}]


def _ways_back(paths: Iterable[Path]) -> set[Path]:
    """Return those of ``paths``, which are in the order of their times, that lead back to the previous minors."""
    attempts: dict[str, list[Path]] = {}
    for path in paths:
        record = read_record(path)
        if record and (minors := record.before_upgrade_from):
            attempts[minors] = [*attempts.pop(minors, []), path]
    kept = set()
    for taken in list(attempts.values())[-_WAYS_BACK:]:
        # The last has the most data, but only the first certainly has no write of a new API server.
        kept |= {taken[0], taken[-1]}
    return kept
