"""Keep the labels, taints and annotations of a Node while its host is on standby.

They are in a ConfigMap, so that they return whichever machine runs scaler.
"""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler.clients.kube import resources
from scaler.model import node_marks
from scaler.model.base import input_error
from scaler.model.node_marks import Marks
from scaler.nodes import marks as pool_marks

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.clients.kube import Kube
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState

_NAMESPACE = "kube-system"
_KEY = "marks.v1.json"


def to_keep(cluster: Cluster, state: ClusterState, hosts: Iterable[Host]) -> dict[str, Marks]:
    """Return what people put on the Nodes of ``hosts``; what the inventory gives them comes from there again."""
    kept = {}
    for host in hosts:
        if node := state.node(host.name):
            current = node_marks.marks_of(pool_marks.without_outdated(cluster, host, node))
            given = cluster.carried_by(host)
            labels = {key: value for key, value in current.labels.items() if key not in given.labels}
            given_keys = {taint.key for taint in given.taints}
            taints = tuple(taint for taint in current.taints if taint.key not in given_keys)
            kept[host.name] = Marks(labels=labels, taints=taints, annotations=current.annotations)
    return {name: marks for name, marks in kept.items() if marks.words}


def keep(kube: Kube, marks: Mapping[str, Marks], hosts: Iterable[Host]) -> None:
    """Store the ``marks`` of ``hosts``."""
    objects = [
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": _config_map_name(host), "namespace": _NAMESPACE},
            "data": {_KEY: marks[host.name].model_dump_json(indent=1)},
        }
        for host in hosts
        if host.name in marks
    ]
    kube.apply(objects)


def read(kube: Kube, hosts: Sequence[Host]) -> dict[str, Marks]:
    """Return the labels, taints and annotations that are stored for ``hosts``, by host."""
    if not hosts:
        return {}
    host_name_by_config_map = {_config_map_name(host): host.name for host in hosts}
    marks_by_host = {}
    config_map_names = list(host_name_by_config_map)
    for config_map in kube.get(resources.CONFIG_MAPS, config_map_names, namespace=_NAMESPACE):
        name = config_map["metadata"]["name"]
        marks_json = config_map.get("data", {}).get(_KEY, "{}")
        try:
            host_name = host_name_by_config_map[name]
            marks_by_host[host_name] = Marks.model_validate_json(marks_json)
        except ValidationError as e:
            raise input_error(f"ConfigMap {_NAMESPACE}/{name}", e) from e
    return marks_by_host


def forget(kube: Kube, marks: Mapping[str, Marks], hosts: Iterable[Host]) -> None:
    """Delete the ConfigMaps that store the marks of ``hosts``; skip a host whose name is not a key of ``marks``."""
    names = [_config_map_name(host) for host in hosts if host.name in marks]
    kube.delete(resources.CONFIG_MAPS, names, namespace=_NAMESPACE)


def _config_map_name(host: Host) -> str:
    """Return the name of the ConfigMap that keeps the marks of ``host``.

    The name depends on the address too, since a host with the same name and another address is another machine.
    """
    # A ConfigMap's name has at most 253 characters, and no hyphen after a dot.
    short_name = host.name[:200].rstrip(".")
    address_digest = hashlib.sha256(host.address.encode()).hexdigest()[:6]
    return f"scaler-standby-{short_name}-{address_digest}"
