"""Find the PodDisruptionBudgets that will not allow an eviction, however long a drain waits."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.model.pods import Pod
    from scaler.model.workload import Budget, Workload


class Blocked(NamedTuple):
    """A pod whose eviction a PodDisruptionBudget blocks; ``permanent`` means that waiting does not help.

    With ``lacks_lost``, the budget needs pods that do not run again. With ``lacks_one``, one more pod would meet it.
    """

    pod: Pod
    budget: Budget
    reason: str
    permanent: bool
    lacks_lost: bool = False
    lacks_one: bool = False


def find_blocked(workload: Workload, evicted: Sequence[Pod], lost: Collection[str]) -> Iterator[Blocked]:
    """Yield the ``evicted`` pods whose eviction a budget blocks.

    ``lost`` has NAMESPACE/NAME of the pods that get no healthy replacement.
    """
    # The API evicts Pending pods regardless of their budgets.
    running = [pod for pod in evicted if pod.status.phase != "Pending"]
    guarded: dict[str, tuple[Budget, list[Pod]]] = {}
    for pod in running:
        guards = workload.budgets_of(pod)
        if len(guards) > 1:
            names = " and ".join(budget.key for budget in guards)
            reason = f"PodDisruptionBudgets {names} select it, and the API evicts no pod that has more than one"
            yield Blocked(pod, guards[0], reason, permanent=True)
        elif guards and not _is_exempt(guards[0], pod):
            guarded.setdefault(guards[0].key, (guards[0], []))[1].append(pod)
    for budget, pods in guarded.values():
        lost_count = sum(pod.key in lost and pod.ready for pod in pods)
        never = _why_never_allowed(budget, lost_count)
        if not never and (not budget.current or budget.status.allowed):
            continue
        reason = never or f"{budget.display_name} allows no eviction at the moment"
        lacks_one = not (lost_count or budget.error or budget.forbids_evictions)
        lacks_one &= 0 < budget.status.desired <= budget.status.expected
        for pod in pods:
            permanent = bool(never) and not _has_operator(budget, pod)
            yield Blocked(pod, budget, reason, permanent, lacks_lost=bool(lost_count), lacks_one=lacks_one)


def _has_operator(budget: Budget, pod: Pod) -> bool:
    """Return whether an operator may move ``pod``, or change its ``budget``, once the node is cordoned."""
    return bool(budget.metadata.owners) or bool(pod.owner and pod.owner.is_custom)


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
    without = f", and {lost} would not run again" if status.expected > status.desired else ""
    return f"{name} requires {status.desired} of {status.expected} pods to be healthy{without}"
