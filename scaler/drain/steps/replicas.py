"""Keep a Ready pod of each workload during a drain: its replicas go in turn, and its last one after a surge.

The pods of StatefulSets have their own order, in order.py.
"""

from __future__ import annotations

import math
import threading
from typing import TYPE_CHECKING, NamedTuple

from scaler.drain.forecast import outages
from scaler.drain.steps import replacements
from scaler.drain.steps.replacements import Controller
from scaler.drain.steps.stable_pods import STABLE_PODS
from scaler.drain.steps.surges import Surges
from scaler.drain.traffic.exposure import EXPOSURE
from scaler.model.findings import Finding
from scaler.model.plans import pods as plan_pods

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from scaler.clients.kube import JsonObject
    from scaler.drain.steps.replacements import ReplicaStates
    from scaler.engine.context import RunContext
    from scaler.model.pods import Pod

# As in a Deployment's default rolling update, one turn has at most a quarter of the replicas.
_TURNS = 4
_MANIFEST_SECONDS = 10.0


class _Before(NamedTuple):
    """A workload before its first eviction: how many pods were ``ready``, and the UIDs of the ``unschedulable``."""

    ready: int
    unschedulable: frozenset[str]


class SharedTurns:
    """What the drains of nodes that run at the same time know of each other; ``lock`` guards it."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        # By the UID of the controller.
        self.before: dict[str, _Before] = {}
        # The UIDs of the pods whose turn has come: a list that another thread has read may still show them as Ready.
        self.evicting: set[str] = set()


class _Count(NamedTuple):
    """A workload now: its ``ready`` pods, how many it ``needs``, and how many of those are ``missing``.

    The replacements that may stay Pending are ``excused``, and not missing.
    """

    ready: list[Pod]
    needs: int
    missing: int
    excused: int


class Replicas:
    """Decide in each round of one node's drain which of its Ready pods have to wait."""

    def __init__(self, context: RunContext, name: str, shared: SharedTurns) -> None:
        self._context = context
        self._name = name
        self._shared = shared
        self._surges = Surges(context, name)
        self._stable = context[STABLE_PODS]
        # The UIDs of the pods that were on the node when the drain began; None before its first round.
        self._first: set[str] | None = None
        # The pods of this round, without those that are Ready but not stable.
        self._reliable: set[str] = set()
        self._states: dict[Controller, ReplicaStates] = {}
        # The UIDs of the released pods that are evicted although their replacements are not Ready.
        self._overdue: set[str] = set()
        self._never_replaced = plan_pods.never_replaced(context.plan.pods)
        self._may_stay_pending = plan_pods.may_stay_pending(context.plan.pods)
        self._manifests: dict[Controller, JsonObject | None] = {}
        self._manifests_read_at = -math.inf
        # The pods that wait for a replacement, by their controller.
        self._waiting: dict[Controller, list[Pod]] = {}
        # The UIDs of this node's pods in ``shared.evicting``, and of all pods that were seen Ready, and stable.
        self._granted: set[str] = set()
        self._were_ready: set[str] = set()
        self._were_stable: set[str] = set()
        # By the UID of the controller: since when it has a Ready pod on another node.
        self._elsewhere_since: dict[str, float] = {}
        # Whether a replacement that a pod waited for has become Ready in this round.
        self.has_progressed = False

    def held(self, remaining: Sequence[Pod]) -> set[str]:
        """Return the UIDs of the pods that may not be evicted now; ``remaining`` have controllers that replace them."""
        here = self._by_controller(remaining)
        self._states = states = replacements.read_replicas(self._context.kube, self._manifests_of(here))
        if self._first is None:
            self._first = {pod.metadata.uid for pod in remaining}
        replicas = [pod for each in states.values() for pod in each.pods]
        self._were_ready |= {pod.metadata.uid for pod in replicas if pod.ready}
        stable = self._stable.without_unstable(replicas)
        self._reliable = self._first | {pod.metadata.uid for pod in stable}
        self._note_progress(stable)
        self._surges.begin_round(remaining)
        self._waiting = {}
        held: set[str] = set()
        with self._shared.lock:
            self._return_turns(remaining)
            for controller, pods in here.items():
                due = {pod.metadata.uid for pod in self._due(controller, pods, states[controller])}
                self._granted |= due
                held |= {pod.metadata.uid for pod in pods} - due
            self._shared.evicting |= self._granted
        self._surges.end_round()
        return held

    def give_up_surges(self) -> bool:
        """At the timeout, let the released pods go if only they are held: they may block their replacements."""
        for controller, waiting in self._waiting.items():
            has_started = any(pod.has_started for pod in self._never_ready(controller))
            if not (has_started and all(map(self._surges.may_go_first, waiting))):
                return False
        overdue = [
            pod for waiting in self._waiting.values() for pod in waiting if pod.metadata.uid not in self._overdue
        ]
        for pod in overdue:
            self._overdue.add(pod.metadata.uid)
            message = (
                f"{pod.key} is evicted before its replacement is Ready, which its Deployment's maxUnavailable allows"
            )
            self._context.announce(message)
            self._context.warn(Finding.note("surge-given-up", message, subject=self._name))
        return bool(overdue)

    def end(self, remaining: Sequence[Pod]) -> None:
        """End the drain: the ``remaining`` pods stay, and belong to their controllers."""
        with self._shared.lock:
            self._return_turns(remaining)
        self._surges.give_back()

    def why_held(self) -> Iterator[str]:
        """Yield why pods were held in the last round."""
        yield from self._surges.why_held()
        for controller, pods in self._waiting.items():
            names = ", ".join(pod.key for pod in pods)
            missing = replacements.describe_missing(self._context.kube, controller, self._stable.why_unstable)
            yield f"{names} kept until a replacement is Ready: {missing}"
        surging = [controller for controller, pods in self._waiting.items() if any(pod.is_released for pod in pods)]
        if any(map(self._never_ready, surging)):
            yield self._surges.advice

    def _never_ready(self, controller: Controller) -> list[Pod]:
        """Return the replacements that have never been Ready beside the old pod, which may be what blocks them."""
        new = self._states[controller._replace(evicted=())].pods
        return [pod for pod in new if pod.metadata.uid not in self._were_ready]

    def _by_controller(self, remaining: Sequence[Pod]) -> dict[Controller, list[Pod]]:
        here: dict[Controller, list[Pod]] = {}
        for pod in remaining:
            is_serving = outages.serves(pod) and self._stable.counts(pod)
            if pod.owner and (is_serving or (pod.is_released and not pod.metadata.deleted)):
                controller = Controller(pod.metadata.namespace, pod.owner, 0, ())
                if controller.key not in self._never_replaced:
                    here.setdefault(controller, []).append(pod)
        return here

    def _manifests_of(self, controllers: Collection[Controller]) -> dict[Controller, JsonObject | None]:
        """Return the objects of ``controllers``; they seldom change, so not each round reads them."""
        now = self._context.clock.monotonic()
        if now - self._manifests_read_at >= _MANIFEST_SECONDS:
            self._manifests, self._manifests_read_at = {}, now
        unread = [controller for controller in controllers if controller not in self._manifests]
        self._manifests |= replacements.read_controllers(self._context.kube, unread)
        return {controller: self._manifests[controller] for controller in controllers}

    def _note_progress(self, stable: Iterable[Pod]) -> None:
        ready = {pod.metadata.uid for pod in stable if pod.working}
        self.has_progressed = bool(self._waiting and ready - self._were_stable)
        self._were_stable |= ready

    def _return_turns(self, remaining: Sequence[Pod]) -> None:
        """Take the turn from the pods whose eviction was refused."""
        refused = self._granted & {pod.metadata.uid for pod in remaining if not pod.metadata.deleted}
        self._granted -= refused
        self._shared.evicting -= refused

    def _due(self, controller: Controller, here: list[Pod], states: ReplicaStates) -> list[Pod]:
        """Return the pods of one controller that are evicted now."""
        count = self._count(controller, states)
        if not count.needs:
            # The workload is deleted, scaled to zero, or replaced by a rollout.
            return here
        is_settled = self._is_settled(controller, here, count)
        if released := [pod for pod in here if pod.is_released]:
            is_replaced = not count.missing and states.are_available(len(count.ready)) and is_settled
            overdue = [pod for pod in released if pod.metadata.uid in self._overdue]
            due = released if is_replaced and (count.ready or self._accepts_outage(states)) else overdue
        elif len(here) > 1 and self._surges.go_together(here):
            due = here
        elif count.missing >= max(count.needs // _TURNS, 1) or not is_settled:
            due = []
        elif len(count.ready) > 1:
            if not count.missing and self._surges.start_for_budget(here[0]):
                return []
            due = here[: min(max(count.needs // _TURNS, 1) - count.missing, len(count.ready) - 1)]
        elif count.excused:
            due = here if not count.missing and self._accepts_outage(states) else []
        elif count.missing:
            due = []
        else:
            return [] if self._surges.start(here[0]) else here
        if not due:
            self._waiting[controller._replace(evicted=tuple(pod.metadata.name for pod in here))] = here
        return due

    def _count(self, controller: Controller, states: ReplicaStates) -> _Count:
        working = [
            pod for pod in states.pods if self._stable.counts(pod) and pod.metadata.uid not in self._shared.evicting
        ]
        ready = [pod for pod in working if pod.metadata.uid in self._reliable]
        unschedulable = frozenset(pod.metadata.uid for pod in states.pods if pod.unschedulable)
        before = self._shared.before.setdefault(controller.owner.uid, _Before(max(len(working), 1), unschedulable))
        needs = plan_pods.wanted_replicas(states.manifest, before.ready)
        drain = self._context.plan.drain
        may_stay_pending = controller.key in self._may_stay_pending or bool(drain and drain.allow_pending)
        excused = len(unschedulable - before.unschedulable) if may_stay_pending else 0
        return _Count(ready, needs, max(needs - len(ready) - excused, 0), excused)

    def _accepts_outage(self, states: ReplicaStates) -> bool:
        """Return whether the last Ready pod may go, since its replacements stay Pending and none is starting."""
        drain = self._context.plan.drain
        is_starting = any(pod.spec.node and pod.status.phase == "Pending" for pod in states.pods)
        return not is_starting and not (drain and drain.no_outage)

    def _is_settled(self, controller: Controller, here: Sequence[Pod], count: _Count) -> bool:
        """Return whether load balancers have noticed the pods on other nodes, or do not have to."""
        uid, now = controller.owner.uid, self._context.clock.monotonic()
        if not any(pod.spec.node != self._name for pod in count.ready):
            self._elsewhere_since[uid] = math.inf
            return True
        # A pod that was Ready before the drain is known to them.
        since = self._elsewhere_since[uid] = min(self._elsewhere_since.get(uid, -math.inf), now)
        if len(here) > 1 or now - since >= self._context.traffic_wait_seconds:
            return True
        return not self._context[EXPOSURE].is_reached_through_node(here[0])
