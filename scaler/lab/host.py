"""A lab host: a complete systemd in a container, with its own disk, network link, clock and power control."""

from __future__ import annotations

import os
import shutil
import signal
from dataclasses import dataclass
from ipaddress import IPv4Interface
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.lab import cgroups, kinds, network
from scaler.lab.base import HOST_SETTINGS, PRODUCT_UUID
from scaler.lab.disk import REAL
from scaler.lab.machine import LabMachine
from scaler.lab.tools import do, wait_until, within

if TYPE_CHECKING:
    from collections.abc import Sequence
    from ipaddress import IPv4Address

    from scaler.clients.local.process import Completed

_NSPAWN_RUNTIME = Path("/run/systemd/nspawn")
# The signals to process 1 for "power off" and "reboot", as defined by systemd.
_POWER_OFF = signal.SIGRTMIN + 4
_REBOOT = signal.SIGRTMIN + 5
_SSH_NETWORK = """\
[Service]
ExecStart=sysctl -qw net.ipv4.conf.all.arp_ignore=1
ExecStart=ip link add name ssh0 link host0 address {mac} type macvlan mode bridge
ExecStart=ip address add {own} dev ssh0
ExecStart=ip link set ssh0 up
ExecStart=ip route replace default via {gateway}
"""
# A kernel without IPv6 can still run every other cluster.
_IPV6 = """\
[Service]
ExecStart=-ip address add {own}/64 dev host0 nodad
ExecStart=-ip route add default via {gateway}
"""
# Where a host sees the installation of another Python.
_PYTHON = "/usr/lib/scaler-lab-python"
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class NspawnHost(LabMachine):
    """A host that is a container of systemd-nspawn."""

    @property
    def leader(self) -> int | None:
        """Return the PID on this machine of the host's process 1, or None if there is none."""
        depth = len(_pids(os.getpid())) + 1
        # A pod has its own PID namespace too, one level deeper.
        inside = {pid: _pids(pid) for pid in cgroups.members(self._cgroup)}
        return next((pid for pid, numbers in inside.items() if len(numbers) == depth and numbers[-1] == "1"), None)

    def stop(self, *, timeout: float = 120) -> None:
        """Shut the host down cleanly: units are stopped, disks are written."""
        if leader := self.leader:
            cgroups.send(self._cgroup, leader, _POWER_OFF)
            wait_until(lambda: not self.running, f"{self.name} powers off", timeout=timeout)
        self.kill()

    def kill(self) -> None:
        """Kill all processes of the host at once, like a power failure."""
        if leader := self.leader:
            cgroups.send(self._cgroup, leader, signal.SIGKILL)
            # All processes inside end with process 1. systemd-nspawn then has 5 s to clean up.
            within(5, lambda: not self.running)
        cgroups.kill(self._cgroup)
        cgroups.remove(self._cgroup)
        wait_until(
            lambda: not network.exists(self.lab.link(self.spec)),
            f"the network link of {self.name} is removed",
            timeout=10,
        )
        self._tidy()

    def reboot(self, *, timeout: float = 120) -> None:
        """Reboot the host cleanly, and return when its sshd answers again."""
        before = self.leader
        if before is None:
            self.power_on()
            return
        cgroups.send(self._cgroup, before, _REBOOT)
        wait_until(lambda: self.leader not in {None, before}, f"{self.name} has rebooted", timeout=timeout)
        self.power_on(timeout=timeout)

    def fill(self, *, leave_bytes: int = 0) -> None:
        """Fill the host's disk, which /, /var/lib/etcd, /var/lib/kubelet and /var/lib/containerd share."""
        self._seed()
        self.disk.unfill()
        self.disk.fill(leave_bytes)

    def unfill(self) -> None:
        """Free the space that ``fill`` allocated."""
        self._seed()
        self.disk.unfill()

    def _write_environment(self, text: str) -> None:
        self._seed()
        self._write("etc/environment", text)

    def exec(self, argv: Sequence[str], *, stdin: str = "", timeout: float = 60, check: bool = True) -> Completed:
        """Run a program in the host as root, without the network.

        Use it only for setup: real hosts have no such access.
        """
        leader = self.leader
        if leader is None:
            raise self._switched_off_error()
        enter = ["nsenter", f"--target={leader}", "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd"]
        inside = ["env", "-i", f"PATH={_PATH}", "HOME=/root", "LANG=C.UTF-8", *argv]
        return do([*enter, "--", *inside], stdin=stdin, timeout=timeout, check=check)

    def _start(self) -> None:
        self._seed()
        self._tidy()
        # One directory for all hosts of the lab, like network storage.
        shared = self.lab.root / "shared"
        shared.mkdir(exist_ok=True)
        nspawn = [
            "systemd-nspawn",
            "--register=no",
            "--keep-unit",
            f"--network-bridge={self.lab.bridge}",
            "--capability=all",
            "--link-journal=no",
            "--resolv-conf=off",
            "--timezone=off",
            f"--machine={self.lab.machine(self.spec)}",
            f"--hostname={self.name}",
            f"--directory={self.disk.root}",
            "--bind=/dev/kmsg",
            *([f"--bind-ro={self.spec.python.parents[1]}:{_PYTHON}"] if self.spec.python else []),
            f"--bind={shared}:/srv/shared",
            *(f"--bind={self.disk.mount / name}:{target}" for name, target in REAL.items()),
            # systemd 257 and newer boot on cgroup v1 only with this variable.
            "--setenv=SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1",
            "--boot",
        ]
        env = {
            "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": str(int(cgroups.unified())),
            "SYSTEMD_NSPAWN_API_VFS_WRITABLE": "1",
            "SYSTEMD_SECCOMP": "0",
        }
        self._launch(nspawn, env)

    def _seed(self) -> None:
        """Mount the disk. If it is new, write the host's identity to it."""
        if not self.disk.ensure():
            return
        self._write_identity()
        settings = {
            "ADDRESS": f"{self.address}/{self.subnet.prefixlen}",
            "MAC": self.spec.mac,
            "GATEWAY": self.subnet[1],
        }
        self._write(HOST_SETTINGS, "".join(f"{key}={value}\n" for key, value in settings.items()))
        self._write(PRODUCT_UUID, f"{self._product_uuid}\n")
        ipv6 = _IPV6.format(own=network.address6(str(self.address)), gateway=network.GATEWAY6)
        self._write("etc/systemd/system/scaler-lab-early.service.d/ipv6.conf", ipv6)
        if self.spec.ssh_address:
            self._add_ssh_network(self.spec.ssh_address)
        if self.spec.python:
            self._replace_python(self.spec.python)
        if self.spec.kind:
            for name, text in kinds.host_files(self.spec, self.subnet).items():
                # NetworkManager ignores a connection that other users can read.
                self._write(name, text, mode=0o600 if name.endswith(".nmconnection") else 0o644)
        self.disk.seeded()

    def _add_ssh_network(self, address: IPv4Address) -> None:
        """Add a second interface. It has the default route, and sshd listens only there."""
        own = IPv4Interface(f"{address}/{self.subnet.prefixlen}")
        unit = _SSH_NETWORK.format(mac=self.spec.mac.replace("02:5c", "02:5e", 1), own=own, gateway=own.network[1])
        self._write("etc/systemd/system/scaler-lab-early.service.d/ssh-network.conf", unit)
        self._write("etc/ssh/sshd_config.d/ssh-network.conf", f"ListenAddress {address}\n")

    def _replace_python(self, python: Path) -> None:
        """Make ``python`` the host's python3, as on a distribution that ships that release."""
        libraries = (python.parents[1] / "lib").glob("libpython3.*.so.*")
        links = {f"usr/lib/{library.name}": f"{_PYTHON}/lib/{library.name}" for library in libraries}
        for name, target in {"usr/bin/python3": f"{_PYTHON}/bin/{python.name}", **links}.items():
            (self.disk.root / name).unlink(missing_ok=True)
            (self.disk.root / name).symlink_to(target)

    def _tidy(self) -> None:
        """Remove the files that systemd-nspawn leaves if it is killed."""
        shutil.rmtree(_NSPAWN_RUNTIME / "propagate" / self.lab.machine(self.spec), ignore_errors=True)
        shutil.rmtree(_NSPAWN_RUNTIME / "unix-export" / self.lab.machine(self.spec), ignore_errors=True)
        if os.path.ismount(self.disk.root):
            root = self.disk.root.stat()
            (_NSPAWN_RUNTIME / "locks" / f"inode-{root.st_dev}:{root.st_ino}").unlink(missing_ok=True)


def _pids(pid: int) -> list[str]:
    """Return the PID of a process in each PID namespace, this machine's first."""
    try:
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    except OSError:
        return []
    return next((line.split()[1:] for line in lines if line.startswith("NSpid:")), [])
