"""Find the progress of a change at EKS, from the responses of EKS and Auto Scaling."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field

from scaler.cloud.poll_data import PollData, Time, Words
from scaler.cloud.providers.eks import responses
from scaler.cloud.providers.eks.errors import cause_of, code_in
from scaler.model.pools import PoolError, Progress

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from datetime import datetime
    from typing import Any

    from scaler.cloud.providers.eks.responses import GroupActivity, Nodegroup, ScalingGroup
    from scaler.model.pools import Cause, Operation

# EKS' code for errors that the group's own activities report in full.
_LAUNCH_FAILURES = "AsgInstanceLaunchFailures"


class EksPollData(PollData):
    """The pool before a change, AWS' own time of its start, and the limits that it sets."""

    machines_before: int = Field(default=0, validation_alias="had", serialization_alias="had")
    target_before: int | None = Field(default=None, validation_alias="from", serialization_alias="from")
    error_codes_before: Words = Field(default=(), validation_alias="before", serialization_alias="before")
    since: Time | None = None
    min: int | None = Field(default=None, validation_alias="minSize", serialization_alias="minSize")
    max: int | None = Field(default=None, validation_alias="maxSize", serialization_alias="maxSize")


def start_time(operation: Operation) -> datetime:
    """Return when the change began, by AWS' clock if its response had the time."""
    began = EksPollData.of(operation).since or operation.started
    # Auto Scaling returns times in whole seconds.
    return began.replace(microsecond=0)


def failed_progress(pool_errors: Sequence[PoolError], message: str) -> Progress:
    """Return the progress of a change that failed."""
    return Progress(state="failed", message=message, cause=_first_cause(pool_errors), troubles=tuple(pool_errors))


def _first_cause(pool_errors: Sequence[PoolError]) -> Cause:
    """Return the cause of the first error that has a known code, in its field or in its message."""
    for error in pool_errors:
        for code in (error.code, code_in(error.message)):
            if cause_of(code) != "cloud":
                return cause_of(code)
    return "cloud"


def with_failures(running: Progress, activities: Sequence[GroupActivity]) -> Progress:
    """Return ``running`` with the errors of the launches that have failed so far."""
    failures = responses.failures_of(activities)
    if not failures:
        return running
    return Progress(state="running", message=running.message, cause=_first_cause(failures), troubles=failures)


def awaited(operation: Operation, group: ScalingGroup) -> ScalingGroup:
    """Return ``group`` as ``operation`` counts it: a growth ignores leaving instances, which a hook can hold."""
    if not _grows(operation):
        return group
    return group.model_copy(update={"instances": tuple(each for each in group.instances if each.state != "leaving")})


def _grows(operation: Operation) -> bool:
    before = EksPollData.of(operation).target_before
    return before is not None and before < (operation.target or 0)


def of_limits(operation: Operation, nodegroup: Nodegroup) -> Progress:
    """Return whether the nodegroup has the limits that ``operation`` sets."""
    wanted = EksPollData.of(operation)
    is_done = wanted.min in {None, nodegroup.min} and wanted.max in {None, nodegroup.max}
    return Progress(state="done" if is_done else "running", message=f"min {nodegroup.min}, max {nodegroup.max}")


def of_update(update: Mapping[str, Any]) -> Progress | None:
    """Return the progress of an update; None if it has succeeded, so that the instances decide."""
    status = str(update["status"])
    if status == "Successful":
        return None
    if status == "InProgress":
        return Progress(state="running", message="EKS: the update is in progress")
    return failed_progress(responses.read_errors(update.get("errors", [])), f"EKS: the update is {status}")


def of_status(nodegroup: Nodegroup) -> Progress | None:
    """Return the progress of a nodegroup that is not to be deleted; None if its instances decide."""
    if nodegroup.status in {"CREATING", "UPDATING"}:
        return Progress(state="running", message=f"EKS: {nodegroup.status}")
    if nodegroup.status in {"CREATE_FAILED", "DELETE_FAILED", "DELETING"}:
        return failed_progress(nodegroup.issues, f"EKS: {nodegroup.status}")
    return None


def of_size(operation: Operation, group: ScalingGroup) -> Progress | None:
    """Return the progress of a group to its target; None if instances are missing, so that its activities decide."""
    target = operation.target or 0
    if group.desired != target:
        if not operation.id:
            return Progress(state="running", message=f"the group's size is {group.desired}, not {target}")
        # The update was successful, so the group had our size: someone else has changed it since.
        other = PoolError(message=f"the group was set to {target}, and then by someone else to {group.desired}")
        return Progress(state="failed", message=other.message, cause="conflict", troubles=(other,))
    summary = f"{len(group.instances)} of {target} instances"
    if len(group.instances) == target and group.settled:
        return Progress(state="done", message=summary)
    if len(group.instances) >= target or not group.settled:
        return Progress(state="running", message=summary)
    return failed_progress(group.suspensions, summary) if group.suspensions else None


def of_shortage(
    operation: Operation,
    nodegroup: Nodegroup,
    group: ScalingGroup,
    activities: Sequence[GroupActivity],
    *,
    quiet_since: datetime,
) -> Progress:
    """Return the progress of a group that has fewer instances than its target, and starts none now.

    It has given up if a launch has failed, and all its activities had ended by ``quiet_since``.
    """
    message = f"{len(group.instances)} of {operation.target or 0} instances"
    failures = responses.failures_of(activities)
    may_still_try = any(activity.ended is None or activity.ended > quiet_since for activity in activities)
    if not failures or may_still_try:
        return with_failures(Progress(state="running", message=message), activities)
    start = EksPollData.of(operation)
    known_codes = {*start.error_codes_before, _LAUNCH_FAILURES}
    new_issues = [issue for issue in nodegroup.issues if issue.code not in known_codes]
    pool_errors = responses.distinct([*failures, *new_issues])
    has_grown = len(group.instances) > start.machines_before
    return Progress(
        state="partial" if has_grown else "failed",
        message=message,
        cause=_first_cause(pool_errors),
        troubles=pool_errors,
    )
