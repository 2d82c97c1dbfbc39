"""Name a step with the hosts that it changes, in the same way in plans, progress, `runs show` and reports."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import Tag
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.events import Event


def own_hosts(step: str, hosts: Sequence[str]) -> Sequence[str]:
    """Return the ``hosts`` of a step in a plan or an event; none if the step does not act on them."""
    return () if step_matches(step, Tag.ACTS_ELSEWHERE) else hosts


def planned(title: str, step: str, hosts: Sequence[str]) -> str:
    """Return the line of a step that has not run, like "Drain nodes: n1, n2"."""
    names = ", ".join(own_hosts(step, hosts))
    return f"{title}: {names}" if names else title


def done(title: str, event: Event, *, verbose: bool = False) -> str:
    """Return the line of a "step-done" event, like "Send traffic to nodes: n1; also changed: lb1"."""
    line = event.message or title
    if hosts := own_hosts(event.step, event.hosts):
        line += f": {shown(host_list(hosts), verbose=verbose)}"
    return line + other_hosts(event, verbose=verbose)


def other_hosts(event: Event, *, verbose: bool = False) -> str:
    """Return the end of a finished step's line, with the hosts that it has changed beside or in place of its own."""
    if not event.changed_hosts:
        return ""
    names = shown(host_list(event.changed_hosts), verbose=verbose)
    return f": {names}" if step_matches(event.step, Tag.ACTS_ELSEWHERE) else f"; also changed: {names}"
