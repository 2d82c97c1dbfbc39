"""Pack binaries for a host: a tar archive of gzip files, each named by the SHA-256 of its content."""

from __future__ import annotations

import fcntl
import gzip
import hashlib
import os
import tarfile
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import IntegrityError
from scaler.gateways.local.places import cache_dir

if TYPE_CHECKING:
    from collections.abc import Mapping

# On a host: the directory of the archive that is sent before a worker is installed.
SENT_AHEAD = "/var/cache/scaler-sent"


def pack(binaries: Mapping[str, Path], directory: Path) -> Path:
    """Return the archive of ``binaries``, by digest; the processes that share ``directory`` make it once for all."""
    digests = sorted(binaries)
    target = directory / f"{hashlib.sha256(''.join(digests).encode()).hexdigest()}.tar"
    with (directory / "payload.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not target.exists():
            new = target.with_suffix(".new")
            with ThreadPoolExecutor(os.cpu_count()) as pool, tarfile.open(new, mode="w", dereference=True) as archive:
                for path in pool.map(lambda digest: _compressed(binaries[digest], digest), digests):
                    archive.add(path, arcname=path.stem, filter=_anonymous)
            new.replace(target)
    return target


def _anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


def _compressed(path: Path, digest: str) -> Path:
    """Return ``path`` as a gzip file out of scaler's cache, made once a digest."""
    target = cache_dir() / "packed" / f"{digest}.gz"
    if target.exists():
        return target
    target.parent.mkdir(parents=True, exist_ok=True)
    found = hashlib.sha256()
    descriptor, temporary = tempfile.mkstemp(dir=target.parent, prefix=".new.")
    try:
        with (
            os.fdopen(descriptor, "wb") as out,
            path.open("rb") as source,
            gzip.GzipFile(fileobj=out, mode="wb", compresslevel=6, mtime=0) as packed,
        ):
            while block := source.read(1 << 20):
                found.update(block)
                packed.write(block)
        if found.hexdigest() != digest:
            raise IntegrityError(f"{path} has SHA-256 {found.hexdigest()}, the manifest says {digest}")
        Path(temporary).replace(target)
    finally:
        Path(temporary).unlink(missing_ok=True)
    return target
