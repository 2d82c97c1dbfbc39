"""Let the time that systemd gives etcd to start follow the size of its database.

etcd reads its whole database before it reports that it is ready. If systemd kills it before that, it never starts.
"""

from __future__ import annotations

from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from scaler.clients.probes import etcd_data
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import scaled_int, seconds_for
from scaler.errors import ScalerError
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host


class _Start(Value):
    """``seconds`` is the unit's timeout, 0 without one. It is still ``extended`` after a run that was killed."""

    size_bytes: int
    seconds: float
    extended: bool


@contextmanager
def extended(ssh: Ssh, host: Host, unit: str) -> Iterator[int]:
    """Raise the start timeout of etcd's ``unit`` meanwhile, if it is too short; yield the database's size in bytes."""
    start = _read(ssh, host, unit)
    if not start.size_bytes:
        # No process has the database open, so its directory is taken from the unit.
        member = etcd_data.read_installed(ssh, host).member
        if member:
            start = _read(ssh, host, unit, member.data)
    needed = scaled_int(seconds_for(start.size_bytes))
    too_short = 0 < start.seconds < needed
    if too_short:
        _set_timeout(ssh, host, unit, needed)
    try:
        yield start.size_bytes
    finally:
        if too_short or start.extended:
            # A longer timeout does no harm, and this error must not hide the result of the start.
            with suppress(ScalerError):
                _set_timeout(ssh, host, unit, 0)


def _read(ssh: Ssh, host: Host, unit: str, data: str = "") -> _Start:
    """Read the start timeout of ``unit``, and the size of the open database, or of that in the directory ``data``."""
    failed = f"cannot read the start timeout of {unit}"
    return host_script.read(ssh, host, "etcd.start.read", {"unit": unit, "data": data}, _Start, failed=failed)


def _set_timeout(ssh: Ssh, host: Host, unit: str, seconds: int) -> None:
    """Override the start timeout of ``unit``; 0 seconds removes the override."""
    failed = f"cannot set the start timeout of {unit}"
    host_script.change(ssh, host, "etcd.start.set_timeout", {"unit": unit, "seconds": seconds}, Value, failed=failed)
