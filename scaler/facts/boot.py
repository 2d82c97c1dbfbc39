"""Read which boot a host is in, and what a reboot would mean for it."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from scaler.gateways.ssh import host_script
from scaler.model.base import Value

if TYPE_CHECKING:
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class CurrentBoot(Value):
    """A host's boot. ``required`` is None if its system cannot say whether it needs a reboot, or was not queried.

    ``disabled`` are the units that run and do not start at boot, ``static`` such units without an [Install] section.
    ``swaps`` is what would switch swap on that is off now.
    """

    boot_id: str
    machine_id: str
    stopping: bool = False
    required: bool | None = None
    disabled: tuple[str, ...] = ()
    static: tuple[str, ...] = ()
    swaps: tuple[str, ...] = ()

    @property
    def runs_scaler(self) -> bool:
        """Return whether this process runs on that host; a container has the boot ID of its host."""
        return BOOT_ID.exists() and BOOT_ID.read_text(encoding="ascii").strip() == self.boot_id


def read(ssh: Ssh, host: Host, *, required: bool = False) -> CurrentBoot:
    """Read the boot of ``host``; with ``required`` also whether its system asks for a reboot, which takes seconds."""
    return host_script.read(ssh, host, "boot.current", {"ask": required}, CurrentBoot, failed="its boot cannot be read")
