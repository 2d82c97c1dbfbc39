"""Start the replacements of a node's pods before their eviction, by releasing the pods from their ReplicaSets."""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING

from scaler.clients.kube import pods, released_pods
from scaler.clients.kube.errors import KubeError, WebhookError, is_denial
from scaler.clients.parallel import run_each
from scaler.drain.forecast import surge
from scaler.errors import ScalerError, StepError
from scaler.model.drain import Drain
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.engine.context import RunContext
    from scaler.model.pods import Pod
    from scaler.model.workload import Budget, Workload

_AT_ONCE = 8


class Surges:
    """The surges of one node's drain. Each round begins, asks to start surges, and releases those pods at its end."""

    def __init__(self, context: RunContext, name: str) -> None:
        self._context = context
        self._name = name
        self._drain = context.plan.drain or Drain()
        # By namespace and KIND/NAME: the workloads that have an outage according to the plan.
        self._planned_outages = {pod.controller_key for pod in context.plan.pods if pod.outage}
        # The pods in the Node's annotation, by NAMESPACE/NAME.
        self._recorded: set[str] = set()
        # The pods that this drain has released, and why the API refused to release others.
        self._started: set[str] = set()
        self._denied: dict[str, str] = {}
        # The state of one round.
        self._remaining: Sequence[Pod] = ()
        self._starting: dict[str, Pod] = {}
        self._held: list[str] = []
        self._with_budgets: Workload | None = None

    @cached_property
    def _workload(self) -> Workload:
        """The node's pods with their controllers, and the quotas before the first surge."""
        return pods.workload(self._context.kube, (), [self._name], surge=self._context.drain_surge)

    @property
    def advice(self) -> str:
        """The next step for a workload whose replacement waits for the old pod."""
        accept = "leave out --no-outage, and " if self._drain.no_outage else ""
        annotate = f'annotate its pod template with {surge.ANNOTATION}: "false"'
        return f"if two pods of a workload cannot be Ready at once, {accept}{annotate}"

    def begin_round(self, remaining: Sequence[Pod]) -> None:
        """Begin a round with the ``remaining`` pods of the node; an earlier run may have released some."""
        self._remaining, self._starting, self._held, self._with_budgets = remaining, {}, [], None
        self._recorded |= self._released()

    def go_together(self, replicas: Sequence[Pod]) -> bool:
        """Return whether the ``replicas`` of one workload have to be evicted together."""
        return bool(surge.why_not_in_turn(self._workload, replicas))

    def start(self, pod: Pod) -> bool:
        """Start the replacement of the last Ready pod of a workload, now or later; false if it has to be evicted first.

        Raises StepError if neither the plan nor an option has accepted that.
        """
        if pod.controller_key in self._planned_outages:
            return False
        if why := self._why_not(pod):
            outage = f"{self._workload.title_of(pod)} has no Ready pod once {pod.key} is evicted: {why}"
            if self._drain.no_outage:
                raise StepError(f"--no-outage forbids this: {outage}")
            if not self._drain.allow_pending:
                hint = "run the same command again for a plan that names it, or accept it with --allow-pending"
                raise StepError(f"the plan has not named this outage: {outage}; {hint}")
            self._context.warn(Finding.note("unplanned-outage", outage, subject=self._name))
            return False
        # A second pod would get past a budget, even one with maxUnavailable: 0.
        forbidding = [budget for budget in self._exhausted_budgets(pod) if not self._may_pass(budget)]
        self._held += [f"{budget.display_name} does not let {pod.key} go" for budget in forbidding]
        if not forbidding:
            self._start_within_quotas(pod)
        return True

    def start_for_budget(self, pod: Pod) -> bool:
        """Start the replacement of ``pod``, now or later, if its budget needs that and the options allow it."""
        exhausted = self._exhausted_budgets(pod) if self._drain.surge_for_budgets else []
        if not exhausted or not all(map(self._may_pass, exhausted)) or self._why_not(pod):
            return False
        self._start_within_quotas(pod)
        return True

    def may_go_first(self, pod: Pod) -> bool:
        """Return whether ``pod`` is released, and may be evicted if its replacement does not become Ready."""
        return pod.is_released and not self._drain.no_outage and surge.accepts_outage(self._workload, pod)

    def end_round(self) -> None:
        """Release the pods whose surge starts."""
        kube = self._context.kube
        released = self._released() | self._starting.keys()
        if released != self._recorded:
            # Before the request, since it may take effect although its response is lost.
            self._recorded |= released
            released_pods.record(kube, self._name, released)
            self._recorded = released
        for key, error in run_each(self._starting, self._release, at_once=_AT_ONCE).items():
            if isinstance(error, WebhookError):
                self._held.append(f"{key} cannot be released from its ReplicaSet: {error.detail}")
            elif isinstance(error, KubeError) and is_denial(error):
                self._denied[key] = error.detail
            elif error:
                raise error
            else:
                self._started.add(key)
        if waiting := sorted(released - self._denied.keys()):
            self._context.say(f"{self._name}: starting replacements before the eviction of {', '.join(waiting)}")

    def give_back(self) -> None:
        """Give the pods that are still released back to their ReplicaSets."""
        try:
            if self._recorded:
                released_pods.give_back(self._context.kube, self._name, self._context.say)
        except ScalerError as e:
            names = ", ".join(sorted(self._recorded))
            message = f"{names} may still be released from their Deployments: {e.message}"
            self._context.warn(Finding.action("pods-left-released", message, fix="see scaler status"))

    def why_held(self) -> Iterator[str]:
        """Yield why surges did not start in the last round."""
        yield from self._held

    def _release(self, key: str) -> None:
        released_pods.release(self._context.kube, self._workload, self._starting[key])

    def _released(self) -> set[str]:
        return {pod.key for pod in self._remaining if pod.is_released and not pod.metadata.deleted}

    def _why_not(self, pod: Pod) -> str:
        if pod.owner and pod.owner.kind == "ReplicaSet" and pod.owner.uid not in self._workload.controllers:
            # The pod has come after the node's controllers were read.
            del self._workload
        return self._denied.get(pod.key) or surge.why_no_surge(self._workload, pod)

    def _exhausted_budgets(self, pod: Pod) -> list[Budget]:
        """Return the budgets that allow no eviction of ``pod`` now."""
        if self._drain.ignore_budgets:
            return []
        self._with_budgets = self._with_budgets or replace(self._workload, budgets=pods.budgets(self._context.kube))
        return [
            budget for budget in self._with_budgets.budgets_of(pod) if not (budget.current and budget.status.allowed)
        ]

    def _may_pass(self, budget: Budget) -> bool:
        return self._drain.surge_for_budgets and not budget.forbids_evictions

    def _start_within_quotas(self, pod: Pod) -> None:
        """Start the surge of ``pod``, unless it has to wait until earlier surges no longer use its quota."""
        doubled = [each for each in self._remaining if each.key in self._started or each.key in self._starting]
        quotas = self._workload.surge_limits.quotas.get(pod.metadata.namespace, ())
        full = [quota for quota in quotas if not quota.admits(*doubled, pod)]
        self._held += [f"{pod.key} waits for room in ResourceQuota {quota.metadata.name}" for quota in full]
        if not full:
            self._starting[pod.key] = pod
