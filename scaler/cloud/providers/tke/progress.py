"""Judge a resize by the pool's machines, and by the activities of its scaling group: TKE has no operations."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.cloud.poll_data import OldFailures
from scaler.cloud.providers.tke import api
from scaler.errors import CapacityError, QuotaError
from scaler.model.pools import PoolError, Progress

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.pools import Cause, Instance, Operation, Pool

# By default, a scaling group gives up after this many failed activities in a row.
ATTEMPTS = 5


def before_resize(pool: Pool, instances: Sequence[Instance]) -> OldFailures:
    """Return the machines that a resize must not wait for."""
    staying = [each for each in instances if not each.attached and each.state != "leaving"]
    not_running = tuple(each.id for each in staying if each.state != "running")
    return OldFailures(not_running=not_running, surplus=max(len(staying) - pool.target, 0))


def of_resize(
    operation: Operation,
    pool: Pool,
    instances: Sequence[Instance],
    read_activities: Callable[[], Sequence[api.Activity]],
) -> Progress:
    """Return the progress of a resize; machines that were broken before it keep their places, and are not awaited."""
    before = OldFailures.of(operation)
    machines = [each for each in instances if not each.attached]
    broken = [each for each in machines if each.id in before.not_running and each.state in {"failed", "starting"}]
    awaited = [each for each in machines if each not in broken]
    states = [each.state for each in awaited]
    running = states.count("running")
    filled_places = running + max(len(broken) - before.surplus, 0)
    summary = f"{running} of {pool.target} machines run"
    has_ended = pool.state != "changing" and "starting" not in states and "leaving" not in states
    if has_ended and running <= pool.target <= filled_places:
        # An old machine may never have become a Node. The wait for nodes then fails with this cause.
        old_errors = _machine_errors(broken)
        return Progress(state="done", message=summary, cause=_cause(old_errors) if old_errors else "")

    errors = _machine_errors(awaited)
    listed = filled_places + states.count("failed") + states.count("starting")
    if listed < pool.target:
        # A machine that the scaling group could not create is not listed.
        activities = read_activities()
        if activities:
            errors += _activity_errors(activities[0])
        has_ended = has_ended and _has_given_up(activities, operation)
    if not errors:
        return Progress(state="running", message=summary)
    return Progress(state="partial" if has_ended else "running", message=summary, cause=_cause(errors), troubles=errors)


def of_masters(operation: Operation, masters: Sequence[Instance]) -> Progress:
    """Return the progress of adding masters; those that had failed before are not this operation's."""
    states = [each.state for each in masters]
    running = states.count("running")
    if running >= (operation.target or 0):
        return Progress(state="done")
    failed_before = OldFailures.of(operation).not_running
    failed = [each for each in masters if each.state == "failed" and each.id not in failed_before]
    reasons = tuple(each.reason for each in failed if each.reason)
    if reasons and "starting" not in states:
        return Progress(state="failed", cause="cloud", troubles=reasons)
    return Progress(state="running", message=f"{running} of {operation.target} masters run")


def _machine_errors(instances: Sequence[Instance]) -> tuple[PoolError, ...]:
    failed = [each for each in instances if each.state == "failed"]
    return tuple(each.reason or PoolError(what=each.id, message="failed") for each in failed)


def _activity_errors(activity: api.Activity) -> tuple[PoolError, ...]:
    if not activity.failed:
        return ()
    details = activity.detailed_status_message_set
    errors = tuple(PoolError(what=each.zone, code=each.code, message=each.message) for each in details)
    return errors or (PoolError(message=activity.status_message or activity.status_code),)


def _has_given_up(activities: Sequence[api.Activity], operation: Operation) -> bool:
    # TKE's times have whole seconds.
    since = operation.started.replace(microsecond=0)
    failures = [each for each in activities if each.failed and each.start_time and each.start_time >= since]
    return len(failures) >= ATTEMPTS


def _cause(errors: Sequence[PoolError]) -> Cause:
    """Return the cause by the error codes, which TKE has only within its messages."""
    words = re.findall(r"[\w.]+", " ".join(error.sentence for error in errors))
    kinds = set(map(api.kind_of, words))
    if CapacityError in kinds:
        return "sold-out"
    return "quota" if QuotaError in kinds else "cloud"
