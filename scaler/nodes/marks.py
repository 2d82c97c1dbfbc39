"""Compare the labels and taints of Nodes with their pools and failure domains in the inventory.

An annotation of each Node records which labels and taints came from the inventory. No others are ever removed.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Literal

from pydantic import Field, ValidationError

from scaler.model.findings import Finding
from scaler.model.machine_pools import POOL_LABEL, labels_and_taints
from scaler.model.node_marks import Marks, MarksChange, all_marks, marks_of
from scaler.model.state import MASTER_ROLES, ApiObject, Taint
from scaler.model.versions import minor

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.model.inventory import Cluster, Host, Settings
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
    # The value that a master has followed last. A taint that contradicts it was set or removed by hand.
    master_is_worker: bool | None = None


def as_marks(carried: Carried) -> Marks:
    """Return the inventory's labels and taints as those of a Node, which has one taint for each key and effect."""
    taints = tuple(Taint(key=taint.key, value=taint.value, effect=taint.effect) for taint in carried.taints)
    return Marks(labels=carried.labels) | Marks(taints=taints)


def with_record(carried: Carried, settings: Settings, *, master: bool) -> Marks:
    """Return the inventory's labels and taints for a new Node, with the annotation that records them."""
    marks = as_marks(carried)
    master_is_worker = settings.master_is_worker if master and not settings.adopted else None
    record = _record_of(_lasting(marks), master_is_worker=master_is_worker)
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
    master_is_worker = None
    if master and not cluster.settings.adopted:
        after, master_is_worker = _follow_master_is_worker(cluster.settings, node, after)
    return MarksChange(
        removed=before - after,
        added=after - before,
        old_record=node.metadata.annotations.get(ANNOTATION, ""),
        new_record=_record_of(wanted, master_is_worker=master_is_worker),
    )


def _follow_master_is_worker(settings: Settings, node: Node, marks: Marks) -> tuple[Marks, bool | None]:
    """Return a master's ``marks``, whose taint follows only a changed ``master_is_worker``, and the value to record."""
    wanted = settings.master_is_worker
    taints = master_taints(node)
    if not node.is_master or bool(taints) != wanted:
        return marks, wanted
    recorded = recorded_master_is_worker(node)
    if recorded in {None, wanted}:
        return marks, recorded
    if wanted:
        return marks - Marks(taints=taints), wanted
    return marks | Marks(taints=(master_taint(settings),)), wanted


def master_taint(settings: Settings) -> Taint:
    """Return the taint that keeps ordinary pods off a master in the cluster's version."""
    role = "master" if minor(settings.kubernetes_version) <= (1, 24) else "control-plane"
    return Taint(key=f"node-role.kubernetes.io/{role}", effect="NoSchedule")


def master_taints(node: Node) -> tuple[Taint, ...]:
    """Return the taints of ``node`` that masters get in any version."""
    keys = {f"node-role.kubernetes.io/{role}" for role in MASTER_ROLES}
    return tuple(taint for taint in node.spec.taints if taint.key in keys and taint.effect == "NoSchedule")


def recorded_master_is_worker(node: Node) -> bool | None:
    """Return the value of ``master_is_worker`` that ``node`` has followed last; None without a record."""
    record = _read_record(node)
    return record.master_is_worker if record else None


def without_outdated(cluster: Cluster, host: Host, node: Node, *, master: bool = False) -> Node:
    """Return ``node`` without the labels and taints that the inventory once had for ``host``, and has no more."""
    wanted = as_marks(cluster.carried_by(host, master=master))
    outdated = _from_inventory(cluster, node) - wanted
    return MarksChange(removed=outdated).applied_to(node)


def origin_warnings(cluster: Cluster, state: ClusterState, names: Iterable[str]) -> Iterator[Finding]:
    """Yield what the Nodes ``names`` keep although it may have come from their pool, since they lack the record."""
    hosts = cluster.hosts()
    for name in names:
        node = state.node(name)
        if node is None or POOL_LABEL not in node.metadata.labels or _read_record(node) is not None:
            continue
        wanted = as_marks(cluster.carried_by(hosts[name]))
        kept = marks_of(node).without(wanted.keys) - _from_inventory(cluster, node)
        if words := Marks(labels=kept.labels, taints=kept.taints).words:
            message = f"not removed, since no record shows that the inventory set it: {', '.join(words)}"
            yield Finding.impact("unrecorded-marks-kept", message, subject=name)


def _from_inventory(cluster: Cluster, node: Node) -> Marks:
    """Return what ``node`` got from the inventory; without a record, what the pool in its label has today."""
    recorded = _read_record(node)
    if recorded is not None:
        return Marks(labels=recorded.labels, taints=recorded.taints)
    pool = node.metadata.labels.get(POOL_LABEL)
    return _lasting(as_marks(labels_and_taints(cluster.settings.pools, pool, None)))


def _read_record(node: Node) -> _MarksRecord | None:
    """Return the annotation of ``node``; None if it is missing or cannot be read."""
    try:
        return _MarksRecord.model_validate_json(node.metadata.annotations.get(ANNOTATION, ""))
    except ValidationError:
        return None


def _record_of(marks: Marks, *, master_is_worker: bool | None) -> str:
    """Return the annotation for ``marks``, whatever their order; empty if there are none."""
    if not marks.keys and master_is_worker is None:
        return ""
    labels = dict(sorted(marks.labels.items()))
    taints = sorted(marks.taints, key=lambda taint: (taint.key, taint.effect))
    record = _MarksRecord(version=1, labels=labels, taints=tuple(taints), master_is_worker=master_is_worker)
    return record.model_dump_json(exclude_defaults=True)


def _lasting(marks: Marks) -> Marks:
    """Return the labels and taints that a Node has to keep after its join."""
    return marks.without({key for key in marks.keys if _ONLY_AT_JOIN.fullmatch(key)})
