"""Drain one node, in rounds that each read the node, its pods and their replacements again.

The API enforces PodDisruptionBudgets: an eviction that it refuses is requested again until the timeout. The replicas of
a workload go in turn, so that it keeps a Ready pod: see replicas.py, and order.py for StatefulSets. A pod that comes
back despite the cordon is not evicted again, and ends with the node. The pods of a cloud's node that does not report
are evicted, and end with its machine. No pod is evicted while a workload is short after an earlier drain of the change.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, cast

from scaler.clients.clock import wait_while
from scaler.clients.kube import KubeError, NotFoundError, nodes, pods, resources
from scaler.clients.parallel import run_each
from scaler.drain.forecast import node_data, obstacles
from scaler.drain.forecast.annotations import pod_obstacles
from scaler.drain.forecast.fates import classify_pods, operated_kinds
from scaler.drain.forecast.node_data import NodeData
from scaler.drain.steps import drained, replacements
from scaler.drain.steps.evicted import EVICTED
from scaler.drain.steps.stable_pods import STABLE_PODS, STABLE_SECONDS
from scaler.drain.traffic import traffic
from scaler.drain.traffic.exposure import EXPOSURE
from scaler.engine.host_identity import not_planned
from scaler.errors import StepError, UnreachableError
from scaler.model.drain import Drain
from scaler.model.plans import pods as plan_pods
from scaler.model.plans.plan import Plan
from scaler.model.workload import Workload
lazy from scaler.drain.steps.order import Turns

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.drain.steps.broken_nodes import BrokenNode
    from scaler.drain.steps.replacements import Controller
    from scaler.drain.steps.replicas import Replicas
    from scaler.engine.context import RunContext
    from scaler.engine.host_context import StepContext
    from scaler.model.findings import Finding
    from scaler.model.plans.pods import Leaving
    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.model.workload import BatchJob, PersistentVolume

EVERY = 1.0
_AT_ONCE = 8
_MAX_DRAINS = 5
# A pod that waits for others is evicted while the timeout still has its grace period and this much more.
_RESERVE_SECONDS = 60.0


def refusal(found: Sequence[Finding]) -> str:
    """Return why a node is not drained, with the next steps."""
    messages = [each.message for each in obstacles.merge(found)]
    return "; ".join([*messages, obstacles.next_steps(found)])


def _kubelet_stand_in(context: RunContext, name: str) -> BrokenNode | None:
    """Return the helper that terminates pods over SSH if the kubelet does not; None for a node of a cloud."""
    if not isinstance(context.plan, Plan):
        return None
    from scaler.drain.steps.broken_nodes import BrokenNode  # noqa: PLC0415 - loads the clients to hosts

    return BrokenNode(cast("StepContext", context), name)


class NodeDrain:
    """Drain one node; without ``replicas``, do not wait until its pods run on other nodes."""

    def __init__(self, context: RunContext, name: str, turns: Turns, replicas: Replicas | None) -> None:
        replaced = replicas is not None
        self._context = context
        self._replicas = replicas
        self._turns = turns
        self._kube = context.kube
        self._name = name
        self._broken = _kubelet_stand_in(context, name)
        self._drain = context.plan.drain or Drain()
        self._earlier = context[drained.DRAINED].get(name, drained.DrainResult())
        self._stable = context[STABLE_PODS]
        self._node_uid = self._earlier.node_uid
        self._awaits_proxies = False
        self._blocked: dict[str, KubeError] = {}
        self._pods: dict[str, Pod] = {}
        self._remaining: list[Leaving] = []
        self._attached: list[str] = []
        self._api_error = ""
        # Before its first eviction, the drain waits until no pod of an earlier drain is down.
        self._awaits_earlier_drains = replaced and not self._earlier.drains
        self._earlier_pods_down = ""
        # StatefulSet pods that wait for a pod of another node, and for which one.
        self._waiting: dict[str, str] = {}
        # Controllers whose pods will stay Pending, according to the plan. Nodes that return are predicted one by one.
        predicted = [pod for pod in context.plan.pods if pod.node == name or not self._drain.nodes_return]
        self._never_replaced = plan_pods.never_replaced(predicted)
        self._may_stay_pending = plan_pods.may_stay_pending(context.plan.pods)
        # An operator may delete its budget as soon as the node is cordoned.
        operated = (pod for pod in context.plan.pods if pod.fate is plan_pods.Fate.operated)
        self._operated = {(pod.namespace, pod.owner.partition("/")[0]) for pod in operated}
        # The controllers whose new pods are awaited, by UID; each is counted before its first eviction.
        moved = (*context[EVICTED].moved_earlier(name), *self._earlier.moved) if replaced else self._earlier.moved
        self._moved = {each.owner.uid: each for each in moved}
        self._incomplete: list[Controller] = []
        self._not_ready: set[str] = set()
        self._jobs: list[BatchJob] = []
        self._volumes: list[PersistentVolume] | None = None
        self._data = NodeData()
        # The UIDs of all pods that were seen here.
        self._seen: set[str] = set()
        self._left = self._earlier.left
        self._abandoned: set[str] = set()
        # The time in which a Ready replacement becomes stable does not count.
        self._turn_seconds = self._drain.timeout + STABLE_SECONDS + EVERY
        self._seconds_left = self._turn_seconds
        self._counted_at = context.clock.monotonic()
        self._paused = False
        self._failure = "interrupted"

    def run(self) -> str:
        """Repeat until the node is drained; return the reason if it is not drained before the timeout."""
        if self._earlier.drains == _MAX_DRAINS:
            why = drained.changes(self._context, [self._name]).get(self._name, "")
            return why and f"it has changed again after {_MAX_DRAINS} drains: {why}; stop what causes that"
        try:
            # The drain has a timeout of its own, which can be paused.
            wait_while(self._context.clock, self._must_continue, timeout=math.inf, every=EVERY)
        finally:
            if self._replicas:
                self._replicas.end(self._moving())
            if self._broken and (self._failure or self._drain.nodes_return):
                self._broken.undo()
        if not self._failure:
            self._context[drained.DRAINED][self._name] = self._result()
        return self._failure

    def _result(self) -> drained.DrainResult:
        # A Job's pods come and go.
        moved = tuple(each for each in self._moved.values() if each.owner.kind != "Job")
        return drained.DrainResult(self._node_uid, moved, self._left, self._earlier.drains + 1)

    def _must_continue(self) -> bool:
        """Run one round of evictions; return whether another one is needed and the timeout allows it."""
        self._api_error = ""
        self._awaits_proxies = False
        self._waiting = {}
        try:
            if self._run_round():
                self._failure = ""
                return False
        except UnreachableError as e:
            # The client does not repeat an eviction: the next round reads again whether that is safe.
            self._api_error = e.message
        now = self._context.clock.monotonic()
        # While all pods that are left here wait for pods of other nodes, or for kube-proxy, the timeout is paused.
        if not (self._paused or self._awaits_proxies):
            self._seconds_left -= now - self._counted_at
        self._counted_at = now
        self._paused = self._only_waits()
        if self._seconds_left <= 0 and not self._blocked and self._replicas and self._replicas.give_up_surges():
            self._seconds_left = self._turn_seconds
        if self._seconds_left <= 0:
            self._failure = f"not drained after {self._drain.timeout} s: {'; '.join(self._why())}"
        return self._seconds_left > 0

    def _only_waits(self) -> bool:
        """Return whether all remaining pods belong to StatefulSets that wait for pods of other nodes."""
        if not self._waiting:
            return False
        if any(pod.fate is not plan_pods.Fate.ordered for pod in self._remaining):
            return False
        # Each StatefulSet has at most one pod in ``_waiting``.
        return len(plan_pods.by_stateful_set(self._remaining)) == len(self._waiting)

    def _run_round(self) -> bool:
        """Evict the pods whose turn it is; return whether the node is drained."""
        self._read_node()
        terminating = [pod for pod in self._remaining if self._pods[pod.uid].metadata.deleted is not None]
        if self._broken:
            self._broken.terminate([self._pods[pod.uid] for pod in terminating])
        turn = self._turns.next_turn(self._name, self._remaining, terminating, self._is_back)
        if self._is_held():
            return False
        uncounted = [pod for pod in self._replaced() if pod.owner and pod.owner.uid not in self._moved]
        self._moved |= {
            each.owner.uid: each for each in replacements.controllers(self._kube, uncounted, self._stable.counts)
        }
        self._waiting = turn.waiting
        unordered = [pod for pod in self._remaining if pod.fate is not plan_pods.Fate.ordered]
        postponed = self._held_replicas() | (self._postponed() if terminating else set())
        if self._must_await_proxies():
            return False
        self._evict([pod for pod in (*unordered, *turn.pods) if pod not in terminating and pod.uid not in postponed])
        awaited = self._turns.awaited(self._name)
        if self._remaining or awaited:
            self._context.say(f"{self._name}: {len(self._remaining)} pods to go")
        if self._remaining or awaited or self._attached:
            return False
        self._incomplete = drained.short_workloads(self._context, [*self._moved.values()])
        if self._incomplete:
            owners = ", ".join(f"{controller.namespace}/{controller.owner.name}" for controller in self._incomplete)
            self._context.say(f"{self._name}: waiting until the pods of {owners} are Ready on other nodes")
        return not self._incomplete

    def _must_await_proxies(self) -> bool:
        """Return whether kube-proxy may still miss that a pod ends, because the API was down."""
        seconds = self._kube.outages.catch_up_seconds() if self._pods else 0
        if seconds:
            self._context.say(
                f"{self._name}: the API was down; waiting up to {seconds:.0f} s for kube-proxy to catch up"
            )
        self._awaits_proxies = bool(seconds)
        return self._awaits_proxies

    def _moving(self) -> list[Pod]:
        """Return the pods that their controllers create again on other nodes, except StatefulSet pods (see Turns)."""
        return [self._pods[pod.uid] for pod in self._remaining if pod.fate is plan_pods.Fate.moves]

    def _held_replicas(self) -> set[str]:
        """Return the UIDs of the pods that wait for a replacement; each turn has the whole timeout."""
        if self._replicas is None:
            return set()
        held = self._replicas.held(self._moving())
        if self._replicas.has_progressed:
            self._seconds_left = self._turn_seconds
        return held

    def _postponed(self) -> set[str]:
        """Return the UIDs of the pods that serve the node's traffic until their terminating replicas have ended."""
        needed = self._context[EXPOSURE].last_local_endpoints(self._pods.values())
        return {pod.metadata.uid for pod in needed if self._seconds_left > pod.spec.grace_seconds + _RESERVE_SECONDS}

    def _read_node(self) -> None:
        """Read the node's pods and volumes, and record which of them still have to leave it."""
        node_pods = pods.on_node(self._kube, self._name)
        # After the pods, so that none of them can have come through an uncordon that is not seen.
        existing = nodes(self._kube, [self._name])
        for node in existing:
            self._node_uid = self._node_uid or node.metadata.uid
            if node.metadata.uid != self._node_uid:
                raise StepError(not_planned(node))
            self._restore_marks(node)
        classified = self._classify(node_pods)
        self._pods = {pod.metadata.uid: pod for pod in node_pods}
        self._not_ready |= {
            uid for uid, pod in self._pods.items() if not (self._stable.counts(pod) or pod.metadata.deleted)
        }
        if self._broken is None and any(node.silent for node in existing):
            self._give_up_on_silent_kubelet(node_pods)
        self._remaining = [pod for pod in classified if not pod.stays and pod.uid not in self._left.uids]
        self._attached = self._still_attached(node_pods)

    def _restore_marks(self, node: Node) -> None:
        """Cordon and signal the node again, if someone has removed those marks."""
        if lost := drained.lost_marks(node):
            stop = f"to keep the node: scaler runs stop {self._context.run}"
            self._context.announce(f"{self._name}: {lost}, and is taken out of service again; {stop}")
            self._left.was_uncordoned |= not node.spec.unschedulable
            self._kube.cordon([self._name])
            traffic.signal_again(self._context, node)

    def _is_held(self) -> bool:
        """Return whether pods of earlier drains are down; raises StepError if this run has waited for them already."""
        if not self._awaits_earlier_drains:
            return False
        evicted = self._context[EVICTED]
        down = evicted.blocking(self._name)
        if down and evicted.has_failed:
            raise StepError(f"not drained, because pods are {down}")
        if down:
            self._context.say(f"{self._name}: waiting until the pods of an earlier drain are Ready")
        elif self._earlier_pods_down:
            # More pods are Ready than when they were counted.
            evicted.record([self._name])
            # The first turn has the whole timeout, like the others.
            self._seconds_left = self._turn_seconds
        self._earlier_pods_down = down
        self._awaits_earlier_drains = bool(down)
        return bool(down)

    def _give_up_on_silent_kubelet(self, node_pods: list[Pod]) -> None:
        """Let the evicted pods of a cloud's node end with its machine, if no kubelet terminates them."""
        terminating = {pod.metadata.uid for pod in node_pods if pod.metadata.deleted is not None} - self._abandoned
        if terminating:
            self._context.say(f"{self._name} does not report: its evicted pods end when its machine is terminated")
            self._abandoned |= terminating
            # A StatefulSet replaces no pod that has not ended.
            self._moved = {uid: each for uid, each in self._moved.items() if each.owner.kind != "StatefulSet"}
            self._left.uids |= terminating

    def _classify(self, node_pods: list[Pod]) -> tuple[Leaving, ...]:
        """Return what happens to the pods; raises StepError if the options do not allow that for a new one."""
        new_uids = {pod.metadata.uid for pod in node_pods} - self._seen
        if new_uids:
            self._jobs = pods.jobs(self._kube, node_pods)
            self._volumes = None
            self._data = self._read_node_data(node_pods)
            self._operated |= operated_kinds(Workload((), {}), node_pods)
        classified = classify_pods(node_pods, self._data.by_pod, self._jobs, self._operated)
        self._seen |= new_uids
        new_pods = [pod for pod in classified if pod.uid in new_uids]
        self._left.add_returned(self._kube, [pod for pod in node_pods if pod.metadata.uid in new_uids])
        # There may be pods that are newer than the plan, and the operator chose the options for those in the plan.
        unchecked = [pod for pod in new_pods if pod.uid not in self._left.uids]
        by_key = {pod.key: pod for pod in node_pods}
        refused = [*pod_obstacles(unchecked, by_key, self._drain), *self._data.obstacles]
        if refused:
            raise StepError(refusal(refused))
        return classified

    def _volumes_of(self, claims: set[str]) -> list[PersistentVolume]:
        """Return the volumes of ``claims``; the list of all volumes is read only if it is needed."""
        if claims and self._volumes is None:
            self._volumes = pods.persistent_volumes(self._kube)
        return [volume for volume in self._volumes or () if volume.claim in claims]

    def _read_node_data(self, node_pods: list[Pod]) -> NodeData:
        """Return the data of ``node_pods`` that is lost; the Nodes are read only if these pods may have any."""
        volumes = self._volumes_of({claim for pod in node_pods for claim in (*pod.claims, *pod.ephemeral_claims)})
        has_host_paths = any(node_data.host_path_losses(pod) for pod in node_pods if pod.is_evicted_by_drain)
        has_paths = has_host_paths or any(volume.path for volume in volumes)
        may_strand = not self._drain.nodes_return and any(volume.spec.nodes for volume in volumes)
        if not (has_paths or may_strand):
            return NodeData()
        all_nodes = nodes(self._kube)
        pinned = pods.pinned_controllers(self._kube, node_pods) if self._drain.nodes_return else frozenset()
        workload = Workload(all_nodes, {self._name: node_pods}, volumes, pinned=pinned)
        plan = self._context.plan
        leaving = {host.name for host in plan.hosts if host.name not in plan.joins}
        leaving.add(self._name)
        return node_data.find(workload, leaving & workload.by_name.keys(), self._drain)

    def _replaced(self) -> list[Pod]:
        """Return the pods whose replacements the drain waits for."""
        if self._replicas is None:
            return []
        replaced = self._moving()
        for pod in self._remaining:
            # A StatefulSet creates no pod while another one is Pending, or has not ended.
            may_stop = self._drain.allow_pending or self._abandoned or pod.controller_key in self._may_stay_pending
            if pod.fate is plan_pods.Fate.ordered and not may_stop:
                replaced.append(self._pods[pod.uid])
        return [pod for pod in replaced if pod.controller_key not in self._never_replaced and not pod.placeholder]

    def _evict(self, turn: list[Leaving]) -> None:
        """Request the eviction of the pods in ``turn``, in parallel, and record which requests the API refuses."""
        by_key = {pod.key: pod for pod in turn}

        def evict(key: str) -> None:
            pod = by_key[key]
            try:
                self._kube.evict(pod.namespace, pod.name, pod.uid)
            except KubeError:
                if not self._drain.ignore_budgets:
                    raise
                self._kube.delete(resources.PODS, [pod.name], namespace=pod.namespace, preconditions={"uid": pod.uid})

        # Before the requests, since one may take effect although its response is lost.
        self._left.evicted |= {pod.controller_key for pod in turn if pod.owner}
        refused: dict[str, KubeError] = {}
        for key, error in run_each(by_key, evict, at_once=_AT_ONCE).items():
            if error is None or isinstance(error, NotFoundError):
                continue
            if not isinstance(error, KubeError):
                raise error
            refused[key] = error
        self._blocked = refused
        self._turns.record_evicted(pod for pod in turn if pod.key not in self._blocked)

    def _is_back(self, old: Leaving) -> bool:
        """Return whether a StatefulSet's pod runs again, or is no longer needed."""
        if old.uid in self._abandoned:
            return True
        new = pods.find_pod(self._kube, old.namespace, old.name)
        if old.controller_key in self._never_replaced:
            # The plan accepts that the new pod stays Pending, so only the old one has to end.
            return new is None or new.metadata.uid != old.uid
        may_stay_pending = self._drain.allow_pending or old.controller_key in self._may_stay_pending
        if new is None:
            _kind, _, stateful_set = old.owner.partition("/")
            if not pods.needs_ordinal(self._kube, old.namespace, stateful_set, old.ordinal):
                return True
            # A StatefulSet creates no pod while one with a lower ordinal is Pending.
            others = pods.in_namespace(self._kube, old.namespace) if may_stay_pending else ()
            return any(pod.unschedulable and pod.owner and pod.owner.name == stateful_set for pod in others)
        if new.metadata.uid == old.uid or not new.spec.node:
            return new.unschedulable and may_stay_pending
        # A pod that was not Ready before the drain does not have to be Ready now.
        return old.uid in self._not_ready or any(pod.ready for pod in self._stable.without_unstable([new]))

    def _still_attached(self, node_pods: list[Pod]) -> list[str]:
        """Return the volumes that are attached to the node for pods that leave it."""
        attached = {attachment.spec.source.volume for attachment in pods.attachments(self._kube, self._name)}
        leaving_uids = {pod.uid for pod in self._remaining}
        kept_claims: set[str] = set()
        for pod in node_pods:
            if pod.metadata.uid not in leaving_uids and not pod.finished:
                kept_claims.update(pod.claims)
        kept_volumes = {volume.metadata.name for volume in self._volumes_of(kept_claims)}
        return sorted(attached - kept_volumes)

    def _why(self) -> list[str]:
        """Return the reasons why the node is not drained yet, pod by pod."""
        if self._api_error:
            return [self._api_error]
        if self._earlier_pods_down:
            return [f"pods are {self._earlier_pods_down}"]
        reasons = [self._why_refused(pod) for pod in self._remaining if pod.key in self._blocked]
        reasons += self._replicas.why_held() if self._replicas else ()
        terminating = [pod.key for pod in self._remaining if self._pods[pod.uid].metadata.deleted is not None]
        if terminating:
            reasons.append(f"still ending: {', '.join(terminating)}")
        remaining_uids = {pod.uid for pod in self._remaining}
        reasons += [
            f"{pod.key} is not Ready on another node yet{replacements.last_warning(self._kube, pod)}"
            for pod in self._turns.awaited(self._name)
            if pod.uid not in remaining_uids
        ]
        reasons += [f"{key} waits for {ahead}" for key, ahead in self._waiting.items()]
        if self._attached and not self._remaining:
            reasons.append(f"volumes are still attached: {', '.join(self._attached)}")
        reasons += [
            replacements.describe_missing(self._kube, controller, self._stable.why_unstable)
            for controller in self._incomplete
        ]
        if not reasons:
            remaining = ", ".join(pod.key for pod in self._remaining)
            reasons.append(f"pods are left: {remaining}")
        return reasons

    def _why_refused(self, pod: Leaving) -> str:
        """Return why the API refuses to evict ``pod``: its PodDisruptionBudgets, or else the API's own message."""
        error = self._blocked[pod.key]
        budgets = [budget.display_name for budget in pods.budgets(self._kube) if budget.guards(self._pods[pod.uid])]
        # The API refuses a pod with several budgets as an internal error, without a cause.
        if "DisruptionBudget" not in error.causes and len(budgets) <= 1:
            return f"{pod.key}: {error.detail}"
        blocker = " and ".join(budgets) or "the API"
        return f"{blocker} does not let {pod.key} go"
