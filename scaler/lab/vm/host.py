"""A lab host that QEMU runs: with KVM where this machine offers it, otherwise with software emulation."""

from __future__ import annotations

import os
import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from scaler.lab import cgroups, network
from scaler.lab.machine import LabMachine
from scaler.lab.tools import do, wait_until

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.local.process import Completed

QEMU = "qemu-system-x86_64"
_MEMORY_MIB = 3072
_NETWORK = "[Match]\nName=en*\n\n[Network]\nAddress={address}\nGateway={gateway}\nLinkLocalAddressing=ipv6\n"
# Without address randomisation, the emulator can reuse its translations: programs start three times as fast.
# An API server still needs more than the 90 s that systemd allows for a start.
_FOR_EMULATION = "mitigations=off norandmaps no_timer_check systemd.default_timeout_start_sec=900"
_FILLER = "/var/fill"


def has_kvm(device: Path = Path("/dev/kvm"), cpuinfo: Path = Path("/proc/cpuinfo")) -> bool:
    """Return whether KVM can run Debian's kernel; without the processor's support, it runs only modified kernels."""
    return os.access(device, os.R_OK | os.W_OK) and not {"vmx", "svm"}.isdisjoint(cpuinfo.read_text().split())


@dataclass(frozen=True)
class VirtualMachine(LabMachine):
    """A host with its own kernel. Its disk is a copy of the image, and is mounted here only while it is created."""

    boot_seconds: ClassVar[float] = 900
    banner_seconds: ClassVar[float] = 10

    @property
    def leader(self) -> int | None:
        """Return the PID of QEMU, or None if it does not run."""
        pid_file = self.directory / "qemu.pid"
        written = pid_file.read_text().split() if pid_file.exists() else []
        return next((pid for pid in cgroups.members(self._cgroup) if str(pid) in written), None)

    def stop(self) -> None:
        """Shut the machine down over SSH."""
        if self.running:
            self.mend()
            self.power_on()
            # The connection may break before systemctl has ended.
            self.exec(["systemctl", "poweroff"], check=False)
            wait_until(lambda: not self.running, f"{self.name} powers off", timeout=self.boot_seconds)
        self.kill()

    def kill(self) -> None:
        """Kill QEMU, like a power failure."""
        cgroups.kill(self._cgroup)
        cgroups.remove(self._cgroup)
        network.delete_link(self.lab.link(self.spec))

    def reboot(self) -> None:
        """Shut the machine down, and return when its sshd answers again."""
        self.stop()
        self.power_on()

    def fill(self, *, leave_bytes: int = 0) -> None:
        """Fill the disk of the running machine."""
        self.unfill()
        blocks, size = map(int, self.exec(["stat", "--file-system", "--format=%a %S", "/"]).out.split())
        # If the file system needs some of these blocks itself, fallocate fails, and keeps all the others.
        self.exec(["fallocate", f"--length={blocks * size - leave_bytes}", _FILLER], check=False)

    def unfill(self) -> None:
        """Free the space that ``fill`` allocated."""
        self.exec(["rm", "-f", _FILLER])

    def exec(self, argv: Sequence[str], *, stdin: str = "", timeout: float = 300, check: bool = True) -> Completed:
        """Run a program in the machine as root, over SSH."""
        if not self.running:
            raise self._switched_off_error()
        return do([*self.ssh_command, shlex.join(argv)], stdin=stdin, timeout=timeout, check=check)

    def _write_environment(self, text: str) -> None:
        self.exec(["tee", "/etc/environment"], stdin=text)

    def _start(self) -> None:
        self._seed()
        link, kvm = self.lab.link(self.spec), has_kvm()
        network.add_tap(link, self.lab.bridge)
        options = [
            ("-machine", "q35"),
            ("-accel", "kvm" if kvm else "tcg"),
            ("-cpu", "host" if kvm else "qemu64"),
            ("-smp", 2 if kvm else 1),
            ("-m", _MEMORY_MIB),
            ("-uuid", self._product_uuid),
            ("-pidfile", self.directory / "qemu.pid"),
            ("-display", "none"),
            ("-serial", "stdio"),
            ("-kernel", self.disk.base / "vmlinuz"),
            ("-initrd", self.disk.base / "initrd.img"),
            ("-append", f"root=/dev/vda ro quiet console=ttyS0 {'' if kvm else _FOR_EMULATION}"),
            ("-drive", f"file={str(self.disk.image).replace(',', ',,')},format=raw,if=virtio,cache=unsafe"),
            ("-device", "virtio-rng-pci"),
            ("-netdev", f"tap,id=lan,ifname={link},script=no,downscript=no"),
            ("-device", f"virtio-net-pci,netdev=lan,mac={self.spec.mac},romfile="),
        ]
        self._launch([QEMU, "-nodefaults", *(str(word) for option in options for word in option)])

    def _seed(self) -> None:
        if self.disk.image.exists():
            return
        with self.disk.copy_of_base():
            self._write_identity()
            settings = _NETWORK.format(address=f"{self.address}/{self.subnet.prefixlen}", gateway=self.subnet[1])
            settings += (
                f"Address={network.address6(str(self.address))}/64\nGateway={network.GATEWAY6}\nIPv6AcceptRA=no\n"
            )
            self._write("etc/systemd/network/10-lab.network", settings)
