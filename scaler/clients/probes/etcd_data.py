"""Find an etcd member's directories and settings on its host, and read its files. etcd does not have to run."""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.etcd import etcdctl_argv
from scaler.clients.probes.components import collect, unit_files
from scaler.clients.probes.components.read import of_unit
from scaler.clients.probes.running import APISERVER, ETCD
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import seconds_for
from scaler.host.unit_files import ParsedUnit, parse_unit
from scaler.model.base import Value
from scaler.model.etcd_data import DataSummary, LogEnd, MemberFiles

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.probes.components.model import Component
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host, Settings

_SCRIPT = re.compile(r"/\S+\.sh\b")
# etcd's default for quota-backend-bytes.
QUOTA_BYTES = 2 << 30
# A restored cluster writes at once: Leases, Nodes and Events.
_MAX_FILL = 0.95


class InstalledMember(NamedTuple):
    """etcd as its unit would start it; ``wal`` is empty if the log is below ``data``, ``peer_urls`` if none are set."""

    etcd: str
    version: str
    user: str
    data: str
    wal: str
    peer_urls: str
    forces_new_cluster: bool
    # In bytes; a negative one is no limit.
    quota: int

    def has_quota_for(self, size_bytes: int) -> bool:
        """Return whether the member would take writes with a database of this size."""
        return self.quota < 0 or size_bytes <= _MAX_FILL * self.quota

    @property
    def place(self) -> dict[str, str]:
        """The argument of the operations ``etcd.restore.*``."""
        return {"etcd": self.etcd, "user": self.user, "data": self.data, "wal": self.wal}


class InstalledComponents(NamedTuple):
    """The ``files`` with the settings of etcd and of the API server, if the host has their usual units."""

    member: InstalledMember | None
    files: dict[str, tuple[str, ...]]
    running: frozenset[str]
    # The API server's --encryption-provider-config; None if its flags are unknown.
    encryption_config: str | None


class _Response(Value):
    has_leader: bool = False
    data: DataSummary | None = None
    log: LogEnd | None = None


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
            *_SCRIPT.findall(_parse(unit).value("ExecStart")),
        )
        for name, unit in units.items()
    }
    running = frozenset(name for name, unit in units.items() if unit.argv)
    member = _member(units[ETCD]) if ETCD in units else None
    encryption_config = _encryption_config(units[APISERVER]) if APISERVER in units else None
    return InstalledComponents(member, files, running, encryption_config)


def _parse(unit: collect.Unit) -> ParsedUnit:
    return parse_unit(*(file.text for file in unit.files))


def _started_by(unit: collect.Unit) -> tuple[str, Component | None]:
    """Return program and settings; none if the unit starts a script, and no process shows what that script starts."""
    command = unit_files.resolve_command(unit.files, unit.environment)
    program, _ = unit_files.program(command.words)
    files = unit.files
    if posixpath.basename(program) != unit.component or (command.depends_on_shell and unit.argv):
        if not unit.argv:
            return "", None
        program, files = unit.argv[0], ()
    return program, of_unit(unit.component, files, environment=unit.environment, configs=unit.configs, argv=unit.argv)


def _encryption_config(unit: collect.Unit) -> str | None:
    _, server = _started_by(unit)
    if server is None:
        return None
    flag = server.flag("encryption-provider-config") or server.flag("experimental-encryption-provider-config")
    return flag.value if flag else ""


def _member(unit: collect.Unit) -> InstalledMember | None:
    program, etcd = _started_by(unit)
    if etcd is None:
        return None
    service = _parse(unit)

    def setting(name: str) -> str:
        found = etcd.etcd_setting(name)
        return found.value if found else ""

    def directory(path: str) -> str:
        return path and posixpath.normpath(posixpath.join(service.working_directory(), path))

    data, wal = directory(setting("data-dir") or f"{setting('name') or 'default'}.etcd"), directory(setting("wal-dir"))
    force = etcd.etcd_setting("force-new-cluster")
    return InstalledMember(
        etcd=program,
        version=unit.version,
        user=service.value("User") or "root",
        data=data,
        wal="" if wal == f"{data}/member/wal" else wal,
        peer_urls=setting("initial-advertise-peer-urls"),
        forces_new_cluster=force is not None and force.value.lower() in {"", "true"},
        quota=_quota(setting("quota-backend-bytes")),
    )


def _quota(setting: str) -> int:
    try:
        return int(setting, 0) or QUOTA_BYTES
    except ValueError:
        return QUOTA_BYTES


def read_member(ssh: Ssh, host: Host, installed: InstalledComponents, settings: Settings) -> MemberFiles | None:
    """Return the data of the member on ``host``, if any: through its API if it has a leader, else from files."""
    member = installed.member
    if member is None:
        return None
    runs = ETCD in installed.running
    response = _query(ssh, host, settings) if runs else _Response()
    request = {"place": member.place, "content": response.data is None}
    failed = "etcd's data could not be read"
    # The size is not known yet, but the quota limits it.
    timeout = seconds_for(max(member.quota, QUOTA_BYTES), 300)
    files = host_script.read(ssh, host, "etcd.restore.read", request, MemberFiles, failed=failed, timeout=timeout)
    if response.data:
        files = files.model_copy(update={"data": response.data, "log": response.log})
    return files.model_copy(update={"runs": runs, "has_leader": response.has_leader})


def _query(ssh: Ssh, host: Host, settings: Settings) -> _Response:
    etcdctl = etcdctl_argv(settings, host)
    failed = "etcd could not be queried"
    return host_script.read(ssh, host, "etcd.live.read", {"etcdctl": etcdctl}, _Response, failed=failed, timeout=300)


def running_at(ssh: Ssh, host: Host, addresses: Iterable[str], api_port: int) -> dict[str, tuple[str, ...]]:
    """Return the components of a control plane that accept connections from ``host``, for each address that has any."""
    request = {"addresses": list(addresses), "api_port": api_port}
    failed = "the lost hosts could not be probed from there"
    return host_script.read(ssh, host, "etcd.fence.read", request, _Listeners, failed=failed).running
