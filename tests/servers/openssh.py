"""OpenSSH's real sshd on loopback, with one process for each connection. It reads nothing of ~/.ssh."""

from __future__ import annotations

import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from filelock import FileLock

from scaler.clients.local.process import ProcessError, run
from scaler.model.inventory import Connection, Host

if TYPE_CHECKING:
    from collections.abc import Iterator

_UNPACKED = Path.home() / ".cache/scaler/tests/openssh-server"
# Newer versions of sshd are several programs.
_HELPERS = {"SshdSessionPath": "sshd-session", "SshdAuthPath": "sshd-auth"}


def new_key(path: Path, passphrase: str = "") -> str:
    """Write a private key and its .pub, and return the public key."""
    if not shutil.which("ssh-keygen"):
        pytest.skip("needs OpenSSH's client")
    run(["ssh-keygen", "-q", "-t", "ed25519", "-N", passphrase, "-C", "", "-f", str(path)])
    return Path(f"{path}.pub").read_text().strip()


def with_home(home: Path) -> dict[str, str]:
    """Return the environment in which root has ``home``, also for OpenSSH, and in which the user sshd exists."""
    if os.getuid() != 0 or not shutil.which("apt-get"):
        pytest.skip("sshd needs root and apt-get")
    _UNPACKED.parent.mkdir(parents=True, exist_ok=True)
    with FileLock(f"{_UNPACKED}.lock"):
        if not _UNPACKED.exists():
            unpack(_UNPACKED, ["openssh-server", "libnss-wrapper"])
    (home / "passwd").write_text(f"root:x:0:0::{home}:/bin/sh\nsshd:x:65534:65534::/run/sshd:/bin/false\n")
    wrapper = next(_UNPACKED.glob("usr/lib/*/libnss_wrapper.so"))
    return {
        "HOME": str(home),
        "LD_PRELOAD": str(wrapper),
        "NSS_WRAPPER_PASSWD": f"{home}/passwd",
        "NSS_WRAPPER_GROUP": "/etc/group",
    }


def _sshd_command(home: Path) -> list[str]:
    environment = [f"{name}={value}" for name, value in with_home(home).items()]
    Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)
    libraries = ":".join(map(str, _UNPACKED.glob("usr/lib/*-linux-*")))
    command = ["env", *environment, f"LD_LIBRARY_PATH={libraries}", f"{_UNPACKED}/usr/sbin/sshd"]
    for option, name in _HELPERS.items():
        command += [f"-o{option}={path}" for path in _UNPACKED.glob(f"usr/lib/openssh/{name}")]
    return command


def unpack(target: Path, packages: list[str]) -> None:
    """Only unpack the packages: installing them would start a server."""
    with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
        try:
            _download(Path(scratch), packages)
        except ProcessError:
            run(["apt-get", "update", "-qq"], timeout=300)
            _download(Path(scratch), packages)
        for package in Path(scratch).glob("*.deb"):
            run(["dpkg-deb", "--extract", str(package), f"{scratch}/root"])
        Path(scratch, "root").rename(target)


def _download(directory: Path, packages: list[str]) -> None:
    """Download the packages, and the libraries that this machine lacks for them: those depend on its release."""
    simulation = run(["apt-get", "install", "--simulate", "--no-install-recommends", *packages]).out
    libraries = re.findall(r"(?m)^Inst (lib\S+) \(", simulation)
    run(["apt-get", "download", *packages, *libraries], cwd=directory, timeout=300)


class OpenSshd:
    """A server that accepts root with ``key_file``. Its commands have its name in $SERVER."""

    def __init__(self, directory: Path, listener: socket.socket, settings: tuple[str, ...]) -> None:
        directory.mkdir()
        self.name = directory.name
        self.address, self.port = listener.getsockname()
        self.endpoint = f"{self.address}:{self.port}"
        self.key_file = directory / "key"
        self.authorized_keys = directory / "authorized_keys"
        self.authorized_keys.write_text(f"{new_key(self.key_file)}\n")
        self.host_key = new_key(directory / "host_key")
        self.known_hosts_line = f"[{self.address}]:{self.port} {self.host_key}\n"
        self.log = directory / "log"
        self.log.touch()
        lines = [
            *settings,
            f"HostKey {directory}/host_key",
            f"AuthorizedKeysFile {self.authorized_keys}",
            f"SetEnv SERVER={self.name}",
            "StrictModes no",
            "PermitUserRC no",
            "AuthenticationMethods publickey",
            # The default takes many times the processor time.
            "KexAlgorithms curve25519-sha256,curve25519-sha256@libssh.org",
        ]
        (directory / "config").write_text("\n".join([*lines, ""]))
        self._command = [*_sshd_command(directory), "-i", "-f", str(directory / "config"), "-E", str(self.log)]
        self._listener = listener
        self._processes: list[subprocess.Popen[bytes]] = []
        self._accepting = threading.Thread(target=self._accept, daemon=True)
        self._accepting.start()

    @property
    def logins(self) -> int:
        return self.log.read_text().count("Accepted publickey")

    @property
    def connections(self) -> int:
        """How many connections are open. Ended processes are not reaped, since ``cut`` signals their IDs."""
        ended = os.WEXITED | os.WNOHANG | os.WNOWAIT
        return sum(os.waitid(os.P_PID, process.pid, ended) is None for process in self._processes)

    def host(self, jump: OpenSshd | None = None) -> Host:
        """Return the server as a host; ``jump`` then accepts the host's key too."""
        if jump:
            with jump.authorized_keys.open("a") as file:
                file.write(self.authorized_keys.read_text())
        connection = Connection(
            address=self.address, port=self.port, key=self.key_file, jump=jump.endpoint if jump else None
        )
        return Host(name=self.name, connection=connection)

    def block(self, *lines: str, alias: str = "") -> str:
        """Return the server's part of an SSH configuration; ``lines`` come first, and so they win."""
        own = [f"HostName {self.address}", f"Port {self.port}", f"IdentityFile {self.key_file}", "IdentityAgent none"]
        return "\n".join([f"Host {alias or self.name}", *lines, *own, ""])

    def blackhole(self) -> None:
        """Let the present connections stay open and silent; new ones work."""
        for process in self._processes:
            os.killpg(process.pid, signal.SIGSTOP)

    def cut(self) -> None:
        """Close the present connections; new ones work."""
        for process in list(self._processes):
            self._processes.remove(process)
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def stop(self) -> None:
        """Close all connections, and refuse new ones."""
        with suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._accepting.join()
        self.cut()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                with self._listener.accept()[0] as client:
                    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    descriptor = client.fileno()
                    process = subprocess.Popen(
                        self._command, stdin=descriptor, stdout=descriptor, start_new_session=True
                    )
                    self._processes.append(process)


@contextmanager
def openssh(directory: Path, name: str, *settings: str, address: str = "127.0.0.1") -> Iterator[OpenSshd]:
    """Yield a server with ``settings`` in its sshd_config; its key is added to known_hosts in ``directory``."""
    with socket.create_server((address, 0)) as listener:
        server = OpenSshd(directory / name, listener, settings)
        with (directory / "known_hosts").open("a") as file:
            file.write(server.known_hosts_line)
        try:
            yield server
        finally:
            server.stop()
