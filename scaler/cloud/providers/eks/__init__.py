"""Manage nodegroups of AWS EKS, and read the Auto Scaling groups below them.

EKS sets sizes, min and max, and creates and deletes nodegroups. Auto Scaling lists the instances, reports why some are
missing, terminates given machines, and suspends zone rebalancing. Nothing else of the groups is changed: they are EKS'.
"""

from __future__ import annotations

import shlex
from datetime import timedelta
from typing import TYPE_CHECKING, ClassVar

from scaler.clients.clock import wait_while
from scaler.cloud.providers.eks import copies, progress, responses
from scaler.cloud.providers.eks.api import EksApi, request_of
from scaler.cloud.providers.eks.permissions import permissions
from scaler.cloud.providers.eks.removal import InstanceRemoval
from scaler.errors import InputError
from scaler.model.pools import Operation, Progress

if TYPE_CHECKING:
    from collections.abc import Sequence

    from mypy_boto3_eks.type_defs import NodegroupScalingConfigTypeDef

    from scaler.cloud.providers import DriverContext, Offer
    from scaler.model.findings import Finding
    from scaler.model.pools import Autoscaling, Change, Instance, Permission, Pool, PoolError, PoolSpec

# The limit for an update that changes no machine.
_UPDATE_SECONDS = 300
# A group that fails in one zone tries the others: the resize has failed only after this many polls without a launch.
_QUIET_POLLS = 3
# A group that lacks instances tries again every few minutes, so a present problem has failed within this time.
_RECENT = timedelta(minutes=30)


class EksCloud:
    """The nodegroups of one EKS cluster."""

    title: ClassVar[str] = "AWS EKS"
    offers: ClassVar[frozenset[Offer]] = frozenset({"create", "delete", "remove-instances", "keeps-trying"})

    def __init__(self, context: DriverContext) -> None:
        self._clock = context.clock
        interval = context.environment.get("SCALER_POLL_SECONDS") or context.cluster.poll_seconds
        self._poll_seconds = float(interval)
        self._api = EksApi(context)

    def pools(self) -> tuple[Pool, ...]:
        """Return all nodegroups, without those that are deleted while they are read."""
        nodegroups = self._api.nodegroups(self._api.names())
        return tuple(map(self._pool, nodegroups, self._api.groups(nodegroups), strict=True))

    def pool(self, pool_id: str) -> Pool | None:
        """Return one nodegroup; None where there is none."""
        nodegroup = self._api.nodegroup(pool_id)
        return self._pool(nodegroup, self._group_of(nodegroup)) if nodegroup else None

    def instances(self, pool: Pool) -> tuple[Instance, ...]:
        """Return the instances of the nodegroup's group; one that could not be started has no ID and is not listed."""
        nodegroup = self._api.nodegroup(pool.id)
        return self._group_of(nodegroup).instances if nodegroup else ()

    def set_size(self, pool: Pool, size: int) -> Operation:
        """Set desiredSize, and nothing else.

        EKS may ignore a desiredSize that does not change, so an outdated one that equals ``size`` is corrected first.
        """
        if pool.outdated_target == size:
            self._correct_desired_size(pool)
        return self._update_scaling(pool, "set-size", size, {"desiredSize": size})

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        """Set minSize and maxSize, with the group's present size if an outdated desiredSize is not between them.

        Raises InputError for a maxSize of 0, which EKS does not accept.
        """
        if wanted.max < 1:
            raise InputError(f"{pool.name}: EKS does not accept max 0", hint="use max 1; min and size may be 0")
        scaling: NodegroupScalingConfigTypeDef = {"minSize": wanted.min, "maxSize": wanted.max}
        if pool.outdated_target is not None and not wanted.min <= pool.outdated_target <= wanted.max:
            scaling["desiredSize"] = pool.target
        return self._update_scaling(pool, "set-autoscaling", None, scaling)

    def check_copy(self, like: Pool, spec: PoolSpec) -> None:
        """Refuse a name, version or image that EKS does not accept, and what a launch template determines."""
        copies.must_not_label_as_other_pool(self._api, like, copies.request_for(self._api, like, spec))

    def copy_warnings(self, like: Pool, spec: PoolSpec) -> tuple[Finding, ...]:
        """Warn if another tool owns the role and the launch template, which the copy uses too."""
        return tuple(copies.warnings(self._api, like, spec))

    def create_like(self, like: Pool, spec: PoolSpec) -> Operation:
        """Create a nodegroup with all fields that EKS returns for ``like`` and accepts for a new one."""
        body = copies.request_for(self._api, like, spec)
        started = self._clock.now()
        response = self._api.create(body)
        return Operation(
            change="create",
            pool=spec.name,
            target=spec.size,
            started=started,
            request=request_of(response),
            more=progress.EksPollData(machines_before=0, since=response["nodegroup"]["createdAt"]).to_journal(),
        )

    def delete(self, pool: Pool) -> Operation:
        """Delete the nodegroup; EKS drains and terminates its machines."""
        started = self._clock.now()
        response = None if pool.state == "deleting" else self._api.delete(pool.id)
        return Operation(change="delete", pool=pool.id, started=started, request=request_of(response))

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        """Terminate these machines, and lower the group's size with them."""
        started = self._clock.now()
        removal = InstanceRemoval(self._api, pool.id)
        removal.terminate([each.id for each in instances])
        return Operation(
            change="remove-instances",
            pool=pool.id,
            target=max(pool.target - len(removal.terminated), 0),
            instances=tuple(removal.terminated),
            started=started,
            request=removal.request,
            troubles=tuple(removal.errors),
        )

    def rebalancing_groups(self, pool_id: str) -> tuple[str, ...]:
        """Return the nodegroup's Auto Scaling groups with several zones whose AZRebalance is not suspended."""
        nodegroup = self._api.nodegroup(pool_id)
        return self._group_of(nodegroup).rebalancing if nodegroup else ()

    def set_rebalancing(self, group: str, *, on: bool) -> None:
        """Resume or suspend AZRebalance."""
        self._api.set_rebalancing(group, on=on)

    def resume_command(self, group: str) -> str:
        """Return the command with which an operator resumes AZRebalance."""
        where = f"--region {self._api.region} --auto-scaling-group-name {shlex.quote(group)}"
        return f"aws autoscaling resume-processes {where} --scaling-processes {responses.REBALANCE}"

    def permissions(self, pools: Sequence[Pool]) -> tuple[Permission, ...]:
        """Return the IAM actions that scaler needs, with the decisions of IAM's policy simulator."""
        return permissions(self._api, pools)

    def poll(self, operation: Operation) -> Progress:
        """Poll the update at EKS if there is one, then check whether the group below is as wanted."""
        update = self._api.update(operation.pool, operation.id) if operation.id else None
        if update:
            if unfinished := progress.of_update(update):
                return unfinished
            if operation.change == "set-autoscaling":
                return Progress(state="done", message="EKS: the update is successful")
        nodegroup = self._api.nodegroup(operation.pool)
        if operation.change == "delete":
            return _deletion_progress(nodegroup)
        if operation.change == "remove-instances":
            return self._removal_progress(operation, nodegroup)
        if nodegroup is None:
            return progress.failed_progress((), f"there is no nodegroup {operation.pool}")
        return self._nodegroup_progress(operation, nodegroup)

    def _nodegroup_progress(self, operation: Operation, nodegroup: responses.Nodegroup) -> Progress:
        """Return the progress of a creation, a resize or new limits."""
        by_status = progress.of_status(nodegroup)
        if by_status and nodegroup.status == "CREATING":
            return progress.with_failures(by_status, self._api.activities(nodegroup, progress.start_time(operation)))
        if by_status:
            return by_status
        if operation.change == "set-autoscaling":
            return progress.of_limits(operation, nodegroup)
        group = progress.awaited(operation, self._group_of(nodegroup))
        if by_size := progress.of_size(operation, group):
            return by_size
        activities = self._api.activities(nodegroup, progress.start_time(operation))
        quiet_since = self._clock.now() - timedelta(seconds=_QUIET_POLLS * self._poll_seconds)
        return progress.of_shortage(operation, nodegroup, group, activities, quiet_since=quiet_since)

    def _pool(self, nodegroup: responses.Nodegroup, group: responses.ScalingGroup) -> Pool:
        failures: tuple[PoolError, ...] = ()
        if len(group.instances) < group.desired:
            failures = responses.failures_of(self._api.activities(nodegroup, self._clock.now() - _RECENT))
        return responses.pool_of(nodegroup, group, failures)

    def _group_of(self, nodegroup: responses.Nodegroup) -> responses.ScalingGroup:
        return self._api.groups([nodegroup])[0]

    def _correct_desired_size(self, pool: Pool) -> None:
        """Give EKS the group's size, and wait until it accepts the next update."""
        update = self._update_scaling(pool, "set-autoscaling", None, {"desiredSize": pool.target})
        wait_while(
            self._clock, lambda: self.poll(update).state == "running", timeout=_UPDATE_SECONDS, every=self._poll_seconds
        )

    def _update_scaling(
        self, pool: Pool, change: Change, target: int | None, scaling: NodegroupScalingConfigTypeDef
    ) -> Operation:
        started = self._clock.now()
        response = self._api.scale(pool.id, scaling)
        poll_data = progress.EksPollData(
            machines_before=pool.actual,
            target_before=pool.target,
            error_codes_before=tuple(sorted({error.code for error in pool.troubles if error.code})),
            since=response["update"].get("createdAt"),
            min=scaling.get("minSize"),
            max=scaling.get("maxSize"),
        )
        return Operation(
            change=change,
            id=response["update"]["id"],
            pool=pool.id,
            target=target,
            started=started,
            request=request_of(response),
            more=poll_data.to_journal(),
        )

    def _removal_progress(self, operation: Operation, nodegroup: responses.Nodegroup | None) -> Progress:
        instances = self._group_of(nodegroup).instances if nodegroup else ()
        remaining = sorted({each.id for each in instances if each.id in operation.instances})
        if not remaining:
            return Progress(state="done")
        return Progress(state="running", message=f"not terminated yet: {', '.join(remaining)}")


def _deletion_progress(nodegroup: responses.Nodegroup | None) -> Progress:
    if nodegroup is None:
        return Progress(state="done", message="deleted")
    if nodegroup.status == "DELETE_FAILED":
        return progress.failed_progress(nodegroup.issues, "EKS: DELETE_FAILED")
    return Progress(state="running", message=f"EKS: {nodegroup.status}")


DRIVER = EksCloud
