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
    by_namespace = _pods(kube, {namespace for namespace, _ in evicted})
    return [
        Controller(
            namespace,
            owner,
            sum(pod.working for pod in _owned(by_namespace[namespace], uid)) + sum(not pod.working for pod in theirs),
            tuple(pod.metadata.name for pod in theirs),
        )
        for (namespace, uid), theirs in evicted.items()
        if (owner := theirs[0].owner)
    ]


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
    by_namespace, result = _pods(kube, {each.namespace for each in expected}), []
    for each in expected:
        theirs = _owned(by_namespace[each.namespace], each.owner.uid)
        now = sum(_works(pod, removed) or (allow_pending and pod.unschedulable) for pod in theirs)
        if now >= each.working:
            continue
        controller = pods.controller(kube, each.namespace, each.owner)
        if now < wanted_replicas(controller, each.working):
            result.append(each)
        elif reason := job_failure(controller):
            warn(f"{each.owner.kind} {each.namespace}/{each.owner.name} has failed after the eviction: {reason}")
    return result


def not_working(kube: Kube, controller: Controller, removed: str = "") -> list[Pod]:
    """Return the pods of ``controller`` that should run and do not, or that are on the node that is ``removed``."""
    theirs = _owned(pods.in_namespace(kube, controller.namespace), controller.owner.uid)
    return [pod for pod in theirs if not _works(pod, removed) and not pod.finished]


def _works(pod: Pod, removed: str) -> bool:
    return pod.working and not (removed and pod.spec.node == removed)


def describe_missing(kube: Kube, controller: Controller) -> str:
    """Return the names of the pods that did not start, with the newest Warning event about them or their controller."""
    namespace, owner = controller.namespace, controller.owner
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
        exists = pods.find_pod(kube, pod.namespace, pod.name)
        return _warning(kube, pod.namespace, pod.name if exists else pod.owner.partition("/")[2])
    return ""


def _warning(kube: Kube, namespace: str, name: str) -> str:
    with suppress(ScalerError):
        event = pods.last_warning(kube, namespace, name)
        return f": {event}" if event else ""
    return ""


def _pods(kube: Kube, namespaces: Iterable[str]) -> dict[str, list[Pod]]:
    found = {}
    for name, result in run_each(namespaces, lambda name: pods.in_namespace(kube, name), at_once=_AT_ONCE).items():
        if isinstance(result, ScalerError):
            raise result
        found[name] = result
    return found


def _owned(among: Iterable[Pod], uid: str) -> list[Pod]:
    return [pod for pod in among if pod.owner and pod.owner.uid == uid]
