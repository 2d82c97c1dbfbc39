"""Restart the pods that read a changed setting at their start, such as a list of etcd members.

scaler deletes the pods itself: a DaemonSet's own rollout stalls at a node that is down, and OnDelete has none.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.drivers.cni import daemonset
from scaler.errors import StepError, UnreachableError
from scaler.gateways.clock import retry, wait_while
from scaler.gateways.kube import nodes, resources
from scaler.gateways.timeouts import limit_text
from scaler.verify.checks import is_ready

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.gateways.kube import JsonObject
    from scaler.steps.base import StepContext

READY_SECONDS = 180.0
# For pods whose failure is only a warning. While a BGP peer is down, calico-node is not Ready for its first 30 s.
OTHERS_SECONDS = 60.0


class _Pod(NamedTuple):
    name: str
    uid: str
    node: str
    owner: str
    of_daemonset: bool
    labels: str
    created: str
    ready: bool


class PodRestart(NamedTuple):
    """A restart for the setting ``title``; ``mark`` stores ``until``, the value of RESTART_ANNOTATION.

    Unless ``all_required``, only a pod of a DaemonSet stops the restart if it does not return.
    """

    title: str
    namespace: str
    selects: Callable[[JsonObject], bool]
    mark: Callable[[str | None], None]
    until: str
    max_unavailable: int = 1
    all_required: bool = False


class ClientPods:
    """The pods that read the setting, and that a controller creates again."""

    def __init__(self, context: StepContext, wanted: PodRestart) -> None:
        self._context, self._kube, self._wanted = context, context.kube, wanted
        self._pods = self._read()
        self._uids = {pod.uid for pod in self._pods}

    def restart(self, *, everywhere: bool) -> None:
        """Restart all pods, or those that an earlier run left; stop at a healthy pod that does not return."""
        until, size = self._wanted.until, self._wanted.max_unavailable
        old = [pod for pod in self._pods if everywhere or pod.created <= until]
        # The API server's own times do not depend on this machine's clock.
        self._wanted.mark(max((pod.created for pod in old), default=None))
        leaving = {host.name for host in self._context.plan.leaving}
        all_required = self._wanted.all_required
        staying = [pod for pod in self._pods if (pod.of_daemonset or all_required) and pod.node not in leaving]
        # If no restart of an earlier attempt has succeeded, this attempt must not break one more node.
        earlier = [pod for pod in staying if until and pod.created > until]
        failed = [] if any(pod.ready for pod in earlier) else earlier
        healthy = [pod for pod in staying if pod.ready and (everywhere or pod.created <= until)]
        self._restart(failed, required=True)
        # These go first, since they may be the only BGP peers of the healthy pods.
        self._restart([pod for pod in old if not pod.ready and pod not in failed], required=False)
        for batch in (healthy[:1], *(healthy[at : at + size] for at in range(1, len(healthy), size))):
            self._restart(batch, required=True)
        for pod in old:
            if pod.ready and (not (pod.of_daemonset or all_required) or pod.node in leaving):
                self._restart([pod], required=False)
        self._wanted.mark(None)

    def _restart(self, pods: Sequence[_Pod], *, required: bool) -> None:
        """Delete ``pods`` and wait for the new ones; unless they are ``required``, a timeout is only a warning."""
        context, namespace, waiting = self._context, self._wanted.namespace, list(pods)
        context.fence()
        for pod in pods:
            context.say(f"{pod.node}: restarting pod {pod.name}")
            delete = partial(self._kube.delete, resources.PODS, [pod.name], namespace=namespace)
            retry(context.clock, delete, when=lambda e: isinstance(e, UnreachableError), seconds=OTHERS_SECONDS)

        def must_wait() -> bool:
            waiting[:] = filter(self._is_awaited, waiting)
            return bool(waiting)

        seconds = READY_SECONDS if required else OTHERS_SECONDS
        if wait_while(context.clock, must_wait, timeout=seconds, every=1.0):
            error = self._timeout_error(waiting, seconds)
            if required:
                raise error
            context.warn(error.with_hint)

    def _timeout_error(self, waiting: Sequence[_Pod], seconds: float) -> StepError:
        first, namespace = waiting[0], self._wanted.namespace
        which = ", ".join(f"{pod.owner} on {pod.node}" if pod.of_daemonset else pod.owner for pod in waiting)
        message = f"not Ready {limit_text(seconds)} after the restart for {self._wanted.title}: {which}"
        if first.of_daemonset:
            owner = daemonset.find(self._kube, first.owner, [namespace])
            message += f"; {daemonset.why_not_ready(self._kube, owner, first.node) or 'the old pod has not ended'}"
        shown = next((pod.name for pod in self._like(first)), f"-l {first.labels}")
        return StepError(message, hint=f"see why: scaler kubectl -- -n {namespace} describe pod {shown}")

    def _like(self, pod: _Pod) -> list[_Pod]:
        """Return the pods that may be the replacement of ``pod``."""
        return self._read(pod.labels, f"spec.nodeName={pod.node}" if pod.of_daemonset else "")

    def _is_awaited(self, old: _Pod) -> bool:
        """Return whether no Ready pod has replaced ``old`` yet, although one can."""
        try:
            if old.of_daemonset and self._is_down(old.node):
                self._context.say(f"{old.node} is not Ready: its new pod starts when the node returns")
                return False
            pods = self._like(old)
            # The replacement may fit on no other node.
            if self._wanted.all_required and not old.of_daemonset and self._is_down(old.node):
                return False
        except UnreachableError:
            return True
        new = next((pod for pod in pods if pod.ready and pod.uid not in self._uids), None)
        self._uids |= {new.uid} if new else set()
        return new is None

    def _is_down(self, name: str) -> bool:
        return not name or name in self._context.plan.dead or not any(node.ready for node in nodes(self._kube, [name]))

    def _read(self, labels: str = "", fields: str = "") -> list[_Pod]:
        listed = self._kube.get(resources.PODS, namespace=self._wanted.namespace, labels=labels, fields=fields)
        return [
            _parse(pod, owner)
            for pod in listed
            for owner in pod["metadata"].get("ownerReferences", ())
            if owner["kind"] in {"DaemonSet", "ReplicaSet"} and self._is_client(pod)
        ]

    def _is_client(self, pod: JsonObject) -> bool:
        if pod["metadata"].get("deletionTimestamp") or pod["status"].get("phase") in {"Succeeded", "Failed"}:
            return False
        return self._wanted.selects(pod)


def _parse(pod: JsonObject, owner: JsonObject) -> _Pod:
    meta, of_revision = pod["metadata"], {"controller-revision-hash", "pod-template-generation", "pod-template-hash"}
    return _Pod(
        name=meta["name"],
        uid=meta["uid"],
        node=pod["spec"].get("nodeName", ""),
        owner=owner["name"],
        of_daemonset=owner["kind"] == "DaemonSet",
        labels=",".join(f"{key}={value}" for key, value in meta["labels"].items() if key not in of_revision),
        created=meta["creationTimestamp"],
        ready=is_ready(pod),
    )
