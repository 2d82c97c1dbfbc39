"""Objects of a cluster as read from the API; only the fields that scaler uses."""

from __future__ import annotations

from datetime import datetime
from functools import cached_property

from pydantic import BaseModel, ConfigDict, Field, ValidationInfo, field_validator

from scaler.model.endpoints import first_ipv6

MASTER_ROLES = ("control-plane", "controlplane", "master")
# Keeps pods off a joining Node, in place of a cordon.
STARTUP_TAINT = "startup-taint.cluster-autoscaler.kubernetes.io/scaler-joining"
# Keeps evicted pods off a Node that a rolling change drains later, while other nodes have room.
WAITING_TAINT = "scaler.dev/drained-later"


class ApiObject(BaseModel):
    """A frozen model of a JSON object; it ignores unknown fields, since new versions of the API add some."""

    model_config = ConfigDict(frozen=True, extra="ignore", populate_by_name=True, defer_build=True)


class PageMeta(ApiObject):
    """metadata of a list."""

    next_page: str = Field(default="", alias="continue")


class ListPage[Item: ApiObject](ApiObject):
    """One page of a list."""

    # Threads use the same kind of page at once, so it is complete when it is first named.
    model_config = ConfigDict(defer_build=False)

    metadata: PageMeta
    items: tuple[Item, ...] | None


class Meta(ApiObject):
    """metadata of an object."""

    name: str
    uid: str = ""
    annotations: dict[str, str] = {}
    labels: dict[str, str] = {}
    created: datetime | None = Field(default=None, alias="creationTimestamp")
    deleted: datetime | None = Field(default=None, alias="deletionTimestamp")
    finalizers: tuple[str, ...] = ()


class Condition(ApiObject):
    """One condition of a Node, Pod or CSR."""

    type: str
    status: str = "True"
    reason: str = ""
    message: str = ""
    heartbeat: datetime | None = Field(default=None, alias="lastHeartbeatTime")
    changed: datetime | None = Field(default=None, alias="lastTransitionTime")


class NodeAddress(ApiObject):
    """One address of a Node."""

    type: str
    address: str


class NodeInfo(ApiObject):
    """nodeInfo of a Node's status."""

    machine_id: str = Field(default="", alias="machineID")
    boot_id: str = Field(default="", alias="bootID")
    system_uuid: str = Field(default="", alias="systemUUID")
    kubelet_version: str = Field(default="", alias="kubeletVersion")
    runtime_version: str = Field(default="", alias="containerRuntimeVersion")


class Taint(ApiObject):
    """One taint of a Node."""

    key: str = ""
    value: str = ""
    effect: str


class NodeSpec(ApiObject):
    """spec of a Node; scaler's startup taint counts as a cordon."""

    pod_cidr: str | None = Field(default=None, alias="podCIDR")
    listed_pod_cidrs: tuple[str, ...] = Field(default=(), alias="podCIDRs")
    provider_id: str = Field(default="", alias="providerID")
    taints: tuple[Taint, ...] = ()
    unschedulable: bool = Field(default=False, validate_default=True)

    @field_validator("unschedulable")
    @classmethod
    def _or_joining(cls, cordoned: object, info: ValidationInfo) -> bool:
        return bool(cordoned) or any(each.key == STARTUP_TAINT for each in info.data.get("taints", ()))

    @property
    def pod_cidrs(self) -> tuple[str, ...]:
        """Return the pod CIDR of each address family."""
        return self.listed_pod_cidrs or ((self.pod_cidr,) if self.pod_cidr else ())


class NodeStatus(ApiObject):
    """status of a Node."""

    capacity: dict[str, str] = {}
    allocatable: dict[str, str] = {}
    conditions: tuple[Condition, ...] = ()
    addresses: tuple[NodeAddress, ...] = ()
    info: NodeInfo = Field(default=NodeInfo(), alias="nodeInfo")


class Node(ApiObject):
    """A Node object."""

    metadata: Meta
    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()

    @property
    def name(self) -> str:
        """The Node's name."""
        return self.metadata.name

    @property
    def ready(self) -> bool:
        """Return whether the Ready condition is True."""
        return any(c.type == "Ready" and c.status == "True" for c in self.status.conditions)

    @property
    def silent(self) -> bool:
        """Return whether its kubelet has stopped reporting."""
        return any(c.type == "Ready" and c.status == "Unknown" for c in self.status.conditions)

    @property
    def roles(self) -> set[str]:
        """Return its roles as kubectl shows them, by both conventions for labels."""
        labels, prefix = self.metadata.labels, "node-role.kubernetes.io/"
        return {
            labels.get("kubernetes.io/role", ""),
            *(k.removeprefix(prefix) for k in labels if k.startswith(prefix)),
        } - {""}

    @property
    def arch(self) -> str:
        """Return the architecture that its kubelet reports, like amd64; empty if it has not yet."""
        return self.metadata.labels.get("kubernetes.io/arch", "")

    @property
    def is_master(self) -> bool:
        """Return whether it has the role of the control plane."""
        return not self.roles.isdisjoint(MASTER_ROLES)

    @property
    def takes_pods(self) -> bool:
        """Return whether a pod without tolerations can be scheduled here."""
        return (
            self.ready and not self.spec.unschedulable and all(t.effect == "PreferNoSchedule" for t in self.spec.taints)
        )

    @property
    def why_not_ready(self) -> str:
        """Return the message of the Ready condition."""
        return next((c.message for c in self.status.conditions if c.type == "Ready"), "the kubelet has not reported")

    @property
    def ready_changed(self) -> datetime | None:
        """Return the time of the last transition of the Ready condition."""
        return next((c.changed for c in self.status.conditions if c.type == "Ready"), None)

    @property
    def heartbeat(self) -> datetime | None:
        """Return the time of the last heartbeat in the Ready condition."""
        return next((c.heartbeat for c in self.status.conditions if c.type == "Ready"), None)

    @property
    def internal_ip(self) -> str:
        """Return the InternalIP, or an empty string until the kubelet reports it."""
        return next((a.address for a in self.status.addresses if a.type == "InternalIP"), "")

    @property
    def internal_ip6(self) -> str:
        """Return the IPv6 InternalIP, or an empty string if the kubelet reports none."""
        return first_ipv6(a.address for a in self.status.addresses if a.type == "InternalIP")


class CsrSpec(ApiObject):
    """spec of a CertificateSigningRequest."""

    request: str
    signer: str = Field(default="", alias="signerName")
    username: str = ""
    groups: tuple[str, ...] = ()
    usages: tuple[str, ...] = ()


class CsrStatus(ApiObject):
    """status of a CertificateSigningRequest."""

    conditions: tuple[Condition, ...] = ()
    certificate: str = ""


class Csr(ApiObject):
    """A CertificateSigningRequest."""

    metadata: Meta
    spec: CsrSpec
    status: CsrStatus = CsrStatus()

    @property
    def pending(self) -> bool:
        """Return whether it is neither approved nor denied yet."""
        return not self.status.conditions


class ClusterState(ApiObject):
    """A snapshot of the server's version and the Nodes."""

    server_version: str
    nodes: tuple[Node, ...]

    def node(self, name: str) -> Node | None:
        """Return the Node called ``name``, if there is one."""
        indexed, by_name = self._index
        if indexed is not self.nodes:  # model_copy also copies the cache
            self.__dict__.pop("_index", None)
            _, by_name = self._index
        return by_name.get(name)

    @cached_property
    def _index(self) -> tuple[tuple[Node, ...], dict[str, Node]]:
        return self.nodes, {node.name: node for node in self.nodes}


# Where no API server was queried.
NO_CLUSTER = ClusterState(server_version="", nodes=())
