"""Every path and name of a lab, derived from its name in this one place."""

from __future__ import annotations

import hashlib
import os
import re
from dataclasses import dataclass, field
from enum import StrEnum
from ipaddress import IPv4Address, IPv4Network  # noqa: TC003  (a record of hosts is read by pydantic)
from pathlib import Path

from scaler.errors import LabError

BRIDGE_PREFIX = "sclab-"
CGROUP_ROOT = "scaler-lab"
DEFAULT_PARENT = Path("/var/lib/scaler-lab")
PARENT_VARIABLE = "SCALER_LAB_DIR"
# Cleared by a reboot, like the kernel settings of this machine whose former values are saved here.
RUNTIME = Path("/run/scaler-lab")

_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?")
# An interface name has at most 15 characters: "vb-" or "sclab-", then this name, and a host's number.
_SHORT = 8


def _parent() -> Path:
    return Path(os.environ.get(PARENT_VARIABLE) or DEFAULT_PARENT).absolute()


class HostKind(StrEnum):
    """A distribution whose parts a host has."""

    ubuntu = "ubuntu"
    rhel = "rhel"


@dataclass(frozen=True)
class LabHost:
    """What never changes for a host: its name, IP address and MAC address.

    ``ssh_address`` is its address on a second network for SSH. ``python`` is the interpreter of this machine that
    replaces the host's own. With ``vm`` it is a virtual machine, otherwise a container. Without a ``kind`` it is
    plain Debian.
    """

    name: str
    address: IPv4Address
    mac: str
    ssh_address: IPv4Address | None = None
    python: Path | None = None
    vm: bool = False
    kind: HostKind | None = None


@dataclass(frozen=True)
class Lab:
    """One lab; two labs share nothing but the base image."""

    name: str
    parent: Path = field(default_factory=_parent)

    def __post_init__(self) -> None:
        check_name(self.name, "lab")

    @property
    def root(self) -> Path:
        """Return the directory with all files of the lab."""
        return self.parent / self.name

    @property
    def record(self) -> Path:
        """Return the path of the lab's record: subnet, base image, hosts."""
        return self.root / "lab.json"

    @property
    def inventory(self) -> Path:
        """Return the inventory directory of the lab's cluster, which also has its certificates."""
        return self.root / "inventory"

    @property
    def client_key(self) -> Path:
        """Return the path of the private SSH key for all hosts."""
        return self.root / "ssh" / "id_ed25519"

    @property
    def known_hosts(self) -> Path:
        """Return the path of the file with every host's public key, by name and address."""
        return self.root / "ssh" / "known_hosts"

    @property
    def lock(self) -> Path:
        """Return the path of the lock that is held while the lab is created or removed."""
        return RUNTIME / f"{self.name}.lock"

    @property
    def short(self) -> str:
        """Return the lab's name. If it is too long for an interface name, shorten it and add a hash."""
        if len(self.name) <= _SHORT:
            return self.name
        return self.name[:3] + hashlib.sha256(self.name.encode()).hexdigest()[: _SHORT - 3]

    @property
    def bridge(self) -> str:
        """Return the name of the bridge that connects all hosts."""
        return BRIDGE_PREFIX + self.short

    @property
    def cgroup(self) -> str:
        """Return the cgroup, in each hierarchy, that contains one cgroup for each host."""
        return f"{CGROUP_ROOT}/{self.name}"

    def host_dir(self, host: str) -> Path:
        """Return the directory with all files of one host."""
        return self.root / "hosts" / host

    def host_dirs(self) -> list[Path]:
        """Return the directories of all hosts that have one, also of those that the record lacks."""
        return sorted(self.root.glob("hosts/*"))

    def host_cgroup(self, host: str) -> str:
        """Return the cgroup of one host. Every process in it belongs to that host."""
        return f"{self.cgroup}/{host}"

    def machine(self, host: LabHost) -> str:
        """Return the host's name for systemd-nspawn. Unlike the host name, it is unique on this machine."""
        return f"{self.short}-{host.address.packed[3]}"

    def link(self, host: LabHost) -> str:
        """Return the name of the host's network interface on the bridge."""
        return f"vb-{self.machine(host)}"


def check_name(name: str, what: str) -> None:
    """Raise LabError if a name cannot be both a host name and a directory."""
    if not _NAME.fullmatch(name):
        raise LabError(f"{name!r} is not a {what} name", hint="use lower-case letters, digits and dashes, at most 32")


def place(name: str, subnet: IPv4Network, taken: int) -> LabHost:
    """Return a new host with the address after ``taken`` others. The bridge has .1, so the first host gets .2."""
    check_name(name, "host")
    if taken + 3 >= subnet.num_addresses:
        raise LabError(f"no address left for {name} in {subnet}", hint="make a second lab")
    address = subnet[taken + 2]
    # A locally administered MAC address that depends only on the IP address, so neighbour tables never become wrong.
    return LabHost(name, address, "02:5c:" + ":".join(f"{octet:02x}" for octet in address.packed))
