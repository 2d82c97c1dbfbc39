"""Copy the programs of running hosts to scaler's cache, where each file is named by its SHA-256."""

from __future__ import annotations

import secrets
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.errors import IntegrityError, PreflightError, ScalerError
from scaler.gateways.local.digests import digest_of
from scaler.gateways.local.files import sha256
from scaler.gateways.local.places import cache_dir
from scaler.gateways.ssh import HostKeyError, LoginError, SudoError, on_each
from scaler.model.names import ARCHITECTURES
from scaler.preflight import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path

    from scaler.gateways.ssh import Ssh, SshFiles
    from scaler.model.inventory import Host
    from scaler.model.worker_model import Program

# Architectures by the field e_machine of an ELF header.
_ELF_MACHINES = {b"\x3e\x00": "amd64", b"\xb7\x00": "arm64"}


def directory() -> Path:
    """Return the cache directory for programs and images that were copied from hosts."""
    return cache_dir() / "copied"


def has_copy(digest: str) -> bool:
    """Return whether this machine has an intact copy with the SHA-256 ``digest``."""
    return digest_of(directory() / digest, cache_dir() / "digests.json") == digest


def architecture(programs: Mapping[str, Program]) -> str:
    """Return the architecture of the copies of ``programs``; empty if this machine has none yet."""
    for program in programs.values():
        with suppress(OSError), (directory() / program.sha256).open("rb") as file:
            header = file.read(20)
            if header.startswith(b"\x7fELF") and header[18:] in _ELF_MACHINES:
                return _ELF_MACHINES[header[18:]]
    return ""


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


def refused_logins(ssh: Ssh, hosts: Sequence[Host], programs: Mapping[str, Program]) -> list[Finding]:
    """Return a finding for each new host on which the host key check, the login or sudo fails.

    This check runs only if ``programs`` still have to be copied: preflight would report the failure after the slow
    copy.
    """
    if all((directory() / program.sha256).exists() for program in programs.values()):
        return []
    return [
        Finding(check=error.kind, host=name, message=error.message, remedy=error.hint)
        for name, error in on_each(hosts, lambda host: ssh.run(host, ["true"])).items()
        if isinstance(error, HostKeyError | LoginError | SudoError)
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
                _fetch(ssh, host, path, target)
                break
            except ScalerError as e:
                errors.append(e.message)
        else:
            raise IntegrityError(
                f"{path} could not be copied: {'; '.join(errors) or 'no worker is Ready'}",
                hint=f"put the program with that SHA-256 at {target}; nothing was changed",
            )


def _fetch(ssh: SshFiles, host: Host, path: str, target: Path) -> None:
    copy = target.with_name(secrets.token_hex(8))
    try:
        ssh.fetch(host, path, copy)
        if sha256(copy) != target.name:
            raise IntegrityError(f"the file on {host.name} has a different SHA-256")
        copy.replace(target)
    finally:
        copy.unlink(missing_ok=True)
