"""Manage node pools of Google GKE: each has one managed instance group in each zone.

GKE counts nodes by zone, does not return sizes, and runs one operation at a time on a pool. Sizes and machines are
those of the instance groups. An operation that failed is DONE too, with an error.
"""

from __future__ import annotations

import uuid
from functools import cached_property
from itertools import batched, chain
from typing import TYPE_CHECKING, ClassVar
from urllib.parse import urlsplit

from google.api_core.exceptions import NotFound
from google.cloud import container_v1 as container

from scaler.clients.timeouts import scaled
from scaler.cloud.driver_checks import must_match_name, must_not_be_newer
from scaler.cloud.poll_data import ResizeStart
from scaler.cloud.providers.gke.errors import cause_of, duplicate_taint, translate
from scaler.cloud.providers.gke.groups import DELETED_AT_ONCE, InstanceGroups, OperationPath
from scaler.cloud.providers.gke.permissions import permissions
from scaler.cloud.providers.gke.pools import (
    Status,
    autoscaling_of,
    copy_pool,
    enum_name,
    errors_of,
    failure,
    groups_of,
    in_each_zone,
    pool_of,
    without_taint,
)
from scaler.cloud.providers.gke.rest import TIMEOUT_SECONDS
from scaler.cloud.retry import code_of
from scaler.errors import AmbiguousError, CloudError, ConflictError, InputError, ScalerError, UnreachableError
from scaler.model.clouds import Gke
from scaler.model.pools import Operation, Pool, PoolError, Progress

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from scaler.cloud.providers import DriverContext, Offer
    from scaler.cloud.providers.gke.groups import InstanceGroup
    from scaler.model.pools import Autoscaling, Change, Instance, Permission, PoolSpec

_SIZE_CHANGES = {"set-size", "create"}


class GkeCloud:
    """One GKE cluster."""

    title: ClassVar[str] = "Google GKE"
    offers: ClassVar[frozenset[Offer]] = frozenset(
        {"autoscaler", "create", "delete", "remove-instances", "keeps-trying"}
    )

    def __init__(self, context: DriverContext) -> None:
        if not isinstance(context.cluster, Gke):
            raise InputError(f"cluster {context.cluster.cluster_name} is of kind {context.cluster.kind}, not gke")
        self._context = context
        self._cluster = context.cluster
        self._timeout = scaled(TIMEOUT_SECONDS)
        self._calls = context.make_calls(translate)
        self._groups = InstanceGroups(context, self._calls)
        self._place = f"projects/{self._cluster.project}/locations/{self._cluster.region}"
        self._parent = f"{self._place}/clusters/{self._cluster.cluster_id}"

    def pools(self) -> tuple[Pool, ...]:
        """Return all pools; GKE lists them on one page."""
        request = container.ListNodePoolsRequest(parent=self._parent)
        response = self._calls.read(lambda: self._client.list_node_pools(request, retry=None, timeout=self._timeout))
        return tuple(self._pool(each) for each in response.node_pools)

    def pool(self, pool_id: str) -> Pool | None:
        """Return one pool."""
        response = self._get(pool_id)
        return self._pool(response) if response is not None else None

    def instances(self, pool: Pool) -> tuple[Instance, ...]:
        """Return the machines of all groups of the pool."""
        return tuple(self._machines(pool.id))

    def _machines(self, pool_id: str) -> Iterator[Instance]:
        for group in groups_of(self._get(pool_id)):
            yield from self._groups.instances(group)

    def set_size(self, pool: Pool, size: int) -> Operation:
        """Request a size, divided evenly over the zones; raises InputError if that is not possible."""
        count = in_each_zone(size, pool.zones)
        request = container.SetNodePoolSizeRequest(name=self._name(pool.id), node_count=count)
        response = self._calls.absolute(
            lambda: self._client.set_node_pool_size(request, retry=None, timeout=self._timeout)
        )
        return self._new_operation("set-size", pool.id, response.name, target=size, before=pool.actual)

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        """Switch the autoscaler on with min and max for the whole pool, or off: then GKE has no min and max."""
        autoscaling = autoscaling_of(wanted, self._must_get(pool).autoscaling)
        request = container.SetNodePoolAutoscalingRequest(name=self._name(pool.id), autoscaling=autoscaling)
        started = self._calls.absolute(
            lambda: self._client.set_node_pool_autoscaling(request, retry=None, timeout=self._timeout)
        )
        return self._new_operation("set-autoscaling", pool.id, started.name)

    def check_copy(self, like: Pool, spec: PoolSpec) -> None:
        """Refuse a name, size or version that GKE does not accept."""
        rule = "use at most 40 lower-case letters, digits and '-', with a letter first and no '-' last"
        must_match_name(spec.name, r"[a-z]([-a-z0-9]{0,38}[a-z0-9])?", rule)
        in_each_zone(spec.size, like.zones)
        if spec.version:
            must_not_be_newer(spec.version, self._read_cluster().current_master_version)

    def is_changing_cluster(self) -> bool:
        """Read whether GKE is upgrading, resizing or repairing the control plane."""
        return bool(self._read_cluster().status == container.Cluster.Status.RECONCILING)

    def _read_cluster(self) -> container.Cluster:
        request = container.GetClusterRequest(name=self._parent)
        return self._calls.read(lambda: self._client.get_cluster(request, retry=None, timeout=self._timeout))

    def create_like(self, like: Pool, spec: PoolSpec) -> Operation:
        """Create a pool with all fields that GKE returns for ``like`` and accepts for a new one."""
        response = self._must_get(like)
        count = in_each_zone(spec.size, tuple(response.locations))
        started = self._create(copy_pool(response, like, spec, count))
        return self._new_operation("create", spec.name, started.name, target=spec.size)

    def _create(self, pool: container.NodePool) -> container.Operation:
        """Request a new pool; if GKE refuses a taint that it adds itself, repeat the request without that taint.

        The taint cannot always be left out: whether GKE adds it depends on the cluster's other pools.
        """
        request = container.CreateNodePoolRequest(parent=self._parent, node_pool=pool)
        try:
            return self._calls.once(lambda: self._client.create_node_pool(request, retry=None, timeout=self._timeout))
        except CloudError as e:
            corrected = without_taint(pool, duplicate_taint(e))
            if corrected == pool:
                raise
        return self._create(corrected)

    def delete(self, pool: Pool) -> Operation:
        """Delete the pool; one that is being deleted already, or does not exist, is not an error."""
        request = container.DeleteNodePoolRequest(name=self._name(pool.id))

        def send() -> str:
            try:
                return str(self._client.delete_node_pool(request, retry=None, timeout=self._timeout).name)
            except NotFound:
                return ""

        try:
            started = "" if pool.state == "deleting" else self._calls.absolute(send)
        except ConflictError:
            response = self._get(pool.id)
            if response is not None and response.status != Status.STOPPING:
                raise
            started = ""
        return self._new_operation("delete", pool.id, started, target=0)

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        """Terminate these machines, with requests for each of their groups; the groups' sizes go down with them."""
        terminating: list[str] = []
        started: dict[str, OperationPath] = {}
        errors: dict[str, ScalerError] = {}
        for group, names in self._batches(pool, {each.id for each in instances}):
            request_id = str(uuid.uuid4())
            try:
                started[request_id] = self._groups.delete(group, names, request_id)
            except (CloudError, UnreachableError) as e:
                errors |= dict.fromkeys(names, e)
            else:
                terminating += names
        if errors and not started:
            ambiguous = [e for e in errors.values() if isinstance(e, AmbiguousError)]
            raise ambiguous[0] if ambiguous else next(iter(errors.values()))
        # A machine that is in no group does not exist any more.
        deleted_already = [each.id for each in instances if each.id not in terminating and each.id not in errors]
        return Operation(
            change="remove-instances",
            id=" ".join(map(str, started.values())),
            pool=pool.id,
            instances=(*terminating, *deleted_already),
            started=self._context.clock.now(),
            request=" ".join(started.keys()),
            troubles=tuple(PoolError(what=name, code=code_of(e), message=e.message) for name, e in errors.items()),
        )

    def _batches(self, pool: Pool, wanted: Collection[str]) -> list[tuple[InstanceGroup, Sequence[str]]]:
        """Return the wanted machines by group, at most as many together as one request may delete."""
        batches: list[tuple[InstanceGroup, Sequence[str]]] = []
        for group in groups_of(self._get(pool.id)):
            names = [each.id for each in self._groups.instances(group) if each.id in wanted]
            batches += [(group, batch) for batch in batched(names, DELETED_AT_ONCE, strict=False)]
        return batches

    def permissions(self, pools: Sequence[Pool]) -> tuple[Permission, ...]:
        """Return the permissions that scaler needs, which are the same for all pools."""
        del pools
        return permissions(self._context, self._calls, self._cluster.project)

    def poll(self, operation: Operation) -> Progress:
        """Poll an operation, or read the state of the pool if GKE has no such operation (any more)."""
        if operation.change == "remove-instances":
            return self._removal_progress(operation)
        response = self._read_operation(operation.id) if operation.id else None
        if response is None:
            pool = self.pool(operation.pool)
            return self._progress_by_pool(operation, pool) if pool is not None else _progress_without_pool(operation)
        if response.status != container.Operation.Status.DONE:
            kind = enum_name(container.Operation.Type, response.operation_type)
            summary = f"{kind} is {enum_name(container.Operation.Status, response.status)}"
            return self._running_progress(operation, f"{summary}: {response.detail}" if response.detail else summary)
        pool_errors = errors_of(operation.pool, response)
        if operation.change in _SIZE_CHANGES:
            return self._size_progress(operation, pool_errors)
        if pool_errors:
            return failure(pool_errors)
        return Progress(state="done")

    def _running_progress(self, operation: Operation, message: str) -> Progress:
        """Return a running progress with the groups' errors, which GKE reports only when it gives up."""
        reasons = self._creation_errors(operation.pool) if operation.change in _SIZE_CHANGES else []
        cause = cause_of(error.sentence for error in reasons) if reasons else ""
        return Progress(state="running", message=message, cause=cause, troubles=tuple(reasons))

    def _creation_errors(self, pool_id: str) -> list[PoolError]:
        groups = groups_of(self._get(pool_id))
        return list(chain.from_iterable(map(self._groups.creation_errors, groups)))

    def _removal_progress(self, operation: Operation) -> Progress:
        """Check which machines are left: Compute Engine's operation is DONE before the first machine is deleted."""
        pool_errors: list[PoolError] = []
        for path in OperationPath.all_of(operation):
            deletion = self._groups.operation(path)
            if deletion is None:
                continue
            if deletion.status != "DONE":
                return Progress(state="running", message=f"removal in {path.zone} is {deletion.status}")
            pool_errors += [
                PoolError(what=path.zone, code=each.code, message=each.message) for each in deletion.error.errors
            ]
        remaining = [each for each in self._machines(operation.pool) if each.id in operation.instances]
        if not remaining:
            return Progress(state="done")
        # Without an ID, the response was lost, and any of the machines may still begin to leave.
        leaving = [each for each in remaining if each.state == "leaving" or not operation.id]
        if leaving:
            return Progress(state="running", message=f"{len(leaving)} machines are leaving")
        skipped = "Compute Engine skipped it: the group has no such machine that can be deleted"
        pool_errors += [PoolError(what=each.id, code="SKIPPED", message=skipped) for each in remaining]
        return failure(pool_errors, partly=len(remaining) < len(operation.instances))

    def _progress_by_pool(self, operation: Operation, pool: Pool) -> Progress:
        """Return the progress of a change that has no operation, by the state of the pool."""
        if operation.change == "delete" or pool.state in {"changing", "deleting"}:
            return self._running_progress(operation, f"pool {pool.name} is {pool.cloud_state}")
        if pool.state == "failed":
            return failure(pool.troubles)
        if operation.change == "set-autoscaling":
            return Progress(state="done")
        changing = [each for each in self.instances(pool) if each.state in {"starting", "leaving"}]
        if pool.target != operation.target or changing:
            return self._running_progress(
                operation, f"{pool.actual} machines of {pool.target}, {len(changing)} starting or leaving"
            )
        return self._size_progress(operation, [])

    def _size_progress(self, operation: Operation, pool_errors: Sequence[PoolError]) -> Progress:
        """Return the result of a resize after GKE has finished.

        If machines could not be started, it has not succeeded, even if GKE reports success.
        """
        reasons = self._creation_errors(operation.pool)
        if not pool_errors and not reasons:
            return Progress(state="done")
        started = sum(each.state in {"running", "starting"} for each in self._machines(operation.pool))
        return failure([*pool_errors, *reasons], partly=started > ResizeStart.of(operation).machines_before)

    @cached_property
    def _client(self) -> container.ClusterManagerClient:
        endpoint = self._context.endpoint("gke")
        where = urlsplit(endpoint)
        if where.scheme == "http" or where.path:
            raise InputError(f"endpoint of gke: {endpoint}: Google's SDK accepts only a host and a port, with TLS")
        options = {"api_endpoint": where.netloc} if where.netloc else None
        return container.ClusterManagerClient(transport=self._cluster.transport, client_options=options)

    def _get(self, pool_id: str) -> container.NodePool | None:
        request = container.GetNodePoolRequest(name=self._name(pool_id))
        return self._if_found(lambda: self._client.get_node_pool(request, retry=None, timeout=self._timeout))

    def _must_get(self, pool: Pool) -> container.NodePool:
        response = self._get(pool.id)
        if response is None:
            raise CloudError(f"pool {pool.name} no longer exists")
        return response

    def _read_operation(self, name: str) -> container.Operation | None:
        request = container.GetOperationRequest(name=f"{self._place}/operations/{name}")
        return self._if_found(lambda: self._client.get_operation(request, retry=None, timeout=self._timeout))

    def _if_found[T](self, read: Callable[[], T]) -> T | None:
        def send() -> T | None:
            try:
                return read()
            except NotFound:
                return None

        return self._calls.read(send)

    def _name(self, pool_id: str) -> str:
        return f"{self._parent}/nodePools/{pool_id}"

    def _pool(self, response: container.NodePool) -> Pool:
        return pool_of(response, [self._groups.size(group) for group in groups_of(response)])

    def _new_operation(
        self, change: Change, pool: str, name: str, *, target: int | None = None, before: int | None = None
    ) -> Operation:
        more = {} if before is None else ResizeStart(machines_before=before).to_journal()
        return Operation(change=change, id=name, pool=pool, target=target, started=self._context.clock.now(), more=more)


def _progress_without_pool(operation: Operation) -> Progress:
    """Return the progress of a change of a pool that does not exist."""
    if operation.change == "delete":
        return Progress(state="done")
    return Progress(state="running" if operation.change == "create" else "failed", message="there is no such pool")


DRIVER = GkeCloud
