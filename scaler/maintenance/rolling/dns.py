"""Replace the pods of scaler's CoreDNS, while an old pod keeps answering."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import resources
from scaler.drain.steps.waiting_nodes import taint_silent_nodes
from scaler.errors import StepError
from scaler.model import coredns
from scaler.model.coredns import NAME, NAMESPACE, PREVIOUS_ANNOTATION, DnsDeployment, PreviousDns
from scaler.smoke_tests.dns_placement import KUBECTL

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.clients.kube import JsonObject, Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Settings

# A node may have to pull the image.
SECONDS_PER_POD = 90.0
# CoreDNS may be Ready before it detects a forwarding loop, and exits.
_STABLE_SECONDS = 5.0
_SELECTOR = "k8s-app=kube-dns"
_NEW_POD_FIRST = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}}


def read_own(kube: Kube, settings: Settings) -> DnsDeployment | None:
    """Return the Deployment of CoreDNS, if scaler installed it."""
    return coredns.find_own(kube.get(resources.DEPLOYMENTS, [NAME], namespace=NAMESPACE), settings)


def read_deployment(context: StepContext) -> DnsDeployment:
    """Return scaler's Deployment of CoreDNS; raises StepError without one."""
    deployment = read_own(context.kube, context.cluster.settings)
    if deployment is None:
        raise StepError("the Deployment coredns was deleted or replaced", hint="run the same command again")
    return deployment


def roll_out(context: StepContext, start: Callable[[str], None], before: str, after: str) -> str:
    """Let ``start`` give the pods the setting ``after``; return why they do not stay Ready, or nothing.

    After a failure, the pods get the setting ``before``. Raises StepError if these do not stay Ready either.
    """
    taint_silent_nodes(context)
    if _replace_pods(context, partial(start, after)):
        return ""
    failure = f"CoreDNS does not stay Ready with {after}{_why_pods_wait(context)}"
    if _replace_pods(context, partial(start, before)):
        return failure
    raise StepError(
        f"{failure}\nnot all of its pods are Ready with {before} either",
        hint=f"see why: {KUBECTL} describe pods --selector {_SELECTOR}",
    )


def _replace_pods(context: StepContext, start: Callable[[], None]) -> bool:
    """Call ``start``, and return whether the new pods stay Ready."""
    old_pods = {pod["metadata"]["uid"] for pod in _read_pods(context)}
    start()

    def is_rolled_out() -> bool:
        return read_deployment(context).is_rolled_out

    def has_crashed() -> bool:
        containers = []
        for pod in _read_pods(context):
            if pod["metadata"]["uid"] not in old_pods:
                containers += pod.get("status", {}).get("containerStatuses", ())
        return any(container.get("restartCount") for container in containers)

    timeout = SECONDS_PER_POD * max(read_deployment(context).replicas, 1)
    # The first crash ends the wait, since the old pods would reload a new Corefile after about a minute.
    wait_while(context.clock, lambda: not (is_rolled_out() or has_crashed()), timeout=timeout, every=1.0)
    if is_rolled_out():
        context.clock.sleep(_STABLE_SECONDS)
    return is_rolled_out() and not has_crashed()


def _read_pods(context: StepContext) -> list[JsonObject]:
    return context.kube.get(resources.PODS, namespace=NAMESPACE, labels=_SELECTOR)


def begin_rollout(context: StepContext, image: str, previous: PreviousDns) -> None:
    """Set ``image`` and a strategy that keeps an old pod, and record the ``previous`` ones."""
    _update(context, image, _NEW_POD_FIRST if previous.strategy else None, previous)


def end_rollout(context: StepContext, image: str, previous: PreviousDns) -> None:
    """Restore the ``previous`` strategy, and delete its record."""
    _update(context, image, previous.strategy, None)


def _update(context: StepContext, image: str, strategy: JsonObject | None, previous: PreviousDns | None) -> None:
    """Write the image and the way back in one request; ``strategy`` only if it is given."""

    def attempt() -> None:
        for body in context.kube.get(resources.DEPLOYMENTS, [NAME], namespace=NAMESPACE):
            for container in body["spec"]["template"]["spec"]["containers"]:
                if container["name"] == NAME:
                    container["image"] = image
            if strategy:
                body["spec"]["strategy"] = strategy
            annotations = body["metadata"].setdefault("annotations", {})
            annotations.pop(PREVIOUS_ANNOTATION, None)
            if previous:
                annotations[PREVIOUS_ANNOTATION] = previous.model_dump_json()
            context.kube.replace(body)

    context.kube.retry_on_conflict(attempt)


def _why_pods_wait(context: StepContext) -> str:
    """Return the reason of the first container that does not run: the rollback deletes its pod."""
    for pod in _read_pods(context):
        for container in pod.get("status", {}).get("containerStatuses", ()):
            if waiting := container.get("state", {}).get("waiting"):
                reason = ": ".join(filter(None, (waiting.get("reason"), waiting.get("message"))))
                return f"; on {pod['spec']['nodeName']}: {reason}"
    return ""
