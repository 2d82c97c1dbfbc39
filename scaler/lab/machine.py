"""What the lab's containers and virtual machines share: identity, cgroups, network link and power control."""

from __future__ import annotations

import os
import shutil
import socket
import uuid
from abc import ABC, abstractmethod
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from scaler.errors import LabError
from scaler.lab import cgroups, network
from scaler.lab.base import FAKETIME, USERS
from scaler.lab.keys import ensure_key
from scaler.lab.tools import do, wait_until

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from ipaddress import IPv4Address, IPv4Network
    from pathlib import Path

    from scaler.clients.local.process import Completed
    from scaler.lab.disk import Disk
    from scaler.lab.layout import Lab, LabHost

# Enters the host's cgroups, detaches from the caller, then runs the host, again after each reboot (exit status 133).
# A reboot removes the cgroups that the host has made: the kubelet's start waits 6 s for each one of a former container.
_RUNNER = """\
set -e
log=$1 entries=$2; shift 2
for entry in $entries; do echo $$ > "$entry"; done
exec < /dev/null > "$log" 2>&1
set +e
while "$@"; [ $? -eq 133 ]; do
    for entry in $entries; do find "${entry%/*}" -mindepth 1 -type d -delete; done
done
"""


@dataclass(frozen=True)
class LabMachine(ABC):
    """A host of a lab. Each method can be repeated, and returns when its effect is complete."""

    boot_seconds: ClassVar[float] = 60
    banner_seconds: ClassVar[float] = 0.5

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

    def _switched_off_error(self) -> LabError:
        return LabError(f"{self.name} is switched off", hint=f"scaler lab do on {self.name} --name {self.lab.name}")

    @property
    def ssh_command(self) -> list[str]:
        """Return the command that logs in to the host as root."""
        options = ["-o", f"UserKnownHostsFile={self.lab.known_hosts}", "-o", "StrictHostKeyChecking=yes"]
        return ["ssh", "-i", str(self.lab.client_key), *options, f"root@{self.ssh_address}"]

    def answers(self, *, timeout: float = 0) -> bool:
        """Return whether the host's sshd answers with its banner."""
        try:
            with socket.create_connection(
                (str(self.ssh_address), 22), timeout=timeout or self.banner_seconds
            ) as connection:
                return connection.recv(4) == b"SSH-"
        except OSError:
            return False

    def power_on(self, *, timeout: float = 0) -> None:
        """Power the host on unless it is running, and return when its sshd answers."""
        if not self.running:
            self._start()

        def up() -> bool:
            if not self.running:
                raise LabError(f"{self.name} did not start: {self._end_of_console()}", hint=f"see {self.console}")
            return self.answers()

        what = f"{self.name} answers on {self.ssh_address}"
        wait_until(up, what, timeout=timeout or self.boot_seconds, hint=f"see its console: {self.console}")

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

    def set_clock(self, offset_seconds: int) -> None:
        """Shift the clock of new logins and of sudo; 0 removes the shift. Daemons keep this machine's time."""
        # Set this in the environment of sessions, not in ld.so.preload: sshd's sandbox would kill a process with this
        # library.
        lines = (f"LD_PRELOAD={FAKETIME}", f"FAKETIME={offset_seconds:+d}", "FAKETIME_DONT_FAKE_MONOTONIC=1")
        self._write_environment("".join(f"{line}\n" for line in lines) if offset_seconds else "")

    @property
    @abstractmethod
    def leader(self) -> int | None:
        """Return the PID on this machine of the host's main process, or None if there is none."""

    @abstractmethod
    def stop(self) -> None:
        """Shut the host down cleanly."""

    @abstractmethod
    def kill(self) -> None:
        """Switch the host off at once, like a power failure."""

    @abstractmethod
    def reboot(self) -> None:
        """Reboot the host cleanly, and return when its sshd answers again."""

    @abstractmethod
    def fill(self, *, leave_bytes: int = 0) -> None:
        """Fill the host's disk."""

    @abstractmethod
    def unfill(self) -> None:
        """Free the space that ``fill`` allocated."""

    @abstractmethod
    def exec(self, argv: Sequence[str], *, stdin: str = "", timeout: float = 60, check: bool = True) -> Completed:
        """Run a program in the host as root."""

    @abstractmethod
    def _start(self) -> None:
        """Start the host's processes."""

    @abstractmethod
    def _seed(self) -> None:
        """Create the disk with the host's identity, unless it exists."""

    @abstractmethod
    def _write_environment(self, text: str) -> None:
        """Replace the host's /etc/environment."""

    @property
    def _cgroup(self) -> str:
        return self.lab.host_cgroup(self.name)

    @property
    def _machine_id(self) -> str:
        path = self.directory / "identity" / "machine-id"
        if not path.exists():
            path.write_text(f"{uuid.uuid4().hex}\n")
        return path.read_text().strip()

    @property
    def _product_uuid(self) -> uuid.UUID:
        return uuid.uuid5(uuid.NAMESPACE_OID, self._machine_id)

    def _launch(self, argv: Sequence[str], env: Mapping[str, str] | None = None) -> None:
        """Run ``argv`` in the host's cgroups, detached, with its output in the console log."""
        entries = " ".join(str(entry) for entry in cgroups.make(self._cgroup))
        runner = ["setsid", "--fork", "sh", "-c", _RUNNER, f"scaler-lab-{self.name}", str(self.console), entries]
        if error := do([*runner, *argv], env=env).err.strip():
            raise LabError(f"{self.name} could not enter its cgroups: {error}")

    def _write_identity(self) -> None:
        """Write the host's name, machine ID and SSH keys to its mounted disk."""
        identity, own_key = self.directory / "identity", self.public_key
        self._write("etc/machine-id", f"{self._machine_id}\n")
        self._write("etc/hostname", f"{self.name}\n")
        self._write("etc/hosts", f"127.0.0.1 localhost\n{self.address} {self.name}\n")
        self._write("etc/ssh/ssh_host_ed25519_key", (identity / "ssh_host_ed25519_key").read_text(), mode=0o600)
        self._write("etc/ssh/ssh_host_ed25519_key.pub", f"{own_key}\n")
        client = ensure_key(self.lab.client_key, f"lab {self.lab.name}")
        for home, owner in {"root": 0, **{f"home/{user}": uid for user, uid in USERS.items()}}.items():
            self._write(f"{home}/.ssh/authorized_keys", f"{client}\n", mode=0o600)
            for path in (self.disk.root / home / ".ssh", self.disk.root / home / ".ssh" / "authorized_keys"):
                os.chown(path, owner, owner)

    def _write(self, name: str, text: str, *, mode: int = 0o644) -> None:
        path = self.disk.root / name.removeprefix("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.write_text(text)
        path.chmod(mode)

    def _end_of_console(self) -> str:
        lines = self.console.read_text(errors="replace").split("\n") if self.console.exists() else []
        return " / ".join(line.strip() for line in lines[-6:] if line.strip()) or "no output"


def _port_rule(port: int) -> list[str]:
    return ["INPUT", "-p", "tcp", "--dport", str(port), "-m", "comment", "--comment", "scaler lab", "-j", "DROP"]
