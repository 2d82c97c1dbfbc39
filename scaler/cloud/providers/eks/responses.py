"""Convert the responses of EKS and Auto Scaling to values: no dict of the SDK is used outside of this module."""

from __future__ import annotations

import json
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal

from pydantic import Field

from scaler.cloud.providers.eks.errors import cause_of, code_in
from scaler.model.base import Value
from scaler.model.pools import SHORTAGES, Instance, Pool, PoolError, State

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

LABEL = "eks.amazonaws.com/nodegroup"
REBALANCE = "AZRebalance"

_STATES: dict[str, State] = {
    "CREATING": "changing",
    "ACTIVE": "ready",
    "UPDATING": "changing",
    "DELETING": "deleting",
    "CREATE_FAILED": "failed",
    "DELETE_FAILED": "failed",
    "DEGRADED": "degraded",
}
_ENDS = {"Successful", "Failed", "Cancelled"}


class Nodegroup(Value):
    """A nodegroup as EKS describes it; ``groups`` are the names of its Auto Scaling groups, empty until it has one."""

    name: str
    status: str
    min: int
    max: int
    desired: int
    groups: tuple[str, ...]
    machine: str
    version: str
    image: str
    arn: str
    role: str
    issues: tuple[PoolError, ...]


class ScalingGroup(Value):
    """All Auto Scaling groups of one nodegroup: AWS creates one, and documents that there may be several.

    ``members`` has the name of each instance's group. ``rebalancing`` are the groups that balance their zones.
    ``suspensions`` has an error for each group that may not launch instances.
    """

    desired: int = 0
    zones: tuple[str, ...] = ()
    instances: tuple[Instance, ...] = ()
    members: dict[str, str] = Field(default={})
    arns: tuple[str, ...] = ()
    rebalancing: tuple[str, ...] = ()
    suspensions: tuple[PoolError, ...] = ()

    @property
    def settled(self) -> bool:
        """Return whether no instance is starting or leaving."""
        return all(instance.state == "running" for instance in self.instances)


class GroupActivity(Value):
    """One scaling activity; ``ended`` is None while it is in progress."""

    failed: bool
    started: datetime
    ended: datetime | None
    error: PoolError


def read_nodegroup(data: Mapping[str, Any]) -> Nodegroup:
    """Read EKS' response to DescribeNodegroup."""
    scaling = data.get("scalingConfig", {})
    issues = data.get("health", {}).get("issues", [])
    groups = data.get("resources", {}).get("autoScalingGroups", [])
    return Nodegroup(
        name=data["nodegroupName"],
        status=data["status"],
        min=scaling.get("minSize", 0),
        max=scaling.get("maxSize", 0),
        desired=scaling.get("desiredSize", 0),
        groups=tuple(group["name"] for group in groups),
        machine=",".join(data.get("instanceTypes", [])),
        version=data.get("version", ""),
        image=data.get("amiType", ""),
        arn=data.get("nodegroupArn", ""),
        role=data.get("nodeRole", ""),
        issues=tuple(_issue(issue) for issue in issues),
    )


def read_groups(groups: Sequence[Mapping[str, Any]]) -> ScalingGroup:
    """Read the groups that DescribeAutoScalingGroups returned for one nodegroup."""
    zones: set[str] = set()
    instances = []
    members = {}
    for group in groups:
        zones.update(group["AvailabilityZones"])
        for instance in group.get("Instances", []):
            instances.append(_instance(instance))
            members[instance["InstanceId"]] = group["AutoScalingGroupName"]
    return ScalingGroup(
        desired=sum(group["DesiredCapacity"] for group in groups),
        zones=tuple(sorted(zones)),
        instances=tuple(instances),
        members=members,
        arns=tuple(group["AutoScalingGroupARN"] for group in groups if "AutoScalingGroupARN" in group),
        rebalancing=tuple(group["AutoScalingGroupName"] for group in groups if _rebalances(group)),
        suspensions=tuple(_suspension(group) for group in groups if "Launch" in _suspended(group)),
    )


def _suspended(group: Mapping[str, Any]) -> list[str]:
    return [each["ProcessName"] for each in group.get("SuspendedProcesses", [])]


def _suspension(group: Mapping[str, Any]) -> PoolError:
    message = "its process Launch is suspended; resume it with aws autoscaling resume-processes"
    return PoolError(what=group["AutoScalingGroupName"], message=message)


def _rebalances(group: Mapping[str, Any]) -> bool:
    return len(group["AvailabilityZones"]) > 1 and REBALANCE not in _suspended(group)


def terminated(data: Mapping[str, Any], instances: Sequence[str]) -> list[str]:
    """Return those of ``instances`` for which the response to their termination has an activity that did not fail."""
    activities = [each for each in data.get("Activities", []) if each["StatusCode"] not in {"Failed", "Cancelled"}]
    # Only the description of an activity names its instance.
    words = " ".join(each.get("Description", "") for each in activities).split()
    return [each for each in instances if each in words]


def read_activity(data: Mapping[str, Any]) -> GroupActivity:
    """Read one activity of DescribeScalingActivities."""
    message = data.get("StatusMessage", "")
    ended = data["StatusCode"] in _ENDS
    return GroupActivity(
        failed=data["StatusCode"] == "Failed",
        started=data["StartTime"],
        ended=data.get("EndTime", data["StartTime"]) if ended else None,
        error=PoolError(
            what=_zone(data.get("Details", "")), code=code_in(message), message=message or "no reason given"
        ),
    )


def read_errors(data: Iterable[Mapping[str, Any]]) -> tuple[PoolError, ...]:
    """Read the errors of an update that failed."""
    return tuple(
        PoolError(
            what=", ".join(error.get("resourceIds", [])),
            code=error.get("errorCode", ""),
            message=error.get("errorMessage", "no reason given"),
        )
        for error in data
    )


def failures_of(activities: Iterable[GroupActivity]) -> tuple[PoolError, ...]:
    """Return why ``activities`` have failed, each reason once."""
    return distinct(activity.error for activity in activities if activity.failed)


def distinct(pool_errors: Iterable[PoolError]) -> tuple[PoolError, ...]:
    """Return each reason once: a group tries again and again, and fails each time for the same reason."""
    return tuple(dict.fromkeys(pool_errors))


def pool_of(nodegroup: Nodegroup, group: ScalingGroup, failures: tuple[PoolError, ...]) -> Pool:
    """Return the pool for a nodegroup and the group below it.

    The target is the group's own size: removals and autoscalers change it, and EKS' size follows later. While EKS is
    changing the nodegroup, the target is EKS' size, and the group follows.
    """
    state = _STATES.get(nodegroup.status, "changing")
    target = group.desired if nodegroup.groups and state != "changing" else nodegroup.desired
    return Pool(
        id=nodegroup.name,
        name=nodegroup.name,
        target=target,
        outdated_target=None if nodegroup.desired == target else nodegroup.desired,
        actual=len(group.instances),
        min=nodegroup.min,
        max=nodegroup.max,
        # EKS tags every group for the Cluster Autoscaler, even if none runs, so its API does not show whether one does.
        autoscaled=False,
        state=state,
        cloud_state=nodegroup.status,
        zones=group.zones,
        machine=nodegroup.machine,
        version=nodegroup.version,
        image=nodegroup.image,
        label=LABEL,
        value=nodegroup.name,
        groups=nodegroup.groups,
        troubles=distinct((*nodegroup.issues, *failures)),
        faulty=state == "failed" or not all(map(_is_shortage, nodegroup.issues)),
    )


def _is_shortage(issue: PoolError) -> bool:
    return cause_of(issue.code) in SHORTAGES or cause_of(code_in(issue.message)) in SHORTAGES


def _issue(data: Mapping[str, Any]) -> PoolError:
    what = ", ".join(data.get("resourceIds", []))
    return PoolError(what=what, code=data.get("code", ""), message=data.get("message", "no reason given"))


def _instance(data: Mapping[str, Any]) -> Instance:
    zone = data["AvailabilityZone"]
    instance = data["InstanceId"]
    return Instance(
        id=instance,
        # The AWS cloud provider writes this format into the Node.
        provider_id=f"aws:///{zone}/{instance}",
        state=_state_of(data["LifecycleState"]),
        zone=zone,
        # An instance that was attached to the group was launched from neither.
        foreign=not (data.get("LaunchTemplate") or data.get("LaunchConfigurationName")),
    )


def _state_of(text: str) -> Literal["running", "starting", "leaving"]:
    word = text.split(":", maxsplit=1)[0]
    if word in {"Pending", "Warmed"}:
        return "starting"
    return "leaving" if word in {"Terminating", "Terminated", "Detaching", "Detached", "Quarantined"} else "running"


def _zone(details: str) -> str:
    try:
        parsed = json.loads(details)
    except ValueError:
        return ""
    return str(parsed.get("Availability Zone", "")) if isinstance(parsed, dict) else ""
