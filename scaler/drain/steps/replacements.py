"""Check that evicted pods run again: their controllers need as many Ready pods as before the drain.

The checks run several times for each node, so they avoid lists that grow with the cluster. They list only the pods that
the controllers select. A DaemonSet has a pod on each node: the one on the drained node is read, and the DaemonSet's
status counts the others. A status alone proves nothing, since it can be older than the eviction or the reboot.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import pods
from scaler.clients.parallel import Threads
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.pods import job_failure, wanted_replicas
from scaler.model.pods import Owner  # noqa: TC001 - pydantic reads it

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.plans.pods import Leaving
    from scaler.model.pods import Pod

_AT_ONCE = 8


class Controller(NamedTuple):
    """Hold the owner of ``evicted`` pods, and how many of its pods worked before the drain.

    With ``may_be_down`` the plan accepts that the pods do not run without their node. Annotations of Nodes have the
    fields in this order.
    """

    namespace: str
    owner: Owner
    working: int
    evicted: tuple[str, ...]
    may_be_down: bool = False

    @property
    def key(self) -> tuple[str, str]:
        """Return the namespace and KIND/NAME, as the pods of a plan have them."""
        return self.namespace, f"{self.owner.kind}/{self.owner.name}"


class ReplicaStates(NamedTuple):
    """The ``pods`` of a controller, and its ``manifest``: None if it is deleted, and empty if it cannot be read."""

    manifest: JsonObject | None
    pods: list[Pod]

    def are_available(self, count: int) -> bool:
        """Return whether ``count`` pods have been Ready for the controller's minReadySeconds, if it has that."""
        if not self.manifest or not self.manifest["spec"].get("minReadySeconds"):
            return True
        return bool(self.manifest.get("status", {}).get("availableReplicas", 0) >= count)


def read_controllers(kube: Kube, workloads: Sequence[Controller]) -> dict[Controller, JsonObject | None]:
    """Return the object of each controller, as ``ReplicaStates`` has it."""
    with Threads(_AT_ONCE) as pool:
        read = pool.map(lambda workload: pods.controller(kube, workload.namespace, workload.owner), workloads)
        return dict(zip(workloads, read, strict=True))


def read_replicas(kube: Kube, manifests: Mapping[Controller, JsonObject | None]) -> dict[Controller, ReplicaStates]:
    """Return the pods of each controller in ``manifests``; a released pod is not among them."""
    # Only these have a selector of a known form.
    known = {
        each: manifest if manifest and each.owner.api_version == "apps/v1" else {}
        for each, manifest in manifests.items()
    }
    return {
        workload: ReplicaStates(manifests[workload], [pod for pod in owned if not pod.is_released])
        for workload, owned in _read_pods(kube, known).items()
    }


def controllers(
    kube: Kube, leaving: Iterable[Pod], works: Callable[[Pod], bool] = lambda pod: pod.working, *, lost: bool = False
) -> list[Controller]:
    """Return the controllers that replace the ``leaving`` pods; call this before the pods are evicted.

    The drain does not wait for replacements of pods that do not work. The pods of a ``lost`` node count as Ready.
    """
    evicted: dict[tuple[str, Owner], list[Pod]] = {}
    for pod in leaving:
        if pod.owner and (works(pod) or lost):
            evicted.setdefault((pod.metadata.namespace, pod.owner), []).append(pod)
    uncounted = {}
    for (namespace, owner), evicted_pods in evicted.items():
        names = tuple(pod.metadata.name for pod in evicted_pods)
        uncounted[Controller(namespace, owner, 0, names)] = evicted_pods
    manifests = _read_manifests(kube, uncounted)
    ready_daemons = _ready_daemons(manifests)
    owned_pods = _read_pods(kube, manifests, without=ready_daemons)
    result = []
    for workload, evicted_pods in uncounted.items():
        if workload in ready_daemons:
            working = max(ready_daemons[workload], 1)
        else:
            working = sum(map(works, owned_pods[workload]))
        on_lost_node = sum(not pod.working for pod in evicted_pods)
        result.append(workload._replace(working=working + on_lost_node))
    return result


def incomplete(
    kube: Kube,
    expected: Sequence[Controller],
    warn: Callable[[Finding], None] = lambda _: None,
    *,
    allow_pending: bool = False,
    may_stay_pending: Collection[tuple[str, str]] = (),
    removed: str = "",
    drained: str = "",
    counted: Callable[[Sequence[Pod]], Sequence[Pod]] = list,
) -> list[Controller]:
    """Return the controllers that have fewer working pods than before, and fewer than they want now.

    With ``allow_pending``, or for the controllers that ``may_stay_pending``, a pod for which the scheduler finds no
    node counts as working. A pod on the node that is ``removed`` does not. ``drained`` names the node that had the
    pods, if that is known. ``counted`` leaves out the pods that are not to be relied on.
    """

    def count_working(workload: Controller, candidates: Iterable[Pod]) -> int:
        is_lenient = allow_pending or workload.key in may_stay_pending
        return sum(_works(pod, removed) or (is_lenient and pod.unschedulable) for pod in candidates)

    manifests = _read_manifests(kube, expected)
    ready_daemons = _ready_daemons(manifests)
    node_pods = pods.on_node(kube, drained) if drained and ready_daemons else []
    counts = {}
    for workload, ready in ready_daemons.items():
        own_pods = _owned(node_pods, workload.owner.uid)
        if own_pods and not count_working(workload, own_pods):
            counts[workload] = 0
        elif own_pods and ready >= workload.working:
            counts[workload] = ready
    # A DaemonSet's pods are listed only if the node has none, or if the status reports too few, perhaps wrongly.
    listed = _read_pods(kube, manifests, without=counts)
    reliable = {pod.metadata.uid for pod in counted([pod for owned_pods in listed.values() for pod in owned_pods])}
    for workload, owned_pods in listed.items():
        counts[workload] = count_working(workload, (pod for pod in owned_pods if pod.metadata.uid in reliable))
    result = []
    for workload in expected:
        working_now = counts[workload]
        if working_now >= workload.working:
            continue
        # ``manifests`` lacks custom resources, and does not tell a deleted controller from an unreadable one.
        controller = pods.controller(kube, workload.namespace, workload.owner)
        if working_now < wanted_replicas(controller, workload.working):
            result.append(workload)
        elif reason := job_failure(controller):
            job = f"{workload.owner.kind} {workload.namespace}/{workload.owner.name}"
            warn(Finding.action("job-failed", f"{job} has failed after the eviction: {reason}", fix="run it again"))
    return result


def not_working(kube: Kube, controller: Controller, removed: str = "") -> list[Pod]:
    """Return the pods of ``controller`` that should run and do not, or that are on the node that is ``removed``."""
    owned_pods = _read_pods(kube, _read_manifests(kube, [controller]))[controller]
    return [pod for pod in owned_pods if not _works(pod, removed) and not pod.finished]


def _works(pod: Pod, removed: str) -> bool:
    """Return whether ``pod`` works, and is not on the node that is ``removed``."""
    if removed and pod.spec.node == removed:
        return False
    return pod.working


def describe_missing(kube: Kube, controller: Controller, why_unstable: Callable[[Pod], str]) -> str:
    """Return the names of the pods that did not start, with the newest Warning event about them or their controller."""
    namespace = controller.namespace
    owner = controller.owner
    existing: list[Pod] = []
    with suppress(ScalerError):
        existing = _read_pods(kube, _read_manifests(kube, [controller]))[controller]
    existing = [pod for pod in existing if not (pod.metadata.deleted or pod.finished or pod.is_released)]
    if waiting := [pod for pod in existing if not pod.working]:
        names = ", ".join(pod.key for pod in waiting)
        remedy = "; to accept a Pending pod, use --allow-pending" if waiting[0].unschedulable else ""
        return f"{names}: not Ready on another node{_warning(kube, namespace, waiting[0].metadata.name)}{remedy}"
    for pod in existing:
        if pod.metadata.name not in controller.evicted and (why := why_unstable(pod)):
            return f"{pod.key}: {why}{_warning(kube, namespace, pod.metadata.name)}"
    names = ", ".join(f"{namespace}/{name}" for name in controller.evicted)
    return f"{names}: {owner.kind} {owner.name} started no other pod{_warning(kube, namespace, owner.name)}"


def last_warning(kube: Kube, pod: Leaving) -> str:
    """Return the newest Warning event about a StatefulSet's pod, or about the StatefulSet if the pod does not exist."""
    with suppress(ScalerError):
        if pods.find_pod(kube, pod.namespace, pod.name):
            return _warning(kube, pod.namespace, pod.name)
        _kind, _, stateful_set = pod.owner.partition("/")
        return _warning(kube, pod.namespace, stateful_set)
    return ""


def _warning(kube: Kube, namespace: str, name: str) -> str:
    """Return the newest Warning event about an object, to append to a message; empty if none can be read."""
    with suppress(ScalerError):
        event = pods.last_warning(kube, namespace, name)
        return f": {event}" if event else ""
    return ""


def _read_manifests(kube: Kube, workloads: Collection[Controller]) -> dict[Controller, JsonObject]:
    """Return the object of each controller; an empty one if it cannot be read, or if its fields are not known."""
    known = [workload for workload in workloads if workload.owner.api_version in {"apps/v1", "batch/v1"}]
    manifests = read_controllers(kube, known)
    return {workload: manifests.get(workload) or {} for workload in workloads}


def _ready_daemons(manifests: Mapping[Controller, JsonObject]) -> dict[Controller, int]:
    """Return the number of Ready pods of each DaemonSet that reports it."""
    counts = {}
    for workload, manifest in manifests.items():
        if "numberReady" in manifest.get("status", {}):
            counts[workload] = manifest["status"]["numberReady"]
    return counts


def _read_pods(
    kube: Kube, manifests: Mapping[Controller, JsonObject], without: Collection[Controller] = ()
) -> dict[Controller, list[Pod]]:
    """Return the pods of each controller. One list serves a namespace, since the API server searches all its pods."""
    workloads = [workload for workload in manifests if workload not in without]
    namespaces = {workload.namespace for workload in workloads}

    def read(namespace: str) -> list[Pod]:
        owners = [manifests[workload] for workload in workloads if workload.namespace == namespace]
        return pods.in_namespace(kube, namespace, _common_selector(owners))

    with Threads(_AT_ONCE) as pool:
        by_namespace = dict(zip(namespaces, pool.map(read, namespaces), strict=True))
    return {workload: _owned(by_namespace[workload.namespace], workload.owner.uid) for workload in workloads}


def _common_selector(manifests: Sequence[JsonObject]) -> str:
    """Return a label selector that matches at least the pods of all these controllers; an empty one matches all."""
    selectors = [manifest.get("spec", {}).get("selector", {}).get("matchLabels", {}) for manifest in manifests]
    terms = []
    for key in selectors[0]:
        values = {selector.get(key, "") for selector in selectors}
        if all(values):
            terms.append(f"{key} in ({','.join(sorted(values))})")
    return ",".join(terms)


def _owned(candidates: Iterable[Pod], owner_uid: str) -> list[Pod]:
    return [pod for pod in candidates if pod.owner and pod.owner.uid == owner_uid]
