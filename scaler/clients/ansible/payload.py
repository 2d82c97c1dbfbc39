"""Pack binaries for a host: compressed files, each named by the SHA-256 of its content, or a tar archive of them."""

from __future__ import annotations

import fcntl
import hashlib
import os
import tarfile
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local.files import new_file
from scaler.clients.local.places import cache_dir
from scaler.errors import IntegrityError
from scaler.host import zstd

if TYPE_CHECKING:
    from collections.abc import Mapping

# On a host: the files that are kept for a later join, and those that arrive just before an installation.
CACHE = "/var/cache/scaler"
SENT_AHEAD = "/var/cache/scaler-sent"
_GZIP = 16 + zlib.MAX_WBITS


def compress(binaries: Mapping[str, Path], *, host_has_zstd: bool, quick: bool = False) -> list[Path]:
    """Return the compressed files of ``binaries``, by digest; raises IntegrityError if one has another content.

    ``quick`` gives larger files in much less time.
    """
    suffix = _suffix(host_has_zstd=host_has_zstd)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return list(
            pool.map(lambda digest: _compressed(binaries[digest], digest, suffix, quick=quick), sorted(binaries))
        )


def pack(binaries: Mapping[str, Path], directory: Path, *, host_has_zstd: bool) -> Path:
    """Return the archive of ``binaries``, by digest; the processes that share ``directory`` make it once for all."""
    name = hashlib.sha256("".join(sorted(binaries)).encode()).hexdigest()
    target = directory / f"{name}{_suffix(host_has_zstd=host_has_zstd)}.tar"
    with (directory / "payload.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not target.exists():
            new = target.with_suffix(".new")
            with tarfile.open(new, mode="w", dereference=True) as archive:
                for path in compress(binaries, host_has_zstd=host_has_zstd):
                    archive.add(path, arcname=path.name, filter=_anonymous)
            new.replace(target)
    return target


def wait_until_sent(lock: str) -> None:
    """Wait until the sender that holds the file ``lock`` has ended; without one, return at once."""
    if lock:
        with Path(lock).open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH)


def _suffix(*, host_has_zstd: bool) -> str:
    return ".zst" if host_has_zstd and zstd.library() else ".gz"


def _anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


def _compressed(path: Path, digest: str, suffix: str, *, quick: bool) -> Path:
    """Return ``path`` compressed, out of scaler's cache, made once a digest."""
    target = cache_dir() / "packed" / f"{digest}{suffix}"
    if target.exists() and target.stat().st_size:
        return target
    if not path.is_file():
        raise IntegrityError(f"{path} is neither on the host nor on this machine; run the same command again")
    found = hashlib.sha256()
    with new_file(target, 0o600) as out, path.open("rb") as source:
        deflater = zlib.compressobj(zlib.Z_BEST_SPEED if quick else zlib.Z_DEFAULT_COMPRESSION, wbits=_GZIP)
        while block := source.read(zstd.FRAME):
            found.update(block)
            out.write(zstd.compress(block, quick=quick) if suffix == ".zst" else deflater.compress(block))
        out.write(b"" if suffix == ".zst" else deflater.flush())
        if found.hexdigest() != digest:
            raise IntegrityError(f"{path} has SHA-256 {found.hexdigest()}, the manifest says {digest}")
    return target
