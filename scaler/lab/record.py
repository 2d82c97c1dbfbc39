"""The record of a lab, as a file. It is written before anything is created, so that every lab can be removed."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING

from pydantic import BaseModel, ConfigDict, ValidationError

from scaler.errors import InputError, LabError
from scaler.lab.layout import HostKind, LabHost, place
from scaler.lab.roles import WORKER, role_of

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.lab.layout import Lab


class LabRecord(BaseModel):
    """The subnet, the base image and the hosts of a lab, in the order they were made."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    subnet: IPv4Network
    base: Path
    vm_base: Path | None = None
    kind_bases: dict[HostKind, Path] = {}
    disk_bytes: int
    subnets: int = 1
    ssh_network: bool = False
    hosts: tuple[LabHost, ...] = ()

    @property
    def parts(self) -> tuple[IPv4Network, ...]:
        """Return the subnet, or its two halves: for more workers, or for SSH. This machine is their router."""
        return tuple(self.subnet.subnets(int(self.subnets > 1 or self.ssh_network)))

    @property
    def vip_address(self) -> str:
        """Return the last address of the masters' subnet, which is meant for a VIP; empty if a host has it."""
        last = self.parts[0][-2]
        return "" if any(host.address == last for host in self.hosts) else str(last)

    def base_of(self, container: LabHost) -> Path:
        """Return the image below the disk of ``container``."""
        return self.kind_bases[container.kind] if container.kind else self.base

    def with_hosts(
        self,
        names: Sequence[str],
        pythons: Mapping[str, Path] | None = None,
        vms: Collection[str] = (),
        kinds: Mapping[str, HostKind] | None = None,
    ) -> LabRecord:
        """Return the record with ``names`` added. New hosts get the next address, existing ones keep theirs."""
        hosts, pythons = list(self.hosts), pythons or {}
        kinds = kinds or {}
        if others := [host.name for host in hosts if kinds.get(host.name, host.kind) != host.kind]:
            raise InputError(
                f"{', '.join(others)}: created as another kind of host",
                hint="give --like only new hosts, as in --workers 4 --like n4=rhel, or take the lab down first",
            )
        if others := [host.name for host in hosts if pythons.get(host.name, host.python) != host.python]:
            raise InputError(
                f"{', '.join(others)}: created with another Python",
                hint="give it only to new hosts, like --python n4=3.6, or take the lab down first",
            )
        if others := [host.name for host in hosts if host.name in vms and not host.vm]:
            raise InputError(
                f"{', '.join(others)}: created as a container",
                hint="give --vm only new hosts, like --workers 4 --vm n4, or take the lab down first",
            )
        if vms and self.ssh_network:
            raise InputError("--vm and --ssh-network do not go together", hint="make a lab for each")
        if kinds and self.ssh_network:
            raise InputError("--like and --ssh-network do not go together", hint="make a lab for each")
        for name in names:
            if all(host.name != name for host in hosts):
                part = self.parts[self.subnets - 1 if role_of(name) == WORKER and name[-1] in "02468" else 0]
                ssh_address = place(name, self.parts[-1], len(hosts)).address if self.ssh_network else None
                new = replace(place(name, part, len(hosts)), kind=kinds.get(name))
                hosts.append(replace(new, ssh_address=ssh_address, python=pythons.get(name), vm=name in vms))
        return self.model_copy(update={"hosts": tuple(hosts)})


def load(lab: Lab) -> LabRecord | None:
    """Return a lab's record, or None if there is no such lab."""
    try:
        text = lab.record.read_text()
    except FileNotFoundError:
        return None
    try:
        return LabRecord.model_validate_json(text)
    except ValidationError as e:
        raise LabError(f"{lab.record} is not a lab's record: {e.errors()[0]['msg']}", hint="take the lab down") from e


def save(lab: Lab, record: LabRecord) -> None:
    """Write a lab's record atomically."""
    lab.root.mkdir(parents=True, exist_ok=True)
    new = lab.record.with_suffix(".new")
    new.write_text(record.model_dump_json(indent=2) + "\n")
    new.replace(lab.record)
