"""Read from the API of an existing cluster what its inventory needs."""

from __future__ import annotations

import json
import shutil
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlsplit

import yaml

from scaler.errors import InputError, ScalerError
from scaler.gateways import kube
from scaler.gateways.kube import Kubectl
from scaler.gateways.local.places import cache_dir
from scaler.model.endpoints import is_loopback, join_host_port
from scaler.model.network import DAEMONSETS

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.gateways.kube import Kube
    from scaler.model.state import Node


class Existing(NamedTuple):
    """An existing cluster: its hosts with their addresses, variables, and a kubeconfig without references to files."""

    masters: dict[str, str]
    workers: dict[str, str]
    variables: dict[str, str]
    kubeconfig: str


def read(path: Path) -> Existing:
    """Query the cluster of the kubeconfig ``path`` with the kubectl of this machine; nothing is changed."""
    binary = shutil.which("kubectl")
    if binary is None:
        raise InputError(
            "there is no kubectl on this machine", hint="install any version, or leave out --from-kubeconfig"
        )
    client = Kubectl(Path(binary), path, cache_dir() / "kubectl" / "new")
    config = client.call(["config", "view", "--minify", "--flatten", "--raw"])
    state = kube.inspect(client)
    addresses = _servers(client)
    masters = {node.name: node.internal_ip for node in state.nodes if node.internal_ip in addresses or _is_master(node)}
    known = set(masters.values())
    # The masters of some installers are not nodes.
    free = (name for number in count(1) if (name := f"m{number}") not in {node.name for node in state.nodes})
    masters |= dict(zip(free, sorted(addresses - known), strict=False))
    workers = {node.name: node.internal_ip for node in state.nodes if node.name not in masters}
    variables = dict(_variables(client, state.nodes))
    variables["kubernetes_version"] = state.server_version.partition("-")[0].partition("+")[0]
    server = urlsplit(yaml.safe_load(config)["clusters"][0]["cluster"]["server"])
    host = server.hostname or ""
    if not is_loopback(host):
        variables["api_endpoint"] = join_host_port(host, server.port or 443)
    return Existing(masters, workers, {name: value for name, value in variables.items() if value}, config)


def _is_master(node: Node) -> bool:
    roles = {"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"}
    return bool(roles & node.metadata.labels.keys()) or node.metadata.labels.get("kubernetes.io/role") == "master"


def _servers(client: Kube) -> set[str]:
    """Return the addresses of the API servers, as they report them themselves."""
    found = _get(client, "endpoints", "kubernetes", namespace="default")
    return {address["ip"] for subset in found.get("subsets") or () for address in subset.get("addresses") or ()}


def _variables(client: Kube, nodes: tuple[Node, ...]) -> Iterator[tuple[str, str]]:
    """Yield the variables that the API reports: not every cluster has all of these objects."""
    dns = _get(client, "services", "kube-dns", namespace="kube-system")
    yield "cluster_dns", dns.get("spec", {}).get("clusterIP", "")
    kubeadm = _data(client, "kubeadm-config", "ClusterConfiguration").get("networking") or {}
    proxy = _data(client, "kube-proxy", "config.conf")
    services = _get(client, "servicecidrs.networking.k8s.io", "kubernetes").get("spec", {}).get("cidrs") or [""]
    yield "service_cidr", services[0] or _first(kubeadm.get("serviceSubnet"))
    yield "pod_cidr", _first(kubeadm.get("podSubnet")) or _first(proxy.get("clusterCIDR"))
    yield "cluster_domain", kubeadm.get("dnsDomain") or ""
    runtimes = {node.status.info.runtime_version for node in nodes}
    versions = sorted(text.removeprefix("containerd://").partition("-")[0] for text in runtimes if "containerd" in text)
    yield "containerd_version", versions[-1] if versions else ""
    sets = {each["metadata"]["name"] for each in _list(client, "daemonsets")}
    yield "cni", next((cni for name, cni in DAEMONSETS.items() if name in sets), "")
    etcd = [each for pod in _list(client, "pods", "-l=component=etcd") for each in pod["spec"]["containers"]]
    yield "etcd_version", etcd[0]["image"].rpartition(":")[2].removeprefix("v").partition("-")[0] if etcd else ""


def _first(networks: str | None) -> str:
    """Return the first of the networks of a dual-stack cluster."""
    return (networks or "").partition(",")[0].strip()


def _get(client: Kube, kind: str, name: str, *, namespace: str = "") -> dict[str, Any]:
    """Return one object; empty if the cluster does not have it, or does not know the kind."""
    try:
        return next(iter(client.get(kind, [name], namespace=namespace)), {})
    except ScalerError:
        return {}


def _list(client: Kube, kind: str, *more: str) -> list[dict[str, Any]]:
    """Return the objects of all namespaces; none if the user may not list them."""
    try:
        return list(json.loads(client.call(["get", kind, "--all-namespaces", *more, "-o", "json"]))["items"])
    except ScalerError:
        return []


def _data(client: Kube, name: str, key: str) -> dict[str, Any]:
    """Return a YAML document in a ConfigMap of kube-system."""
    text = (_get(client, "configmaps", name, namespace="kube-system").get("data") or {}).get(key, "")
    try:
        parsed = yaml.safe_load(text)
    except yaml.YAMLError:
        return {}
    return parsed if isinstance(parsed, dict) else {}
