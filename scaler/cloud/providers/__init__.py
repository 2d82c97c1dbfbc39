"""Define what a driver does for the node pools of a managed cluster, and what it gets from the core.

A driver is the package ``scaler/cloud/providers/<kind>`` with ``DRIVER``, a class that is created from
``DriverContext``. It imports its SDK at its top, and nothing imports the driver of a cloud that is not used; the SDK is
the extra ``<kind>`` of pyproject.toml. A driver reports only what its API reports and decides nothing: the core has the
guards, the order of steps, the waiting, the retries and the rollback.

**What the core does, so that a driver does not**

* It reads a pool right before it writes, and passes exactly that value to the driver. It refuses a target outside of
  ``min`` and ``max``, an autoscaled pool, a pool that is ``changing``, and a size that ``per_zone`` does not allow.
* It turns ``+3`` into an absolute size, from ``target``.
* It cordons and drains before it removes instances, and lowers the size afterwards if the removal has not.
* It polls every ``poll_seconds``, for at most ``wait_seconds``. It writes each Operation to the journal, so ``poll``
  may be called by another process than the one that started the operation.
* It waits until the instances run and their Nodes are Ready; a driver never sends requests to Kubernetes.

**Retries: one policy, in** ``scaler.cloud.retry``

Switch off the retries of the SDK. Each request goes through one of the three methods of ``Calls``, which the driver
gets from ``DriverContext.make_calls``. The method takes a function that makes exactly one request:

* ``read``: repeated after throttling, a 5xx, or a broken connection.
* ``absolute``: a write of an absolute value, which has the same result if it is sent twice. It is repeated after
  throttling or a 5xx. After a broken connection it raises AmbiguousError; the core then reads the present state, and
  sends the request again only if nothing was done.
* ``once``: a write of a relative value (or a removal without an idempotency token). It is repeated only if the cloud
  reports throttling, and so has not started it. Any other error is raised at once, after a 5xx or a broken connection
  as AmbiguousError.

``Calls`` uses the driver's ``translate`` to convert the SDK's exceptions to scaler's errors. If a successful response
contains an error (TKE returns errors with HTTP 200), raise it inside that function too. If the response names
a time to wait, set the error's ``retry_after``; ``scaler.cloud.retry.retry_after`` reads it from HTTP headers.

**Errors** (``translate`` returns them; each with ``code`` and ``request``, the cloud's own)

CredentialsError   401, 403, no credentials found; the hint names the cloud's own credential chain
ConflictError      the pool or cluster is being changed; a stale etag; "already in progress"
QuotaError         a limit of account, cluster or pool
CapacityError      insufficient capacity, also in one zone only
ThrottledError     429 and similar codes
AmbiguousError     timeout or reset after the request may have been sent; for a ``read`` it becomes a CloudError
CloudError         ``transient=True`` for 5xx and "try again"; else a refusal that has no class, with its code
UnreachableError   never sent: no such host, connection refused, TLS not trusted

A pool that does not exist is not an error: ``pool`` returns None, ``instances`` returns none, and ``delete`` is done.

**Settings and tests**

``DriverContext.cluster`` has the region, the cluster ID and the cloud's own fields; credentials come only from the
vendor's own chain. ``DriverContext.endpoint("eks")`` is the address to use in place of the vendor's: from
``SCALER_ENDPOINT_EKS``, then from ``endpoints`` of the inventory. If it is empty, the SDK finds its own endpoint (and
its own variables, such as ``AWS_ENDPOINT_URL_EKS``, stay valid). Credentials, endpoints, certificates to trust
(``SSL_CERT_FILE``, ``REQUESTS_CA_BUNDLE``, ``GRPC_DEFAULT_SSL_ROOTS_FILE_PATH``) and ``SCALER_POLL_SECONDS`` come only
from the environment and from files, so that they also apply to a job's commands.
"""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, Literal, Protocol, cast, runtime_checkable

from scaler.errors import InputError
from scaler.extras import install_command

if TYPE_CHECKING:
    from scaler.clients.clock import Clock
    from scaler.cloud.retry import Calls, Translate
    from scaler.model.clouds import ManagedCluster
    from scaler.model.findings import Finding
    from scaler.model.pools import Autoscaling, Instance, Operation, Permission, Pool, PoolSpec, Progress
    from scaler.model.servers import ExistingServer, ServerSetup

Offer = Literal["autoscaler", "create", "delete", "add-instances", "remove-instances", "add-masters", "keeps-trying"]
"""The features that not every cloud has. ``autoscaler``: the cloud runs an autoscaler that can be switched on and off
for a pool. Without it ``Autoscaling.on`` keeps its present value, and only min and max are written. ``keeps-trying``:
the cloud is known to start missing machines later, without another request."""


@dataclass(frozen=True)
class DriverContext:
    """What a driver may use; ``environment`` is that of this process, and ``make_calls`` creates its ``Calls``."""

    cluster: ManagedCluster
    clock: Clock
    environment: Mapping[str, str]
    make_calls: Callable[[Translate], Calls]

    def endpoint(self, service: str) -> str:
        """Return the address to use for ``service`` in place of the vendor's, empty where there is none."""
        result = self.environment.get(f"SCALER_ENDPOINT_{service.upper().replace('-', '_')}", "")
        return result or self.cluster.endpoints.get(service, "")


class Cloud(Protocol):
    """The node pools of one managed cluster. Methods wait for the responses to requests, never for their outcome."""

    title: ClassVar[str]
    offers: ClassVar[frozenset[Offer]]

    def pools(self) -> tuple[Pool, ...]:
        """Return all pools of the cluster; follows every page."""

    def pool(self, pool_id: str) -> Pool | None:
        """Read and return one pool; None if it does not exist (any more)."""

    def instances(self, pool: Pool) -> tuple[Instance, ...]:
        """Return the pool's machines, also those that failed, with the reason; follows every page.

        A machine that the cloud could not start is returned as ``failed`` if it has an ID. Otherwise the error is among
        the pool's ``troubles``.
        """

    def set_size(self, pool: Pool, size: int) -> Operation:
        """Request ``size`` nodes in the whole pool, as an absolute number, bound to ``pool.etag`` if there is one.

        If a cloud counts nodes by zone, the driver divides. Write nothing else of the pool: neither min and max nor any
        list.
        """

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        """Set min and max size, and switch the cloud's own autoscaler; never change the size.

        ``min`` and ``max`` count the whole pool. Some clouds refuse them in one request with the size, so send them
        alone.
        """

    def check_copy(self, like: Pool, spec: PoolSpec) -> None:
        """Raise the error of ``create_like`` if it is known beforehand; only read. Every plan for a copy calls this.

        InputError is for a name or version that the cloud does not accept. NotOfferedError is for a setting of ``spec``
        that the cloud cannot apply, and for a field of ``like`` that it does not return. No setting is ever ignored.
        """

    def create_like(self, like: Pool, spec: PoolSpec) -> Operation:
        """Create a pool with all writable fields of ``like``, labels, taints and zones too, and those set in ``spec``.

        Leave out what belongs to a replaced setting, such as the release of the old image, and labels that the cloud
        sets for each pool. A copy without ``accepts_size`` may get its size as its min, which the core lowers later.
        """

    def delete(self, pool: Pool) -> Operation:
        """Delete the pool with its machines; if it is being deleted already, return an operation to poll that."""

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        """Terminate exactly these machines, which were drained, and lower the size with them if the cloud can.

        If the cloud takes one machine at a time, send one request for each. A machine that the cloud refused is not in
        the Operation's ``instances``, but in its ``troubles``, with the instance's ID as ``what``. An AmbiguousError
        for one of several machines is reported there too, with the code ``ambiguous``; for a single machine it is
        raised. With the offer ``add-instances``, all machines may be ``kept``: then they only leave the cluster.
        """

    def permissions(self, pools: Sequence[Pool]) -> tuple[Permission, ...]:
        """Return every permission that this driver needs for ``pools``, which were read just now; only read.

        Test them if the cloud has a request that does nothing else; a write with a dry-run flag is not such a request.
        If the test itself is refused or fails, return them as not tested, with the reason. A read that fails is not
        granted.
        """

    def poll(self, operation: Operation) -> Progress:
        """Request the progress of ``operation`` once, without waiting; another process may have started it.

        ``done`` means that the cloud reports the end of its work. If the cloud does not report that, or
        ``operation.id`` is empty, it means that the pool is as wanted: at its target, with that many instances, and not
        changing. ``partial`` and ``failed`` come with ``troubles`` and ``cause``. They also apply if the cloud reports
        success, as it does for an operation that is DONE with an error, or for machines that could not be started.
        Errors from before ``operation.started`` do not make this operation fail.
        """


class OwnMasters(Protocol):
    """What a driver with the offer ``add-masters`` also has."""

    def masters(self) -> tuple[Instance, ...]:
        """Return the masters if the customer owns them; raises NotOfferedError otherwise."""

    def add_masters(self, machines: Sequence[str], setup: ServerSetup | None = None) -> Operation:
        """Add these machines as masters, by their IDs; the Operation's ``target`` is the final number of masters.

        This is a relative request, so it is sent once.
        """


@runtime_checkable
class Rebalancing(Protocol):
    """What a driver also has if its cloud terminates machines by itself, to keep the zones of a pool even."""

    def rebalancing_groups(self, pool_id: str) -> tuple[str, ...]:
        """Return the pool's groups of machines in which that is on."""

    def set_rebalancing(self, group: str, *, on: bool) -> None:
        """Resume or suspend it, at once; it is not an error if the group is in that state, or no longer exists."""

    def resume_command(self, group: str) -> str:
        """Return the vendor's command that resumes it, for the operator."""


@runtime_checkable
class ClusterOperations(Protocol):
    """What a driver also has if its cloud refuses changes of pools during an operation on the whole cluster."""

    def is_changing_cluster(self) -> bool:
        """Read whether such an operation is running, like an upgrade of the control plane."""


class ServerApi(Protocol):
    """The existing servers of a cloud, by their IDs."""

    def check_request(self, pool: Pool | None, servers: Sequence[str], setup: ServerSetup) -> list[Finding]:
        """Refuse a pool, an ID or a setting that the cloud does not accept; masters have no ``pool``.

        Return what happens to data disks, and to settings that are not given.
        """

    def describe(self, servers: Sequence[str], *, as_masters: bool) -> list[ExistingServer]:
        """Read and return each of ``servers``; one that does not exist has that as its problem."""

    def batches(self, servers: Sequence[str], setup: ServerSetup) -> list[Sequence[str]]:
        """Return the servers for each call of ``add``."""

    def add(self, pool: Pool, servers: Sequence[str], setup: ServerSetup) -> Operation:
        """Reinstall ``servers`` as nodes of ``pool``, by one request that is sent once.

        Refused servers are the Operation's ``troubles``. The core polls it only if it has an ID.
        """

    def added_by_hand(self, instances: Sequence[Instance]) -> set[str]:
        """Return the IDs of the ``instances``, except those that the cloud reports as created by their pool."""

    def may_be_destroyed(self, pool: Pool, instances: Sequence[Instance]) -> set[str]:
        """Return the IDs of the ``instances`` that may not survive a removal that is to keep them."""

    def must_be_kept(self, pool: Pool, instances: Sequence[Instance]) -> set[str]:
        """Return the IDs of the prepaid ``instances`` for which the cloud would refuse a removal that terminates."""


@runtime_checkable
class AcceptsServers(Protocol):
    """What a driver with the offer ``add-instances`` also has."""

    def servers(self) -> ServerApi:
        """Return the requests for existing servers."""


@runtime_checkable
class SharedResources(Protocol):
    """What a driver also has if a pool's copy depends on resources of the original."""

    def copy_warnings(self, like: Pool, spec: PoolSpec) -> tuple[Finding, ...]:
        """Return the warnings for the plan of a copy; only read."""


def copy_warnings(cloud: Cloud, like: Pool, spec: PoolSpec) -> tuple[Finding, ...]:
    """Return the warnings of ``cloud`` about a copy of ``like``."""
    return cloud.copy_warnings(like, spec) if isinstance(cloud, SharedResources) else ()


Driver = Callable[[DriverContext], Cloud]
"""The type of a module's DRIVER: the class itself."""


def kinds() -> tuple[str, ...]:
    """Return the kinds of clouds that have a driver; import none of them."""
    return tuple(sorted(module.name for module in pkgutil.iter_modules(__path__)))


def driver_for(kind: str) -> Driver:
    """Return the driver of ``kind``; raises InputError where there is none, or its SDK is not installed."""
    if kind not in kinds():
        raise InputError(f"kind: there is no driver {kind!r}", hint=f"binary, or one of {', '.join(kinds())}")
    name = f"{__name__}.{kind}"
    try:
        return cast("Driver", importlib.import_module(name).DRIVER)
    except ModuleNotFoundError as e:
        if (e.name or "").split(".")[0] == __name__.split(".", maxsplit=1)[0]:
            raise
        raise InputError(
            f"a cluster of kind {kind} needs the vendor's SDK, and {e.name} is not installed",
            hint=install_command(kind),
        ) from e
