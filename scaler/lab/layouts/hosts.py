"""Write the binaries, certificates and files of a layout to a host."""

from __future__ import annotations

import shlex
import shutil
from functools import partial
from typing import TYPE_CHECKING

from scaler.lab.disk import REAL
from scaler.lab.layouts.quirks import with_quirks
from scaler.lab.tools import do
from scaler.pki.certificates import CertificateSubject, Pair

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from pathlib import Path

    from scaler.lab.layouts.values import Build
    from scaler.lab.machine import LabMachine

# The disk of a virtual machine is not mounted here, so its files are collected in this directory and sent over SSH.
_OUTGOING = "outgoing"
# What guides have their readers do on a newly installed machine. Containers need none of it.
_PREPARE = """
apt-get update -qq && apt-get install -y -qq --no-install-recommends iptables ipset conntrack
swapoff --all && sed -i /swap/d /etc/fstab
printf '%s\\n' overlay br_netfilter ip_vs ip_vs_rr nf_conntrack > /etc/modules-load.d/k8s.conf
systemctl restart systemd-modules-load
"""


def place(
    build: Build, programs: Mapping[str, Path], issued: dict[tuple[str, CertificateSubject], Pair], host: LabMachine
) -> None:
    """Write binaries, certificates and files of one host."""
    layout = build.layout
    for each in layout.programs:
        for name in each.names if host in build.hosts_in(each.hosts) else ():
            program = _local(host, f"{each.to}/{name}")
            shutil.copyfile(programs[each.stand_in or name], program)
            program.chmod(0o755)
    _place_cas(build, host)
    filled = partial(build.filled, host=host)
    for wanted in layout.certificates:
        if host in build.hosts_in(wanted.hosts):
            name, sans = filled(wanted.name), filled(wanted.sans)
            subject = CertificateSubject(name, wanted.organization, *_split(sans.split()))
            pair = with_quirks(build.issue(wanted.ca, subject), build.cas[wanted.ca], wanted)
            # Installers copy one certificate to all hosts for which it has the same subject.
            pair = issued.setdefault((wanted.certificate, subject), pair)
            _write(host, filled(wanted.certificate), pair.certificate)
            _write(host, filled(wanted.key), pair.key, mode=0o600)
    for path, file in layout.files.items():
        if host in build.hosts_in(file.hosts):
            _write(host, path, filled(file.text).encode(), mode=0o600 if file.secret else 0o644)
    _prepare(build, host)


def _place_cas(build: Build, host: LabMachine) -> None:
    for name, ca in build.layout.cas.items():
        for certificate, key, hosts in ca.places:
            if host in build.hosts_in(hosts):
                _write(host, certificate, build.cas[name].certificate)
                _write(host, key, build.cas[name].key, mode=0o600)


def _prepare(build: Build, host: LabMachine) -> None:
    if host.spec.vm:
        _send(host)
        host.exec(["sh", "-ec", _PREPARE])
    if host in build.hosts_in("nodes"):
        host.exec(["sysctl", "--load=/etc/sysctl.d/95-k8s.conf"])
    for path, hosts in build.layout.private_directories.items():
        if host in build.hosts_in(hosts):
            host.exec(["install", "-d", "-m", "0700", path])


def _split(sans: Iterable[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the names and the addresses of ``sans``."""
    every = tuple(dict.fromkeys(sans))
    addresses = tuple(each for each in every if each.replace(".", "").isdigit())
    return tuple(each for each in every if each not in addresses), addresses


def share(host: LabMachine, file: Path) -> str:
    """Give a host a file of the lab's shared directory; return its path on the host."""
    path = f"/srv/shared/{file.name}"
    if host.spec.vm:
        shutil.copyfile(file, _local(host, path))
        _send(host)
    return path


def _send(host: LabMachine) -> None:
    pack = ["tar", "--create", f"--directory={host.directory / _OUTGOING}", "."]
    unpack = [*host.ssh_command, "tar --extract --directory=/ --no-overwrite-dir --keep-directory-symlink"]
    do(["bash", "-o", "pipefail", "-c", f"{shlex.join(pack)} | {shlex.join(unpack)}"], timeout=host.boot_seconds)
    shutil.rmtree(host.directory / _OUTGOING)


def _write(host: LabMachine, path: str, content: bytes, *, mode: int = 0o644) -> None:
    local = _local(host, path)
    local.write_bytes(content)
    local.chmod(mode)


def _local(host: LabMachine, path: str) -> Path:
    """Return where ``path`` of a host is on this machine; its directory is created."""
    tops = {f"{target}/": host.disk.mount / name for name, target in REAL.items()} | {"/": host.disk.root}
    if host.spec.vm:
        tops = {"/": host.directory / _OUTGOING}
    found = next(local / path.removeprefix(top) for top, local in tops.items() if path.startswith(top))
    found.parent.mkdir(parents=True, exist_ok=True)
    return found
