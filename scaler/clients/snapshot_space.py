"""Check that a snapshot of etcd fits on a member and on this machine. Either disk may be that of etcd itself."""

from __future__ import annotations

import shutil
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.errors import PreflightError

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

DIRECTORY = "/var/tmp"  # noqa: S108 - mktemp creates a private directory there
PREFIX = "scaler-snapshot."
# etcd needs room for the next two files of its write-ahead log.
SPARE_BYTES = 128 << 20
# A run that is killed leaves its copy behind. No run that is alive has one of this age.
_STALE_MINUTES = 6 * 60
# Delete the stale copies in $0; print its number of free blocks, and their size.
FREE_SPACE = f"""
find "$0/" -maxdepth 1 -type d -name '{PREFIX}??????' -user "$(id -u)" -mmin +{_STALE_MINUTES} -exec rm -rf {{}} +
stat -f -c '%a %S' "$0"
"""


def must_fit_on_member(ssh: Ssh, host: Host, size_bytes: int) -> None:
    """Delete the stale copies on ``host``; raises PreflightError if it has no room for a snapshot then."""
    result = ssh.run(host, ["sh", "-c", FREE_SPACE, DIRECTORY])
    if result.status != 0:
        raise PreflightError(f"{host.name}: the free space of {DIRECTORY} cannot be read: {result.err.strip()}")
    blocks, block_bytes = map(int, result.out.split())
    _must_fit(f"{host.name}: {DIRECTORY}", blocks * block_bytes, size_bytes)


def must_fit_here(directory: Path, size_bytes: int) -> None:
    """Delete the stale copies in ``directory``; raises PreflightError if it has no room for a snapshot then."""
    for partial in directory.glob(".*.db.partial"):
        # Another run may finish its copy meanwhile.
        with suppress(OSError):
            if time.time() - partial.stat().st_mtime > _STALE_MINUTES * 60:
                partial.unlink()
    _must_fit(f"{directory} on this machine", shutil.disk_usage(directory).free, size_bytes)


def _must_fit(place: str, free_bytes: int, size_bytes: int) -> None:
    needed = size_bytes + SPARE_BYTES
    if free_bytes < needed:
        raise PreflightError(
            f"{place} has {free_bytes >> 20} MiB free, {needed >> 20} MiB are needed for a snapshot of etcd",
            hint="free or add space, then run the same command again",
        )
