"""Compare the labels and taints of Nodes with their pools and failure domains in the inventory.

An annotation of each Node records which labels and taints came from the inventory. No others are ever removed.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Literal

from pydantic import Field, ValidationError

from scaler.model.machine_pools import POOL_LABEL, labels_and_taints
from scaler.model.node_marks import Marks, MarksChange, all_marks, marks_of
from scaler.model.state import ApiObject, Taint
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Cluster, Host
    from scaler.model.machine_pools import Carried
    from scaler.model.state import ClusterState, Node

ANNOTATION = "scaler.dev/from-inventory"
# A pool may give these to a new Node, but then they belong to the kubelet, or to the controller that removes them.
_ONLY_AT_JOIN = re.compile(
    r"(beta\.)?kubernetes\.io/(os|arch)|.*/(.*not-ready|uninitialized)"
    r"|(startup|ignore)-taint\.cluster-autoscaler\.kubernetes\.io/.*|readiness\.k8s\.io/.*"
)


class _MarksRecord(ApiObject):
    """The value of the annotation."""

    version: Literal[1]
    labels: dict[str, str] = Field(default={})
    taints: tuple[Taint, ...] = ()


def as_marks(carried: Carried) -> Marks:
    """Return the inventory's labels and taints as those of a Node, which has one taint for each key and effect."""
    taints = tuple(Taint(key=taint.key, value=taint.value, effect=taint.effect) for taint in carried.taints)
    return Marks(labels=carried.labels) | Marks(taints=taints)


def with_record(carried: Carried) -> Marks:
    """Return the inventory's labels and taints for a new Node, with the annotation that records them."""
    marks = as_marks(carried)
    record = _record_of(_lasting(marks))
    return marks | Marks(annotations={ANNOTATION: record}) if record else marks


def changes(cluster: Cluster, state: ClusterState) -> dict[str, MarksChange]:
    """Return the change for each Node of a master or worker whose labels, taints or record are outdated."""
    masters = {host.name for host in cluster.masters}
    change_by_name = {}
    for host in (*cluster.masters, *cluster.working()):
        node = state.node(host.name)
        if node is None:
            continue
        change = change_of(cluster, host, node, master=host.name in masters)
        if change.lines() or change.old_record != change.new_record:
            change_by_name[host.name] = change
    return change_by_name


def change_of(cluster: Cluster, host: Host, node: Node, *, master: bool = False) -> MarksChange:
    """Return the change that gives ``node`` the labels and taints that the inventory has for ``host``."""
    wanted = _lasting(as_marks(cluster.carried_by(host, master=master)))
    before = all_marks(node)
    after = (before - _from_inventory(cluster, node)) | wanted
    return MarksChange(
        removed=before - after,
        added=wanted - before,
        old_record=node.metadata.annotations.get(ANNOTATION, ""),
        new_record=_record_of(wanted),
    )


def without_outdated(cluster: Cluster, host: Host, node: Node, *, master: bool = False) -> Node:
    """Return ``node`` without the labels and taints that the inventory once had for ``host``, and has no more."""
    wanted = as_marks(cluster.carried_by(host, master=master))
    outdated = _from_inventory(cluster, node) - wanted
    return MarksChange(removed=outdated).applied_to(node)


def origin_warnings(cluster: Cluster, state: ClusterState, names: Iterable[str]) -> list[str]:
    """Return warnings for the Nodes ``names`` that lack the record, and keep what may have come from their pool."""
    hosts = cluster.hosts()
    names_by_text: dict[str, list[str]] = {}
    for name in names:
        node = state.node(name)
        if node is None or POOL_LABEL not in node.metadata.labels or _read_record(node) is not None:
            continue
        wanted = as_marks(cluster.carried_by(hosts[name]))
        kept = marks_of(node).without(wanted.keys) - _from_inventory(cluster, node)
        if words := Marks(labels=kept.labels, taints=kept.taints).words:
            names_by_text.setdefault(", ".join(words), []).append(name)
    return [
        f"{shown(host_list(nodes))}: not removed, since no record shows that the inventory set it: {text}"
        for text, nodes in names_by_text.items()
    ]


def _from_inventory(cluster: Cluster, node: Node) -> Marks:
    """Return what ``node`` got from the inventory; without a record, what the pool in its label has today."""
    recorded = _read_record(node)
    if recorded is not None:
        return recorded
    pool = node.metadata.labels.get(POOL_LABEL)
    return _lasting(as_marks(labels_and_taints(cluster.settings.pools, pool, None)))


def _read_record(node: Node) -> Marks | None:
    """Return the labels and taints in the annotation of ``node``; None if it is missing or cannot be read."""
    try:
        record = _MarksRecord.model_validate_json(node.metadata.annotations.get(ANNOTATION, ""))
    except ValidationError:
        return None
    return Marks(labels=record.labels, taints=record.taints)


def _record_of(marks: Marks) -> str:
    """Return the annotation for ``marks``, whatever their order; empty if there are none."""
    if not marks.keys:
        return ""
    labels = dict(sorted(marks.labels.items()))
    taints = sorted(marks.taints, key=lambda taint: (taint.key, taint.effect))
    return _MarksRecord(version=1, labels=labels, taints=tuple(taints)).model_dump_json(exclude_defaults=True)


def _lasting(marks: Marks) -> Marks:
    """Return the labels and taints that a Node has to keep after its join."""
    return marks.without({key for key in marks.keys if _ONLY_AT_JOIN.fullmatch(key)})
