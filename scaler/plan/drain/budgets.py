"""Find the PodDisruptionBudgets that will not allow an eviction, however long a drain waits."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.model.pods import Pod
    from scaler.model.workload import Budget


class Blocked(NamedTuple):
    """A pod whose eviction a PodDisruptionBudget blocks; ``permanent`` means that waiting does not help."""

    pod: Pod
    budget: Budget
    reason: str
    permanent: bool


def find_blocked(budgets: Sequence[Budget], evicted: Sequence[Pod], lost: Collection[str]) -> Iterator[Blocked]:
    """Yield the ``evicted`` pods whose eviction a budget blocks.

    ``lost`` has NAMESPACE/NAME of the pods that get no healthy replacement.
    """
    # The API evicts Pending pods regardless of their budgets.
    running = [pod for pod in evicted if pod.status.phase != "Pending"]
    guards = {pod.key: [budget for budget in budgets if budget.guards(pod)] for pod in running}
    for pod in running:
        if len(guards[pod.key]) > 1:
            names = " and ".join(budget.key for budget in guards[pod.key])
            reason = f"PodDisruptionBudgets {names} select it, and the API evicts no pod that has more than one"
            yield Blocked(pod, guards[pod.key][0], reason, permanent=True)
    for budget in {each[0].key: each[0] for each in guards.values() if len(each) == 1}.values():
        blocked = [pod for pod in running if guards[pod.key] == [budget] and not _is_exempt(budget, pod)]
        never = _why_never_allowed(budget, sum(pod.key in lost and pod.ready for pod in blocked))
        # A controller that owns the budget may move the pod, or change the budget, once the node is cordoned.
        permanent = bool(never) and not budget.metadata.owners
        if never or (budget.current and not budget.status.allowed):
            reason = never or f"{budget.display_name} allows no eviction at the moment"
            yield from (Blocked(pod, budget, reason, permanent) for pod in blocked)


def _is_exempt(budget: Budget, pod: Pod) -> bool:
    """Return whether the API evicts ``pod`` although its budget allows no disruption."""
    status = budget.status
    return not pod.ready and (budget.spec.unhealthy_policy == "AlwaysAllow" or status.healthy >= status.desired > 0)


def _why_never_allowed(budget: Budget, lost: int) -> str:
    """Return why the budget blocks the evictions even if all its pods are healthy; empty if it does not.

    ``lost`` is the number of the budget's Ready pods that are evicted and get no replacement.
    """
    name, status = f"PodDisruptionBudget {budget.key}", budget.status
    if budget.error:
        return f"{name} cannot count its pods: {budget.error}"
    if not budget.current or status.expected - status.desired >= max(lost, 1):
        return ""
    if not status.expected:
        return f"{name} counts only pods with a controller"
    without = f", and {lost} will not run again" if status.expected > status.desired else ""
    return f"{name} requires {status.desired} healthy pods of {status.expected}{without}"
