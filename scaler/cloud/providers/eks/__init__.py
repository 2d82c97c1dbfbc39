"""Manage nodegroups of AWS EKS, and read the Auto Scaling groups below them.

EKS sets sizes, min and max, and creates and deletes nodegroups. Auto Scaling lists the instances, reports why some are
missing, and removes a single machine. Nothing else of the Auto Scaling groups is changed: they belong to EKS.
"""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, ClassVar, NoReturn

from scaler.cloud.providers.eks import progress, responses
from scaler.cloud.providers.eks.api import EksApi, request_of
from scaler.cloud.retry import code_of
from scaler.errors import AmbiguousError, CloudError, InputError, NotOfferedError, ScalerError
from scaler.model.pools import Operation, PoolError, Progress

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime

    from mypy_boto3_eks.type_defs import NodegroupScalingConfigTypeDef

    from scaler.cloud.providers import DriverContext, Offer
    from scaler.model.pools import Autoscaling, Change, Instance, Pool, PoolSpec

# AWS accepts these fields in a launch template or in the nodegroup, never in both; EKS returns them for the nodegroup
# in any case.
_IN_TEMPLATE = frozenset({"diskSize", "remoteAccess"})
_IN_IMAGE = frozenset({"version", "releaseVersion"})


class EksCloud:
    """The nodegroups of one EKS cluster."""

    title: ClassVar[str] = "AWS EKS"
    offers: ClassVar[frozenset[Offer]] = frozenset({"create", "delete", "remove-instances"})

    def __init__(self, context: DriverContext) -> None:
        self._clock = context.clock
        interval = context.environment.get("SCALER_POLL_SECONDS") or context.cluster.poll_seconds
        self._grace = progress.grace(float(interval))
        self._api = EksApi(context)

    def pools(self) -> tuple[Pool, ...]:
        """Return all nodegroups, without those that are deleted while they are read."""
        found = [each for name in self._api.names() if (each := self._api.nodegroup(name))]
        return tuple(self._pool(each, group) for each, group in zip(found, self._api.groups(found), strict=True))

    def pool(self, pool_id: str) -> Pool | None:
        """Return one nodegroup; None where there is none."""
        nodegroup = self._api.nodegroup(pool_id)
        return self._pool(nodegroup, self._group_of(nodegroup)) if nodegroup else None

    def instances(self, pool: Pool) -> tuple[Instance, ...]:
        """Return the instances of the nodegroup's group; one that could not be started has no ID and is not listed."""
        nodegroup = self._api.nodegroup(pool.id)
        return self._group_of(nodegroup).instances if nodegroup else ()

    def set_size(self, pool: Pool, size: int) -> Operation:
        """Set desiredSize, and nothing else."""
        return self._update_scaling(pool, "set-size", size, {"desiredSize": size})

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        """Set minSize and maxSize; EKS refuses them if its desiredSize is not between them.

        Raises InputError for a maxSize of 0, which EKS does not accept.
        """
        if wanted.max < 1:
            raise InputError(f"{pool.name}: EKS does not accept max 0", hint="use max 1; min and size may be 0")
        return self._update_scaling(pool, "set-autoscaling", None, {"minSize": wanted.min, "maxSize": wanted.max})

    def create_like(self, like: Pool, spec: PoolSpec) -> Operation:
        """Create a nodegroup with all fields that EKS returns for ``like`` and accepts for a new one.

        Raises CloudError if ``like`` does not exist (any more).
        """
        found = self._api.describe(like.id)
        if found is None:
            raise CloudError(f"{like.name}: the nodegroup to copy does not exist")
        left = _IN_TEMPLATE if found.get("launchTemplate") else frozenset()
        # With a custom image, the launch template determines the version.
        left |= _IN_IMAGE if found.get("amiType") == "CUSTOM" else frozenset()
        body = {name: value for name, value in found.items() if name in self._api.writable() - left and value}
        if template := body.get("launchTemplate"):
            # EKS accepts either the ID or the name, and returns both.
            body["launchTemplate"] = {"id": template["id"], "version": template["version"]}
        # Customers cannot write AWS' own tags.
        body["tags"] = {key: value for key, value in found.get("tags", {}).items() if not key.startswith("aws:")}
        body["nodegroupName"] = spec.name
        bounds = spec.bounds_like(like)
        # EKS' smallest maximum is 1.
        body["scalingConfig"] = {"minSize": bounds.min, "maxSize": max(bounds.max, 1), "desiredSize": spec.size}
        started = self._clock.now()
        response = self._api.create(body)
        return Operation(
            change="create",
            pool=spec.name,
            target=spec.size,
            started=started,
            request=request_of(response),
            more={"since": response["nodegroup"]["createdAt"].isoformat(), "had": "0"},
        )

    def delete(self, pool: Pool) -> Operation:
        """Delete the nodegroup; EKS drains and terminates its machines."""
        started = self._clock.now()
        response = None if pool.state == "deleting" else self._api.delete(pool.id)
        return Operation(change="delete", pool=pool.id, started=started, request=request_of(response))

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        """Terminate these machines, one request each, and lower the group's size with each.

        An error that is not about the machine (credentials, throttling, a conflict) ends the loop. It is raised if no
        machine was terminated before; otherwise it is reported for all machines that are left.
        """
        started = self._clock.now()
        terminated: list[str] = []
        pool_errors: list[PoolError] = []
        requests: list[str] = []
        for at, instance in enumerate(instances):
            try:
                requests.append(request_of(self._api.terminate(instance.id)))
                terminated.append(instance.id)
            except ScalerError as e:
                own = isinstance(e, AmbiguousError) or type(e) is CloudError
                unknown = isinstance(e, AmbiguousError) and len(instances) == 1
                nothing_yet = not terminated and not any(error.code == AmbiguousError.kind for error in pool_errors)
                if unknown or (not own and nothing_yet):
                    raise
                affected = [instance] if own else instances[at:]
                pool_errors += [PoolError(what=each.id, code=code_of(e), message=e.message) for each in affected]
                if not own:
                    break
        return Operation(
            change="remove-instances",
            pool=pool.id,
            target=max(pool.target - len(terminated), 0),
            instances=tuple(terminated),
            started=started,
            request=requests[-1] if requests else "",
            troubles=tuple(pool_errors),
        )

    def masters(self) -> tuple[Instance, ...]:
        """Raise NotOfferedError: AWS runs the control plane."""
        self._not_offered()

    def add_masters(self, machines: Sequence[str]) -> Operation:  # noqa: ARG002 - the contract's
        """Raise NotOfferedError: AWS runs the control plane."""
        self._not_offered()

    def poll(self, operation: Operation) -> Progress:
        """Poll the update at EKS if there is one, then check whether the group below is as wanted."""
        if operation.id and (update := self._api.update(operation.pool, operation.id)):
            pending = progress.of_update(update)
            if pending or operation.change == "set-autoscaling":
                return pending or Progress(state="done", message="EKS: the update is successful")
        nodegroup = self._api.nodegroup(operation.pool)
        if operation.change == "delete":
            return _deletion_progress(nodegroup)
        if operation.change == "remove-instances":
            return self._removal_progress(operation, nodegroup)
        if nodegroup is None:
            return progress.failed_progress((), f"there is no nodegroup {operation.pool}")
        if pending := progress.of_status(nodegroup):
            return pending
        return (
            _limits_progress(operation, nodegroup)
            if operation.change == "set-autoscaling"
            else self._size_progress(operation, nodegroup)
        )

    def _pool(self, nodegroup: responses.Nodegroup, group: responses.ScalingGroup) -> Pool:
        failures: tuple[PoolError, ...] = ()
        if len(group.instances) < group.desired:
            now = self._clock.now()
            failures = responses.recent_failures(self._api.activities(nodegroup, now - responses.RECENT), now)
        return responses.pool_of(nodegroup, group, failures)

    def _group_of(self, nodegroup: responses.Nodegroup) -> responses.ScalingGroup:
        return self._api.groups([nodegroup])[0]

    def _update_scaling(
        self, pool: Pool, change: Change, target: int | None, scaling: NodegroupScalingConfigTypeDef
    ) -> Operation:
        started = self._clock.now()
        response = self._api.scale(pool.id, scaling)
        since: datetime | None = response["update"].get("createdAt")
        bounds = {name: str(value) for name, value in scaling.items() if name != "desiredSize"}
        return Operation(
            change=change,
            id=response["update"]["id"],
            pool=pool.id,
            target=target,
            started=started,
            request=request_of(response),
            more=progress.poll_state(pool, since) | bounds,
        )

    def _size_progress(self, operation: Operation, nodegroup: responses.Nodegroup) -> Progress:
        group = self._group_of(nodegroup)
        if pending := progress.of_size(operation, group):
            return pending
        activities = self._api.activities(nodegroup, progress.since(operation))
        ends = [activity.ended for activity in activities if activity.ended]
        waited = self._clock.now() - max(ends) if ends else timedelta()
        return progress.of_shortage(operation, nodegroup, group, activities, waited - self._grace)

    def _removal_progress(self, operation: Operation, nodegroup: responses.Nodegroup | None) -> Progress:
        existing = {instance.id for instance in self._group_of(nodegroup).instances} if nodegroup else set()
        left = sorted(existing & set(operation.instances))
        return Progress(
            state="running" if left else "done", message=f"not terminated yet: {', '.join(left)}" if left else ""
        )

    def _not_offered(self) -> NoReturn:
        raise NotOfferedError(f"{self.title}: AWS manages the masters")


def _deletion_progress(nodegroup: responses.Nodegroup | None) -> Progress:
    if nodegroup is None:
        return Progress(state="done", message="deleted")
    if nodegroup.status == "DELETE_FAILED":
        return progress.failed_progress(nodegroup.issues, "EKS: DELETE_FAILED")
    return Progress(state="running", message=f"EKS: {nodegroup.status}")


def _limits_progress(operation: Operation, nodegroup: responses.Nodegroup) -> Progress:
    wanted = operation.more.get("minSize", str(nodegroup.min)), operation.more.get("maxSize", str(nodegroup.max))
    done = wanted == (str(nodegroup.min), str(nodegroup.max))
    return Progress(state="done" if done else "running", message=f"min {nodegroup.min}, max {nodegroup.max}")


DRIVER = EksCloud
