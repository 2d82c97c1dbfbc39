"""Track the workloads that a change has evicted, until they have as many Ready pods as before.

The numbers are in an annotation of each drained Node, so that a repeated run finds them, on any machine.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import TYPE_CHECKING

from pydantic import TypeAdapter, ValidationError

from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes, pods
from scaler.clients.timeouts import Exact
from scaler.drain.forecast import batches
from scaler.drain.steps import replacements
from scaler.drain.steps.replacements import Controller
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.errors import ScalerError
from scaler.model import scheduling
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.plans.step import Tag
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.clients.kube import Kube
    from scaler.engine.context import RunContext
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.pods import Pod
    from scaler.model.state import Node

ANNOTATION = "scaler.dev/evicted-workloads"
_FORMAT = TypeAdapter(list[Controller])


def recorded(node: Node) -> list[Controller]:
    """Return the workloads that an earlier run evicted from ``node``, and did not see return."""
    with suppress(ValidationError):
        return _FORMAT.validate_json(node.metadata.annotations.get(ANNOTATION, "[]"))
    return []


def forget_hint(name: str) -> str:
    """Return the next step for an operator who accepts that the pods of node ``name`` stay down."""
    return f"to continue without these pods: scaler kubectl -- annotate node {name} {ANNOTATION}-"


def describe(kube: Kube, workload: Controller, node: Node | None, removed: str = "") -> tuple[str, str]:
    """Return the pods of ``workload`` that are down, and the next step; ``node`` is the one they may return to."""
    namespace = workload.namespace
    owner = workload.owner
    down = replacements.not_working(kube, workload, removed)
    if down and all(pods.PLACEHOLDER_LABEL in pod.metadata.labels for pod in down):
        return f"the pod of {owner.kind} {owner.name}", "it starts once the node has passed its smoke tests"
    if down:
        names = ", ".join(pod.key for pod in down)
        subject = f"pod {down[0].metadata.name}"
    else:
        names = ", ".join(f"{namespace}/{name}" for name in workload.evicted)
        subject = f"{owner.kind.lower()} {owner.name}"
    hint = f"find the cause: scaler kubectl -- describe {subject} --namespace {namespace}"
    if removed:
        hint = f"add a node that accepts the pods, or change the workload; {hint}"
    elif node and LEAVING_ANNOTATION not in node.metadata.annotations:
        unscheduled = [pod for pod in down if not pod.spec.node]
        for pod in unscheduled:
            if return_hint := scheduling.return_hint(pod, node):
                hint = return_hint
                break
    return f"{names} of {owner.kind} {owner.name}", hint


class EvictedWorkloads:
    """The workloads of the plan's nodes, with their Ready pods before the first drain of this run or an earlier one."""

    def __init__(self, kube: Kube, plan: AnyPlan) -> None:
        self._kube = kube
        self._plan = plan
        self._drain = plan.drain or Drain()
        # By node: the workloads that earlier runs have evicted.
        self._earlier = self._read_annotations()
        # By node: the workloads in its annotation.
        self._recorded = {name: self._incomplete(name, workloads) for name, workloads in self._earlier.items()}
        # By node: the workloads that further evictions wait for.
        self._awaited = dict(self._recorded)
        # By node: the workloads that run there.
        self._running: dict[str, list[Controller]] = {}
        # By node: the workloads that may stay down.
        self._accepted: dict[str, list[Controller]] = {}
        self._pending = {pod.controller_key for pod in plan.pods if pod.pending}
        # The workloads whose replacements are scheduled only when a drained node is deleted, and these by node.
        self._deferred_keys = {pod.controller_key for pod in plan.pods if pod.deferred}
        self._deferred: dict[str, list[Controller]] = {}
        self.has_failed = False

    def _read_annotations(self) -> dict[str, list[Controller]]:
        """Return, by node of the plan, the workloads that an earlier run has evicted."""
        names = set(self._plan.hosts_of(Tag.AWAITS_EVICTED_PODS)) - set(self._plan.dead)
        # A rollback must not wait for the pods that it is to bring back.
        if not names or self._plan.rolls_back:
            return {}
        annotated = [node for node in nodes(self._kube, sorted(names)) if ANNOTATION in node.metadata.annotations]
        return {node.name: recorded(node) for node in annotated}

    def moved_earlier(self, name: str) -> list[Controller]:
        """Return the workloads that an earlier run has moved off node ``name``, and that must run before it stops."""
        return [workload for workload in self._earlier.get(name, ()) if not workload.may_be_down]

    def record(self, names: Sequence[str]) -> None:
        """Count the Ready pods of the workloads on the nodes; call this before any of them is drained."""
        for name, node_pods in pods.by_node(self._kube, (), names).items():
            lost = name in self._plan.dead
            returning = [pod for pod in node_pods if self._returns(pod)]
            running = []
            for workload in replacements.controllers(self._kube, returning, lost=lost):
                may_be_down = workload.owner.kind == "DaemonSet" or workload.key in self._pending
                running.append(workload._replace(may_be_down=may_be_down))
            self._running[name] = running
            if not lost:
                self._annotate(name, running)

    def _annotate(self, name: str, running: Sequence[Controller]) -> None:
        """Add the ``running`` workloads to the Node's annotation; each keeps its highest count of Ready pods."""
        before = self._recorded.get(name, [])
        ascending = sorted([*before, *running], key=lambda workload: workload.working)
        highest_by_owner = {workload.owner.uid: workload for workload in ascending}
        workloads = list(highest_by_owner.values())
        if workloads != before:
            self._kube.annotate([name], {ANNOTATION: _FORMAT.dump_json(workloads).decode()})
            self._recorded[name] = workloads

    def moves(self, names: Sequence[str]) -> bool:
        """Return whether one of the recorded nodes has a pod that moves to another node."""
        return any(workload.owner.kind != "DaemonSet" for name in names for workload in self._running[name])

    def groups(self, names: Sequence[str]) -> list[list[str]]:
        """Split the recorded nodes, so that those drained together do not have all Ready pods of a workload."""
        return batches.split(names, self._have_all_replicas)

    def _have_all_replicas(self, names: Sequence[str]) -> bool:
        """Return whether the nodes ``names`` together have all Ready pods of a workload that runs on several nodes."""
        pods_elsewhere: dict[str, int] = {}
        for name in names:
            for workload in self._running[name]:
                is_spread = len(workload.evicted) < workload.working
                # The pods of a StatefulSet take turns.
                if is_spread and workload.owner.kind not in {"DaemonSet", "StatefulSet"}:
                    pods_elsewhere.setdefault(workload.owner.uid, workload.working)
                    pods_elsewhere[workload.owner.uid] -= len(workload.evicted)
        return 0 in pods_elsewhere.values()

    def refresh(self) -> None:
        """Stop waiting for the workloads that are back: the next drains make them short again."""
        self._awaited = {name: self._incomplete(name, workloads) for name, workloads in self._awaited.items()}

    def blocking(self, name: str) -> str:
        """Return the pods of earlier drains that must be Ready before node ``name`` is drained; empty if none."""
        owners_here = {workload.owner.uid for workload in self._running[name] if workload.owner.kind != "DaemonSet"}
        for other, workloads in self._awaited.items():
            # For a reboot, --allow-pending accepts that a workload lacks the pods of one node at a time.
            shared_owners = owners_here if self._drain.nodes_return and other != name else set()
            strict = [workload for workload in workloads if workload.owner.uid in shared_owners]
            unshared = [workload for workload in workloads if workload.owner.uid not in shared_owners]
            lenient = [workload for workload in unshared if not workload.may_be_down]
            incomplete = self._incomplete(other, strict)
            incomplete += self._incomplete(other, lenient, allow_pending=self._drain.allow_pending)
            if incomplete:
                return f"down since the drain of {other}: {self._describe(other, incomplete)}; {forget_hint(other)}"
        for other, workloads in self._deferred.items():
            if incomplete := self._incomplete(other, workloads, allow_pending=True):
                return f"down since the drain of {other}: {self._describe(other, incomplete)}"
        return ""

    def end_drain(self, name: str, *, failed: bool) -> None:
        """Record the end of a drain; after a failure, and during a reboot, its workloads may still be short."""
        self.has_failed |= failed
        workloads = self._recorded.get(name, self._running[name])
        if failed or self._drain.nodes_return:
            self._awaited[name] = self._recorded.get(name, [])
        else:
            self._deferred[name] = [workload for workload in workloads if workload.key in self._deferred_keys]
            self._accepted[name] = [
                workload
                for workload in workloads
                if workload.may_be_down or self._drain.allow_pending or workload.key in self._deferred_keys
            ]
            self._awaited.pop(name, None)
            # The annotation stays until the run ends: a resumed run checks the other workloads before the node stops.
            accepted = [workload._replace(may_be_down=True) for workload in self._accepted[name]]
            if name in self._recorded:
                self._annotate(name, accepted)

    def missing(self, name: str) -> str:
        """Return the pods of node ``name`` that are not back, with the next step; if all are back, forget the node."""
        if incomplete := self._incomplete(name, self._recorded.get(name, [])):
            self._awaited[name] = incomplete
            return self._describe(name, incomplete)
        self._forget(name)
        return ""

    def starting_late(self) -> list[Controller]:
        """Return the workloads that could start only after the deletion of a node, and are not complete yet."""
        expected = [each for workloads in self._deferred.values() for each in workloads if not each.may_be_down]
        return replacements.incomplete(self._kube, expected)

    def still_down(self) -> Iterator[Finding]:
        """Yield the pods that are down at the end of the run; the plan or an option has accepted some of them."""
        for name in list(self._recorded):
            if name not in self._awaited:
                self._forget(name)
            elif missing := self.missing(name):
                yield Finding.unmet("pods-still-down", f"pods are still down: {missing}", subject=name)
        # With --ignore-budgets, the plan has named the pods that stay down, and they are meant to.
        for name, workloads in () if self._drain.ignore_budgets else self._accepted.items():
            for workload in replacements.incomplete(self._kube, workloads, removed=name):
                pod_names, hint = describe(self._kube, workload, node=None, removed=name)
                message = f"pods stay down: {pod_names}"
                if workload.may_be_down or self._drain.allow_pending:
                    yield Finding.action("pods-pending", message, fix=hint, subject=name)
                else:
                    yield Finding.unmet("pods-stay-down", message, fix=hint, subject=name)

    def _returns(self, pod: Pod) -> bool:
        """Return whether ``pod``, or its replacement, should run after the change."""
        if pod.spec.restart_policy != "Always" or pod.mirror or pod.placeholder:
            return False
        if pod.owner and pod.owner.kind == "DaemonSet":
            return self._drain.nodes_return
        return True

    def _incomplete(
        self, name: str, workloads: Sequence[Controller], *, allow_pending: bool = False
    ) -> list[Controller]:
        """Return the ``workloads`` of node ``name`` that have fewer Ready pods than before their eviction."""
        return replacements.incomplete(self._kube, workloads, allow_pending=allow_pending, drained=name)

    def _describe(self, name: str, incomplete: Sequence[Controller]) -> str:
        """Return the pods that are down since the drain of node ``name``, with the next step for each workload."""
        node = None
        if self._drain.nodes_return:
            node = next(iter(nodes(self._kube, [name])), None)
        parts: list[str] = []
        for workload in incomplete:
            parts += describe(self._kube, workload, node)
        return "; ".join(parts)

    def _forget(self, name: str) -> None:
        """Stop waiting for the workloads of node ``name``, and delete its annotation."""
        self._awaited.pop(name, None)
        if self._recorded.pop(name, None) is not None:
            # If the annotation stays, the next run finds that its workloads are complete.
            with suppress(ScalerError):
                self._kube.annotate([name], {ANNOTATION: None})


def _report_pods_down(context: RunContext) -> None:
    """At the end of the run, report the evicted pods that do not run again."""
    evicted, drain = context[EVICTED], context.plan.drain or Drain()

    def is_starting() -> bool:
        owners = ", ".join(f"{workload.namespace}/{workload.owner.name}" for workload in evicted.starting_late())
        if owners:
            context.say(f"waiting until the pods of {owners} are Ready on other nodes")
        return bool(owners)

    try:
        # An interrupted run does not wait, and a failed one may have left the node.
        if sys.exception() is None and not evicted.has_failed:
            wait_while(context.clock, is_starting, timeout=Exact(drain.timeout), every=1.0)
        for finding in evicted.still_down():
            context.postpone(finding.subject, finding)
    except ScalerError as e:
        message = f"whether the evicted pods run again was not checked: {e.message}"
        fix = "check them: scaler kubectl -- get pods --all-namespaces"
        context.warn(Finding.unmet("evicted-pods-unchecked", message, fix=fix))


EVICTED = RunState(lambda context: EvictedWorkloads(context.kube, context.plan), finish=_report_pods_down)
