"""The fates of a drained node's pods, as a plan records and prints them."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Any

from pydantic import Field

from scaler.model.base import Value
from scaler.model.names import NodeName

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class Fate(StrEnum):
    """What happens to a pod when its node is removed."""

    moves = "started again on another node"
    ordered = "moved in reverse order, each waited for on its new node"
    bare = "deleted: no controller starts it again"
    once = "deleted: it runs once, and its work is lost"
    operated = "evicted once its operator allows that"
    daemon = "a DaemonSet's: left until the node ends"
    mirror = "a static pod: ends with its kubelet"
    finished = "has ended already"


class Leaving(Value):
    """A pod on a node that is drained, and the pod's predicted fate.

    * ``loses``: the volumes whose data the pod does not find again.
    * ``on_host``: the paths of the pod's hostPath volumes.
    * ``pending``: the controller creates a replacement, but the replacement fits on no remaining node.
    * ``room_on``: a node with room for the replacement. With ``tight``, other pods may take that room first.
    * ``reason``: why the pod does not, or may not, run again.
    * ``returns``: the pending replacement runs on the same node after the reboot.
    * ``deferred``: a topology spread constraint keeps the replacement Pending until the Node is deleted, or returns.
    * ``surges``: it is the last Ready pod of a Deployment, and its replacement starts first.
    * ``outage``: which workload has no Ready pod after the eviction, and why.
    """

    node: NodeName
    namespace: str
    name: str
    uid: str
    fate: Fate
    owner: str = ""
    loses: tuple[str, ...] = ()
    on_host: tuple[str, ...] = ()
    pending: bool = False
    room_on: str = ""
    tight: bool = False
    reason: str = ""
    tolerates_cordon: bool = False
    # A plan may have thousands of pods, so these are stored only if they are set.
    returns: bool = Field(default=False, exclude_if=lambda value: not value)
    deferred: bool = Field(default=False, exclude_if=lambda value: not value)
    surges: bool = Field(default=False, exclude_if=lambda value: not value)
    outage: str = Field(default="", exclude_if=lambda value: not value)

    @property
    def key(self) -> str:
        """Return NAMESPACE/NAME."""
        return f"{self.namespace}/{self.name}"

    @property
    def controller_key(self) -> tuple[str, str]:
        """Return the namespace and KIND/NAME of the pod's controller."""
        return self.namespace, self.owner

    @property
    def stays(self) -> bool:
        """Return whether a drain leaves the pod on its node."""
        return self.fate in {Fate.daemon, Fate.mirror, Fate.finished}

    @property
    def starts_elsewhere(self) -> bool:
        """Return whether the pod runs on another node after the drain."""
        return self.fate in {Fate.moves, Fate.ordered} and not self.pending

    @property
    def ordinal(self) -> int:
        """Return the ordinal of a StatefulSet's pod; -1 if its name has none."""
        number = self.name.rpartition("-")[2]
        return int(number) if number.isdecimal() else -1


def as_lines(pods: Sequence[Leaving]) -> list[str]:
    """Return the output lines that list the pods by node and fate."""
    lines = []
    for node in dict.fromkeys(pod.node for pod in pods):
        here = [pod for pod in pods if pod.node == node]
        for fate in Fate:
            names = [_with_details(pod) for pod in here if pod.fate is fate and not pod.pending]
            if names:
                lines.append(f"{node}: {fate.value}: {', '.join(names)}")
        if down := [_with_details(pod) for pod in here if pod.returns]:
            lines.append(f"{node}: down while it is drained, since no other node accepts them: {', '.join(down)}")
        if pending := [_with_details(pod) for pod in here if pod.pending and not pod.returns]:
            lines.append(f"{node}: stay Pending, since no other node accepts them: {', '.join(pending)}")
        if returning := [pod.key for pod in here if pod.tolerates_cordon]:
            once = "so each is evicted once, and ends with the node if it comes back"
            lines.append(f"{node}: tolerate the taint node.kubernetes.io/unschedulable, {once}: {', '.join(returning)}")
    return lines


def _with_details(pod: Leaving) -> str:
    own = [f"loses {each}" for each in pod.loses]
    place = f"{'little room' if pod.tight else 'room'} on {pod.room_on}" if pod.room_on else ""
    again = "runs from its beginning" if pod.starts_elsewhere and pod.owner.startswith("Job/") else ""
    first = "its replacement starts first" if pod.surges else ""
    # The reason comes last, since it may be a list of nodes.
    own = [*filter(None, (place, again, first, *own, pod.reason))]
    # Pods that a drain does not evict get no details: their volumes on the host usually hold only logs and sockets.
    return f"{pod.key} ({', '.join(own)})" if own and not pod.stays else pod.key


def may_stay_pending(pods: Iterable[Leaving]) -> set[tuple[str, str]]:
    """Return namespace and KIND/NAME of the controllers with a replacement that is not scheduled during the drain."""
    return {pod.controller_key for pod in pods if pod.pending or pod.deferred}


def never_replaced(pods: Sequence[Leaving]) -> set[tuple[str, str]]:
    """Return namespace and KIND/NAME of the controllers whose replacements all stay Pending."""
    replaced = {pod.controller_key for pod in pods if pod.starts_elsewhere}
    return {pod.controller_key for pod in pods if pod.pending} - replaced


def job_failure(controller: dict[str, Any] | None) -> str:
    """Return the reason for which a Job has failed; empty for any other controller."""
    conditions = controller.get("status", {}).get("conditions", ()) if controller else ()
    failed = (c for c in conditions if c["type"] in {"Failed", "FailureTarget"} and c["status"] == "True")
    return next((c.get("reason", "Failed") for c in failed), "")


def wanted_replicas(controller: dict[str, Any] | None, before: int) -> int:
    """Return how many pods the controller should run after the drain, at most the number ``before`` the drain.

    ``controller`` is None if the controller has been deleted.
    """
    if controller is None:
        return 0
    spec, status = controller.get("spec", {}), controller.get("status", {})
    if controller.get("kind") == "Job":
        ended = any(c["type"] in {"Complete", "Failed"} and c["status"] == "True" for c in status.get("conditions", ()))
        # Without a number of completions a Job starts no more pods once one has succeeded.
        completing = spec.get("completions") is None and status.get("succeeded", 0) > 0
        return 0 if ended or completing or spec.get("suspend") else before
    replicas = spec.get("replicas", status.get("desiredNumberScheduled"))
    return min(before, replicas) if isinstance(replicas, int) else before


def by_stateful_set(pods: Iterable[Leaving]) -> dict[str, list[Leaving]]:
    """Return each StatefulSet's pods, the highest ordinal first."""
    sets: dict[str, list[Leaving]] = {}
    for pod in sorted(pods, key=lambda each: -each.ordinal):
        if pod.fate is Fate.ordered:
            sets.setdefault(f"{pod.namespace}/{pod.owner}", []).append(pod)
    return sets
