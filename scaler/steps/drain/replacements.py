"""Check that evicted pods run again: their controllers need as many Ready pods as before the drain."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import ScalerError
from scaler.gateways.kube import pods
from scaler.gateways.parallel import run_each
from scaler.model.pods import Owner  # noqa: TC001 - pydantic reads it
from scaler.plan.pods import job_failure, wanted_replicas

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.gateways.kube import Kube
    from scaler.model.pods import Pod
    from scaler.plan.pods import Leaving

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


def controllers(kube: Kube, leaving: Iterable[Pod], *, lost: bool = False) -> list[Controller]:
    """Return the controllers that replace the ``leaving`` pods; call this before the pods are evicted.

    The drain does not wait for replacements of pods that are not Ready. The pods of a ``lost`` node count as Ready.
    """
    evicted: dict[tuple[str, str], list[Pod]] = {}
    for pod in leaving:
        if pod.owner and (pod.working or lost):
            evicted.setdefault((pod.metadata.namespace, pod.owner.uid), []).append(pod)
    by_namespace = _read_pods(kube, {namespace for namespace, _ in evicted})
    result = []
    for (namespace, uid), evicted_pods in evicted.items():
        if owner := evicted_pods[0].owner:
            working = sum(pod.working for pod in _owned(by_namespace[namespace], uid))
            on_lost_node = sum(not pod.working for pod in evicted_pods)
            names = tuple(pod.metadata.name for pod in evicted_pods)
            result.append(Controller(namespace, owner, working + on_lost_node, names))
    return result


def incomplete(
    kube: Kube,
    expected: Sequence[Controller],
    warn: Callable[[str], None] = lambda _: None,
    *,
    allow_pending: bool = False,
    removed: str = "",
) -> list[Controller]:
    """Return the controllers that have fewer working pods than before, and fewer than they want now.

    With ``allow_pending``, a pod for which the scheduler finds no node counts as working. A pod on the node that is
    ``removed`` does not.
    """
    by_namespace = _read_pods(kube, {workload.namespace for workload in expected})
    result = []
    for workload in expected:
        owned_pods = _owned(by_namespace[workload.namespace], workload.owner.uid)
        working_now = sum(_works(pod, removed) or (allow_pending and pod.unschedulable) for pod in owned_pods)
        if working_now >= workload.working:
            continue
        controller = pods.controller(kube, workload.namespace, workload.owner)
        if working_now < wanted_replicas(controller, workload.working):
            result.append(workload)
        elif reason := job_failure(controller):
            job = f"{workload.owner.kind} {workload.namespace}/{workload.owner.name}"
            warn(f"{job} has failed after the eviction: {reason}")
    return result


def not_working(kube: Kube, controller: Controller, removed: str = "") -> list[Pod]:
    """Return the pods of ``controller`` that should run and do not, or that are on the node that is ``removed``."""
    owned_pods = _owned(pods.in_namespace(kube, controller.namespace), controller.owner.uid)
    return [pod for pod in owned_pods if not _works(pod, removed) and not pod.finished]


def _works(pod: Pod, removed: str) -> bool:
    """Return whether ``pod`` works, and is not on the node that is ``removed``."""
    if removed and pod.spec.node == removed:
        return False
    return pod.working


def describe_missing(kube: Kube, controller: Controller) -> str:
    """Return the names of the pods that did not start, with the newest Warning event about them or their controller."""
    namespace = controller.namespace
    owner = controller.owner
    waiting: list[str] = []
    with suppress(ScalerError):
        waiting = [pod.metadata.name for pod in not_working(kube, controller)]
    names = ", ".join(f"{namespace}/{name}" for name in waiting or controller.evicted)
    if waiting:
        return f"{names}: not Ready on another node{_warning(kube, namespace, waiting[0])}"
    return f"{names}: evicted, and {owner.kind} {owner.name} started no other{_warning(kube, namespace, owner.name)}"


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


def _read_pods(kube: Kube, namespaces: Iterable[str]) -> dict[str, list[Pod]]:
    """Read the pods of ``namespaces`` in parallel; raises the first error."""
    by_namespace = {}
    for name, result in run_each(namespaces, lambda name: pods.in_namespace(kube, name), at_once=_AT_ONCE).items():
        if isinstance(result, ScalerError):
            raise result
        by_namespace[name] = result
    return by_namespace


def _owned(candidates: Iterable[Pod], owner_uid: str) -> list[Pod]:
    return [pod for pod in candidates if pod.owner and pod.owner.uid == owner_uid]
