"""Check the guards of a job: its time window, the size of its change, and the cluster's health."""

from __future__ import annotations

from datetime import timedelta
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple
from zoneinfo import ZoneInfo

from scaler.clients.local.process import ProcessError, run
from scaler.clients.timeouts import Exact
from scaler.errors import GuardError
from scaler.jobs.model import DAYS
lazy from scaler.maintenance.reboot.steps.hosts import FENCE_HOSTS
lazy from scaler.model.plans.known_steps import step_matches
lazy from scaler.model.plans.step import DrainStep, Tag

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from datetime import datetime

    from scaler.jobs.history import Health
    from scaler.jobs.model import Guards, Window


def outside_window(window: Window | None, now: datetime, zone: str) -> str:
    """Return why the job may not begin ``now``, or an empty string if it may.

    A window whose end is before its beginning is open over midnight. It belongs to the day on which it opens.
    """
    if window is None:
        return ""
    local = now.astimezone(ZoneInfo(zone))
    time = local.time().replace(tzinfo=None, fold=0)
    opens, closes = window.not_before, window.not_after
    is_over_midnight = closes is not None and closes <= opens
    is_before_closing = closes is None or time < closes
    opened_yesterday = is_over_midnight and is_before_closing
    day = local.date() - timedelta(days=1) if opened_yesterday else local.date()
    if DAYS[day.weekday()] not in window.days:
        return f"{DAYS[day.weekday()]} is not one of its days ({', '.join(window.days)})"
    if opened_yesterday or (time >= opens and (is_over_midnight or is_before_closing)):
        return ""
    until = f" and before {closes:%H:%M}" if closes else ""
    return f"it is {local:%H:%M} in {zone}; it may begin at {opens:%H:%M} or later{until}"


def must_have_no_alert(guards: Guards) -> None:
    """Raise GuardError unless the command of ``no_alert`` exits with 0."""
    if not guards.no_alert:
        return
    name = guards.no_alert[0]
    try:
        result = run(guards.no_alert, timeout=Exact(guards.alert_timeout), check=False)
    except ProcessError as e:
        raise GuardError(f"cannot read whether an alert fires: {e.message}", hint="see guards.no_alert") from e
    if result.status != 0:
        lines = (result.out.strip() or result.err.strip() or f"{name} exited with {result.status}").splitlines()
        raise GuardError(f"an alert fires: {lines[0]}", hint=f"the job runs again once {name} exits with 0")


class NodeChange(NamedTuple):
    """How many nodes a plan adds, removes and reboots; the most that it reboots at a time are ``down``.

    ``unhealthy`` of the removed nodes are not Ready. ``others`` are the nodes that the job changes in other runs.
    ``leaving`` are the names of the removed nodes, if the plan has them.
    """

    added: int = 0
    removed: int = 0
    rebooted: int = 0
    down: int = 0
    unhealthy: int = 0
    others: int = 0
    leaving: frozenset[str] | None = None

    @property
    def nodes(self) -> int:
        """Return how many nodes it changes."""
        return self.added + self.removed + self.rebooted + self.others


def planned_hosts(data: Mapping[str, Any]) -> set[str]:
    """Return the hosts, or pools and machines, that any run of the command planned in ``data`` may change.

    Hosts that only get names and routes of other nodes are left out.
    """
    plan = data.get("plan") or {}
    later = {name for name, effects in plan.get("candidates", {}).items() if set(effects) != {"edit-entries"}}
    return later | _acted_on(plan)


def _acted_on(plan: Mapping[str, Any]) -> set[str]:
    """Return the hosts that get a step in the JSON of a ``plan``."""
    return set(chain.from_iterable(step["hosts"] for step in plan.get("steps") or ()))


def planned_change(data: Mapping[str, Any], changed: Iterable[str] = ()) -> NodeChange:
    """Return the change of the command planned in an envelope's ``data``, with the nodes ``changed`` before.

    Each worker that a repair names counts at once; a host on standby counts when a run needs it.
    """
    plan = data.get("plan") or {}
    own = _acted_on(plan)
    broken = {name for name, effects in plan.get("candidates", {}).items() if "replace-unhealthy" in effects}
    change = _change_of_run(plan)
    return change._replace(unhealthy=min(change.removed, len(broken & own)), others=len(broken.union(changed) - own))


def _change_of_run(plan: Mapping[str, Any]) -> NodeChange:
    """Return the change of one run. The plan for a pool has sizes, all others have hosts."""
    wants = plan.get("wants") or {}
    size, before = wants.get("size"), wants.get("before")
    if size is not None and before is not None:
        # Unless the cloud picks nodes, a lower target only gives up machines that never arrived.
        gives_up = size < before and not wants.get("provider_picks")
        return NodeChange(max(0, size - before), max(0, before - size), leaving=frozenset() if gives_up else None)
    acted_on = _acted_on(plan)
    hosts = [host["name"] for host in plan.get("hosts") or () if host["name"] in acted_on]
    if any(step_matches(step["step"], Tag.REBOOTS) for step in plan.get("steps") or ()):
        drained = (len(step["hosts"]) for step in plan["steps"] if step_matches(step["step"], DrainStep))
        return NodeChange(rebooted=len(hosts), down=max(drained, default=0))
    if any(step_matches(step["step"], FENCE_HOSTS) for step in plan.get("steps") or ()):
        # A host is fenced only to be replaced.
        return NodeChange(added=len(hosts), removed=len(hosts))
    if not plan.get("leaves"):
        return NodeChange(added=len(hosts))
    leaving = frozenset(hosts).difference(plan.get("joins") or ())
    return NodeChange(added=len(hosts) - len(leaving), removed=len(leaving), leaving=leaving)


def exceeds_max_change(guards: Guards, planned: NodeChange) -> str:
    """Return why the change is larger than ``max_change`` allows, or an empty string if it is not."""
    if guards.max_change is None or planned.nodes <= guards.max_change:
        return ""
    what = f"reboot {planned.rebooted}" if planned.rebooted else f"add {planned.added}, remove {planned.removed}"
    what += f", and {planned.others} in other runs" if planned.others else ""
    return f"it would change {planned.nodes} nodes ({what}), and max_change is {guards.max_change}"


def below_min_ready(guards: Guards, planned: NodeChange, health: Health | None) -> str:
    """Return why too few nodes are Ready for the change, or an empty string. An unknown number counts as too few."""
    if guards.min_ready is None:
        return ""
    if health is None or health.ready is None:
        return f"the number of Ready nodes is unknown, and min_ready is {guards.min_ready}"
    ready = health.ready if health.ready_nodes is None else len(health.ready_nodes)
    removed = planned.removed - planned.unhealthy
    if planned.leaving is not None and health.ready_nodes is not None:
        removed = len(planned.leaving & health.ready_nodes)
    left = ready - removed - planned.down
    if left >= guards.min_ready:
        return ""
    leaving = f", {removed} of them would leave" if removed else ""
    leaving += f", {planned.down} of them would reboot at a time" if planned.down else ""
    return f"{ready} nodes of the whole cluster are Ready{leaving}, and min_ready is {guards.min_ready}"
