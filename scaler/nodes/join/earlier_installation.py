"""Read an installation that is in the way on a new host."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from scaler.clients.ssh import host_script
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host


class RemovalRecord(Value):
    """From which cluster scaler has removed which machine, and when by the host's clock."""

    version: Literal[1]
    cluster_uid: str | None
    machine_id: str
    at: float


class EarlierInstallation(Value):
    """The components that are ``running``, when a file was last written, and the host's record of a ``removal``."""

    running: tuple[str, ...] = ()
    written_at: float = 0
    removal: RemovalRecord | None = None


class _ActiveUnits(Value):
    units: tuple[str, ...]


def read(ssh: Ssh, host: Host, paths: Sequence[str]) -> EarlierInstallation:
    """Return the installation whose files are at ``paths`` on ``host``."""
    failed = "its earlier installation cannot be read"
    return host_script.read(ssh, host, "node.earlier.read", {"paths": paths}, EarlierInstallation, failed=failed)


def active_units(ssh: Ssh, host: Host, units: Sequence[str]) -> tuple[str, ...]:
    """Return the ``units`` that run or are enabled."""
    failed = "the state of its units cannot be read"
    return host_script.read(ssh, host, "units.read_active", {"units": units}, _ActiveUnits, failed=failed).units
