"""Describe the obstacles that prevent a drain, and the options that override them."""

from __future__ import annotations

from dataclasses import replace
from enum import StrEnum
from typing import TYPE_CHECKING, Self

from scaler.errors import PreflightError
from scaler.model.findings import Finding, FindingKind, as_error

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

# The maximum number of pods that a message lists for one node and cause.
_MAX_LISTED = 20
# The options that another one includes.
_INCLUDED_IN = {"--allow-emptydir-loss": "--allow-volume-loss", "--allow-pending": "--ignore-budgets"}


class Cause(StrEnum):
    """Why a drain is refused: the cause of its findings, their heading, and the option, if any, that overrides it."""

    heading: str
    option: str

    bare = ("pod-without-controller", "no controller starts these pods again", "--force")
    once = ("pod-runs-once", "these pods run once, and their work is lost", "--force")
    daemon = ("daemonset-pod", "these pods belong to a DaemonSet and stop with the node", "--ignore-daemonsets")
    protected = ("protected-by-annotation", "protected by an annotation", "--force")
    empty_dir = ("emptydir-loss", "these pods lose the data in their emptyDirs", "--allow-emptydir-loss")
    data = ("volume-loss", "these pods or volumes lose data that is on the node", "--allow-volume-loss")
    room = ("pod-stays-pending", "these pods fit on no node that stays", "--allow-pending")
    down = ("pod-down", "these pods fit on no other node, and are down while their node is drained", "--allow-pending")
    no_return = ("pod-cannot-return", "these pods fit on no other node, and do not return to their node")
    still_down = ("pods-still-down", "these workloads are still down after an earlier drain")
    budget = ("budget-forbids-eviction", "these pods can never be evicted")
    surge = (
        "budget-needs-surge",
        "the budgets of these pods need one more pod before an eviction",
        "--surge-for-budgets",
    )
    budget_of_lost = (
        "budget-needs-pending-pods",
        "the budgets of these pods need pods that would stay Pending",
        "--ignore-budgets",
    )
    outage = ("outage-forbidden", "--no-outage forbids this")
    last_endpoint = ("last-endpoint", "it has the last Ready pod, which cannot move, of")

    def __new__(cls, value: str, heading: str = "", option: str = "") -> Self:
        """Return the member whose value is the cause that programs get."""
        member = str.__new__(cls, value)
        member._value_ = value
        member.heading = heading
        member.option = option
        return member

    def on(self, node: str, blocker: str, fix: str = "") -> Finding:
        """Return this obstacle to the drain of ``node``; ``blocker`` describes the pod or the volume."""
        kind = FindingKind.loss if self in _LOSSES else FindingKind.unmet
        return Finding(kind, self, f"{self.heading}: {blocker}", fix, subject=node, option=self.option)


_LOSSES = {Cause.bare, Cause.once, Cause.daemon, Cause.protected, Cause.empty_dir, Cause.data}


def blocker_of(obstacle: Finding) -> str:
    """Return the pod or the volume that ``obstacle`` describes."""
    return obstacle.message.removeprefix(f"{Cause(obstacle.cause).heading}: ")


def merge(obstacles: Iterable[Finding]) -> list[Finding]:
    """Return one obstacle for each node and cause."""
    groups: dict[tuple[str, str], list[Finding]] = {}
    for each in obstacles:
        groups.setdefault((each.subject, each.cause), []).append(each)
    merged = []
    for first, *others in groups.values():
        message = ", ".join([first.message, *map(blocker_of, others[: _MAX_LISTED - 1])])
        if len(others) >= _MAX_LISTED:
            message += f" and {len(others) + 1 - _MAX_LISTED} more"
        merged.append(replace(first, message=message, fix=_fixes([first, *others])))
    return merged


def as_lines(obstacles: Sequence[Finding]) -> list[str]:
    """Return a line for each node and cause."""
    return [each.problem for each in merge(obstacles)]


def options(obstacles: Sequence[Finding]) -> str:
    """Return the command-line options that override ``obstacles``; some obstacles have no such option."""
    needed = dict.fromkeys(each.option for each in obstacles if each.option)
    return " ".join(option for option in needed if _INCLUDED_IN.get(option) not in needed)


def next_steps(obstacles: Sequence[Finding]) -> str:
    """Return the fixes of ``obstacles``, and then all their options at once, so that these can be copied."""
    accepted = "this" if all(each.option for each in obstacles) else "the rest"
    consent = f"to accept {accepted}, use {options(obstacles)}" if options(obstacles) else ""
    return "; ".join(filter(None, [_fixes(obstacles), consent]))


def refuse(obstacles: Sequence[Finding]) -> None:
    """Raise PreflightError if there are ``obstacles``."""
    if obstacles:
        error = as_error(merge(obstacles), PreflightError)
        error.hint = "; ".join(filter(None, [next_steps(obstacles), "nothing was changed"]))
        raise error


def _fixes(obstacles: Iterable[Finding]) -> str:
    return "; ".join(dict.fromkeys(each.fix for each in obstacles if each.fix))
