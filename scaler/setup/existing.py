"""Read from the API of an existing cluster what its inventory needs, for ``adopt`` and ``inventory new``."""

from __future__ import annotations

from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlsplit

import yaml
from pydantic import Field

from scaler.clients.kube import JsonObject, Kube, resources
from scaler.clients.kube.kubeconfig_export import export
from scaler.errors import ScalerError
from scaler.model.base import Value
from scaler.model.endpoints import is_loopback, join_host_port
from scaler.model.network import network_driver
from scaler.model.state import ApiObject, Node

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from pathlib import Path


class Service(ApiObject):
    """A Service: its name, namespace and address."""

    name: str
    namespace: str
    address: str
    ports: tuple[int, ...] = ()


class ApiReading(Value):
    """What the API reports: Nodes, Services, masters by their endpoints, DaemonSets, and images on each Node."""

    version: str
    nodes: tuple[Node, ...]
    services: tuple[Service, ...] = ()
    masters: tuple[str, ...] = ()
    daemonsets: tuple[str, ...] = ()
    # The driver of each DaemonSet that runs a known network, the DaemonSet with the most nodes first.
    drivers: dict[str, str] = Field(default={})
    images: dict[str, tuple[str, ...]] = Field(default={})
    kubeadm: bool = False
    network_daemonset: bool = False

    def node_at(self, address: str) -> Node | None:
        """Return the Node with this address."""
        return next((node for node in self.nodes if node.internal_ip == address), None)


class ExistingCluster(NamedTuple):
    """An existing cluster: its hosts with their addresses, variables, and a kubeconfig without references to files."""

    masters: dict[str, str]
    workers: dict[str, str]
    variables: dict[str, str]
    kubeconfig: str


def read_api(kube: Kube, *, best_effort: bool = False) -> ApiReading:
    """Read the objects that show a cluster's hosts and networks; with ``best_effort``, only its Nodes are required."""
    version, objects = kube.version(), kube.get(resources.NODES)
    get: Callable[..., list[JsonObject]] = partial(_get_optional, kube) if best_effort else kube.get
    objects += get(resources.DAEMON_SETS)
    objects += get((resources.SERVICES, resources.ENDPOINTS), ["kubernetes"], namespace="default")
    objects += get(resources.SERVICES, namespace="kube-system")
    objects += get(resources.CONFIG_MAPS, ["kubeadm-config"], namespace="kube-system")
    return parse_api(version, objects)


def parse_api(version: str, objects: Iterable[JsonObject]) -> ApiReading:
    """Return what the inventory needs of these ``objects``."""
    nodes, services, masters, daemonsets = list[Node](), list[Service](), list[str](), list[str]()
    images, kubeadm = dict[str, tuple[str, ...]](), False
    network, drivers = False, list[tuple[int, str, str]]()
    for each in objects:
        name, namespace = each["metadata"]["name"], each["metadata"].get("namespace", "")
        if each["kind"] == "Node":
            nodes.append(Node.model_validate(each))
            listed = each.get("status", {}).get("images") or ()
            images[name] = tuple(image for entry in listed for image in entry.get("names") or ())
        elif each["kind"] == "Service":
            spec = each["spec"]
            ports = tuple(port["port"] for port in spec.get("ports") or ())
            services.append(
                Service(name=name, namespace=namespace, address=spec.get("clusterIP") or "None", ports=ports)
            )
        elif each["kind"] == "Endpoints" and (namespace, name) == ("default", "kubernetes"):
            masters += [a["ip"] for subset in each.get("subsets") or () for a in subset.get("addresses") or ()]
        elif each["kind"] == "DaemonSet":
            daemonsets.append(name)
            pod = each.get("spec", {}).get("template", {}).get("spec", {})
            if driver := network_driver(name, pod):
                drivers.append((-each.get("status", {}).get("desiredNumberScheduled", 0), name, driver))
            network |= any("/cni" in v.get("hostPath", {}).get("path", "") for v in pod.get("volumes") or ())
        elif each["kind"] == "ConfigMap" and name == "kubeadm-config":
            kubeadm = True
    return ApiReading(
        version=version,
        nodes=tuple(nodes),
        services=tuple(services),
        masters=tuple(masters),
        daemonsets=tuple(daemonsets),
        drivers={name: driver for _, name, driver in sorted(drivers)},
        images=images,
        kubeadm=kubeadm,
        network_daemonset=network or bool(drivers),
    )


def read(path: Path) -> ExistingCluster:
    """Query the cluster of the kubeconfig ``path``; nothing is changed."""
    config = export(path, "default").document()
    client = Kube.connect(path, proxy_variables=True)
    state = read_api(client, best_effort=True)
    addresses = set(state.masters)
    masters = {node.name: node.internal_ip for node in state.nodes if node.internal_ip in addresses or _is_master(node)}
    known = set(masters.values())
    # The masters of some installers are not nodes.
    free = (name for number in count(1) if (name := f"m{number}") not in {node.name for node in state.nodes})
    masters |= dict(zip(free, sorted(addresses - known), strict=False))
    workers = {node.name: node.internal_ip for node in state.nodes if node.name not in masters}
    variables = dict(_variables(client, state))
    variables["kubernetes_version"] = state.version.partition("-")[0].partition("+")[0]
    server = urlsplit(config["clusters"][0]["cluster"]["server"])
    host = server.hostname or ""
    if not is_loopback(host):
        variables["api_endpoint"] = join_host_port(host, server.port or 443)
    return ExistingCluster(
        masters, workers, {name: value for name, value in variables.items() if value}, yaml.safe_dump(config)
    )


def _is_master(node: Node) -> bool:
    roles = {"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"}
    return bool(roles & node.metadata.labels.keys()) or node.metadata.labels.get("kubernetes.io/role") == "master"


def _variables(client: Kube, state: ApiReading) -> Iterator[tuple[str, str]]:
    """Yield the variables that the API reports: not every cluster has all of these objects."""
    yield "cluster_dns", next((each.address for each in state.services if each.name == "kube-dns"), "")
    kubeadm = _read_document(client, "kubeadm-config", "ClusterConfiguration").get("networking") or {}
    proxy = _read_document(client, "kube-proxy", "config.conf")
    ranges = _get_optional(client, resources.SERVICE_CIDRS, ["kubernetes"])
    services = next((cidr for each in ranges for cidr in each["spec"].get("cidrs") or ()), "")
    yield "service_cidr", services or _first(kubeadm.get("serviceSubnet"))
    yield "pod_cidr", _first(kubeadm.get("podSubnet")) or _first(proxy.get("clusterCIDR"))
    yield "cluster_domain", kubeadm.get("dnsDomain") or ""
    runtimes = {node.status.info.runtime_version for node in state.nodes}
    versions = sorted(text.removeprefix("containerd://").partition("-")[0] for text in runtimes if "containerd" in text)
    yield "containerd_version", versions[-1] if versions else ""
    yield "cni", next(iter(state.drivers.values()), "")
    pods = _get_optional(client, resources.PODS, labels="component=etcd")
    etcd = [each for pod in pods for each in pod["spec"]["containers"]]
    yield "etcd_version", etcd[0]["image"].rpartition(":")[2].removeprefix("v").partition("-")[0] if etcd else ""


def _first(networks: str | None) -> str:
    """Return the first of the networks of a dual-stack cluster."""
    return (networks or "").partition(",")[0].strip()


def _get_optional(client: Kube, *what: Any, **where: Any) -> list[JsonObject]:  # noqa: ANN401 - those of Kube.get
    """Return objects; none if the user may not read them, or the cluster does not have the resource."""
    try:
        return client.get(*what, **where)
    except ScalerError:
        return []


def _read_document(client: Kube, name: str, key: str) -> JsonObject:
    """Return a YAML document in a ConfigMap of kube-system."""
    found = _get_optional(client, resources.CONFIG_MAPS, [name], namespace="kube-system")
    text = (found[0].get("data") or {}).get(key, "") if found else ""
    try:
        parsed = yaml.safe_load(text)
    except yaml.YAMLError:
        return {}
    return parsed if isinstance(parsed, dict) else {}
