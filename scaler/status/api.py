"""Read the state of the cluster from the API, through its endpoint or, if that fails, from a master directly."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import KubeError, NoAnswerError, SilentServerError, UnauthorizedError, csrs, nodes, resources
from scaler.clients.kube.errors import TunnelError
from scaler.clients.kube.transport import UntrustedServerError
from scaler.clients.parallel import Threads, catch_error, run_each
from scaler.control_plane.endpoint import lost_owner
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.engine.shared.download import download
from scaler.errors import ScalerError, UnreachableError
from scaler.install import settings_record
from scaler.install.node_cidrs import are_from_node_cidrs
from scaler.model import traffic_signal
from scaler.model.pod_addresses import AddressedPod, SharedAddress, find_shared
from scaler.model.pods import released_on
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.state import MASTER_ROLES, Node
from scaler.model.status import DnsOnOneNode, DnsSnapshot, MasterSnapshot, NodeSettings, NodeSnapshot, WorkloadSnapshot
from scaler.network import cni
from scaler.nodes import marks
from scaler.nodes.join import outdated_settings, pod_addresses
from scaler.pki.approval import Waiting, waiting
from scaler.smoke_tests import dns_placement
lazy from scaler.model.inventory import Cluster

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.clients.kube import Kube
    from scaler.model.inventory import Host, Settings
    from scaler.model.network import Network
    from scaler.model.state import Node
    from scaler.network.etcd_list import EtcdList
    from scaler.session.session import Session

# The timeout of one request: what a master that is down costs, and enough for one that is only busy.
_REQUEST_SECONDS = 8
_SYSTEM = (resources.DEPLOYMENTS, resources.DAEMON_SETS, resources.SERVICES, resources.ENDPOINTS, resources.LEASES)
_TAINTS_OF_STATE = (
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/unschedulable",
    *(f"node-role.kubernetes.io/{role}" for role in MASTER_ROLES),
)
_RECORDS = frozenset({settings_record.ANNOTATION, marks.ANNOTATION})


@dataclass
class ApiSnapshot:
    """Hold the responses of the API so far; each is added as it arrives, so that a timeout loses only the rest."""

    why: str = "no answer yet"
    remedy: str = ""
    unauthorized: UnauthorizedError | None = None
    endpoint_fenced: bool = False
    answered_by: str = ""
    masters: dict[str, MasterSnapshot] = field(default_factory=dict)
    version: str = ""
    nodes: tuple[NodeSnapshot, ...] | ScalerError | None = None
    taints: dict[str, tuple[str, ...]] = field(default_factory=dict)
    settings: NodeSettings | None = None
    system: list[dict[str, Any]] | ScalerError | None = None
    dns_on_one_node: DnsOnOneNode | None = None
    network: Network | ScalerError | None = None
    etcd_list: EtcdList | ScalerError | None = None
    pods_error: ScalerError | None = None
    pods_truncated: bool = False
    shared_addresses: tuple[SharedAddress, ...] = ()


def inspect(session: Session, snapshot: ApiSnapshot, fenced_hosts: Sequence[Host]) -> None:
    """Query whether the endpoint and every API server are ready, and read the rest from the first one that is."""
    cluster, endpoint = session.cluster, session.kube.within(_REQUEST_SECONDS)
    clients = {"": endpoint} | {
        m.name: endpoint.at(cluster.settings.endpoint_for(m, master=True)) for m in cluster.masters
    }
    results = run_each(clients, lambda name: _ready_version(clients[name]), seconds=2 * _REQUEST_SECONDS)
    if lost := lost_owner(cluster, fenced_hosts):
        # The restore has moved the kubeconfig to another master, but not the nodes.
        results[""] = UnreachableError(f"it leads to {lost}, which a restore has fenced")
        snapshot.endpoint_fenced = True
    snapshot.masters = {m.name: master_snapshot(m, results[m.name]) for m in cluster.masters}
    ready = [name for name, version in results.items() if isinstance(version, str)]
    through = results[""]
    snapshot.why = "" if isinstance(through, str | UnauthorizedError) else _reason(through)
    snapshot.remedy = _remedy(through)
    if not ready:
        snapshot.unauthorized = next((each for each in results.values() if isinstance(each, UnauthorizedError)), None)
        silent = any(master.no_answer for master in snapshot.masters.values())
        why = "no answer from a ready API server" if silent else "no API server is ready"
        snapshot.nodes = snapshot.system = snapshot.unauthorized or UnreachableError(why)
        return
    snapshot.answered_by, snapshot.version, kube = ready[0], str(results[ready[0]]), clients[ready[0]]
    driver, cni_clients = cni.driver_for(cluster.settings.cni), cni.CniClients(cluster, kube, session.ssh, session.etcd)
    with Threads(1, wait_on_exit=False) as pool:
        reads: dict[str, Callable[[], Any]] = {
            "requests": lambda: csrs(kube),
            "system": lambda: kube.get(_SYSTEM, namespace="kube-system"),
            "journals": lambda: download(kube, session.clock, cluster.name),
            "network": lambda: driver.read(cni_clients),
            "pods": lambda: pod_addresses.read(kube),
            "etcd list": lambda: driver.etcd_list(cni_clients),
        }
        # Thousands of Nodes may take all the time that status has, as long as each page arrives in time.
        listing = pool.submit(catch_error, lambda: nodes(kube))
        read = run_each(reads, lambda name: reads[name](), seconds=2 * _REQUEST_SECONDS)
        snapshot.system, snapshot.network, snapshot.etcd_list = read["system"], read["network"], read["etcd list"]
        found, requests, hosts = listing.result(), read["requests"], cluster.hosts()
    if isinstance(found, ScalerError):
        snapshot.nodes = found
        return
    if isinstance(snapshot.system, list) and (placement := dns_placement.find(snapshot.system)):
        snapshot.dns_on_one_node = placement.on_one_node(found)
    pending = {} if isinstance(requests, ScalerError) else waiting(requests, found, hosts)
    pods = read["pods"]
    if isinstance(pods, ScalerError):
        snapshot.pods_error, pods = pods, []
    snapshot.pods_truncated = len(pods) == pod_addresses.MAX_PODS
    # Only a running kubelet keeps the addresses of its pods up to date.
    reporting = {node.name for node in found if not node.silent}
    snapshot.shared_addresses = find_shared(pod for pod in pods if pod.node in reporting)
    strays = catch_error(lambda: _find_strays(pods, found, cluster.settings, read["network"]))
    if isinstance(strays, ScalerError):
        snapshot.pods_error, strays = strays, {}
    snapshot.nodes = tuple(
        _node(node, hosts.get(node.name), pending.get(node.name, Waiting()), strays.get(node.name, {}))
        for node in found
    )
    snapshot.taints = {node.name: taints for node in found if (taints := _taints(node))}
    snapshot.settings = compare_settings(cluster, found)


def _taints(node: Node) -> tuple[str, ...]:
    """Return the taints of ``node`` as kubectl writes them, without those that only repeat its state or role."""
    return tuple(
        f"{taint.key}={taint.value}:{taint.effect}" if taint.value else f"{taint.key}:{taint.effect}"
        for taint in node.spec.taints
        if not taint.key.startswith(_TAINTS_OF_STATE)
    )


def _find_strays(
    pods: Sequence[AddressedPod], known: Sequence[Node], settings: Settings, network: Network | ScalerError
) -> dict[str, dict[str, str]]:
    """Return the pods outside their Node's pod CIDRs, by node; none if the network has its own ranges."""
    if isinstance(network, ScalerError) or not are_from_node_cidrs(settings, network):
        return {}
    return pod_addresses.find_strays(pods, known, settings)


def _ready_version(kube: Kube) -> str:
    kube.must_be_ready()
    return kube.version()


def _reason(error: ScalerError) -> str:
    return error.why if isinstance(error, SilentServerError) else error.message


def _remedy(result: str | ScalerError) -> str:
    """Return the next step if the certificate or the tunnel is at fault, so that the server may be running."""
    return result.hint if isinstance(result, UntrustedServerError | TunnelError) else ""


def master_snapshot(host: Host, result: str | ScalerError) -> MasterSnapshot:
    """Return a master with its version or its error; it is not ready only if it says so, or the connection fails."""
    if isinstance(result, str):
        return MasterSnapshot(name=host.name, address=host.address, ready=True, version=result)
    refused = isinstance(result, KubeError | SilentServerError) and not isinstance(
        result, NoAnswerError | UnauthorizedError
    )
    no_answer = isinstance(result, UnreachableError) and not refused
    return MasterSnapshot(
        name=host.name,
        address=host.address,
        ready=False if refused else None,
        why=_reason(result),
        remedy=_remedy(result),
        no_answer=no_answer,
    )


def _node(node: Node, host: Host | None, pending: Waiting, stray_pods: dict[str, str]) -> NodeSnapshot:
    listed = host.address if host else ""
    internal = {each.address for each in node.status.addresses if each.type == "InternalIP"}
    # A host with only a DNS name has the address of its Node.
    agrees = host and internal and (host.by_dns or listed in internal)
    return NodeSnapshot(
        name=node.name,
        address=node.internal_ip,
        roles=tuple(sorted(node.roles)),
        ready=node.ready,
        why="" if node.ready else node.why_not_ready,
        cordoned=node.spec.unschedulable,
        version=node.status.info.kubelet_version.removeprefix("v"),
        runtime=node.status.info.runtime_version,
        pod_cidr=node.spec.pod_cidr or "",
        created=node.metadata.created,
        inventory_address=node.internal_ip if agrees else listed,
        serving_request="" if pending.refusal else pending.request,
        refused_request=pending.request if pending.refusal else "",
        refused_why=pending.refusal,
        deleting=node.metadata.deleted is not None,
        stray_pods=stray_pods,
        finalizers=node.metadata.finalizers,
        joining=node.metadata.annotations.get(RUN_ANNOTATION, ""),
        leaving=node.metadata.annotations.get(LEAVING_ANNOTATION, ""),
        out_of_service=traffic_signal.is_out_of_service(node),
        released_pods=released_on(node),
    )


def workloads(system: Sequence[dict[str, Any]]) -> tuple[WorkloadSnapshot, ...]:
    """Return the Deployments and DaemonSets."""
    found = []
    for each in system:
        kind, status = each["kind"], each.get("status", {})
        if kind == "Deployment":
            ready, wanted = status.get("readyReplicas", 0), each["spec"].get("replicas", 1)
        elif kind == "DaemonSet":
            ready, wanted = status.get("numberReady", 0), status.get("desiredNumberScheduled", 0)
        else:
            continue
        found.append(WorkloadSnapshot(kind=kind, name=each["metadata"]["name"], ready=ready, wanted=wanted))
    return tuple(found)


def dns(system: Sequence[dict[str, Any]], address: str) -> DnsSnapshot:
    """Return the Service at ``address`` and how many addresses are ready behind it."""
    service = next(
        (s["metadata"]["name"] for s in system if s["kind"] == "Service" and s["spec"].get("clusterIP") == address), ""
    )
    behind = {
        each["ip"]
        for item in system
        if item["kind"] == "Endpoints" and item["metadata"]["name"] == service
        for subset in item.get("subsets") or ()
        for each in subset.get("addresses") or ()
    }
    return DnsSnapshot(service=service, endpoints=len(behind))


def compare_settings(cluster: Cluster, nodes: Sequence[Node]) -> NodeSettings:
    """Compare ``nodes`` with the inventory; labels and taints count only on Nodes that have a record of scaler."""
    masters = {host.name for host in cluster.masters}
    hosts = {host.name: host for host in (*cluster.workers, *cluster.masters)}
    differing = []
    for node in filter(outdated_settings.is_established, nodes):
        if node.name not in hosts or _RECORDS.isdisjoint(node.metadata.annotations):
            continue
        change = marks.change_of(cluster, hosts[node.name], node, master=node.name in masters)
        if not change.is_record_only:
            differing.append(node.name)
    return outdated_settings.compare(cluster, nodes).model_copy(update={"other_labels_or_taints": tuple(differing)})
