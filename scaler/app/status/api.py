"""Read the state of the cluster from the API, through its endpoint or, if that fails, from a master directly."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.drivers import cni
from scaler.drivers.cni import Clients
from scaler.errors import ScalerError, UnreachableError
from scaler.gateways.kube import KubeError, SilentServerError, UnauthorizedError
from scaler.gateways.parallel import at_once
from scaler.model.state import Csr, Node
from scaler.model.status import DnsSeen, MasterSeen, NodeSeen, WorkloadSeen
from scaler.pki.approval import Waiting, waiting
from scaler.plan.recipes.add_node import RUN_ANNOTATION
from scaler.steps.host_identity import MARK

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.app.session import Session
    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Host

_READY_SECONDS, _READ_SECONDS = 3, 5
_KINDS = "deployments.apps,daemonsets.apps,services,endpoints,leases.coordination.k8s.io"


@dataclass
class ApiSnapshot:
    """Hold the responses of the API so far; each is added as it arrives, so that a timeout loses only the rest."""

    why: str = "no answer yet"
    unauthorized: UnauthorizedError | None = None
    told_by: str = ""
    masters: dict[str, MasterSeen] = field(default_factory=dict)
    version: str = ""
    nodes: tuple[NodeSeen, ...] | ScalerError | None = None
    system: list[dict[str, Any]] | ScalerError | None = None
    network: str | ScalerError | None = None


def inspect(session: Session, seen: ApiSnapshot) -> None:
    """Query whether the endpoint and every API server are ready, and read the rest from the first one that is."""
    cluster, kube = session.cluster, session.kube
    ways: dict[str, Kube] = {"": kube}
    ways |= {m.name: kube.at(cluster.settings.endpoint_for(m, master=True)) for m in cluster.masters}
    queries = {name: partial(_version, way) for name, way in ways.items()}
    results = at_once(session.clock, queries, seconds=_READY_SECONDS + 1)
    seen.masters = {m.name: master_seen(m, results[m.name]) for m in cluster.masters}
    ready = [name for name, version in results.items() if isinstance(version, str)]
    endpoint = results[""]
    seen.why = endpoint.message if isinstance(endpoint, ScalerError) else ""
    if isinstance(endpoint, UnauthorizedError):
        seen.why = ""
    if not ready:
        seen.unauthorized = next((each for each in results.values() if isinstance(each, UnauthorizedError)), None)
        seen.nodes = seen.system = seen.unauthorized or UnreachableError("no API server is ready")
        return
    seen.told_by, seen.version = ready[0], str(results[ready[0]])
    clients = Clients(cluster, ways[ready[0]], session.ssh, session.etcd)
    reads: dict[str, Any] = {
        "nodes": partial(_read, ways[ready[0]], ["nodes"]),
        "requests": partial(_read, ways[ready[0]], ["certificatesigningrequests.v1.certificates.k8s.io"]),
        "system": partial(_read, ways[ready[0]], _system()),
        "network": lambda: cni.of(cluster.settings.cni).read(clients).way,
    }
    read = at_once(session.clock, reads, seconds=_READ_SECONDS + 0.5)
    seen.system, seen.network = read["system"], read["network"]
    nodes, requests = read["nodes"], read["requests"]
    if isinstance(nodes, ScalerError):
        seen.nodes = nodes
        return
    found, hosts = [Node.model_validate(each) for each in nodes], cluster.hosts()
    waits = {} if isinstance(requests, ScalerError) else waiting(map(Csr.model_validate, requests), found, hosts)
    seen.nodes = tuple(_node(node, hosts.get(node.name), waits.get(node.name, Waiting())) for node in found)


def _system() -> list[str]:
    return [_KINDS, "-n", "kube-system"]


def _version(kube: Kube) -> str:
    """Return the version of an API server that is ready; raises UnreachableError if it is not."""
    limit = f"--request-timeout={_READY_SECONDS}s"
    try:
        kube.call(["get", "--raw", "/readyz", limit], timeout=_READY_SECONDS + 1)
    except SilentServerError as e:
        raise UnreachableError(e.why) from e
    except UnauthorizedError:
        raise
    except KubeError as e:
        raise UnreachableError(_failing(e.message)) from e
    parsed = json.loads(kube.call(["get", "--raw", "/version", limit], timeout=_READY_SECONDS + 1))
    return str(parsed["gitVersion"]).removeprefix("v")


def _failing(message: str) -> str:
    """Return the failed checks of /readyz, if ``message`` lists them; kubectl returns all checks in one long line."""
    lines = [part.strip() for part in message.replace("\\n", "\n").splitlines()]
    failed = [line.partition("]")[2].split(" ")[0] for line in lines if "[-]" in line]
    return f"/readyz: {', '.join(failed)} failed" if failed else message


def _read(kube: Kube, words: Sequence[str]) -> list[dict[str, Any]]:
    argv = ["get", *words, "-o", "json", f"--request-timeout={_READ_SECONDS}s"]
    parsed = json.loads(kube.call(argv, timeout=_READ_SECONDS + 1))
    return list(parsed["items"])


def master_seen(host: Host, value: str | ScalerError) -> MasterSeen:
    """Return a master with its version or its error; only an UnreachableError means that it is not ready."""
    if isinstance(value, ScalerError):
        ready = False if isinstance(value, UnreachableError) else None
        return MasterSeen(name=host.name, address=host.address, ready=ready, why=value.message)
    return MasterSeen(name=host.name, address=host.address, ready=True, version=value)


def _node(node: Node, host: Host | None, waits: Waiting) -> NodeSeen:
    listed = host.address if host else ""
    internal = {each.address for each in node.status.addresses if each.type == "InternalIP"}
    # A host with only a DNS name has the address of its Node.
    agrees = host and internal and (host.by_dns or listed in internal)
    return NodeSeen(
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
        serving_request="" if waits.refusal else waits.request,
        refused_request=waits.request if waits.refusal else "",
        refused_why=waits.refusal,
        deleting=node.metadata.deleted is not None,
        finalizers=node.metadata.finalizers,
        joining=node.metadata.annotations.get(RUN_ANNOTATION, ""),
        leaving=node.metadata.annotations.get(MARK, ""),
    )


def workloads(system: Sequence[dict[str, Any]]) -> tuple[WorkloadSeen, ...]:
    """Return the Deployments and DaemonSets."""
    found = []
    for each in system:
        status, name = each.get("status", {}), each["metadata"]["name"]
        if each["kind"] == "Deployment":
            wanted = int(each["spec"].get("replicas", 1))
            found.append(
                WorkloadSeen(kind="Deployment", name=name, ready=int(status.get("readyReplicas", 0)), wanted=wanted)
            )
        elif each["kind"] == "DaemonSet":
            wanted = int(status.get("desiredNumberScheduled", 0))
            found.append(
                WorkloadSeen(kind="DaemonSet", name=name, ready=int(status.get("numberReady", 0)), wanted=wanted)
            )
    return tuple(found)


def dns(system: Sequence[dict[str, Any]], address: str) -> DnsSeen:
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
    return DnsSeen(service=service, endpoints=len(behind))
