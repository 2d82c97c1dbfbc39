"""Read a host's boot ID, whether the host needs a reboot, and the units and swap that a reboot would affect."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.model.base import Value

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class CurrentBoot(Value):
    """The state of a host since its last boot.

    ``required``: the operating system asks for a reboot; None if it cannot report that, or was not queried.
    ``disabled`` and ``static``: running units that would not start at boot, because they are disabled or have no
    [Install] section. ``swaps``: the fstab entries, units and files that would turn swap on at boot; empty if swap is
    on already.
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
    return host_script.read(
        ssh, host, "boot.current", {"ask": required}, CurrentBoot, failed="its boot state could not be read"
    )
