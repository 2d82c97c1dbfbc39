"""Manage node pools of Azure AKS: each is a scale set, and a change reads and writes the whole pool with its ETag.

The response to a write has the URL of an operation, which reports when it ends and with which error. If AKS could start
only some of the machines, the pool keeps the requested size.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Any, ClassVar
from urllib.parse import urljoin, urlsplit

from azure.core import MatchConditions
from azure.core.exceptions import ResourceNotFoundError
from azure.core.rest import HttpRequest
from azure.identity import DefaultAzureCredential
from azure.mgmt.containerservice import ContainerServiceClient
from azure.mgmt.containerservice.models import AgentPool, AgentPoolDeleteMachinesParameter

from scaler.clients.timeouts import scaled
from scaler.cloud.driver_checks import must_not_be_newer
from scaler.cloud.poll_data import ResizeStart
from scaler.cloud.providers.aks import api
from scaler.cloud.providers.aks.permissions import permissions
from scaler.errors import AmbiguousError, CloudError, ConflictError, CredentialsError, InputError, ScalerError
from scaler.model.clouds import Aks
from scaler.model.pools import Operation, PoolError, Progress

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from azure.core.paging import ItemPaged
    from azure.core.rest import HttpResponse
    from azure.mgmt.containerservice.models import Machine

    from scaler.cloud.providers import DriverContext, Offer
    from scaler.model.pools import Autoscaling, Change, Instance, Permission, Pool, PoolSpec

CONNECT_SECONDS, READ_SECONDS = 10, 60
_OPERATION = "Azure-AsyncOperation"
_NOT_FOUND = 404
_SIZE_CHANGES = {"set-size", "create"}
# The SDK's exceptions repeat what it logs as warnings; without a handler Python would print those.
logging.getLogger("azure").addHandler(logging.NullHandler())


class _PollData(ResizeStart):
    """``url`` is that of the operation at Azure."""

    url: str = ""


class AksCloud:
    """One AKS cluster."""

    title: ClassVar[str] = "Azure AKS"
    offers: ClassVar[frozenset[Offer]] = frozenset({"autoscaler", "create", "delete", "remove-instances"})

    def __init__(self, context: DriverContext) -> None:
        if not isinstance(context.cluster, Aks):
            raise InputError(f"cluster {context.cluster.cluster_name} is of kind {context.cluster.kind}, not aks")
        self._context = context
        self._cluster = context.cluster
        self._calls = context.make_calls(api.translate)
        self._group_and_cluster = (context.cluster.resource_group, context.cluster.cluster_id)
        self._client = _client(context, context.cluster)
        self._origin = urljoin(self._client._config.base_url, "/").lower()  # noqa: SLF001 - the SDK chooses it

    def pools(self) -> tuple[Pool, ...]:
        """Return all pools; AKS lists machines only pool by pool."""
        response = self._paged(self._client.agent_pools.list(*self._group_and_cluster), of_pool=False)
        return tuple(api.pool_of(each, self._machines(str(each.name))) for each in response)

    def pool(self, pool_id: str) -> Pool | None:
        """Return one pool."""
        response = self._get(pool_id)
        return api.pool_of(response, self._machines(pool_id)) if response else None

    def instances(self, pool: Pool) -> tuple[Instance, ...]:
        """Return the machines of a pool; those that could not be started have no ID, and are not among them."""
        return tuple(api.instance_of(each, pool) for each in self._machines(pool.id))

    def set_size(self, pool: Pool, size: int) -> Operation:
        """Request a size for the pool."""
        properties = api.with_size(self._properties_for_write(pool), size, pool.name)
        return self._operation("set-size", pool.id, self._put(pool, properties), target=size, before=pool.actual)

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        """Set min and max size and the autoscaler; AKS has no min and max while the autoscaler is off."""
        properties = api.with_autoscaling(self._properties_for_write(pool), wanted, pool.name)
        return self._operation("set-autoscaling", pool.id, self._put(pool, properties))

    def check_copy(self, like: Pool, spec: PoolSpec) -> None:
        """Refuse a name, version or image that AKS does not accept, and a pool that scaler cannot copy."""
        api.copy_of(self._must_get(like), like, spec)
        if spec.version:
            must_not_be_newer(spec.version, self._read_cluster_property("currentKubernetesVersion"))

    def is_changing_cluster(self) -> bool:
        """Read whether AKS is upgrading or updating the cluster; False without the permission to read it."""
        try:
            return self._read_cluster_property("provisioningState").lower() in {"upgrading", "updating"}
        except CredentialsError:
            return False

    def _read_cluster_property(self, name: str) -> str:
        cluster = self._calls.read(lambda: self._client.managed_clusters.get(*self._group_and_cluster))
        return str(cluster["properties"].get(name) or "")

    def create_like(self, like: Pool, spec: PoolSpec) -> Operation:
        """Create a pool like another one, with the newest image; never overwrite a pool of that name."""
        properties = api.copy_of(self._must_get(like), like, spec)
        response = self._calls.absolute(
            lambda: self._create_or_update(spec.name, properties, {"match_condition": MatchConditions.IfMissing})
        )
        return self._operation("create", spec.name, response, target=spec.size, before=0)

    def delete(self, pool: Pool) -> Operation:
        """Delete a pool with its machines."""
        response = None if pool.state == "deleting" else self._calls.absolute(lambda: self._delete(pool))
        return self._operation("delete", pool.id, response, target=0)

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        """Terminate these machines by one request; AKS lowers the pool's size with them."""
        names = [each.id for each in instances]
        parameters = AgentPoolDeleteMachinesParameter(machine_names=names)
        delete_machines = self._client.agent_pools.begin_delete_machines
        try:
            response = self._calls.once(lambda: self._begin(delete_machines, pool.id, parameters))
        except AmbiguousError:
            # AKS does not report which machines leave, and runs one operation on a pool at a time. The pool was not
            # changing before, so if it is changing now, the removal has started. If the removal is over, the machines
            # are missing.
            if not self._is_changing(pool):
                raise
            response = None
        return self._operation("remove-instances", pool.id, response, instances=names)

    def permissions(self, pools: Sequence[Pool]) -> tuple[Permission, ...]:
        """Return the actions that scaler needs, which are the same for all pools."""
        del pools
        return permissions(self._cluster, lambda url: self._calls.read(lambda: _json(self._send_get(url))))

    def poll(self, operation: Operation) -> Progress:
        """Poll the operation, or read the state of the pool if AKS has no such operation (any more)."""
        url = _PollData.of(operation).url
        response = self._calls.read(lambda: self._status(url))
        if response is None:
            return self._progress_by_pool(operation)
        status = str(response.get("status") or "")
        if status.lower() == "succeeded":
            return self._succeeded(operation)
        if status.lower() not in {"failed", "canceled"}:
            return Progress(state="running", message=f"{operation.change} of pool {operation.pool}: {status}")
        if response.get("error"):
            return self._failed(operation, api.read_error(response))
        return self._failed(operation, api.ArmError(status, f"the operation was {status.lower()}"))

    def _succeeded(self, operation: Operation) -> Progress:
        """Return ``done`` as AKS does, unless the pool reports that machines are missing."""
        if operation.change in _SIZE_CHANGES:
            pool = self.pool(operation.pool)
            if pool and pool.troubles and pool.target == operation.target and pool.actual < pool.target:
                return _shortage(operation, pool, pool.troubles)
        return Progress(state="done")

    def _failed(self, operation: Operation, error: api.ArmError) -> Progress:
        """Return how much of an operation that ended with ``error`` has succeeded."""
        pool = None if operation.change == "delete" else self.pool(operation.pool)
        if pool and operation.change in _SIZE_CHANGES:
            return _shortage(operation, pool, error.pool_errors)
        if pool and operation.change == "remove-instances":
            by_machine = {detail.target: detail for detail in error.details}
            remaining = self._remaining_instances(operation, pool)
            machine_errors = tuple(by_machine.get(name, error).pool_error(name) for name in remaining)
            return Progress(
                state="partial" if len(remaining) < len(operation.instances) else "failed",
                cause=api.cause_of(error.pool_errors),
                troubles=machine_errors or error.pool_errors,
            )
        return Progress(state="failed", cause=api.cause_of(error.pool_errors), troubles=error.pool_errors)

    def _progress_by_pool(self, operation: Operation) -> Progress:
        """Return the progress of an operation that cannot be polled, by the state of the pool.

        AKS does not report since when a pool has an error. A pool that is not changing, and not as wanted, will not
        change by itself. So the operation has ended, even if the error is from an earlier one.
        """
        pool = self.pool(operation.pool)
        if pool is None:
            failed = Progress(state="failed", message="the pool was deleted", cause="cloud")
            return Progress(state="done") if operation.change == "delete" else failed
        if pool.state in {"changing", "deleting"}:
            return Progress(state="running", message=f"pool {pool.name} is {pool.cloud_state}")
        if operation.change == "remove-instances":
            return self._removal_progress(operation, pool)
        as_wanted = operation.change == "set-autoscaling" or _has_size(pool, operation)
        if as_wanted or not pool.troubles:
            summary = f"pool {pool.name}: {pool.actual} of {pool.target} machines"
            return Progress(state="done" if as_wanted else "running", message=summary)
        return _shortage(operation, pool, pool.troubles)

    def _removal_progress(self, operation: Operation, pool: Pool) -> Progress:
        remaining = self._remaining_instances(operation, pool)
        if not remaining:
            return Progress(state="done")
        pool_errors = tuple(PoolError(what=name, message="it still exists, and AKS is idle") for name in remaining)
        return Progress(
            state="partial" if len(remaining) < len(operation.instances) else "failed",
            cause=api.cause_of(pool.troubles),
            troubles=pool_errors,
        )

    def _remaining_instances(self, operation: Operation, pool: Pool) -> list[str]:
        return [each.id for each in self.instances(pool) if each.id in operation.instances]

    def _is_changing(self, pool: Pool) -> bool:
        try:
            now = self.pool(pool.id)
        except ScalerError:
            return False
        return now is not None and now.state == "changing"

    def _get(self, pool_id: str) -> AgentPool | None:
        return self._calls.read(
            lambda: _if_found(lambda: self._client.agent_pools.get(*self._group_and_cluster, pool_id))
        )

    def _must_get(self, pool: Pool) -> AgentPool:
        response = self._get(pool.id)
        if response is None:
            raise CloudError(f"pool {pool.name} no longer exists")
        return response

    def _properties_for_write(self, pool: Pool) -> dict[str, Any]:
        """Return the properties of ``pool`` for a write; raises ConflictError if its autoscaler is changing its size.

        The autoscaler resizes the scale set itself, so the pool's ETag may stay the same, and its count may lag. Each
        write has a count: one that is too low would terminate machines without a drain.
        """
        response = self._must_get(pool)
        target = api.pool_of(response, ()).target
        if pool.autoscaled and (target != pool.target or pool.actual > target):
            raise ConflictError(
                f"the autoscaler is resizing pool {pool.name}: it had a target of {pool.target} and {pool.actual} "
                f"machines, and has a target of {target} now",
                hint="wait until it is done, and run the same command again",
            )
        return api.writable(response)

    def _machines(self, pool_id: str) -> list[Machine]:
        """Return the machines of a pool; none if the pool does not exist."""
        return self._paged(self._client.machines.list(*self._group_and_cluster, pool_id), of_pool=True)

    def _paged[T](self, items: ItemPaged[T], *, of_pool: bool) -> list[T]:
        """Return the items of all pages; each page is one request, which is repeated if it fails."""
        pages: Iterator[Iterator[T]] = items.by_page()
        found: list[T] = []

        def send() -> Iterator[T] | None:
            return _if_found(lambda: next(pages, None)) if of_pool else next(pages, None)

        while (page := self._calls.read(send)) is not None:
            found += page
        return found

    def _put(self, pool: Pool, properties: dict[str, Any]) -> HttpResponse:
        """Write a pool, bound to the version that the core has read, and not to the one that was just read."""
        return self._calls.absolute(lambda: self._create_or_update(pool.id, properties, _if_unchanged(pool)))

    def _create_or_update(self, name: str, properties: dict[str, Any], precondition: dict[str, Any]) -> HttpResponse:
        body = AgentPool({"properties": properties})
        return self._begin(self._client.agent_pools.begin_create_or_update, name, body, **precondition)

    def _delete(self, pool: Pool) -> HttpResponse | None:
        return _if_found(lambda: self._begin(self._client.agent_pools.begin_delete, pool.id, **_if_unchanged(pool)))

    def _begin(self, begin: Callable[..., Any], *arguments: object, **precondition: object) -> HttpResponse:
        """Start an operation by the SDK's method ``begin``, and return the first response without polling."""
        poller = begin(*self._group_and_cluster, *arguments, polling=False, cls=_http_response, **precondition)
        response: HttpResponse = poller.result()
        return response

    def _status(self, url: str) -> dict[str, Any] | None:
        """Read an operation by its URL, which Azure has signed; None if it does not exist (any more)."""
        # The URL may be from a journal that somebody has edited, and the request has the operator's token.
        if not url.lower().startswith(self._origin):
            return None
        response = self._send_get(url)
        return None if response.status_code == _NOT_FOUND else _json(response)

    def _send_get(self, url: str) -> HttpResponse:
        return self._client.send_request(HttpRequest("GET", url))

    def _operation(
        self,
        change: Change,
        pool: str,
        response: HttpResponse | None,
        *,
        target: int | None = None,
        instances: Sequence[str] = (),
        before: int | None = None,
    ) -> Operation:
        headers = response.headers if response is not None else {}
        url = headers.get(_OPERATION, "")
        poll_data = _PollData() if before is None else _PollData(machines_before=before)
        if url:
            poll_data = poll_data.model_copy(update={"url": url})
        return Operation(
            change=change,
            id=urlsplit(url).path.rpartition("/")[2],
            pool=pool,
            target=target,
            instances=tuple(instances),
            started=self._context.clock.now(),
            request=api.request_id(headers),
            more=poll_data.to_journal(),
        )


def _client(context: DriverContext, cluster: Aks) -> ContainerServiceClient:
    endpoint = context.endpoint("aks").rstrip("/")
    # Without an endpoint from us, the SDK uses that of its own cloud setting, AZURE_SDK_CLOUD_CONF.
    ours: dict[str, Any] = {"base_url": endpoint, "credential_scopes": [f"{endpoint}/.default"]} if endpoint else {}
    # Trust an authority host that the operator names: a check of it by Microsoft's own authority fails in a private
    # cloud.
    credential = DefaultAzureCredential(
        disable_instance_discovery=bool(context.environment.get("AZURE_AUTHORITY_HOST")),
    )
    return ContainerServiceClient(
        credential,
        cluster.subscription,
        api_version=cluster.api_version.isoformat(),
        retry_total=0,
        permit_redirects=False,
        connection_timeout=scaled(CONNECT_SECONDS),
        read_timeout=scaled(READ_SECONDS),
        **ours,
    )


def _if_unchanged(pool: Pool) -> dict[str, Any]:
    """Return the SDK's arguments that bind a write to the version of ``pool``."""
    return {"etag": pool.etag, "match_condition": MatchConditions.IfNotModified} if pool.etag else {}


def _has_size(pool: Pool, operation: Operation) -> bool:
    if pool.autoscaled and operation.change in _SIZE_CHANGES:
        # The autoscaler may have added more machines for pending pods.
        return pool.actual >= (operation.target or 0)
    return pool.target == operation.target == pool.actual


def _shortage(operation: Operation, pool: Pool, pool_errors: Sequence[PoolError]) -> Progress:
    """Return the result for a pool that lacks machines, or that still exists after its deletion."""
    partly = operation.change != "delete" and pool.actual > _PollData.of(operation).machines_before
    return Progress(
        state="partial" if partly else "failed",
        message=f"{pool.actual} of {operation.target} machines",
        cause=api.cause_of(pool_errors),
        troubles=tuple(pool_errors),
    )


def _http_response(pipeline: Any, *_: object) -> HttpResponse:  # noqa: ANN401 - the SDK's type is private
    response: HttpResponse = pipeline.http_response
    return response


def _json(response: HttpResponse) -> dict[str, Any]:
    response.raise_for_status()
    return dict(response.json())


def _if_found[T](send: Callable[[], T]) -> T | None:
    """Return the result of a request about a pool; None if the pool does not exist. A missing cluster is an error."""
    try:
        return send()
    except ResourceNotFoundError as e:
        if api.is_of_cluster(e):
            raise
        return None


DRIVER = AksCloud
