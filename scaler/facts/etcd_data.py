"""Find an etcd member's directories and settings on its host, and read its files. etcd does not have to run."""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.facts.components import collect, unit_files
from scaler.facts.components.read import of_unit
from scaler.facts.running import APISERVER, ETCD
from scaler.gateways.ssh import host_script
from scaler.model.base import Value
from scaler.model.etcd_data import MemberFiles

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host

_SCRIPT = re.compile(r"(?m)^ExecStart=.*?(/\S+\.sh)\b")


class InstalledMember(NamedTuple):
    """etcd as its unit would start it; ``wal`` is empty if the log is below ``data``, ``peer_urls`` if none are set."""

    etcd: str
    version: str
    user: str
    data: str
    wal: str
    peer_urls: str
    forces_new_cluster: bool

    @property
    def place(self) -> dict[str, str]:
        """The argument of the functions in ``facts/scripts/etcd/restore.py``."""
        return {"etcd": self.etcd, "user": self.user, "data": self.data, "wal": self.wal}


class InstalledComponents(NamedTuple):
    """The ``files`` with the settings of etcd and of the API server, if the host has their usual units."""

    member: InstalledMember | None
    files: dict[str, tuple[str, ...]]
    running: frozenset[str]


class _Listeners(Value):
    running: dict[str, tuple[str, ...]]


def read_installed(ssh: Ssh, host: Host) -> InstalledComponents:
    """Return how etcd and the API server are installed on ``host``."""
    units = {
        unit.component: unit
        for unit in collect.inspect(ssh, host).units
        if unit.component in {ETCD, APISERVER}
        and unit.files
        and unit.files[0].path.endswith(f"/{unit.component}.service")
    }
    files = {
        name: (
            *(file.path for file in unit.files),
            *unit.environment,
            *unit.configs,
            *(path for file in unit.files for path in _SCRIPT.findall(file.text)),
        )
        for name, unit in units.items()
    }
    running = frozenset(name for name, unit in units.items() if unit.argv)
    return InstalledComponents(_member(units[ETCD]) if ETCD in units else None, files, running)


def _member(unit: collect.Unit) -> InstalledMember | None:
    """Return None if the unit starts a script, and no running process shows what that script starts."""
    program, _ = unit_files.program(unit_files.resolve_command(unit.files, unit.environment).words)
    wrapped = posixpath.basename(program) != ETCD
    if wrapped and not unit.argv:
        return None
    files = () if wrapped else unit.files
    etcd = of_unit(ETCD, files, environment=unit.environment, configs=unit.configs, argv=unit.argv)

    def of_service(name: str, default: str) -> str:
        found = re.findall(rf"(?m)^\s*{name}\s*=\s*-?(\S*)", "\n".join(file.text for file in unit.files))
        return found[-1] if found and found[-1] else default

    def setting(name: str) -> str:
        found = etcd.etcd_setting(name)
        return found.value if found else ""

    def directory(path: str) -> str:
        return path and posixpath.normpath(posixpath.join(of_service("WorkingDirectory", "/"), path))

    data, wal = directory(setting("data-dir") or f"{setting('name') or 'default'}.etcd"), directory(setting("wal-dir"))
    force = etcd.etcd_setting("force-new-cluster")
    return InstalledMember(
        etcd=unit.argv[0] if wrapped else program,
        version=unit.version,
        user=of_service("User", "root"),
        data=data,
        wal="" if wal == f"{data}/member/wal" else wal,
        peer_urls=setting("initial-advertise-peer-urls"),
        forces_new_cluster=force is not None and force.value.lower() in {"", "true"},
    )


def read_files(ssh: Ssh, host: Host, member: InstalledMember) -> MemberFiles:
    """Return what the files of the member on ``host`` contain."""
    request, failed = {"place": member.place}, "etcd's data could not be read"
    return host_script.read(ssh, host, "etcd.restore.read", request, MemberFiles, failed=failed, timeout=300)


def running_at(ssh: Ssh, host: Host, addresses: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Return the components of a control plane that accept connections from ``host``, for each address that has any."""
    request, failed = {"addresses": list(addresses)}, "the lost hosts could not be probed from there"
    return host_script.read(ssh, host, "etcd.fence.read", request, _Listeners, failed=failed).running
