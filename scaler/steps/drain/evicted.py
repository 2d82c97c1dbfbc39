"""Track the workloads that a change has evicted, until they have as many Ready pods as before.

The numbers are in an annotation of each drained Node, so that a repeated run finds them, on any machine.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from pydantic import TypeAdapter, ValidationError

from scaler.errors import ScalerError
from scaler.gateways.kube import nodes, pods
from scaler.model.run_state import RunState
from scaler.plan.drain import batches, scheduling
from scaler.plan.plan import Drain
from scaler.steps.drain import replacements
from scaler.steps.drain.replacements import Controller
from scaler.steps.host_identity import LEAVING_ANNOTATION

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.gateways.kube import Kube
    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.plan.plan import AnyPlan
    from scaler.steps.context import RunContext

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
    namespace, owner = workload.namespace, workload.owner
    down = replacements.not_working(kube, workload, removed)
    names = ", ".join([pod.key for pod in down] or [f"{namespace}/{name}" for name in workload.evicted])
    subject = f"pod {down[0].metadata.name}" if down else f"{owner.kind.lower()} {owner.name}"
    hint = f"find the cause: scaler kubectl -- describe {subject} --namespace {namespace}"
    if removed:
        hint = f"add a node that accepts the pods, or change the workload; {hint}"
    elif node and LEAVING_ANNOTATION not in node.metadata.annotations:
        hint = next(filter(None, (scheduling.return_hint(pod, node) for pod in down if not pod.spec.node)), hint)
    return f"{names} of {owner.kind} {owner.name}", hint


class EvictedWorkloads:
    """The workloads of the plan's nodes, with their Ready pods before the first drain of this run or an earlier one."""

    def __init__(self, kube: Kube, plan: AnyPlan) -> None:
        self._kube, self._plan, self._drain = kube, plan, plan.drain or Drain()
        names = set(plan.hosts_of("awaits-evicted-pods"))
        # A rollback must not wait for the pods that it is to bring back.
        found = nodes(kube, sorted(names - set(plan.dead))) if names - set(plan.dead) and not plan.rolls_back else []
        # By node: what its annotation has, what further evictions wait for, what runs there, and what may stay down.
        self._recorded = {n.name: self._short(recorded(n)) for n in found if ANNOTATION in n.metadata.annotations}
        self._awaited = dict(self._recorded)
        self._running: dict[str, list[Controller]] = {}
        self._accepted: dict[str, list[Controller]] = {}
        self._pending = {(pod.namespace, pod.owner) for pod in plan.pods if pod.pending}
        self.has_failed = False

    def record(self, names: Sequence[str]) -> None:
        """Count the Ready pods of the workloads on the nodes; call this before any of them is drained."""
        for name, here in pods.by_node(self._kube, (), names).items():
            lost = name in self._plan.dead
            self._running[name] = running = [
                each._replace(may_be_down=each.owner.kind == "DaemonSet" or each.key in self._pending)
                for each in replacements.controllers(self._kube, [p for p in here if self._returns(p)], lost=lost)
            ]
            before = self._recorded.get(name, [])
            most = {each.owner.uid: each for each in sorted((*before, *running), key=lambda each: each.working)}
            if not lost and (workloads := [*most.values()]) != before:
                self._kube.annotate([name], {ANNOTATION: _FORMAT.dump_json(workloads).decode()})
                self._recorded[name] = workloads

    def groups(self, names: Sequence[str]) -> list[list[str]]:
        """Split the recorded nodes, so that those drained together do not have all Ready pods of a workload."""

        def has_all_replicas(group: Sequence[str]) -> bool:
            left: dict[str, int] = {}
            for each in (each for name in group for each in self._running[name]):
                # The pods of a StatefulSet take turns.
                if each.owner.kind not in {"DaemonSet", "StatefulSet"} and len(each.evicted) < each.working:
                    left[each.owner.uid] = left.get(each.owner.uid, each.working) - len(each.evicted)
            return 0 in left.values()

        return batches.split(names, has_all_replicas)

    def refresh(self) -> None:
        """Stop waiting for the workloads that are back: the next drains make them short again."""
        self._awaited = {name: self._short(workloads) for name, workloads in self._awaited.items()}

    def blocking(self, name: str) -> str:
        """Return the pods of earlier drains that must be Ready before node ``name`` is drained; empty if none."""
        here = {each.owner.uid for each in self._running[name] if each.owner.kind != "DaemonSet"}
        for other, workloads in self._awaited.items():
            # For a reboot, --allow-pending accepts that a workload lacks the pods of one node at a time.
            shared = here if self._drain.nodes_return and other != name else set()
            strict = [each for each in workloads if each.owner.uid in shared]
            rest = [each for each in workloads if each.owner.uid not in shared and not each.may_be_down]
            if short := self._short(strict) + self._short(rest, allow_pending=self._drain.allow_pending):
                return f"down since the drain of {other}: {self._describe(other, short)}; {forget_hint(other)}"
        return ""

    def end_drain(self, name: str, *, failed: bool) -> None:
        """Record the end of a drain; after a failure, and during a reboot, its workloads may still be short."""
        self.has_failed |= failed
        workloads = self._recorded.get(name, self._running[name])
        if failed or self._drain.nodes_return:
            self._awaited[name] = self._recorded.get(name, [])
        else:
            self._accepted[name] = [each for each in workloads if each.may_be_down or self._drain.allow_pending]
            self._forget(name)

    def missing(self, name: str) -> str:
        """Return the pods of node ``name`` that are not back, with the next step; if all are back, forget the node."""
        if short := self._short(self._recorded.get(name, [])):
            self._awaited[name] = short
            return self._describe(name, short)
        self._forget(name)
        return ""

    def still_down(self) -> Iterator[tuple[str, str]]:
        """Yield each node whose pods are down at the end of the run, with a message."""
        for name in [*self._recorded]:
            if name not in self._awaited:
                self._forget(name)
            elif missing := self.missing(name):
                yield name, f"pods are still down: {missing}"
        for name, workloads in self._accepted.items():
            for each in replacements.incomplete(self._kube, workloads, removed=name):
                yield name, f"pods stay down: {'; '.join(describe(self._kube, each, None, name))}"

    def _returns(self, pod: Pod) -> bool:
        """Return whether ``pod``, or its replacement, should run after the change."""
        ends_with_node = pod.owner and pod.owner.kind == "DaemonSet" and not self._drain.nodes_return
        return pod.spec.restart_policy == "Always" and not (pod.mirror or pod.placeholder or ends_with_node)

    def _short(self, workloads: Sequence[Controller], *, allow_pending: bool = False) -> list[Controller]:
        return replacements.incomplete(self._kube, workloads, allow_pending=allow_pending)

    def _describe(self, name: str, short: Sequence[Controller]) -> str:
        node = next(iter(nodes(self._kube, [name])), None) if self._drain.nodes_return else None
        return "; ".join(text for each in short for text in describe(self._kube, each, node))

    def _forget(self, name: str) -> None:
        self._awaited.pop(name, None)
        if self._recorded.pop(name, None) is not None:
            # If the annotation stays, the next run finds that its workloads are complete.
            with suppress(ScalerError):
                self._kube.annotate([name], {ANNOTATION: None})


def _report_pods_down(context: RunContext) -> None:
    try:
        for name, message in context[EVICTED].still_down():
            context.postpone(name, message)
    except ScalerError as e:
        context.warnings.append(f"whether the evicted pods run again was not checked: {e.message}")


EVICTED = RunState(lambda context: EvictedWorkloads(context.kube, context.plan), finish=_report_pods_down)
