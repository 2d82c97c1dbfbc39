"""The inventory of a self-managed cluster: its hosts, how to connect to them, and its variables."""

from __future__ import annotations

import ipaddress
import os
import re
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal
lazy from collections.abc import Sequence

from pydantic import BeforeValidator, Field, JsonValue, SecretStr, model_validator

from scaler.model import versions
from scaler.model.base import Value, WrittenValue
from scaler.model.durations import TimeoutFactor
from scaler.model.endpoints import join_host_port, split_pair
from scaler.model.hooks import Hook
from scaler.model.machine_pools import (
    ZONE_LABEL,
    Carried,
    HostLabels,
    LabelValue,
    MachinePool,
    NodeVariables,
    PoolName,
    Taints,
    labels_and_taints,
    merge_fields,
)
from scaler.model.names import (
    Address,
    Architecture,
    ArchivePath,
    CertificateName,
    Domain,
    Endpoint,
    ImageName,
    Ipv6Address,
    Network,
    NodeName,
    Port,
    RemotePath,
    SshEndpoint,
    SshHost,
    User,
    Version,
    Word,
    canonical,
    is_address,
    number_as_text,
)
from scaler.model.power import Power
from scaler.model.registries import Registries, RegistryAccess, merge_registries
from scaler.model.runtime import NoProxy, Proxy, RegistryMirrors
from scaler.model.ssh_ways import SshWay
from scaler.model.state import MASTER_ROLES
from scaler.model.summaries import host_list, shown
from scaler.model.verify_pods import VerifyPods
from scaler.model.worker_backends import WorkerBackend

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

DEFAULT_PYTHON = "/usr/bin/python3"
# The variables with the size of a node's pod CIDR, in the order of ``Settings.pod_networks``.
NODE_MASKS = ("pod_cidr_node_mask", "pod_cidr_node_mask_ipv6")
_GROUPS = ("masters", "etcd", "workers", "loadbalancers", "standby")
ApiTunnel = Literal["auto", "always", "never"]
FailureDomain = Annotated[LabelValue, Field(min_length=1), BeforeValidator(number_as_text)]


def program_or_none(value: object) -> str | None:
    """Return ``value`` if it is the name or path of a program, and no command line."""
    return value if isinstance(value, str) and re.fullmatch(r"[\w/][\w/.+-]*", value) else None


class Connection(WrittenValue):
    """How Ansible and paramiko connect to a host; ``address`` can be a DNS name, or an alias of ``ssh_config``.

    ``way`` replaces ``jump``. ``explicit`` are fields that win over the SSH configuration even with their defaults.
    """

    address: SshHost
    user: User = "root"
    port: Port = 22
    key: Path | None = None
    jump: SshEndpoint | None = None
    jump_user: User = "root"
    way: SshWay | None = None
    explicit: tuple[str, ...] | None = None
    python: RemotePath = DEFAULT_PYTHON
    sudo_exe: Annotated[str | None, BeforeValidator(program_or_none)] = None
    # Never part of a journal, a plan or any other output.
    password: SecretStr | None = Field(default=None, exclude=True, repr=False)
    sudo_password: SecretStr | None = Field(default=None, exclude=True, repr=False)

    @property
    def target(self) -> tuple[str, int, SshWay | str | None]:
        """Return what identifies the SSH server: hosts behind one address have different ports or jump hosts."""
        return self.address, self.port, self.way or self.jump

    @property
    def ssh_config(self) -> Path | None:
        """Return the SSH configuration, if the operator has requested one."""
        return self.way.config if self.way else None

    @property
    def key_files(self) -> list[Path]:
        """Return the private keys that the inventory names for the host and its jump hosts."""
        jumps = self.way.jumps if self.way else ()
        keys = [self.key, *(jump.key for jump in jumps)]
        return [key for key in keys if key]

    def sets(self, field: str) -> bool:
        """Return whether the user or the port counts, and is not left to the SSH configuration."""
        is_default = getattr(self, field) == Connection.model_fields[field].default
        return not self.ssh_config or not is_default or field in (self.explicit or ())

    @property
    def needs_sudo(self) -> bool:
        """Return whether root commands need sudo."""
        return self.user != "root"

    @property
    def sudo(self) -> str:
        """Return the program that runs commands as root."""
        return self.sudo_exe or "sudo"


class Subject(Value):
    """What a step of a plan changes: a host of the inventory, or a node or pool in a cloud."""

    name: str

    @property
    def display_name(self) -> str:
        """Return the name as it is shown in messages."""
        return self.name


class Host(Subject):
    """A host of the inventory; its name is also the name of its Node.

    ``listed_as`` is its name in the inventory if that is another one. ``variables`` are the roles' variables with their
    values for this host. ``pool`` names one of the cluster's pools. The host stays in its pool when it moves between
    standby and the workers. ``failure_domain`` names something that can fail as a whole, such as a rack.

    ``node_ip`` is the host's address in the cluster, if the operator gave one beside the address for SSH. A host with
    only a DNS name has ``resolved_ip``, from its Node or from DNS, or else the reason in ``unresolved``. Without
    ``arch``, a host has the cluster's architecture. ``node_ip6`` is its IPv6 address in a dual-stack cluster, if the
    operator chose one. A host on standby ``has_workers_login`` if its login comes from the workers' groups.
    """

    name: NodeName
    listed_as: str = ""
    connection: Connection
    pool: PoolName | None = None
    failure_domain: FailureDomain | None = None
    variables: dict[str, JsonValue] = Field(default={})
    node_ip: Address | None = None
    node_ip6: Ipv6Address | None = None
    resolved_ip: Address | None = None
    unresolved: str = Field(default="", exclude=True)
    arch: Architecture | None = None
    node_labels: HostLabels = Field(default={}, exclude_if=lambda labels: not labels)
    node_taints: Taints = Field(default=(), exclude_if=lambda taints: not taints)
    has_workers_login: bool = Field(default=False, exclude=True)
    # Never part of a journal or a plan.
    power: Power | None = Field(default=None, exclude=True, repr=False)

    @model_validator(mode="after")
    def _has_one_zone(self) -> Host:
        if self.failure_domain and self.node_labels.get(ZONE_LABEL, self.failure_domain) != self.failure_domain:
            raise ValueError(f"node_labels: {ZONE_LABEL} differs from failure_domain {self.failure_domain}")
        return self

    @property
    def own_marks(self) -> Carried:
        """The labels and taints that the host has apart from those of its pool and its failure domain."""
        return Carried(labels=self.node_labels, taints=self.node_taints)

    def with_marks(self, marks: Carried) -> Host:
        """Return the host with ``marks`` as its own labels and taints."""
        return self.model_copy(update={"node_labels": marks.labels, "node_taints": marks.taints})

    def marks(self, pools: Mapping[str, MachinePool], *, master: bool) -> Carried:
        """Return the labels and taints for the host's Node; a master can have a failure domain, but no pool."""
        of_place = labels_and_taints(pools, None if master else self.pool, self.failure_domain)
        return of_place | self.own_marks if self.node_labels or self.node_taints else of_place

    @property
    def for_programs(self) -> dict[str, object]:
        """What the operator's programs get to know of the host."""
        return {"name": self.name, "pool": self.pool, "failure_domain": self.failure_domain, "address": self.address}

    @property
    def off_on_standby(self) -> bool:
        """Whether the host is shut down after its removal."""
        return self.power is not None and self.power.standby_power == "off"

    @property
    def address(self) -> str:
        """The host's address for Kubernetes, etcd and the load balancers; its DNS name if that is unresolved."""
        return self.node_ip or self.resolved_ip or self.connection.address

    @property
    def aliases(self) -> set[str]:
        """The names and addresses under which clients may know the host."""
        return {self.name, self.address, self.node_ip6 or self.address, self.connection.address}

    @property
    def by_dns(self) -> bool:
        """Whether the operator gave only a DNS name for the host, and no IP address."""
        return self.node_ip is None and not is_address(self.connection.address)

    def at(self, address: str) -> Host:
        """Return the host with its DNS name resolved to ``address``."""
        return self.model_copy(update={"resolved_ip": address, "unresolved": ""})

    @property
    def display_name(self) -> str:
        """Return the name as it is shown in messages."""
        return f"host {self.name} ({self.address})"


class EtcdClient(WrittenValue):
    """How scaler queries a member of etcd on its own host: files of that host, and whether 127.0.0.1 speaks TLS.

    ``bin_dir`` is where etcdctl is, if not in the cluster's ``bin_dir``; with ``in_pod``, in the member's container.
    ``quota_bytes`` is the members' ``quota-backend-bytes``, used if they do not report it. With ``plain_http`` the
    members have no TLS, and the files are not used.
    """

    ca: RemotePath = "/etc/etcd/pki/ca.crt"
    certificate: RemotePath = "/etc/etcd/pki/server.crt"
    key: RemotePath = "/etc/etcd/pki/server.key"
    loopback: bool = True
    bin_dir: RemotePath | None = None
    in_pod: bool = False
    quota_bytes: int = Field(default=0, ge=0)
    plain_http: bool = Field(default=False, exclude_if=lambda plain: not plain)

    @property
    def tls_flags(self) -> list[str]:
        """Return the flags that give etcdctl the files."""
        return [] if self.plain_http else [f"--cacert={self.ca}", f"--cert={self.certificate}", f"--key={self.key}"]

    @property
    def scheme(self) -> str:
        """Return the scheme of the members' URLs."""
        return "http" if self.plain_http else "https"

    def address(self, host: Host) -> str:
        """Return the address at which the member on ``host`` answers."""
        return "127.0.0.1" if self.loopback else host.address

    def url(self, host: Host) -> str:
        """Return the URL at which the member on ``host`` answers."""
        return f"{self.scheme}://{join_host_port(self.address(host), 2379)}"


class Settings(WrittenValue):
    """The cluster's variables; ``inventories/example/group_vars/all.yml`` explains them."""

    cluster_name: NodeName = Field(description="a name for the cluster, like prod")
    kubernetes_version: Version = Field(description='the version of the API servers, like "1.30.4"')
    kubernetes_arch: Architecture = "amd64"
    etcd_version: Version = Field(description='the version of etcd, like "3.5.9"')
    api_endpoint: Endpoint = Field(description="HOST:PORT at which clients reach the API, like 192.0.2.10:6443")
    pod_cidr: Network = Field(description="the network of all pods, like 10.244.0.0/16")
    pod_cidr_node_mask: int = Field(default=24, ge=8, le=128)
    pod_cidr_node_mask_ipv6: int = Field(default=64, ge=8, le=128)
    service_cidr: Network = Field(description="the network of Services, like 10.96.0.0/16")
    cluster_dns: Address = Field(description="the address of the cluster's DNS Service, like 10.96.0.10")
    cluster_domain: Domain = "cluster.local"
    cni: Word = "routed"
    network_manifests: tuple[Path, ...] = ()
    cni_plugins_version: Version | None = None
    cni_routing: Literal["static", "bgp-mesh", "bgp-reflector"] = "static"
    cni_as_number: int = Field(default=64512, ge=1, le=4294967294)
    cni_masquerade: bool | None = None
    cni_masquerade_except: tuple[Network, ...] = ()
    kube_proxy_mode: Literal["", "iptables", "ipvs", "nftables", "none"] = ""
    kube_proxy_ipvs_scheduler: Word | Literal[""] = ""
    runtime_source: Literal["store", "distribution"] = "distribution"
    containerd_version: Version | None = None
    runc_version: Version | None = None
    containerd_static: bool = False
    containerd_proxy: Proxy = Field(default="", repr=False)
    containerd_no_proxy: NoProxy = ()
    registry_mirrors: RegistryMirrors = Field(default={})
    registries: Registries = Field(default={})
    cgroup_driver: Literal["cgroupfs", "systemd"] = "systemd"
    pause_image: ImageName = "registry.k8s.io/pause:3.9"
    verify_image: ImageName = "docker.io/library/busybox:1.36"
    verify_pods: VerifyPods = VerifyPods()
    verify_addresses: tuple[Endpoint, ...] = ()
    verify_daemonsets: Literal["warn", "require"] = "warn"
    traffic_wait_seconds: int = Field(default=20, ge=0, le=3600)
    drain_surge: bool = True
    coredns_image: ImageName | Literal[""] = ""
    coredns_forward: str = Field(default="/etc/resolv.conf", pattern=r"^[\w./:\[\] -]*$")
    images: tuple[ArchivePath, ...] = ()
    bin_dir: RemotePath = "/usr/local/bin"
    pki_dir: Path
    admin_kubeconfig: Path
    binaries: str = "https://dl.k8s.io/release"
    binaries_manifest: Path
    peer_transfer: bool = True
    peer_transfer_port: Port = 10270
    known_hosts: Path
    master_is_worker: bool = False
    reserve_resources: bool | None = None
    scaler_profile: Literal["cis", "legacy"] | None = None
    prepare_hosts: bool = False
    loadbalancer: Word = "haproxy"
    kube_apiserver_files: dict[RemotePath, Path] = Field(default={})
    etcd_files: dict[RemotePath, Path] = Field(default={})
    kube_apiserver_cert_sans: tuple[CertificateName, ...] = ()
    etcd_cert_sans: tuple[CertificateName, ...] = ()
    control_plane_may_differ: tuple[str, ...] = ()
    loadbalancer_command: tuple[str, ...] = ()
    vip: Address | None = None
    masters_are_loadbalancers: bool = False
    vrrp_router_id: int = Field(default=117, ge=1, le=255)
    local_api_port: Port = 6443
    local_balancer_on_masters: bool = True
    api_server_port: Port = 6443
    etcd_client: EtcdClient | None = None
    etcd_snapshots: int = Field(default=3, ge=1)
    etcd_stall_seconds: int = Field(default=300, ge=1)
    lease_seconds: int = Field(default=60, ge=12)
    timeout_factor: TimeoutFactor = 1.0
    reconnect_seconds: int = Field(default=60, ge=0)
    api_tunnel: ApiTunnel = "auto"
    pools: dict[PoolName, MachinePool] = Field(default={})
    pool_resources_seconds: int = Field(default=600, ge=0)
    hooks: tuple[Hook, ...] = Field(default=(), exclude_if=lambda hooks: not hooks)
    worker_backends: tuple[WorkerBackend, ...] = Field(default=(), exclude_if=lambda entries: not entries)
    worker_model: Path | None = None
    masters_from_reference: bool = False
    masters_are_nodes: bool = True
    refused_commands: dict[Word, str] = Field(default={})
    installer: Literal["", "none", "kubeasz", "kubespray", "kubeadm"] = ""
    installer_inventory: Path | None = None

    @model_validator(mode="after")
    def _the_version_is_known(self) -> Settings:
        if not versions.supported(self.kubernetes_version):
            raise ValueError(f"kubernetes_version {self.kubernetes_version} is not one of 1.20 to 1.37")
        if self.runtime_source == "store" and not (self.containerd_version and self.runc_version):
            raise ValueError("runtime_source 'store' needs containerd_version and runc_version")
        return self

    @model_validator(mode="after")
    def _networks_are_consistent(self) -> Settings:
        services = [ipaddress.ip_network(each) for each in self.service_networks]
        for name, (text, mask) in zip(NODE_MASKS, self.node_masks.items(), strict=False):
            pods = ipaddress.ip_network(text)
            # An adopted cluster already runs with its networks.
            if not self.adopted and (other := next(filter(pods.overlaps, services), None)):
                raise ValueError(f"pod_cidr {pods} and service_cidr {other} overlap")
            if not pods.prefixlen <= mask <= pods.max_prefixlen:
                if ":" in self.pod_networks[0] and not self.adopted:
                    raise ValueError(f"pod_cidr is {pods}: IPv6-only clusters are not supported; add an IPv4 network")
                raise ValueError(f"{name} {mask} does not match pod_cidr {pods}")
        if not any(ipaddress.ip_address(self.cluster_dns) in each for each in services):
            cache = ipaddress.ip_address(self.cluster_dns).is_link_local
            hint = "; give the DNS Service's address, and the cache's in kubelet_config: {clusterDNS: […]}" * cache
            raise ValueError(f"cluster_dns {self.cluster_dns} is not in service_cidr {self.service_cidr}{hint}")
        return self

    @model_validator(mode="after")
    def _the_endpoint_is_served(self) -> Settings:
        if self.vip and self.vip != self.api_host:
            raise ValueError(f"api_endpoint {self.api_endpoint} is not at vip {self.vip}, which Keepalived would hold")
        if self.loadbalancer == "external" and not self.loadbalancer_command:
            raise ValueError("loadbalancer 'external' needs loadbalancer_command")
        return self

    @model_validator(mode="after")
    def _the_installer_has_an_inventory(self) -> Settings:
        if self.installer_inventory and self.installer not in {"kubeasz", "kubespray"}:
            raise ValueError("installer_inventory needs installer: kubeasz or kubespray")
        return self

    @model_validator(mode="after")
    def _features_have_an_effect(self) -> Settings:
        if (self.cni_masquerade or self.cni_masquerade_except) and self.cni != "routed":
            raise ValueError(f"cni_masquerade and cni_masquerade_except need cni: routed, not {self.cni}")
        if self.reserve_resources and self.worker_model:
            raise ValueError("reserve_resources has no effect with worker_model: new nodes reserve what the model does")
        return self

    def for_host(self, host: Host) -> Settings:
        """Return the settings with the architecture of ``host``."""
        same = host.arch in {None, self.kubernetes_arch}
        return self if same else self.model_copy(update={"kubernetes_arch": host.arch})

    def endpoint_for(self, host: Host, *, master: bool) -> str:
        """Return HOST:PORT of the API for the components of ``host``.

        A master uses its own API server, any other host the load balancer, which can be a local one on the host.
        """
        if master:
            return join_host_port(host.address, self.api_server_port)
        return f"127.0.0.1:{self.local_api_port}" if self.loadbalancer == "local" else self.api_endpoint

    @property
    def adopted(self) -> bool:
        """Whether another installer set up the cluster."""
        return bool(self.masters_from_reference or self.worker_model or self.refused_commands)

    @property
    def pod_networks(self) -> tuple[str, ...]:
        """The one or two networks in ``pod_cidr``; IPv4 is first."""
        return split_pair(self.pod_cidr)

    @property
    def service_networks(self) -> tuple[str, ...]:
        """The one or two networks in ``service_cidr``; IPv4 is first."""
        return split_pair(self.service_cidr)

    @property
    def dual_stack(self) -> bool:
        """Whether pods have an IPv4 and an IPv6 address."""
        return len(self.pod_networks) > 1

    @property
    def node_masks(self) -> dict[str, int]:
        """The prefix length of a node's pod CIDR, by pod network."""
        return dict(zip(self.pod_networks, (self.pod_cidr_node_mask, self.pod_cidr_node_mask_ipv6), strict=False))

    @property
    def balancer_on_each_node(self) -> bool:
        """Whether each worker runs a load balancer of its own."""
        return self.loadbalancer in {"local", "existing-local"}

    @property
    def managed_backends(self) -> list[WorkerBackend]:
        """The entries of ``worker_backends`` whose server lines scaler keeps."""
        return [entry for entry in self.worker_backends if entry.managed]

    @property
    def api_host(self) -> str:
        """Host name or address of the load balancer."""
        return self.api_endpoint.rpartition(":")[0].strip("[]")

    @property
    def api_port(self) -> int:
        """Port of the load balancer."""
        return int(self.api_endpoint.rpartition(":")[2])


class Cluster(Value):
    """A validated inventory.

    ``hosts_file`` is what Ansible reads, and ``group_names`` has the groups that have other names there.
    """

    directory: Path
    hosts_file: Path
    hosts_digest: str
    settings: Settings
    group_names: dict[str, str] = Field(default={})
    masters: tuple[Host, ...] = ()
    etcd: tuple[Host, ...] = ()
    workers: tuple[Host, ...] = ()
    loadbalancers: tuple[Host, ...] = ()
    standby: tuple[Host, ...] = ()
    # The hosts of worker_backends that are in none of the groups above.
    site_balancers: tuple[Host, ...] = Field(default=(), exclude_if=lambda hosts: not hosts)
    # For apply, the groups above have the hosts that run, and this is the inventory as written; no run edits it then.
    listed: Cluster | None = Field(default=None, exclude=True, repr=False)
    # The variables that have a value in ``settings``, and none in the inventory's files.
    unwritten_variables: tuple[str, ...] = Field(default=(), exclude=True)
    # The hosts of the inventory that are in none of the groups above.
    other_hosts: tuple[str, ...] = Field(default=(), exclude=True)
    # The rarer names of hosts' variables that the inventory uses, like ansible_ssh_user.
    variable_names: frozenset[str] = Field(default=frozenset(), exclude=True)
    has_templates: bool = Field(default=False, exclude=True)

    @property
    def written_settings(self) -> Settings:
        """The settings as the inventory's files have them."""
        return self.settings.model_copy(update=dict.fromkeys(self.unwritten_variables))

    @property
    def name(self) -> str:
        """The cluster's name."""
        return self.settings.cluster_name

    @property
    def has_stacked_etcd(self) -> bool:
        """Return whether etcd is stacked: all its members run on masters."""
        masters = {host.name for host in self.masters}
        return all(host.name in masters for host in self.etcd)

    @property
    def control_plane(self) -> dict[str, Host]:
        """Return the hosts on which the API depends, by name: masters, members of etcd and load balancers."""
        return {host.name: host for host in (*self.masters, *self.etcd, *self.loadbalancers)}

    def hosts(self) -> dict[str, Host]:
        """Return every host of the inventory by its name."""
        return {host.name: host for group in _GROUPS for host in getattr(self, group)}

    def ssh_hosts(self) -> dict[str, Host]:
        """Return every host to which scaler may log in, by its name."""
        return self.hosts() | {host.name: host for host in self.site_balancers}

    @property
    def nodes(self) -> tuple[Host, ...]:
        """The masters that run a kubelet, and the workers."""
        masters = self.masters if self.settings.masters_are_nodes else ()
        return (*masters, *self.working())

    def balancers_of(self, entry: WorkerBackend) -> list[Host]:
        """Return the load balancers that have the section of ``entry``."""
        if not entry.hosts:
            return list(self.loadbalancers)
        names = set(map(canonical, entry.hosts))
        return [host for host in self.ssh_hosts().values() if names & {host.name, canonical(host.listed_as)}]

    @property
    def managed_balancers(self) -> list[Host]:
        """The load balancers on which scaler keeps the server lines of workers."""
        balancers: dict[str, Host] = {}
        for entry in self.settings.managed_backends:
            balancers |= {host.name: host for host in self.balancers_of(entry)}
        return list(balancers.values())

    def host_named(self, name: str) -> Host | None:
        """Return the host that an operator means by ``name``: the name of its Node, or its name in the inventory."""
        known, wanted = self.hosts(), canonical(name)
        return known.get(wanted) or next((h for h in known.values() if canonical(h.listed_as) == wanted != ""), None)

    def with_hosts(self, changed: Iterable[Host]) -> Cluster:
        """Return the cluster with the ``changed`` hosts in place of those with the same names."""
        new = {host.name: host for host in changed}
        return self.model_copy(update={g: tuple(new.get(h.name, h) for h in getattr(self, g)) for g in _GROUPS})

    def group_name(self, group: str) -> str:
        """Return the name of ``group`` in the inventory."""
        return self.group_names.get(group, group)

    def local_path(self, written: str) -> Path:
        """Return the path of a file on this machine that the inventory names."""
        # Path.expanduser raises an error for an unknown user.
        return self.directory.absolute() / os.path.expanduser(written)  # noqa: PTH111

    def pool_of(self, host: Host, *, master: bool = False) -> MachinePool:
        """Return the pool of ``host``; an empty one if it has none, is a master, or becomes a ``master``."""
        is_master = master or any(host.name == other.name for other in self.masters)
        if is_master or host.pool not in self.settings.pools:
            return _no_pool()
        return self.settings.pools[host.pool]

    def registries_of(self, host: Host, *, master: bool = False) -> dict[str, RegistryAccess]:
        """Return the CAs and logins of registries that ``host`` gets."""
        return merge_registries(self.settings.registries, self.pool_of(host, master=master).registries)

    def variables_of(self, host: Host, *, master: bool = False) -> dict[str, JsonValue]:
        """Return the roles' variables of ``host`` with those of its pool, and without the passwords of registries."""
        variables: dict[str, Any] = dict(self._own_variables(host))
        pool = self.pool_of(host, master=master)
        for name, fields in (("kubelet_config", pool.kubelet_config), ("containerd_config", pool.containerd_config)):
            if fields:
                variables[name] = merge_fields(variables.get(name), fields)
        if pool.registry_mirrors:
            mirrors = self.settings.registry_mirrors | pool.registry_mirrors
            variables["registry_mirrors"] = {registry: list(urls) for registry, urls in mirrors.items()}
        if self.settings.registries or pool.registries:
            registries = self.registries_of(host, master=master)
            variables["registries"] = {name: self._with_full_path(access, "ca") for name, access in registries.items()}
        if "worker_files" in variables or pool.worker_files:
            files = NodeVariables(worker_files=variables.get("worker_files", {})).worker_files | pool.worker_files
            variables["worker_files"] = {
                path: self._with_full_path(file, "src") for path, file in files.items() if file
            }
        return variables

    def _with_full_path(self, entry: Value, field: str) -> dict[str, Any]:
        """Return ``entry`` as JSON, with an absolute path in ``field``."""
        values = entry.model_dump(mode="json", exclude_none=True)
        if field in values:
            values[field] = str(self.local_path(values[field]))
        return values

    def _own_variables(self, host: Host) -> dict[str, JsonValue]:
        """Return the variables of ``host``; one from the command line has none, and gets the first master's."""
        # Only the inventory sets an architecture.
        is_from_inventory = bool(host.variables or host.arch)
        if is_from_inventory or not self.masters[0].variables:
            return host.variables
        return self.hosts().get(host.name, self.masters[0]).variables

    def carried_by(self, host: Host, *, master: bool = False) -> Carried:
        """Return the labels and taints for the Node of ``host``."""
        return host.marks(self.settings.pools, master=master)

    def surplus_masters(self) -> set[str]:
        """Return the names of the masters that still run, although the inventory no longer lists them as masters."""
        wanted = (self.listed or self).masters
        return {host.name for host in self.masters} - {host.name for host in wanted}

    def waiting(self, pool: str | None = None) -> tuple[Host, ...]:
        """Return the hosts on standby of ``pool``, or all, without masters, etcd members and load balancers."""
        busy = self.control_plane
        return _of_pool(pool, [host for host in self.standby if host.name not in busy])

    def with_balancers(self, hosts: Sequence[Host]) -> Cluster:
        """Return the cluster with ``hosts`` among its load balancers."""
        group = {host.name: host for host in (*self.loadbalancers, *hosts)}
        return self.model_copy(update={"loadbalancers": tuple(group.values())})

    def working(self, pool: str | None = None) -> tuple[Host, ...]:
        """Return the workers of ``pool``, or all, without masters."""
        masters = {host.name for host in self.masters}
        return _of_pool(pool, [host for host in self.workers if host.name not in masters])

    @model_validator(mode="after")
    def _names_are_unique(self) -> Cluster:
        owner: dict[str, str] = {}
        for host in (host for group in _GROUPS for host in getattr(self, group)):
            listed = host.listed_as or host.name
            if (other := owner.setdefault(host.name, listed)) != listed:
                raise ValueError(f"{other} and {listed} would both be the node {host.name}")
        return self

    @model_validator(mode="after")
    def _no_worker_has_a_masters_label(self) -> Cluster:
        roles = {f"node-role.kubernetes.io/{role}" for role in MASTER_ROLES}
        for host in self.working():
            if labels := roles.intersection(host.node_labels):
                raise ValueError(f"host {host.name}: node_labels: {min(labels)} would make the worker a master")
        return self

    @model_validator(mode="after")
    def _pools_are_known(self) -> Cluster:
        known = ", ".join(self.settings.pools) or "none"
        for host in self.hosts().values():
            if host.pool is not None and host.pool not in self.settings.pools:
                raise ValueError(f"host {host.name}: pool: {host.pool!r} is not one of the cluster's pools ({known})")
        return self

    @model_validator(mode="after")
    def _worker_backends_are_known(self) -> Cluster:
        places = set()
        for entry in self.settings.worker_backends:
            about = f"worker_backends: section {entry.section}"
            if entry.pool is not None and entry.pool not in self.settings.pools:
                known = ", ".join(self.settings.pools) or "none"
                raise ValueError(f"{about}: pool: {entry.pool!r} is not one of the cluster's pools ({known})")
            for host in self.balancers_of(entry):
                if (host.name, entry.section, entry.file) in places:
                    raise ValueError(f"{about} is named twice for {host.name}")
                places.add((host.name, entry.section, entry.file))
        return self

    @model_validator(mode="after")
    def _node_variables_have_an_effect(self) -> Cluster:
        if not self.settings.worker_model:
            return self
        ignored = {"registries"} if self.settings.registries else set()
        for host in self.hosts().values():
            ignored.update(name for name in ("containerd_config", "worker_files") if host.variables.get(name))
        for pool_name, pool in self.settings.pools.items():
            ignored.update(f"pools.{pool_name}.{name}" for name in NodeVariables.model_fields if getattr(pool, name))
        if ignored:
            raise ValueError(
                f"{', '.join(sorted(ignored))} would have no effect, since workers of an adopted cluster get the files "
                f"in {self.settings.worker_model}: delete that from the inventory, and change those files instead"
            )
        return self

    @model_validator(mode="after")
    def _no_worker_is_on_standby(self) -> Cluster:
        workers = {host.name for host in self.workers}
        both = shown(host_list(host.name for host in self.standby if host.name in workers))
        if both:
            raise ValueError(f"{both}: in both 'workers' and 'standby'; remove it from the group that is wrong")
        return self

    @model_validator(mode="after")
    def _addresses_are_unique(self) -> Cluster:
        owner: dict[object, str] = {}
        for host in self.hosts().values():
            own = [each for each in (host.address, host.node_ip6) if each]
            for key, address in [*zip(own, own, strict=True), (host.connection.target, host.connection.address)]:
                if (other := owner.setdefault(key, host.name)) != host.name:
                    raise ValueError(f"address {address} belongs to both {other} and {host.name}")
            bmc = host.power if host.power and host.power.power != "command" else None
            if bmc and (other := owner.setdefault(bmc.url, host.name)) != host.name:
                raise ValueError(f"power_address {bmc.power_address} belongs to both {other} and {host.name}")
        return self


@cache
def _no_pool() -> MachinePool:
    return MachinePool()


def _of_pool(pool: str | None, hosts: list[Host]) -> tuple[Host, ...]:
    return tuple(host for host in hosts if pool in {None, host.pool})
