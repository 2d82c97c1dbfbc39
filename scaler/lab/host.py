"""A lab host: a complete systemd in a container, with its own disk, network link, clock and power control."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import uuid
from dataclasses import dataclass
from ipaddress import IPv4Interface
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import LabError
from scaler.lab import cgroups, network
from scaler.lab.base import FAKETIME, HOST_SETTINGS, PRODUCT_UUID, USERS
from scaler.lab.disk import REAL, Disk
from scaler.lab.keys import ensure_key
from scaler.lab.tools import do, wait_until, within

if TYPE_CHECKING:
    from collections.abc import Sequence
    from ipaddress import IPv4Address, IPv4Network

    from scaler.gateways.local.process import Completed
    from scaler.lab.layout import Lab, LabHost

_NSPAWN_RUNTIME = Path("/run/systemd/nspawn")
# The signals to process 1 for "power off" and "reboot", as defined by systemd.
_POWER_OFF = signal.SIGRTMIN + 4
_REBOOT = signal.SIGRTMIN + 5
# Enters the host's cgroups, detaches from the caller, then runs the host, again after each reboot (exit status 133).
_RUNNER = """\
set -e
log=$1 entries=$2; shift 2
for entry in $entries; do echo $$ > "$entry"; done
exec < /dev/null > "$log" 2>&1
set +e
while "$@"; [ $? -eq 133 ]; do :; done
"""
_SSH_NETWORK = """\
[Service]
ExecStart=sysctl -qw net.ipv4.conf.all.arp_ignore=1
ExecStart=ip link add name ssh0 link host0 address {mac} type macvlan mode bridge
ExecStart=ip address add {own} dev ssh0
ExecStart=ip link set ssh0 up
ExecStart=ip route replace default via {gateway}
"""
# Where a host sees the installation of another Python.
_PYTHON = "/usr/lib/scaler-lab-python"
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class NspawnHost:
    """A host of a lab. Each method can be repeated, and returns when its effect is complete."""

    lab: Lab
    spec: LabHost
    subnet: IPv4Network
    disk: Disk

    @property
    def name(self) -> str:
        """Return the host name."""
        return self.spec.name

    @property
    def address(self) -> IPv4Address:
        """Return the address on the lab's bridge."""
        return self.spec.address

    @property
    def ssh_address(self) -> IPv4Address:
        """Return the address at which sshd listens."""
        return self.spec.ssh_address or self.spec.address

    @property
    def directory(self) -> Path:
        """Return the directory with all files of the host on this machine."""
        return self.lab.host_dir(self.name)

    @property
    def console(self) -> Path:
        """Return the path of the console log since the last power-on."""
        return self.directory / "console.log"

    @property
    def public_key(self) -> str:
        """Return the public SSH host key. The first call creates the key; ``reset`` keeps it."""
        return ensure_key(self.directory / "identity" / "ssh_host_ed25519_key", self.name)

    @property
    def running(self) -> bool:
        """Return whether any process of the host is running."""
        return bool(cgroups.members(self._cgroup))

    @property
    def leader(self) -> int | None:
        """Return the PID on this machine of the host's process 1, or None if there is none."""
        depth = len(_pids(os.getpid())) + 1
        # A pod has its own PID namespace too, one level deeper.
        inside = {pid: _pids(pid) for pid in cgroups.members(self._cgroup)}
        return next((pid for pid, numbers in inside.items() if len(numbers) == depth and numbers[-1] == "1"), None)

    def answers(self, *, timeout: float = 0.5) -> bool:
        """Return whether the host's sshd answers with its banner."""
        try:
            with socket.create_connection((str(self.ssh_address), 22), timeout=timeout) as connection:
                return connection.recv(4) == b"SSH-"
        except OSError:
            return False

    def power_on(self, *, timeout: float = 60) -> None:
        """Power the host on unless it is running, and return when its sshd answers."""
        if not self.running:
            self._start()

        def up() -> bool:
            if not self.running:
                raise LabError(f"{self.name} did not start: {self._end_of_console()}", hint=f"see {self.console}")
            return self.answers()

        wait_until(up, f"{self.name} answers on {self.ssh_address} (console: {self.console})", timeout=timeout)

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
            lambda: not network.exists(self.lab.link(self.spec)), f"{self.name} lets go of its cable", timeout=10
        )
        self._tidy()

    def reboot(self, *, timeout: float = 120) -> None:
        """Reboot the host cleanly, and return when its sshd answers again."""
        before = self.leader
        if before is None:
            self.power_on()
            return
        cgroups.send(self._cgroup, before, _REBOOT)
        wait_until(lambda: self.leader not in {None, before}, f"{self.name} comes back", timeout=timeout)
        self.power_on(timeout=timeout)

    def reset(self) -> None:
        """Reset the host to a new installation, powered off. It keeps its name, address, machine ID and host key."""
        self.kill()
        self.disk.wipe()
        self._seed()

    def destroy(self) -> None:
        """Remove everything of the host from this machine."""
        self.kill()
        self.disk.detach()
        if self.directory.exists():
            shutil.rmtree(self.directory)

    def cut(self) -> None:
        """Disconnect the host from the network; it keeps running. The next power-on connects it again."""
        network.set_link(self.lab.link(self.spec), up=False)

    def mend(self) -> None:
        """Connect the host to the network again."""
        network.set_link(self.lab.link(self.spec), up=True)

    def cut_port(self, port: int) -> None:
        """Drop incoming packets for a TCP port, like a firewall between the hosts."""
        self.mend_port(port)
        self.exec(["iptables", "-w", "-I", *_port_rule(port)])

    def mend_port(self, port: int) -> None:
        """Remove the firewall rule of ``cut_port``."""
        while self.exec(["iptables", "-w", "-C", *_port_rule(port)], check=False).status == 0:
            self.exec(["iptables", "-w", "-D", *_port_rule(port)])

    def fill(self, *, leave_bytes: int = 0) -> None:
        """Fill the host's disk, which /, /var/lib/etcd, /var/lib/kubelet and /var/lib/containerd share."""
        self._seed()
        self.disk.unfill()
        self.disk.fill(leave_bytes)

    def unfill(self) -> None:
        """Free the space that ``fill`` allocated."""
        self._seed()
        self.disk.unfill()

    def set_clock(self, offset_seconds: int) -> None:
        """Shift the clock of new logins and of sudo; 0 removes the shift. Daemons keep this machine's time."""
        # Set this in the environment of sessions, not in ld.so.preload: sshd's sandbox would kill a process with this
        # library.
        lines = (f"LD_PRELOAD={FAKETIME}", f"FAKETIME={offset_seconds:+d}", "FAKETIME_DONT_FAKE_MONOTONIC=1")
        self._seed()
        self._write("etc/environment", "".join(f"{line}\n" for line in lines) if offset_seconds else "")

    def exec(self, argv: Sequence[str], *, stdin: str = "", timeout: float = 60, check: bool = True) -> Completed:
        """Run a program in the host as root, without the network.

        Use it only for setup: real hosts have no such access.
        """
        leader = self.leader
        if leader is None:
            raise LabError(f"{self.name} is switched off", hint="switch it on first")
        enter = ["nsenter", f"--target={leader}", "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd"]
        inside = ["env", "-i", f"PATH={_PATH}", "HOME=/root", "LANG=C.UTF-8", *argv]
        return do([*enter, "--", *inside], stdin=stdin, timeout=timeout, check=check)

    @property
    def _cgroup(self) -> str:
        return self.lab.host_cgroup(self.name)

    def _start(self) -> None:
        self._seed()
        self._tidy()
        # One directory for all hosts of the lab, like network storage.
        shared = self.lab.root / "shared"
        shared.mkdir(exist_ok=True)
        entries = " ".join(str(entry) for entry in cgroups.make(self._cgroup))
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
        runner = ["setsid", "--fork", "sh", "-c", _RUNNER, f"scaler-lab-{self.name}", str(self.console), entries]
        if error := do([*runner, *nspawn], env=env).err.strip():
            raise LabError(f"{self.name} could not enter its cgroups: {error}")

    def _seed(self) -> None:
        """Mount the disk. If it is new, write the host's identity to it."""
        if not self.disk.ensure():
            return
        identity = self.directory / "identity"
        own_key = self.public_key
        numbers = identity / "machine-id"
        if not numbers.exists():
            numbers.write_text(f"{uuid.uuid4().hex}\n")
        machine_id = numbers.read_text().strip()
        settings = {
            "ADDRESS": f"{self.address}/{self.subnet.prefixlen}",
            "MAC": self.spec.mac,
            "GATEWAY": self.subnet[1],
        }
        self._write(HOST_SETTINGS, "".join(f"{key}={value}\n" for key, value in settings.items()))
        self._write(PRODUCT_UUID, f"{uuid.uuid5(uuid.NAMESPACE_OID, machine_id)}\n")
        self._write("etc/machine-id", f"{machine_id}\n")
        self._write("etc/hostname", f"{self.name}\n")
        self._write("etc/hosts", f"127.0.0.1 localhost\n{self.address} {self.name}\n")
        self._write("etc/ssh/ssh_host_ed25519_key", (identity / "ssh_host_ed25519_key").read_text(), mode=0o600)
        self._write("etc/ssh/ssh_host_ed25519_key.pub", f"{own_key}\n")
        client = ensure_key(self.lab.client_key, f"lab {self.lab.name}")
        for home, owner in {"root": 0, **{f"home/{user}": uid for user, uid in USERS.items()}}.items():
            self._write(f"{home}/.ssh/authorized_keys", f"{client}\n", mode=0o600)
            for path in (self.disk.root / home / ".ssh", self.disk.root / home / ".ssh" / "authorized_keys"):
                os.chown(path, owner, owner)
        if self.spec.ssh_address:
            self._add_ssh_network(self.spec.ssh_address)
        if self.spec.python:
            self._replace_python(self.spec.python)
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

    def _write(self, name: str, text: str, *, mode: int = 0o644) -> None:
        path = self.disk.root / name.removeprefix("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.write_text(text)
        path.chmod(mode)

    def _tidy(self) -> None:
        """Remove the files that systemd-nspawn leaves if it is killed."""
        shutil.rmtree(_NSPAWN_RUNTIME / "propagate" / self.lab.machine(self.spec), ignore_errors=True)
        shutil.rmtree(_NSPAWN_RUNTIME / "unix-export" / self.lab.machine(self.spec), ignore_errors=True)
        if os.path.ismount(self.disk.root):
            root = self.disk.root.stat()
            (_NSPAWN_RUNTIME / "locks" / f"inode-{root.st_dev}:{root.st_ino}").unlink(missing_ok=True)

    def _end_of_console(self) -> str:
        lines = self.console.read_text(errors="replace").split("\n") if self.console.exists() else []
        return " / ".join(line.strip() for line in lines[-6:] if line.strip()) or "no output"


def _pids(pid: int) -> list[str]:
    """Return the PID of a process in each PID namespace, this machine's first."""
    try:
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    except OSError:
        return []
    return next((line.split()[1:] for line in lines if line.startswith("NSpid:")), [])


def _port_rule(port: int) -> list[str]:
    return ["INPUT", "-p", "tcp", "--dport", str(port), "-m", "comment", "--comment", "scaler lab", "-j", "DROP"]
