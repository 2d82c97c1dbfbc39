"""The facts that a probe reads on a host before anything is changed there."""

from __future__ import annotations

from typing import Literal

from pydantic import Field

from scaler.model.base import Value
from scaler.model.firewalld import Firewalld
from scaler.model.nftables import Table


class Listener(Value):
    """A port in use, and the process that listens on it."""

    port: int
    process: str


class Space(Value):
    """The free bytes on the file system of a path; ``dangling`` is a symbolic link in the path without a target."""

    path: str
    free: int
    writable: bool
    dangling: str = ""
    size: int = 0
    # 0 on file systems that have no fixed number of them.
    inodes: int = 0
    free_inodes: int = 0
    noexec: bool = False
    mount_point: str = ""
    volatile: bool = False
    # A directory on the way that the user etcd cannot enter.
    closed: str = ""


class Reach(Value):
    """The result of a TLS handshake with an endpoint: the error, if any, and the version it reports to any client."""

    endpoint: str
    error: str = ""
    version: str = ""
    # Set only if the certificate is refused.
    remedy: str = ""


class Link(Value):
    """A network interface: its MTU, and its addresses with their prefixes."""

    name: str
    mtu: int
    addresses: tuple[str, ...] = ()


class DropIn(Value):
    """A drop-in of a unit: the names of its settings, and the files and services that it needs but that are missing."""

    path: str
    keys: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()


class UnitFacts(Value):
    """What the host has for a unit that will be installed; ``mask`` is the link that masks it."""

    name: str
    mask: str = ""
    drop_ins: tuple[DropIn, ...] = ()


class Attempt(Value):
    """A request as a service would send it: through ``proxy``, set in ``source``. No answer is an ``error``."""

    target: str
    proxy: str = ""
    source: str = ""
    status: int = 0
    error: str = ""


class Boot(Value):
    """What a reboot does: sources of swap, and the files that set sysctls to 0 or block kernel modules."""

    swaps: tuple[str, ...] = ()
    # The commands of systemctl that keep swap off.
    swap_commands: tuple[tuple[str, ...], ...] = (("systemctl", "mask", "swap.target"),)
    sysctls: dict[str, str] = Field(default={})
    modules: dict[str, str] = Field(default={})
    # Whether the module is built in, or is in one of the host's own lists.
    has_br_netfilter: bool = False


class Firewall(Value):
    """The packet filter: iptables' tables filter (``rules``) and ``nat``, and ``nftables``, each by its source.

    ``incompatible`` has the tables that iptables cannot list, and whether it fails on a built-in chain too.
    ``containers`` are the IDs of those that run.
    """

    rules: dict[str, str] = Field(default={})
    nat: dict[str, str] = Field(default={})
    nftables: dict[str, tuple[Table, ...]] = Field(default={})
    incompatible: dict[str, bool] = Field(default={})
    containers: tuple[str, ...] = ()


class NetworkManager(Value):
    """NetworkManager's list of the devices that it leaves alone."""

    running: bool = True
    unmanaged: tuple[str, ...] = ()


class Selinux(Value):
    """An enforced policy: the programs that may not connect to every port, and the TCP ports and ranges by type."""

    confined: tuple[str, ...] = ()
    ports: dict[str, tuple[str, ...]] = Field(default={})


class SystemFacts(Value):
    """The system of a host; ``balancers`` has the version of each requested program, empty if it is missing.

    ``container`` is the kind of container that the host is. The two services are None unless they run or are enabled.
    """

    os_id: str = ""
    os_like: str = ""
    os_version: str = ""
    python: str = ""
    balancers: dict[str, str] = Field(default={})
    glibc: str = ""
    systemd_version: str = ""
    container: str = ""
    may_lower_oom_score: bool = True
    selinux: Selinux | None = None
    # Whether the user of Debian's nginx exists; only read for nginx.
    has_www_data: bool = False
    firewalld: Firewalld | None = None
    network_manager: NetworkManager | None = None
    networkd_deletes_routes: bool = False
    memory_bytes: int = 0
    # The directories whose programs fapolicyd always allows; None if it blocks nothing.
    fapolicyd_allows: tuple[str, ...] | None = None


class DockerFacts(Value):
    """The Docker that a host has already: the cgroup driver in its daemon.json, and how many containers run."""

    version: str = ""
    cgroup_driver: str = ""
    containers: int = 0


class ContainerdFacts(Value):
    """The containerd that a host has already: its flags, and its ``configs``, which may contain secrets.

    ``identities`` is equal for paths that lead to the same place. ``imported`` has the host's files that the new
    configuration imports.
    """

    flags: dict[str, str] = Field(default={})
    configs: tuple[str, ...] = Field(default=(), exclude=True, repr=False)
    has_images: bool = False
    has_containers: bool = False
    identities: dict[str, str] = Field(default={})
    imported: tuple[str, ...] = Field(default=(), exclude=True, repr=False)


class NodeSetup(Value):
    """What pods may need from a host; each mapping is by path, and ``files`` has the digests of files for registries.

    Only a running node has containerd's texts. They may contain secrets.
    """

    name_servers: dict[str, tuple[str, ...]] = Field(default={})
    programs: tuple[str, ...] = ()
    files: dict[str, str] = Field(default={})
    has_proxy: bool = False
    configs: dict[str, str] = Field(default={}, exclude=True, repr=False)
    registry_hosts: dict[str, str] = Field(default={}, exclude=True, repr=False)
    default_config: str = ""


class HostFacts(SystemFacts):
    """The facts of one host; this model validates the output of the probe."""

    hostname: str
    # The name under which calico-node has run on this disk.
    calico_name: str = ""
    machine_id: str
    product_uuid: str
    macs: tuple[str, ...]
    addresses: tuple[str, ...]
    arch: str
    kernel: str
    systemd: bool
    time: float
    cgroup: int
    controllers: tuple[str, ...]
    swaps: tuple[str, ...]
    filesystems: tuple[str, ...]
    sysctls: dict[str, str]
    listeners: tuple[Listener, ...]
    spaces: tuple[Space, ...]
    leftovers: tuple[str, ...]
    ca_digest: str
    receipt: dict[str, str]
    containerd: str
    containerd_in_place: ContainerdFacts | None = None
    docker: DockerFacts = DockerFacts()
    routes: tuple[str, ...]
    reach: tuple[Reach, ...]
    resolv_conf: bool
    # The requested files that exist.
    files: tuple[str, ...] = ()
    nft: str = ""
    modules: dict[str, Literal["there", "absent", "unknown"]] = Field(default={})
    # The requested modules that were built for the running kernel, but are not on the disk.
    uninstalled_modules: tuple[str, ...] = ()
    programs: tuple[str, ...] | None = None
    links: tuple[Link, ...] = ()
    # The requested units that are active.
    active: tuple[str, ...] = ()
    units: tuple[UnitFacts, ...] = ()
    proxied: tuple[Attempt, ...] = ()
    pulls: tuple[Attempt, ...] = ()
    boot: Boot = Boot()
    firewall: Firewall = Firewall()
    setup: NodeSetup = NodeSetup()

    def link_of(self, address: str) -> Link | None:
        """Return the interface that has ``address``."""
        return next((link for link in self.links if any(a.partition("/")[0] == address for a in link.addresses)), None)

    def with_prefix(self, address: str) -> str:
        """Return ``address`` with its prefix length on the host, or without one if no interface has it."""
        link = self.link_of(address)
        own = link.addresses if link else ()
        return next((item for item in own if item.partition("/")[0] == address), address)

    def clock_offset(self, before: float, after: float) -> tuple[float, float]:
        """Return by how many seconds the host's clock is ahead, and the maximum error of this value in seconds."""
        return self.time - (before + after) / 2, (after - before) / 2
