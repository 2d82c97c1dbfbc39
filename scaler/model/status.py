"""A snapshot of a cluster for ``scaler status``. Each part is read separately; ``unknown`` lists what failed."""

from __future__ import annotations

from datetime import datetime, timedelta
from enum import StrEnum
from typing import Literal

from pydantic import ConfigDict, Field

from scaler.model.base import AliasedValue, Value
from scaler.model.etcd import NOSPACE
from scaler.model.findings import Finding
from scaler.model.holder import Holder
from scaler.model.pod_addresses import SharedAddress
from scaler.model.power import PowerReading
from scaler.model.summaries import host_list, shown

APPLY_ADVICE = "see what would change: scaler apply --plan"


class Unknown(Value):
    """Something that could not be read, why, and the next step; ``host`` is set if a whole host was not read."""

    what: str
    why: str
    next: str = ""
    host: str = Field(default="", exclude=True)
    down_host: str = Field(default="", exclude=True)
    # The name or address of the host that has the part.
    part_of: str = Field(default="", exclude=True)
    has_jump_fault: bool = Field(default=False, exclude=True)
    # The kind of the error, if a running host has refused the login or sudo, or has another host key.
    refusal: str = Field(default="", exclude=True)


class NodeSnapshot(Value):
    """A Node; ``why`` is the message of its Ready condition if it is not Ready.

    ``serving_request`` is its pending request for a serving certificate; one that scaler would not approve is
    ``refused_request``, with the reason. ``joining`` is the run that has not finished adding it, ``leaving`` the one
    that cordoned it to remove it. ``inventory_address`` is empty if the inventory does not have the host, and the
    Node's own ``address`` if that agrees with the inventory.
    """

    name: str
    address: str = ""
    roles: tuple[str, ...] = ()
    ready: bool
    why: str = ""
    cordoned: bool = False
    version: str = ""
    runtime: str = ""
    pod_cidr: str = ""
    created: datetime | None = None
    serving_request: str = ""
    joining: str = ""
    leaving: str = ""
    out_of_service: bool = False
    released_pods: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    inventory_address: str = ""
    refused_request: str = ""
    refused_why: str = ""
    deleting: bool = False
    finalizers: tuple[str, ...] = ()
    # The address of each pod that lies outside the Node's pod CIDRs.
    stray_pods: dict[str, str] = Field(default={})


class MasterSnapshot(Value):
    """An API server, queried directly; ``ready`` is None if that is unknown, as after a timeout (``no_answer``).

    ``etcd_servers`` is the ``--etcd-servers`` of the running process, None if it could not be read from the host.
    """

    name: str
    address: str
    ready: bool | None
    why: str = ""
    version: str = ""
    etcd_servers: tuple[str, ...] | None = None
    stopped_controllers: tuple[str, ...] = Field(default=(), exclude=True)
    remedy: str = Field(default="", exclude=True)
    no_answer: bool = Field(default=False, exclude=True)


class MemberState(StrEnum):
    """Whether an etcd member reports a leader; STOPPED if nothing listens on its port."""

    UNKNOWN = "unknown"
    HAS_LEADER = "has-leader"
    NO_LEADER = "no-leader"
    STOPPED = "stopped"


class MemberSnapshot(Value):
    """An etcd member; ``healthy`` is None if it could not be queried; ``lag`` is the number of missing log entries."""

    name: str
    id: str = ""
    url: str = ""
    learner: bool = False
    leader: bool = False
    healthy: bool | None = None
    state: MemberState = MemberState.UNKNOWN
    why: str = ""
    version: str = ""
    db_bytes: int = 0
    quota_bytes: int = 0
    term: int = 0
    lag: int = 0
    alarms: tuple[str, ...] = ()
    cluster_id: str = ""
    # It serves other data than the member with the highest revision.
    outsider: bool = False
    # For advice: the command that connects to the member on its host.
    etcdctl: str = Field(default="etcdctl", exclude=True)

    @property
    def full(self) -> float:
        """The part of its quota that the database uses, from 0 to 1."""
        return self.db_bytes / self.quota_bytes if self.quota_bytes else 0.0


class EtcdSnapshot(Value):
    """The etcd members, and the name of the leader, if those that answered agree on it."""

    members: tuple[MemberSnapshot, ...] = ()
    leader: str = ""

    @property
    def voting_members(self) -> tuple[MemberSnapshot, ...]:
        """The voting members, which count for quorum."""
        return tuple(m for m in self.members if not m.learner)

    @property
    def is_full(self) -> bool:
        """Whether a member has raised the alarm NOSPACE, so that etcd takes no writes."""
        return any(NOSPACE in m.alarms for m in self.members)


class BackendSnapshot(AliasedValue):
    """An API server as a backend of a load balancer."""

    name: str
    up: bool
    reason: str = Field(default="", validation_alias="told", serialization_alias="told")
    disabled: bool = Field(default=False, exclude=True)
    no_answer: bool = Field(default=False, exclude=True)


class BalancerSnapshot(Value):
    """A load balancer; ``backends`` is None if it could not be queried.

    ``vip`` is whether it holds the virtual IP, None if there is none or if this is unknown.
    """

    name: str
    backends: tuple[BackendSnapshot, ...] | None = None
    why: str = ""
    vip: bool | None = None
    keepalived_fault: Finding | None = Field(default=None, exclude=True)
    # The unit whose last reload has failed.
    failed_reload: str = Field(default="", exclude=True)


class ApiClient(Value):
    """A kubelet or kube-proxy whose kubeconfig ``file`` has the API server of ``master`` itself as ``server``."""

    host: str
    component: str
    file: str
    server: str
    master: str


class SinglePoint(Value):
    """The one ``host`` on which the API endpoint depends, and the next step that makes the endpoint redundant."""

    host: str
    message: str
    next: str


class WorkloadSnapshot(Value):
    """A Deployment or DaemonSet of kube-system, with its number of ready and of desired pods."""

    kind: str
    name: str
    ready: int
    wanted: int


class DnsSnapshot(Value):
    """The Service with the address cluster_dns, empty if there is none, and the number of its endpoints."""

    service: str = ""
    endpoints: int = 0


class DnsOnOneNode(Value):
    """The node that runs all DNS pods, and the command that spreads them."""

    node: str
    next: str

    @property
    def message(self) -> str:
        """The problem in words."""
        return f"DNS runs only on {self.node}: if that node fails, pods resolve no names for minutes"


class CertificateSnapshot(Value):
    """A certificate: its host, what it is for, and when it expires; ``read_at`` is set for a worker."""

    host: str
    what: str
    ends: datetime
    kind: Literal["ca", "leaf", "loopback", "foreign"] = "leaf"
    read_at: datetime | None = Field(default=None, exclude_if=lambda value: value is None)

    def left(self, now: datetime) -> timedelta:
        """Return the time until it expires."""
        return self.ends - now


class LeaseSnapshot(Value):
    """The Lease in the cluster; it is free if ``holder`` is empty."""

    holder: str = ""
    acquired: datetime | None = None
    renewed: datetime | None = None
    seconds: int = 0

    @property
    def run(self) -> str:
        """The run of the holder, which is the last part of its identity."""
        return self.holder.rpartition("/")[2]

    def expired(self, now: datetime) -> bool:
        """Return whether it has expired, because its holder did not renew it in time."""
        return self.renewed is not None and now > self.renewed + timedelta(seconds=self.seconds)


class RunTraces(Value):
    """What an unfinished run may have left in the cluster; hosts are listed by name and by address."""

    # The hosts that it has begun to change, and has not finished.
    changed: frozenset[str] = frozenset()
    # Those among them whose services it has not started yet, or may have stopped.
    absent: frozenset[str] = frozenset()
    # Those among them that join or leave the control plane.
    members: frozenset[str] = frozenset()
    # Whether it has stopped the whole control plane.
    is_halted: bool = False
    # All steps of its plan.
    steps: frozenset[str] = frozenset()
    # The run and its rollbacks, each with whether it ran on another machine.
    lease_holders: dict[str, bool] = Field(default={})


class RunSnapshot(Value):
    """A run that left hosts incomplete, or is active (``running``); ``next`` is what to do about it."""

    run: str
    change: str = ""
    hosts: tuple[str, ...] = ()
    began: datetime | None = None
    running: bool = False
    next: str = ""
    traces: RunTraces = Field(default=RunTraces(), exclude=True)


class Behind(Value):
    """The ``nodes`` that an upgrade has not reached, with the reason; the reason for CoreDNS; and the next step."""

    nodes: dict[str, str]
    dns: str
    next: str


class NodeSettings(Value):
    """The nodes that differ from the inventory; those ``not_compared`` have no record of their settings."""

    outdated: tuple[str, ...] = ()
    not_compared: tuple[str, ...] = ()
    other_labels_or_taints: tuple[str, ...] = ()

    @property
    def outdated_message(self) -> str:
        """The sentence about the ``outdated`` nodes; empty if there are none."""
        return _about(self.outdated, "the settings of {} are older than the inventory or scaler's templates")

    @property
    def not_compared_message(self) -> str:
        """The sentence about the nodes that are ``not_compared``; empty if there are none."""
        return _about(self.not_compared, "the settings of {} are not compared with the inventory yet")

    @property
    def labels_message(self) -> str:
        """The sentence about the nodes with ``other_labels_or_taints``; empty if there are none."""
        return _about(self.other_labels_or_taints, "the labels or taints of {} differ from the inventory")


def _about(names: tuple[str, ...], sentence: str) -> str:
    return sentence.format(shown(host_list(names))) if names else ""


class ReturnedHost(Value):
    """A host that a restore has fenced, and the ``components`` of the old control plane that run there again."""

    name: str
    address: str
    components: tuple[str, ...]

    @property
    def message(self) -> str:
        """The sentence about the host's state."""
        components = " and ".join(self.components)
        return f"{self.name} ({self.address}) was fenced by a restore, and runs {components} again with the old data"

    @property
    def advice(self) -> str:
        """The next step for the operator."""
        return (
            f"power {self.name} off, and reinstall it; if another machine has its address now, delete its line "
            "from fenced.txt beside the inventory"
        )


class Status(AliasedValue):
    """The whole snapshot; ``hosts`` has the SSH error of each queried host, empty if it answered.

    ``unauthorized`` is the kubeconfig whose credentials the API servers reject. ``repairs`` has, for those of the
    ``differences`` that a command repairs, the advice.
    """

    # Jobs read it from the command's result, which has further keys.
    model_config = ConfigDict(extra="ignore")

    cluster: str
    at: datetime
    endpoint: str
    api: bool = False
    api_why: str = ""
    api_remedy: str = Field(default="", exclude=True)
    endpoint_fenced: bool = Field(default=False, exclude=True)
    unauthorized: str = ""
    answered_by: str = Field(default="", validation_alias="told_by", serialization_alias="told_by")
    # HOST:PORT of the API server of that master.
    answered_at: str = Field(default="", exclude=True)
    # The hosts that set-endpoint has left out; read only if a node is not Ready.
    not_moved: tuple[str, ...] = Field(default=(), exclude=True)
    single_point_of_failure: SinglePoint | None = Field(default=None, exclude_if=lambda value: value is None)
    version: str = ""
    cni: str = ""
    uses_node_cidrs: bool = Field(default=True, exclude=True)
    proxy: dict[str, str] = Field(default={})
    hosts: dict[str, str] = Field(default={})
    jump_faults: tuple[Finding, ...] = Field(default=(), exclude=True)
    nodes: tuple[NodeSnapshot, ...] | None = None
    shared_addresses: tuple[SharedAddress, ...] = ()
    # In a large cluster, only the addresses of the first pods are compared.
    pods_truncated: bool = False
    masters: tuple[MasterSnapshot, ...] = ()
    etcd: EtcdSnapshot = EtcdSnapshot()
    balancers: tuple[BalancerSnapshot, ...] = ()
    balancers_left: int = 0
    balancer_on_each_node: bool = Field(default=False, exclude=True)
    vip: str = ""
    dns: DnsSnapshot | None = None
    dns_on_one_node: DnsOnOneNode | None = Field(default=None, exclude_if=lambda value: value is None)
    # Problems that the sources have judged themselves.
    findings: tuple[Finding, ...] = Field(default=(), exclude=True)
    workloads: tuple[WorkloadSnapshot, ...] = ()
    certificates: tuple[CertificateSnapshot, ...] = ()
    # The workers that were neither queried now, nor read earlier.
    unchecked_workers: tuple[str, ...] = Field(default=(), exclude=True)
    differences: tuple[str, ...] = ()
    # Those of the differences that unfinished runs explain.
    differences_of_runs: tuple[str, ...] = Field(default=(), exclude=True)
    repairs: dict[str, str] = Field(default={}, exclude=True)
    api_clients: tuple[ApiClient, ...] = ()
    installer_mismatch: Finding | None = Field(default=None, exclude=True)
    cni_etcd_mismatch: Finding | None = Field(default=None, exclude=True)
    returned: tuple[ReturnedHost, ...] = Field(default=(), exclude_if=lambda hosts: not hosts)
    behind: Behind | None = None
    settings: NodeSettings | None = None
    missing_nodes: tuple[str, ...] = ()
    foreign_nodes: tuple[str, ...] = ()
    runs: tuple[RunSnapshot, ...] = ()
    # The newest of ``runs`` that may have disabled a master in the load balancers.
    disabling_run: RunSnapshot | None = Field(default=None, exclude=True)
    lock: Holder | None = None
    lease: LeaseSnapshot | None = None
    unknown: tuple[Unknown, ...] = ()
    power: dict[str, PowerReading] = Field(default={}, exclude_if=lambda states: not states)

    @property
    def answered(self) -> bool:
        """Return whether any part of the cluster answered."""
        masters = any(m.ready is not False and not m.no_answer for m in self.masters)
        return self.api or masters or "" in self.hosts.values()
