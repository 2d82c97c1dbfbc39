"""Find the DaemonSets that are Ready on other nodes but not on a new one, with the reason."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import AliasPath, Field

from scaler.clients.kube import resources
from scaler.errors import ScalerError
from scaler.model.pods import Pod, PodMeta, PodSpec
from scaler.model.redaction.forms import redact
from scaler.model.scheduling import tolerates
from scaler.model.state import ApiObject

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.state import Node

_STARTING = {"", "ContainerCreating", "PodInitializing"}
# Warnings that healthy pods get too, while they or their node start.
_USUAL_WARNINGS = {"Unhealthy", "NetworkNotReady", "DNSConfigForming", "MissingClusterDNS"}
_MAX_REASON = 500
GENERATION_LABEL = "pod-template-generation"


class SiteDaemonSet(ApiObject):
    """A DaemonSet, with the number of nodes on which its pod is ``ready``."""

    metadata: PodMeta
    pod_spec: PodSpec = Field(default=PodSpec(), validation_alias=AliasPath("spec", "template", "spec"))
    raw_pod_spec: dict[str, Any] = Field(default={}, validation_alias=AliasPath("spec", "template", "spec"))
    pod_metadata: dict[str, Any] = Field(default={}, validation_alias=AliasPath("spec", "template", "metadata"))
    selector: dict[str, str] = Field(default={}, validation_alias=AliasPath("spec", "selector", "matchLabels"))
    ready: int = Field(default=0, validation_alias=AliasPath("status", "numberReady"))

    @property
    def template(self) -> Pod:
        """Return its pod template, with the DaemonSet's own name."""
        of_pod = {key: self.pod_metadata.get(key) or {} for key in ("labels", "annotations")}
        return Pod(metadata=self.metadata.model_copy(update=of_pod), spec=self.pod_spec)

    @property
    def generation(self) -> str:
        """Return the number of its template, which its pods have in GENERATION_LABEL."""
        return self.metadata.annotations.get("deprecated.daemonset.template.generation", "1")

    def is_outdated(self, pod: Pod) -> bool:
        """Return whether its ``pod`` was made from an earlier template."""
        return pod.metadata.labels.get(GENERATION_LABEL, self.generation) != self.generation

    def selects(self, node: Node) -> bool:
        """Return whether it creates a pod for ``node``, once Kubernetes has removed its own taints."""
        return self.selects_labels(node) and not self.untolerated_taints(node)

    def selects_labels(self, node: Node) -> bool:
        """Return whether its node selector and its affinity allow ``node``."""
        return _selects(self.pod_spec, node)

    def untolerated_taints(self, node: Node) -> list[str]:
        """Return the keys of the taints that keep its pod off ``node``."""
        # DaemonSets tolerate a cordon, and a healthy node loses the other taints of Kubernetes.
        taints = [each for each in node.spec.taints if not each.key.startswith("node.kubernetes.io/")]
        return [each.key for each in taints if not tolerates(self.template, each)]

    def owns(self, pod: Pod) -> bool:
        """Return whether ``pod`` is one of its pods, and is not being deleted."""
        owner = pod.owner and (pod.owner.kind, pod.metadata.namespace, pod.owner.name)
        return owner == ("DaemonSet", self.metadata.namespace, self.metadata.name) and not pod.metadata.deleted

    def owns_for(self, pod: Pod, node: Node) -> bool:
        """Return whether ``pod`` is its pod for ``node``, scheduled or not."""
        return self.owns(pod) and _selects(pod.spec, node)


class UnreadyPod(NamedTuple):
    """The pod of a DaemonSet that has ``failed`` on a node, or is still starting; without ``name``, it is missing."""

    daemonset: str
    namespace: str
    name: str
    reason: str
    failed: bool = False


def read_all(kube: Kube) -> list[SiteDaemonSet]:
    """Return all DaemonSets."""
    return list(kube.scan(resources.DAEMON_SETS, SiteDaemonSet))


def running(kube: Kube) -> list[SiteDaemonSet]:
    """Return the DaemonSets that are Ready on some node; the others show nothing about a new one."""
    return [each for each in read_all(kube) if each.ready]


def unready_pods(kube: Kube, daemonsets: Sequence[SiteDaemonSet], node: Node) -> list[UnreadyPod]:
    """Return the pods of ``daemonsets`` that should be Ready on ``node``, and are not."""
    on_node = kube.get(resources.PODS, fields=f"spec.nodeName={node.name}")
    found = []
    for daemonset in daemonsets:
        key, namespace = daemonset.template.key, daemonset.metadata.namespace
        pod = _pod_of(daemonset, node, on_node)
        if pod is None and daemonset.selects(node):
            unscheduled = kube.get(resources.PODS, namespace=namespace, fields="spec.nodeName=")
            pod = _pod_of(daemonset, node, unscheduled)
            if pod is None:
                found.append(UnreadyPod(key, namespace, "", "it has no pod there"))
        if pod and not Pod.model_validate(pod).ready:
            reason, failed = _explain(kube, pod)
            reason = " ".join(redact(reason).split())[:_MAX_REASON].rstrip(": ")
            found.append(UnreadyPod(key, namespace, pod["metadata"]["name"], reason, failed))
    return found


def _selects(spec: PodSpec, node: Node) -> bool:
    if spec.node:
        return spec.node == node.name
    affinity = spec.affinity.nodes
    return spec.node_selector.items() <= node.metadata.labels.items() and (not affinity or affinity.selects(node))


def _pod_of(daemonset: SiteDaemonSet, node: Node, pods: Sequence[JsonObject]) -> JsonObject | None:
    for each in pods:
        if daemonset.owns_for(Pod.model_validate(each), node):
            return each
    return None


def _explain(kube: Kube, pod: JsonObject) -> tuple[str, bool]:
    """Return why ``pod`` is not Ready, and whether that is a failure."""
    status = pod.get("status", {})
    if failure := _failure_in(status):
        return failure, True
    # Only events report that a volume cannot be mounted, or a sandbox not created.
    events, meta = [], pod["metadata"]
    with suppress(ScalerError):
        events = kube.get(resources.EVENTS, namespace=meta["namespace"], fields=f"involvedObject.name={meta['name']}")
    # Timestamps have whole seconds; the name of an event ends with its first time in nanoseconds.
    events.sort(key=lambda each: (each.get("lastTimestamp") or "", each["metadata"]["name"]))
    if not events:
        return f"phase {status.get('phase', 'Pending')}", False
    last = events[-1]
    failed = last.get("type") == "Warning" and last.get("reason") not in _USUAL_WARNINGS
    return f"{last.get('reason')}: {last.get('message', '')}", failed


def _failure_in(status: JsonObject) -> str:
    """Return the failure that the status of a pod shows; empty if there is none."""
    if status.get("reason"):
        return f"{status['reason']}: {status.get('message', '')}"
    for condition in status.get("conditions") or ():
        if condition.get("reason") == "Unschedulable":
            return f"Unschedulable: {condition.get('message', '')}"
    containers = [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]
    for container in (each for each in containers if not each.get("ready")):
        state = container.get("state", {})
        waiting = state.get("waiting", {})
        ended = state.get("terminated") or container.get("lastState", {}).get("terminated", {})
        if code := ended.get("exitCode"):
            reason = waiting.get("reason") or ended.get("reason", "Error")
            return f"container {container['name']}: {reason}, exit code {code}: {ended.get('message', '')}"
        if waiting.get("reason", "") not in _STARTING:
            return f"container {container['name']}: {waiting['reason']}: {waiting.get('message', '')}"
    return ""
