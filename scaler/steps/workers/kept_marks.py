"""Keep the labels, taints and annotations of a Node while its host is on standby.

They are in a ConfigMap, so that they return whichever machine runs scaler.
"""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler.gateways.kube import resources
from scaler.model import node_marks
from scaler.model.base import input_error
from scaler.model.node_marks import Marks

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState

_NAMESPACE = "kube-system"
_KEY = "marks.v1.json"


def to_keep(cluster: Cluster, state: ClusterState, hosts: Iterable[Host]) -> dict[str, Marks]:
    """Return what people put on the Nodes of ``hosts``; what the inventory gives them comes from there again."""
    kept = {}
    for host in hosts:
        if node := state.node(host.name):
            has, given = node_marks.marks_of(node), cluster.carried_by(host)
            labels = {key: value for key, value in has.labels.items() if key not in given.labels}
            taints = tuple(each for each in has.taints if all(each.key != other.key for other in given.taints))
            kept[host.name] = Marks(labels=labels, taints=taints, annotations=has.annotations)
    return {name: marks for name, marks in kept.items() if marks.words}


def keep(kube: Kube, marks: Mapping[str, Marks], hosts: Iterable[Host]) -> None:
    """Store the ``marks`` of ``hosts``."""
    objects = [
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": _name(host), "namespace": _NAMESPACE},
            "data": {_KEY: marks[host.name].model_dump_json(indent=1)},
        }
        for host in hosts
        if host.name in marks
    ]
    kube.apply(objects)


def read(kube: Kube, hosts: Sequence[Host]) -> dict[str, Marks]:
    """Return what is stored for ``hosts``."""
    names, found = {_name(host): host.name for host in hosts}, {}
    for each in kube.get(resources.CONFIG_MAPS, names, namespace=_NAMESPACE) if names else ():
        name = each["metadata"]["name"]
        try:
            found[names[name]] = Marks.model_validate_json(each.get("data", {}).get(_KEY, "{}"))
        except ValidationError as e:
            raise input_error(f"ConfigMap {_NAMESPACE}/{name}", e) from e
    return found


def forget(kube: Kube, marks: Mapping[str, Marks], hosts: Iterable[Host]) -> None:
    """Delete what is stored for those of ``hosts`` that have ``marks``."""
    kube.delete(resources.CONFIG_MAPS, [_name(host) for host in hosts if host.name in marks], namespace=_NAMESPACE)


def _name(host: Host) -> str:
    """Return the name of the ConfigMap; a host with the same name and another address is another machine."""
    return f"scaler-standby-{host.name[:200].rstrip('.')}-{hashlib.sha256(host.address.encode()).hexdigest()[:6]}"
