"""Describe the obstacles that prevent a drain, and the options that override them."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import PreflightError
from scaler.plan.pods import Fate

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.plan.plan import Drain
    from scaler.plan.pods import Leaving

# The maximum number of pods that a message lists for one node and cause.
_MAX_LISTED = 20
# The options that another one includes.
_INCLUDED_IN = {"--allow-emptydir-loss": "--allow-volume-loss", "--allow-pending": "--ignore-budgets"}


class Cause(Enum):
    """Why a drain is refused: a heading for the message, and the option, if any, that overrides the refusal."""

    bare = ("no controller starts these pods again", "--force")
    once = ("these pods run once, and their work is lost", "--force")
    daemon = ("these pods belong to a DaemonSet and stop with the node", "--ignore-daemonsets")
    empty_dir = ("these pods lose the data in their emptyDirs", "--allow-emptydir-loss")
    data = ("these pods or volumes lose data that is on the node", "--allow-volume-loss")
    room = ("these pods fit on no node that stays", "--allow-pending")
    down = ("these pods fit on no other node, and are down while their node is drained", "--allow-pending")
    no_return = ("these pods fit on no other node, and do not return to their node", "")
    still_down = ("these workloads are still down after an earlier drain", "")
    budget = ("these pods can never be evicted", "")
    surge = ("the budgets of these pods need one more pod before an eviction", "--surge-for-budgets")
    budget_of_lost = ("the budgets of these pods need pods that would stay Pending", "--ignore-budgets")
    outage = ("--no-outage forbids this", "")
    last_endpoint = ("it has the last Ready pod, which cannot move, of", "")
    protected = ("protected by an annotation", "")

    def __init__(self, heading: str, option: str) -> None:
        self.heading, self.option = heading, option

    @property
    def depends_on_other_nodes(self) -> bool:
        """Return whether a node may be free of such an obstacle if fewer other nodes are drained."""
        return self in {Cause.room, Cause.budget_of_lost, Cause.outage}


class Obstacle(NamedTuple):
    """A reason why ``node`` cannot be drained; ``subject`` describes the pod or volume, ``remedy`` the next step."""

    node: str
    cause: Cause
    subject: str
    remedy: str = ""

    @property
    def display_name(self) -> str:
        """Return the obstacle as one line."""
        return _line(self.cause, [self.subject])


def loss_obstacles(pod: Leaving, empty_dirs: Collection[str], drain: Drain) -> Iterator[Obstacle]:
    """Yield an obstacle for each loss of ``pod`` or its data that the options in ``drain`` do not allow.

    ``empty_dirs`` are those of its losses that are emptyDirs.
    """
    if pod.fate is Fate.bare and not drain.force:
        yield Obstacle(pod.node, Cause.bare, pod.key)
    if pod.fate is Fate.once and not drain.force:
        yield Obstacle(pod.node, Cause.once, f"{pod.key} ({pod.reason})", "wait until they have finished")
    if pod.fate is Fate.daemon and not drain.ignore_daemonsets:
        yield Obstacle(pod.node, Cause.daemon, pod.key)
    if pod.loses and not pod.stays and not drain.allow_volume_loss:
        subject = f"{pod.key} ({', '.join(pod.loses)})"
        if any(loss not in empty_dirs for loss in pod.loses):
            yield Obstacle(pod.node, Cause.data, subject)
        elif not drain.allow_emptydir_loss:
            yield Obstacle(pod.node, Cause.empty_dir, subject)


def as_lines(obstacles: Sequence[Obstacle]) -> list[str]:
    """Return a line for each node and cause."""
    subjects: dict[tuple[str, Cause], list[str]] = {}
    for each in obstacles:
        subjects.setdefault((each.node, each.cause), []).append(each.subject)
    return [f"{node}: {_line(cause, names)}" for (node, cause), names in subjects.items()]


def options(obstacles: Sequence[Obstacle]) -> str:
    """Return the command-line options that override ``obstacles``; some obstacles have no such option."""
    needed = dict.fromkeys(each.cause.option for each in obstacles if each.cause.option)
    return " ".join(option for option in needed if _INCLUDED_IN.get(option) not in needed)


def refuse(obstacles: Sequence[Obstacle]) -> None:
    """Raise PreflightError if there are ``obstacles``."""
    if not obstacles:
        return
    steps = [*dict.fromkeys(each.remedy for each in obstacles if each.remedy)]
    if allowing := options(obstacles):
        steps.append(
            f"to accept {'the rest' if any(not o.cause.option for o in obstacles) else 'this'}, use {allowing}"
        )
    raise PreflightError("\n".join(as_lines(obstacles)), hint="; ".join([*steps, "nothing was changed"]))


def _line(cause: Cause, subjects: Sequence[str]) -> str:
    more = f" and {len(subjects) - _MAX_LISTED} more" if len(subjects) > _MAX_LISTED else ""
    return f"{cause.heading}: {', '.join(subjects[:_MAX_LISTED])}{more}"
