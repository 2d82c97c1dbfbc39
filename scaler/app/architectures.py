"""Refuse hosts that cannot run the programs that they would get from another host."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.checks.preflight import Finding
from scaler.errors import ScalerError
from scaler.gateways.ssh import on_each
from scaler.model.names import ARCHITECTURES
from scaler.reference import binaries

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.model.worker_model import Program


def findings(ssh: Ssh, hosts: Sequence[Host], programs: Mapping[str, Program], source: str) -> Iterator[Finding]:
    """Yield a finding for each host of another architecture than the copies of the ``programs`` of ``source``."""
    wanted = binaries.architecture(programs)
    answers = on_each(hosts if wanted else (), lambda host: ssh.run(host, ["uname", "-m"], timeout=20).out.strip())
    for name, machine in answers.items():
        # Preflight reports a host that does not answer.
        if not isinstance(machine, ScalerError) and (found := ARCHITECTURES.get(machine, machine)) != wanted:
            yield Finding(
                check="system",
                host=name,
                message=f"is {found}, but it would get the programs of {source}, which are for {wanted}",
                remedy=f"use an {wanted} host, or a reference that is {found}",
            )
