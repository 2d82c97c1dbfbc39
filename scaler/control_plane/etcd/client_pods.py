"""Restart the pods that read a changed setting at their start, such as a list of etcd members.

scaler deletes the pods itself: a DaemonSet's own rollout stalls at a node that is down, and OnDelete has none.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes, resources
from scaler.clients.timeouts import limit_text
from scaler.errors import StepError, UnreachableError
from scaler.model.findings import Finding
from scaler.model.services import as_selector, replica_labels
from scaler.network.cni import daemonset
from scaler.smoke_tests.checks import is_ready

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.clients.kube import JsonObject
    from scaler.engine.host_context import StepContext

READY_SECONDS = 180.0
# For pods whose failure does not stop the run. While a BGP peer is down, calico-node is not Ready for its first 30 s.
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

    @property
    def title(self) -> str:
        """Return a name that also fits the pod's replacement: its owner and, for a DaemonSet, its node."""
        return f"{self.owner} on {self.node}" if self.of_daemonset else self.owner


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
        self._context = context
        self._kube = context.kube
        self._wanted = wanted
        self._leaving_nodes = {host.name for host in context.plan.leaving}
        self._pods = self._read()
        self._known_uids = {pod.uid for pod in self._pods}

    def restart(self, *, everywhere: bool) -> None:
        """Restart all pods, or those that an earlier run left; stop at a healthy pod that does not return."""
        outdated = [pod for pod in self._pods if everywhere or pod.created <= self._wanted.until]
        # The mark lets a later run continue. The API server's own times do not depend on this machine's clock.
        newest = max((pod.created for pod in outdated), default=None)
        self._wanted.mark(newest)

        # If no restart of an earlier attempt has succeeded, this attempt must not break one more node.
        failed = self._failed_restarts()
        self._restart(failed, required=True)

        # Unready pods go before healthy ones, since they may be their only BGP peers.
        unready = [pod for pod in outdated if not pod.ready and pod not in failed]
        self._restart(unready, required=False)

        healthy = [pod for pod in outdated if pod.ready]
        self._restart_in_batches([pod for pod in healthy if self._must_return(pod)])
        for pod in healthy:
            if not self._must_return(pod):
                self._restart([pod], required=False)
        self._wanted.mark(None)

    def _must_return(self, pod: _Pod) -> bool:
        """Return whether the restart stops if no Ready pod replaces ``pod``."""
        if pod.node in self._leaving_nodes:
            return False
        return pod.of_daemonset or self._wanted.all_required

    def _failed_restarts(self) -> list[_Pod]:
        """Return the required pods that an earlier attempt has restarted, if none of them is Ready."""
        if not self._wanted.until:
            return []
        restarted = [pod for pod in self._pods if pod.created > self._wanted.until and self._must_return(pod)]
        if any(pod.ready for pod in restarted):
            return []
        return restarted

    def _restart_in_batches(self, pods: Sequence[_Pod]) -> None:
        """Restart the first pod alone, then ``max_unavailable`` pods at a time; each batch must become Ready."""
        self._restart(pods[:1], required=True)
        size = self._wanted.max_unavailable
        for start in range(1, len(pods), size):
            self._restart(pods[start : start + size], required=True)

    def _restart(self, pods: Sequence[_Pod], *, required: bool) -> None:
        """Delete ``pods`` and wait for the new ones; unless they are ``required``, a timeout does not stop the run."""
        context = self._context
        namespace = self._wanted.namespace
        waiting = list(pods)
        context.fence()
        for pod in pods:
            context.say(f"{pod.node}: restarting pod {pod.name}")
            self._kube.delete(resources.PODS, [pod.name], namespace=namespace)
            context.changed_hosts.add(pod.node)

        def must_wait() -> bool:
            nonlocal waiting
            waiting = [pod for pod in waiting if self._is_awaited(pod)]
            return bool(waiting)

        seconds = READY_SECONDS if required else OTHERS_SECONDS
        if wait_while(context.clock, must_wait, timeout=seconds, every=1.0):
            error = self._timeout_error(waiting, seconds)
            if required:
                raise error
            if any(pod.ready and pod.node not in self._leaving_nodes for pod in waiting):
                context.warn(Finding.unmet("restarted-pod-not-ready", error.message, fix=error.hint))
            else:
                context.warn(Finding.action("pod-stays-not-ready", error.message, fix=error.hint))

    def _timeout_error(self, waiting: Sequence[_Pod], seconds: float) -> StepError:
        """Return the error that the ``waiting`` pods were not replaced, with details about the first one."""
        first = waiting[0]
        namespace = self._wanted.namespace
        titles = ", ".join(pod.title for pod in waiting)
        message = f"not Ready {limit_text(seconds)} after the restart for {self._wanted.title}: {titles}"
        if first.of_daemonset:
            owner = daemonset.find(self._kube, first.owner, [namespace])
            why = daemonset.why_not_ready(self._kube, owner, first.node) or "the old pod has not ended"
            message += f"; {why}"
        candidates = self._possible_replacements(first)
        selection = candidates[0].name if candidates else f"-l {first.labels}"
        return StepError(message, hint=f"see why: scaler kubectl -- -n {namespace} describe pod {selection}")

    def _possible_replacements(self, pod: _Pod) -> list[_Pod]:
        """Return the pods that may be the replacement of ``pod``."""
        same_node = f"spec.nodeName={pod.node}" if pod.of_daemonset else ""
        return self._read(pod.labels, same_node)

    def _is_awaited(self, old: _Pod) -> bool:
        """Return whether no Ready pod has replaced ``old`` yet, although one can."""
        try:
            if old.of_daemonset and self._is_down(old.node):
                self._context.say(f"{old.node} is not Ready: its new pod starts when the node returns")
                return False
            pods = self._possible_replacements(old)
            # The replacement may fit on no other node.
            if self._wanted.all_required and not old.of_daemonset and self._is_down(old.node):
                return False
        except UnreachableError:
            return True
        for pod in pods:
            if pod.ready and pod.uid not in self._known_uids:
                # Each new pod replaces only one old pod.
                self._known_uids.add(pod.uid)
                return False
        return True

    def _is_down(self, name: str) -> bool:
        """Return whether the node ``name`` is lost, missing or not Ready; an unscheduled pod has no node's name."""
        if not name or name in self._context.plan.dead:
            return True
        return not any(node.ready for node in nodes(self._kube, [name]))

    def _read(self, labels: str = "", fields: str = "") -> list[_Pod]:
        """Return the pods that match the selectors, read the setting, and belong to a DaemonSet or ReplicaSet."""
        clients = []
        for pod in self._kube.get(resources.PODS, namespace=self._wanted.namespace, labels=labels, fields=fields):
            owners = pod["metadata"].get("ownerReferences", ())
            controllers = [owner for owner in owners if owner["kind"] in {"DaemonSet", "ReplicaSet"}]
            if controllers and self._is_client(pod):
                clients += [_parse(pod, owner) for owner in controllers]
        return clients

    def _is_client(self, pod: JsonObject) -> bool:
        """Return whether ``pod`` reads the setting, and is neither terminating nor finished."""
        if pod["metadata"].get("deletionTimestamp") or pod["status"].get("phase") in {"Succeeded", "Failed"}:
            return False
        return self._wanted.selects(pod)


def _parse(pod: JsonObject, owner: JsonObject) -> _Pod:
    """Return the fields of ``pod`` that a restart needs; its ``labels`` also select pods of a newer revision."""
    meta = pod["metadata"]
    return _Pod(
        name=meta["name"],
        uid=meta["uid"],
        node=pod["spec"].get("nodeName", ""),
        owner=owner["name"],
        of_daemonset=owner["kind"] == "DaemonSet",
        labels=as_selector(replica_labels(meta["labels"])),
        created=meta["creationTimestamp"],
        ready=is_ready(pod),
    )
