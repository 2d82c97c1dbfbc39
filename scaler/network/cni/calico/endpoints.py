"""Read and write Calico's list of etcd members."""

from __future__ import annotations

import math
import re
from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.model.endpoints import join_host_port
from scaler.network.etcd_list import ALL_PODS, RESTART_ANNOTATION, EtcdList

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.clients.kube import JsonObject, Kube
    from scaler.network.cni import CniClients

VARIABLE = "ETCD_ENDPOINTS"
# The CNI's configuration has a placeholder in Calico's manifest, and a copy of the list in that of kubeasz.
_COPY = re.compile(r'("etcd_endpoints"\s*:\s*")([^"]*:\d[^"]*)')


def _member_urls(clients: CniClients) -> dict[str, str]:
    """Return the client URL of each of the cluster's members, by each HOST:PORT that a list may have for the member."""
    return {
        join_host_port(name, 2379): f"https://{join_host_port(host.address, 2379)}"
        for host in (*clients.cluster.etcd, *clients.other_members)
        for name in (host.name, host.connection.address, host.address)
    }


def _parse(clients: CniClients, text: str) -> frozenset[str]:
    members = _member_urls(clients)
    return frozenset(members.get(url.rpartition("://")[2].rstrip("/"), url) for url in text.replace(",", " ").split())


def has_member(clients: CniClients, text: str) -> bool:
    """Return whether the list ``text`` has a member of the cluster's etcd; another port belongs to another etcd."""
    return not _parse(clients, text).isdisjoint(_member_urls(clients).values())


def read(clients: CniClients, daemonset: str, namespace: str, listed: str) -> EtcdList:
    """Return the list of a DaemonSet whose variable has the value ``listed``, with the copies of the list."""
    (manifest,) = clients.kube.get(resources.DAEMON_SETS, [daemonset], namespace=namespace)
    pods = manifest.get("status", {}).get("desiredNumberScheduled", 0)
    variables = (each for c in manifest["spec"]["template"]["spec"]["containers"] for each in c.get("env", ()))
    source = next(each for each in variables if each["name"] == VARIABLE).get("valueFrom", {})
    name, key = (source.get("configMapKeyRef", {}).get(field, "") for field in ("name", "key"))
    config = (clients.kube.find(resources.CONFIG_MAPS, name, namespace=namespace) if name else None) or {}
    copies = [match[2] for value in config.get("data", {}).values() for match in _COPY.finditer(value)]
    limit = manifest["spec"].get("updateStrategy", {}).get("rollingUpdate", {}).get("maxUnavailable", 1)
    if isinstance(limit, str):
        limit = math.ceil(pods * int(limit.removesuffix("%")) / 100)
    return EtcdList(
        title="Calico's etcd_endpoints",
        namespace=namespace,
        daemonset=daemonset,
        config_map=name,
        key=key,
        copies=tuple(_parse(clients, text) for text in (listed, *copies)),
        pods=pods,
        max_unavailable=max(1, limit),
        restart_until=config.get("metadata", {}).get("annotations", {}).get(RESTART_ANNOTATION, ""),
        obstacle=_obstacle(manifest, config),
        tool="calicoctl",
        tool_config="/etc/calico/calicoctl.cfg",
        tool_key="etcdEndpoints",
    )


def _obstacle(manifest: JsonObject, config: JsonObject) -> str:
    if not config or config.get("immutable"):
        return f"{VARIABLE} does not come from a ConfigMap that can be changed"
    status = manifest.get("status", {})
    old = status.get("currentNumberScheduled", 0) - status.get("updatedNumberScheduled", 0)
    if old > 0 and manifest["spec"].get("updateStrategy", {}).get("type") == "OnDelete":
        return f"a restart would also apply an update of calico-node that OnDelete holds back for {old} of its pods"
    return ""


def write(kube: Kube, found: EtcdList, urls: Collection[str]) -> None:
    """Set each copy of the list to ``urls``; the same request records that all pods need a restart."""
    text = ",".join(sorted(urls))
    for config in kube.get(resources.CONFIG_MAPS, [found.config_map], namespace=found.namespace):
        data = {key: _COPY.sub(rf"\g<1>{text}", value) for key, value in config["data"].items()} | {found.key: text}
        meta = {"resourceVersion": config["metadata"]["resourceVersion"], "annotations": {RESTART_ANNOTATION: ALL_PODS}}
        kube.patch(resources.CONFIG_MAPS, found.config_map, {"metadata": meta, "data": data}, namespace=found.namespace)
