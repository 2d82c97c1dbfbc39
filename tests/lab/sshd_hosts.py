"""Hosts that are only a real sshd with default limits, on a lab's bridge: light enough to start hundreds of them.

Each has its own namespaces, and its own files in an overlay on the lab's base image. systemctl is a stand-in. Nothing
of a host outlives the process that started it.
"""

from __future__ import annotations

import os
import subprocess
import uuid
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from scaler.lab import network, record
from scaler.lab.keys import ensure_key
from scaler.lab.layout import place
from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.lab.layout import Lab, LabHost

_NETWORK = """
ip link set lo up
ip link add host0 address "$MAC" type veth peer name "$LINK" netns "$OUTSIDE"
nsenter --target "$OUTSIDE" --net ip link set "$LINK" master "$BRIDGE" up
ip address add "$ADDRESS" dev host0
ip link set host0 up
exec unshare --mount --uts --pid --fork --kill-child sh -ec "$0"
"""
_BOOT = """
mount -t overlay overlay -o "lowerdir=$BASE,upperdir=files,workdir=work" root
mount -t proc proc root/proc
mount -t sysfs -o ro sysfs root/sys
mount -t tmpfs tmpfs root/sys/fs/cgroup
[ ! -e /sys/fs/cgroup/cgroup.controllers ] || cp /sys/fs/cgroup/cgroup.controllers root/sys/fs/cgroup
echo "$NAME" > /proc/sys/kernel/hostname
mkdir -p root/run/sshd root/run/systemd/system
exec chroot root /usr/sbin/sshd -D -e
"""
# It keeps which units are active and enabled, and of their programs it runs only the kubelet.
_SYSTEMCTL = r"""#!/bin/sh
verb=$1; shift
[ "$verb" != --version ] || echo "systemd 252"
for unit; do
  case $unit in *.service) ;; *) continue ;; esac
  state=/run/systemd/$unit
  case $verb in
    enable) : > "$state.enabled" ;;
    start | restart)
      [ "$unit" != kubelet.service ] || $(sed -n 's/^ExecStart=\([^ ]*\).*/\1/p' "/etc/systemd/system/$unit") || exit
      : > "$state.active" ;;
    show)
      [ -e "$state.active" ] && echo ActiveState=active || echo ActiveState=inactive
      [ -e "$state.enabled" ] && echo UnitFileState=enabled || echo UnitFileState=disabled
      echo ;;
  esac
done
"""


@dataclass(frozen=True)
class SshdHost:
    """A host; ``files`` has what was written there, ``log`` is that of its sshd."""

    spec: LabHost
    directory: Path

    @property
    def files(self) -> Path:
        return self.directory / "files"

    @property
    def log(self) -> Path:
        return self.directory / "sshd.log"

    @property
    def known_hosts_line(self) -> str:
        return f"{self.spec.address} {ensure_key(self.files / 'etc/ssh/ssh_host_ed25519_key', self.spec.name)}\n"

    def listens(self) -> bool:
        return f"Server listening on {self.spec.address}" in self.log.read_text()


@contextmanager
def behind_a_jump_host(lab: Lab, directory: Path, names: Sequence[str]) -> Iterator[list[SshdHost]]:
    """Yield a jump host, and the hosts ``names``, which accept the lab's key only through it."""
    known = record.load(lab)
    assert known
    hosts = [
        SshdHost(place(name, known.subnet, taken), directory / name)
        for taken, name in enumerate(["jump", *names], len(known.hosts))
    ]
    processes = []
    try:
        for host in hosts:
            _write_files(host, lab, "*" if host is hosts[0] else str(hosts[0].spec.address))
            processes.append(_start(host, lab, known))
        for host, process in zip(hosts, processes, strict=True):
            wait_until(lambda: host.listens() or process.poll() is not None, f"{host.log}", timeout=300)  # noqa: B023
            assert host.listens(), host.log.read_text()
        yield hosts
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()
        wait_until(lambda: not any(network.exists(lab.link(host.spec)) for host in hosts), "hosts end", timeout=120)


def _write_files(host: SshdHost, lab: Lab, client: str) -> None:
    sshd = f"HostKey /etc/ssh/ssh_host_ed25519_key\nListenAddress {host.spec.address}\nAllowUsers root@{client}\n"
    files = {
        "etc/machine-id": f"{uuid.uuid4().hex}\n",
        "etc/hosts": f"127.0.0.1 localhost\n{host.spec.address} {host.spec.name}\n",
        # In place of the lab's file, which raises MaxStartups and MaxSessions.
        "etc/ssh/sshd_config.d/scaler-lab.conf": sshd,
        "root/.ssh/authorized_keys": f"{ensure_key(lab.client_key, lab.name)}\n",
        "usr/bin/systemctl": _SYSTEMCTL,
    }
    for name, text in files.items():
        (host.files / name).parent.mkdir(parents=True, exist_ok=True)
        (host.files / name).write_text(text)
    (host.files / "usr/bin/systemctl").chmod(0o755)
    ensure_key(host.files / "etc/ssh/ssh_host_ed25519_key", host.spec.name)
    for name in ("root", "work"):
        (host.directory / name).mkdir()


def _start(host: SshdHost, lab: Lab, known: record.LabRecord) -> subprocess.Popen[bytes]:
    settings = {
        "PATH": os.environ["PATH"],
        "NAME": host.spec.name,
        "MAC": host.spec.mac,
        "ADDRESS": f"{host.spec.address}/{known.subnet.prefixlen}",
        "LINK": lab.link(host.spec),
        "BRIDGE": lab.bridge,
        "BASE": str(known.base),
        "OUTSIDE": str(os.getpid()),
    }
    argv = ["setpriv", "--pdeathsig=KILL", "unshare", "--net", "sh", "-ec", _NETWORK, _BOOT]
    with host.log.open("wb") as log:
        return subprocess.Popen(
            argv, cwd=host.directory, env=settings, stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )
