"""Manage node pools of Alibaba Cloud ACK: every change is a task, and sizes count the nodes of a whole pool.

Writes use the SDK's ``call_api`` with bodies of our own. The SDK's request models send an empty list for every list
that is not set, and it is not known whether ACK reads that as "none at all". They are used for reading only.
"""

from __future__ import annotations

import itertools
import json
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple
from urllib.parse import urlsplit

from alibabacloud_credentials.client import Client as Credentials
from alibabacloud_cs20151215 import models
from alibabacloud_cs20151215.client import Client
from alibabacloud_tea_openapi.utils_models import Config, OpenApiRequest, Params
from darabonba.runtime import RuntimeOptions

from scaler.clients.timeouts import scaled_int
from scaler.cloud.poll_data import OldFailures
from scaler.cloud.providers.ack import errors, responses
from scaler.cloud.providers.ack.servers import AckServerApi
from scaler.cloud.read_permissions import try_read, untested
from scaler.errors import AmbiguousError, CloudError, ConflictError, NotOfferedError, QuotaError
from scaler.model.pools import Operation, PoolError, Progress

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from datetime import datetime

    from scaler.cloud.providers import DriverContext, Offer
    from scaler.model.pools import Autoscaling, Change, Instance, Permission, Pool, PoolSpec

VERSION = "2015-12-15"
PAGE = 100
# ACK's own limit for one operation.
MAX_ADDED = 500
# The instance IDs are part of the request's URL, and the length of a URL is limited.
MAX_REMOVED = 100
CONNECT_MS, READ_MS = 10_000, 30_000
# A machine that was created up to this long before an operation may still be a result of it, since clocks differ.
_CLOCK_SKEW = timedelta(seconds=60)


class TaskResponse(NamedTuple):
    """ACK's response to a write."""

    task: str = ""
    pool: str = ""
    request: str = ""


class AckCloud:
    """One cluster of ACK."""

    title: ClassVar[str] = "Alibaba Cloud ACK"
    offers: ClassVar[frozenset[Offer]] = frozenset(
        {"autoscaler", "create", "delete", "add-instances", "remove-instances"}
    )

    def __init__(self, context: DriverContext) -> None:
        self._context = context
        self._clock = context.clock
        self._cluster = context.cluster.cluster_id
        self._calls = context.make_calls(errors.translate)
        self._client = Client(_config(context))
        trust = context.environment.get("REQUESTS_CA_BUNDLE") or context.environment.get("SSL_CERT_FILE")
        # Set ``ca`` only if there is a path: the SDK treats an empty path as a file.
        ca = {"ca": trust} if trust else {}
        self._runtime = RuntimeOptions(connect_timeout=scaled_int(CONNECT_MS), read_timeout=scaled_int(READ_MS), **ca)
        self._pools_with_lost_response: set[str] = set()

    def pools(self) -> tuple[Pool, ...]:
        """Return all pools; ACK returns them in one response (20 per cluster, unless its quota was raised)."""
        request = models.DescribeClusterNodePoolsRequest()
        response = self._calls.read(
            lambda: self._client.describe_cluster_node_pools_with_options(self._cluster, request, {}, self._runtime)
        )
        return tuple(responses.pool_of(each) for each in response.body.nodepools or [])

    def pool(self, pool_id: str) -> Pool | None:
        """Return one pool."""
        response = self._read_detail(pool_id)
        return None if response is None else responses.pool_of(response)

    def instances(self, pool: Pool) -> tuple[Instance, ...]:
        """Return the pool's machines; ACK returns neither their zones nor the full providerID of their Nodes."""
        return tuple(responses.instance_of(each) for each in self._nodes_of(pool))

    def set_size(self, pool: Pool, size: int) -> Operation:
        """Set the expected number of nodes; if the pool has none, request the missing nodes once."""
        if size - pool.target > MAX_ADDED:
            raise QuotaError(
                f"pool {pool.name}: {size - pool.target} more nodes were requested, ACK adds at most "
                f"{MAX_ADDED} at a time",
                hint=f"ask for {pool.target + MAX_ADDED} first",
            )
        started = self._clock.now()
        if not responses.keeps_size(self._must_read_detail(pool)):
            return self._add_nodes(pool, size, started)
        send = self._modify(pool.id, {"scaling_group": {"desired_size": size}})
        return self._operation("set-size", started, self._calls.absolute(send), pool=pool.id, target=size)

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        """Switch ACK's autoscaler on with min and max, or off; ACK has no min and max while it is off.

        If the pool's size is not between min and max, ACK creates or terminates machines at once.
        """
        started = self._clock.now()
        response = self._must_read_detail(pool)
        if wanted.on:
            body = {"auto_scaling": responses.scaling_body(response, low=wanted.min, high=wanted.max)}
        else:
            body = responses.autoscaler_off_body(response)
        send = self._modify(pool.id, body)
        return self._operation("set-autoscaling", started, self._calls.absolute(send), pool=pool.id)

    def check_copy(self, like: Pool, spec: PoolSpec) -> None:
        """Build the request for the copy, and do not send it."""
        responses.pool_body(self._must_read_detail(like), spec)

    def create_like(self, like: Pool, spec: PoolSpec) -> Operation:
        """Create a pool like another one.

        The request is sent once: ACK has no idempotency token, and accepts the same name twice.
        """
        started = self._clock.now()
        body = responses.pool_body(self._must_read_detail(like), spec)
        response = self._calls.once(partial(self._write, "CreateClusterNodePool", "POST", self._path(), body=body))
        return self._operation("create", started, response, pool=response.pool or spec.name, target=spec.size)

    def delete(self, pool: Pool) -> Operation:
        """Delete the pool with its machines."""
        started = self._clock.now()
        response = TaskResponse()
        if pool.state != "deleting":
            send = partial(self._write, "DeleteClusterNodepool", "DELETE", self._path(pool.id), query={"force": "true"})
            try:
                response = self._calls.absolute(send)
            except CloudError as e:
                if not errors.is_no_pool(e):
                    raise
        return self._operation("delete", started, response, pool=pool.id, target=0)

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        """Terminate these machines in one request; ACK lowers the size, and reports refused machines in the task."""
        names = tuple(each.id for each in instances)
        if len(names) > MAX_REMOVED:
            raise QuotaError(
                f"pool {pool.name}: {len(names)} machines in one request, the limit is {MAX_REMOVED}",
                hint="name fewer nodes at a time",
            )
        started = self._clock.now()
        query = {
            "instance_ids": json.dumps(names, separators=(",", ":")),
            "drain_node": "false",
            "release_node": "false" if any(each.kept for each in instances) else "true",
            "concurrency": "true",
        }
        send = partial(self._write, "RemoveNodePoolNodes", "DELETE", f"{self._path(pool.id)}/nodes", query=query)
        response = self._calls.once(send)
        return self._operation("remove-instances", started, response, pool=pool.id, instances=names)

    def servers(self) -> AckServerApi:
        """Return the requests for existing ECS instances."""
        read_cluster = partial(self._client.describe_cluster_detail_with_options, self._cluster, {}, self._runtime)
        return AckServerApi(self._context, self._calls, self._runtime, self._write, read_cluster)

    def permissions(self, pools: Sequence[Pool]) -> tuple[Permission, ...]:
        """Return the RAM actions; only those that read a pool or its machines are tested."""
        changes: tuple[Change, ...] = (
            "set-size",
            "set-autoscaling",
            "create",
            "delete",
            "add-instances",
            "remove-instances",
        )
        origins = self.servers().try_scaling_groups
        return (
            try_read("cs:DescribeClusterNodePools", self.pools),
            try_read("cs:DescribeClusterNodePoolDetail", partial(self.pool, pools[0].id) if pools else None),
            try_read("cs:DescribeClusterNodes", partial(self.instances, pools[0]) if pools else None),
            untested("cs:DescribeTaskInfo", *changes),
            untested("cs:ModifyClusterNodePool", "set-size", "set-autoscaling"),
            untested("cs:ScaleClusterNodePool", "set-size"),
            untested("cs:RemoveNodePoolNodes", "remove-instances"),
            try_read("ess:DescribeScalingInstances", origins, "add-instances", "remove-instances", "delete"),
            untested("ecs:DescribeInstances", "add-instances"),
            untested("cs:DescribeClusterDetail", "add-instances"),
            untested("cs:AttachInstancesToNodePool", "add-instances"),
            untested("cs:CreateClusterNodePool", "create"),
            untested("cs:DeleteClusterNodepool", "delete"),
        )

    def poll(self, operation: Operation) -> Progress:
        """Poll the task, or read the state of the pool if there is no task (any more)."""
        task = self._read_task(operation.id) if operation.id else None
        if task is None:
            return self._progress_by_pool(operation)
        progress = responses.progress_of(task)
        has_machine_results = bool(task.task_result)
        if operation.change == "set-size" and progress.state == "done" and not has_machine_results:
            return self._with_cause(progress, operation.pool)
        if operation.change == "set-autoscaling" and progress.state != "running" and has_machine_results:
            # The limits are set, even if machines that they started have failed; a resize reports those.
            return Progress(state="done")
        return progress

    def _read_task(self, task_id: str) -> Any:  # noqa: ANN401 - the SDK has no types
        try:
            return self._calls.read(
                partial(self._client.describe_task_info_with_options, task_id, {}, self._runtime)
            ).body
        except CloudError as e:
            if errors.is_no_task(e):
                return None
            raise

    def _with_cause(self, progress: Progress, pool_id: str) -> Progress:
        """Add why earlier machines have failed: a task that repeats a size may succeed without replacing them."""
        failed = self._nodes(pool_id, "failed")
        cause = errors.cause("", failed[0].error_message or "") if failed else ""
        return progress.model_copy(update={"cause": cause})

    def _progress_by_pool(self, operation: Operation) -> Progress:
        pool = next((each for each in self.pools() if operation.pool in {each.id, each.name}), None)
        if pool is None:
            missing = PoolError(message=f"there is no pool {operation.pool}")
            return Progress(state="done") if operation.change == "delete" else _failed(missing)
        if pool.state in {"changing", "deleting"} or operation.change == "delete":
            return Progress(state="running", message=pool.cloud_state)
        if operation.change == "set-autoscaling":
            return Progress(state="done", message=pool.cloud_state)
        if operation.change == "remove-instances":
            return self._removal_progress(operation, pool)
        return self._size_progress(operation, pool)

    def _removal_progress(self, operation: Operation, pool: Pool) -> Progress:
        remaining = [each for each in self.instances(pool) if each.id in operation.instances]
        if not remaining:
            return Progress(state="done", message=pool.cloud_state)
        if any(each.state == "leaving" for each in remaining):
            return Progress(state="running", message=f"{len(remaining)} machines are being terminated")
        refusals = [PoolError(what=each.id, message="it was not terminated") for each in remaining]
        return _failed(*refusals, partly=len(remaining) < len(operation.instances))

    def _size_progress(self, operation: Operation, pool: Pool) -> Progress:
        """Return the progress of a resize without a task, by the states of the pool's machines."""
        if operation.target is not None and pool.target != operation.target:
            changed = PoolError(message=f"{operation.target} nodes were requested, the target is {pool.target} now")
            return Progress(state="failed", cause="conflict", troubles=(changed,))
        listed = self._nodes_of(pool)
        # Broken machines keep their places, and are not awaited.
        broken_before = OldFailures.of(operation).not_running
        awaited = [node for node in listed if not responses.is_stopped(node) and node.instance_id not in broken_before]
        broken_count = len(listed) - len(awaited)
        states = [responses.instance_of(node).state for node in awaited]
        running = states.count("running")
        summary = f"{running} of {pool.target} nodes"
        if "starting" in states or "leaving" in states:
            return Progress(state="running", message=summary)
        if running <= pool.target <= running + broken_count:
            return Progress(state="done", message=summary)
        machines = [responses.instance_of(node) for node in awaited if self._may_result_from(operation, node)]
        failed = [each for each in machines if each.state == "failed"]
        if not failed:
            return Progress(state="running", message=summary)
        reasons = [each.reason for each in failed if each.reason]
        return _failed(*reasons, partly=running > 0)

    def _may_result_from(self, operation: Operation, node: Any) -> bool:  # noqa: ANN401 - the SDK has no types
        """Return whether ``node`` counts for ``operation``; an older one does once ACK has had the time to start."""
        if self._clock.now() - operation.started > _CLOCK_SKEW:
            return True
        created = responses.created_at(node)
        return created is None or created >= operation.started - _CLOCK_SKEW

    def _add_nodes(self, pool: Pool, size: int, started: datetime) -> Operation:
        """Request the missing nodes of a pool that has no expected number; such a request is never repeated."""
        current = responses.pool_of(self._must_read_detail(pool))
        if current.target != pool.target:
            raise ConflictError(f"pool {pool.name} had {pool.target} nodes, and {current.target} now")
        count = size - pool.target
        if count < 0:
            raise NotOfferedError(
                f"pool {pool.name} has no expected number of nodes that could be lowered",
                hint="remove nodes by their names, or set the expected number once in ACK's console",
            )
        if count == 0:
            return self._operation("set-size", started, TaskResponse(), pool=pool.id, target=size)
        if pool.id in self._pools_with_lost_response:
            raise AmbiguousError(
                f"pool {pool.name}: the response to a request for more nodes was lost; it is not repeated",
                hint="check the pool's size",
            )
        send = partial(self._write, "ScaleClusterNodePool", "POST", self._path(pool.id), body={"count": count})
        try:
            response = self._calls.once(send)
        except AmbiguousError:
            self._pools_with_lost_response.add(pool.id)
            raise
        return self._operation("set-size", started, response, pool=pool.id, target=size)

    def _read_detail(self, pool_id: str) -> Any:  # noqa: ANN401 - the SDK has no types
        request = self._client.describe_cluster_node_pool_detail_with_options
        try:
            return self._calls.read(lambda: request(self._cluster, pool_id, {}, self._runtime)).body
        except CloudError as e:
            if errors.is_no_pool(e):
                return None
            raise

    def _must_read_detail(self, pool: Pool) -> Any:  # noqa: ANN401 - as above
        response = self._read_detail(pool.id)
        if response is None:
            raise CloudError(f"pool {pool.name} no longer exists")
        return response

    def _nodes_of(self, pool: Pool) -> list[Any]:
        """Return the pool's nodes, each with its real state.

        The SDK has ``failed`` and ``removing`` only as filters: a response may call such a node pending, or stopping.
        """
        nodes = self._nodes(pool.id)
        real_states: dict[str, str] = {}
        if pool.troubles or any(responses.instance_of(node).state == "starting" for node in nodes):
            real_states |= {responses.id_of(node): "failed" for node in self._nodes(pool.id, "failed")}
        if any(map(responses.is_stopped, nodes)):
            real_states |= {responses.id_of(node): "removing" for node in self._nodes(pool.id, "removing")}
            # A node whose removal has ended meanwhile would count as stopped.
            nodes = self._nodes(pool.id)
        for node in nodes:
            node.state = real_states.get(responses.id_of(node), node.state)
        return nodes

    def _nodes(self, pool_id: str, state: str = "all") -> list[Any]:
        """Return the pool's nodes of all pages, each once."""
        describe = self._client.describe_cluster_nodes_with_options
        nodes: list[Any] = []
        for page in itertools.count(1):
            request = models.DescribeClusterNodesRequest(
                nodepool_id=pool_id, page_number=str(page), page_size=str(PAGE), state=state
            )
            response = self._calls.read(partial(describe, self._cluster, request, {}, self._runtime)).body
            nodes += response.nodes or []
            total = response.page.total_count if response.page else 0
            if not response.nodes or len(nodes) >= (total or 0):
                break
        by_id = {responses.id_of(node): node for node in nodes}
        return list(by_id.values())

    def _modify(self, pool_id: str, body: Mapping[str, Any]) -> partial[TaskResponse]:
        return partial(self._write, "ModifyClusterNodePool", "PUT", self._path(pool_id), body=body)

    def _path(self, pool_id: str = "") -> str:
        # Names and IDs need no quoting in a path: the model refuses such characters.
        return f"/clusters/{self._cluster}/nodepools" + (f"/{pool_id}" if pool_id else "")

    def _write(
        self,
        action: str,
        method: str,
        path: str,
        *,
        body: Mapping[str, Any] | None = None,
        query: Mapping[str, str] | None = None,
    ) -> TaskResponse:
        params = Params(
            action=action,
            version=VERSION,
            protocol="HTTPS",
            pathname=path,
            method=method,
            auth_type="AK",
            style="ROA",
            req_body_type="json",
            body_type="json",
        )
        response = self._client.call_api(
            params, OpenApiRequest(headers={}, query=query or {}, body=body), self._runtime
        )
        fields = response["body"] if isinstance(response["body"], dict) else {}
        request = fields.get("request_id") or fields.get("requestId") or response["headers"].get("x-acs-request-id")
        return TaskResponse(fields.get("task_id") or "", fields.get("nodepool_id") or "", request or "")

    def _operation(
        self,
        change: Change,
        started: datetime,
        response: TaskResponse,
        *,
        pool: str,
        target: int | None = None,
        instances: tuple[str, ...] = (),
    ) -> Operation:
        return Operation(
            change=change,
            id=response.task,
            pool=pool,
            target=target,
            instances=instances,
            started=started,
            request=response.request,
        )


def _failed(*pool_errors: PoolError, partly: bool = False) -> Progress:
    cause = errors.cause(pool_errors[0].code, pool_errors[0].message) if pool_errors else "cloud"
    return Progress(state="partial" if partly else "failed", cause=cause, troubles=pool_errors)


def _config(context: DriverContext) -> Config:
    config = Config(region_id=context.cluster.region, credential=Credentials(), user_agent="scaler")
    address = urlsplit(context.endpoint("ack"))
    if address.netloc:
        config.endpoint = address.netloc
        config.protocol = address.scheme
    return config


DRIVER = AckCloud
