"""Inspect the programs of running hosts, and copy them to scaler's cache, where each file is named by its SHA-256."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any

from scaler.clients.local.files import write_atomically
from scaler.clients.local.places import cache_dir
from scaler.clients.meter import Meter
from scaler.clients.ssh import AccessError, host_script, on_each
from scaler.errors import IntegrityError, PreflightError, ScalerError
from scaler.host.digests import digest_of
from scaler.host.read.transfer import elf
from scaler.install.transfer import HostFile
from scaler.model.base import Value
from scaler.model.names import ARCHITECTURES
from scaler.model.worker_model import Program
from scaler.preflight import HostFinding, of_error

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.ssh import Ssh, SshFiles
    from scaler.model.inventory import Host


class ProgramNeeds(Value):
    """The architecture and the oldest glibc that a program needs; each is empty if any will do."""

    arch: str = ""
    glibc: str = ""


class _Inspected(Value):
    programs: dict[str, ProgramNeeds]


def directory() -> Path:
    """Return the cache directory for programs and images that were copied from hosts."""
    return cache_dir() / "copied"


def has_copy(digest: str) -> bool:
    """Return whether this machine has an intact copy with the SHA-256 ``digest``."""
    return digest_of(directory() / digest, cache_dir() / "digests.json") == digest


def needs(program: Program) -> ProgramNeeds | None:
    """Return what ``program`` needs; None if it was neither copied to this machine nor inspected on a host."""
    copy = directory() / program.sha256
    if copy.exists():
        return ProgramNeeds(arch=elf.architecture(str(copy)), glibc=elf.glibc_needed(str(copy)))
    with suppress(OSError, ValueError):
        return ProgramNeeds.model_validate_json(copy.with_suffix(".needs").read_bytes())
    return None


def inspect_programs(ssh: Ssh, host: Host, programs: Mapping[str, Program]) -> None:
    """Read on ``host``, which has ``programs``, what they need; that is done once for each SHA-256."""
    if paths := [path for path, program in programs.items() if not needs(program)]:
        failed = "its programs cannot be read"
        found = host_script.read(ssh, host, "transfer.elf.read", {"paths": paths}, _Inspected, failed=failed)
        directory().mkdir(parents=True, exist_ok=True)
        for path in paths:
            record = directory() / f"{programs[path].sha256}.needs"
            write_atomically(record, found.programs[path].model_dump_json().encode())


def architecture(programs: Mapping[str, Program]) -> str:
    """Return the architecture of ``programs``; empty if it is not known yet."""
    return next((each.arch for each in map(needs, programs.values()) if each and each.arch), "")


def host_files(entries: Iterable[Mapping[str, Any]]) -> list[HostFile]:
    """Return the files to transfer for a bundle's ``entries`` of binaries."""
    return [HostFile(entry["sha256"], directory() / entry["sha256"], entry["dest"]) for entry in entries]


def with_fetch(
    files: Iterable[HostFile], ssh: SshFiles, host: Host | None, progress: Callable[[str], None]
) -> list[HostFile]:
    """Return ``files``; those that this machine lacks are copied from ``host`` when they are needed here."""

    def fetch(file: HostFile) -> None:
        fetch_programs(ssh, [host] if host else [], {file.dest: Program(sha256=file.digest)}, progress)

    return [file._replace(fetch=partial(fetch, file)) for file in files]


def architecture_errors(
    ssh: Ssh, hosts: Sequence[Host], programs: Mapping[str, Program], source: str
) -> dict[str, PreflightError]:
    """Return an error for each host whose architecture differs from the ``programs`` copied from ``source``."""
    wanted = architecture(programs)
    machines = on_each(hosts if wanted else (), lambda host: ssh.run(host, ["uname", "-m"], timeout=20).out.strip())
    return {
        name: PreflightError(
            f"is {actual}, but it would get the programs of {source}, which are for {wanted}",
            hint=f"use an {wanted} host, or a reference host with the architecture {actual}",
        )
        for name, machine in machines.items()
        # Preflight reports a host that does not answer.
        if not isinstance(machine, ScalerError) and (actual := ARCHITECTURES.get(machine, machine)) != wanted
    }


def refused_logins(ssh: Ssh, hosts: Sequence[Host], programs: Mapping[str, Program]) -> list[HostFinding]:
    """Check the logins before a join if ``programs`` are not inspected yet; preflight would do so only after that."""
    if all(map(needs, programs.values())):
        return []
    return check_logins(ssh, hosts)


def check_logins(ssh: Ssh, hosts: Sequence[Host]) -> list[HostFinding]:
    """Return a finding for each host on which the host key check, the login or sudo fails."""
    return [
        of_error(name, error.kind, error)
        for name, error in on_each(hosts, lambda host: ssh.run(host, ["true"])).items()
        if isinstance(error, AccessError)
    ]


def fetch_programs(
    ssh: SshFiles, hosts: Sequence[Host], programs: Mapping[str, Program], progress: Callable[[str], None]
) -> None:
    """Copy missing ``programs`` to this machine; raises IntegrityError for a program that no host can provide."""
    directory().mkdir(parents=True, exist_ok=True)
    for path, program in programs.items():
        target, errors = directory() / program.sha256, []
        if has_copy(program.sha256):
            continue
        for host in hosts:
            progress(f"copying {path} from {host.name}")
            try:
                ssh.fetch(host, path, target, Meter(PurePosixPath(path).name, progress), sha256=program.sha256)
                break
            except ScalerError as e:
                errors.append(e.message)
        else:
            raise IntegrityError(
                f"{path} could not be copied: {'; '.join(errors) or 'no worker is Ready'}",
                hint=f"put the program with that SHA-256 at {target}",
            )
