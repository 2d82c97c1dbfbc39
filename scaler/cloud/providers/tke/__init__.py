"""Manage node pools of Tencent Cloud TKE, and masters of independent clusters.

Pools are regular (scaling groups of CVMs) or native. TKE has no operations: the response to a write has only the ID of
the request, and the progress is read from the pool and its machines. TKE lists a machine as ``failed`` if it could not
join, and also if it has stopped since.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar
from urllib.parse import urlsplit

from tencentcloud.common.common_client import CommonClient
from tencentcloud.common.credential import Credential, DefaultCredentialProvider
from tencentcloud.common.exception.tencent_cloud_sdk_exception import TencentCloudSDKException
from tencentcloud.common.profile.client_profile import ClientProfile
from tencentcloud.common.profile.http_profile import HttpProfile
from tencentcloud.tke.v20180525.tke_client import TkeClient as TkeClient2018
from tencentcloud.tke.v20220501.tke_client import TkeClient as TkeClient2022

from scaler.clients.timeouts import scaled_int
from scaler.cloud.poll_data import OldFailures
from scaler.cloud.providers.tke import api, progress, responses
from scaler.cloud.providers.tke.removal import terminate
from scaler.cloud.providers.tke.responses import NATIVE, REGULAR, is_native
from scaler.cloud.providers.tke.servers import TkeServerApi, master_params
from scaler.cloud.read_permissions import try_read, untested
from scaler.cloud.retry import is_refusal, is_temporary
from scaler.errors import CloudError, CredentialsError, NotOfferedError
from scaler.model.pools import Operation, Progress
from scaler.model.servers import ServerSetup

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.cloud.providers import DriverContext, Offer
    from scaler.model.pools import Autoscaling, Change, Instance, Permission, Pool, PoolSpec

# The API's own limit for a page.
PAGE = 100
_WRITES: dict[str, dict[Change, str]] = {
    REGULAR: {
        "set-size": "ModifyNodePoolDesiredCapacityAboutAsg",
        "set-autoscaling": "ModifyClusterNodePool",
        "add-instances": "AddExistedInstances",
        "remove-instances": "DeleteClusterInstances",
        "delete": "DeleteClusterNodePool",
    },
    NATIVE: {
        "set-size": "ScaleNodePool",
        "set-autoscaling": "ModifyNodePool",
        "remove-instances": "DeleteClusterMachines",
        "create": "CreateNodePool",
        "delete": "DeleteNodePool",
    },
}


class TkeCloud:
    """One TKE cluster."""

    title: ClassVar[str] = "Tencent Cloud TKE"
    offers: ClassVar[frozenset[Offer]] = frozenset(
        {"autoscaler", "create", "delete", "add-instances", "remove-instances", "add-masters"}
    )

    def __init__(self, context: DriverContext) -> None:
        self._context = context
        self._cluster = context.cluster.cluster_id
        self._calls = context.make_calls(api.translate)
        self._clients: dict[type[Any], Any] = {}

    def pools(self) -> tuple[Pool, ...]:
        """Return the regular and native pools; super nodes and machines of other owners have no size to set."""
        return tuple(responses.pool_of(each) for each in self._all_pools() if each.type in {REGULAR, NATIVE})

    def pool(self, pool_id: str) -> Pool | None:
        """Return one pool."""
        response = self._get(pool_id)
        return responses.pool_of(response) if response else None

    def instances(self, pool: Pool) -> tuple[Instance, ...]:
        """Return the machines of a pool; only the newer API returns the instance behind a native one."""
        if is_native(pool):
            return self._native_instances(pool.id)

        def machines_of_origin(origin: str) -> list[api.ClusterInstance]:
            return self._machines(_filters({"nodepool-id": pool.id, "nodepool-instance-type": origin}))

        machines = machines_of_origin("ALL")
        attached = set()
        # The pool's counts may be older than this list.
        if pool.attached or len(machines) > pool.actual:
            attached = {each.instance_id for each in machines_of_origin("MANUALLY_ADDED")}
        return tuple(responses.instance_of(each, attached=each.instance_id in attached) for each in machines)

    def _native_instances(self, pool_id: str) -> tuple[Instance, ...]:
        machines = self._machines(_filters({"NodePoolIds": pool_id}), TkeClient2022)
        return tuple(map(responses.instance_of, machines))

    def set_size(self, pool: Pool, size: int) -> Operation:
        """Request a size for the pool."""
        before = progress.before_resize(pool, self.instances(pool))
        if is_native(pool):
            response = self._write(TkeClient2022, "ScaleNodePool", {"NodePoolId": pool.id, "Replicas": size})
        else:
            params = {"NodePoolId": pool.id, "DesiredCapacity": size}
            response = self._write(TkeClient2018, "ModifyNodePoolDesiredCapacityAboutAsg", params)
        return self._operation("set-size", pool.id, response, target=size, before=before)

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        """Set min and max size and the autoscaler; for a regular pool they must include its size."""
        if is_native(pool):
            response = self._set_native_limits(pool, wanted)
        else:
            bounds = {"EnableAutoscale": wanted.on, "MinNodesNum": wanted.min, "MaxNodesNum": wanted.max}
            response = self._write(TkeClient2018, "ModifyClusterNodePool", {"NodePoolId": pool.id, **bounds})
        return self._operation("set-autoscaling", pool.id, response)

    def _set_native_limits(self, pool: Pool, wanted: Autoscaling) -> api.WriteResponse:
        """Send the nearest size with limits that exclude the present one: TKE may not move into them by itself."""
        scaling = responses.scaling_of(self._read_pool_json(pool.id), wanted)

        def modify(size: Mapping[str, int]) -> api.WriteResponse:
            native = {"EnableAutoscaling": wanted.on, "Scaling": scaling, **size}
            return self._write(TkeClient2022, "ModifyNodePool", {"NodePoolId": pool.id, "Native": native})

        nearest = min(max(pool.target, wanted.min), wanted.max)
        if not wanted.on or nearest == pool.target:
            return modify({})
        try:
            return modify({"Replicas": nearest})
        except CloudError as e:
            if not is_refusal(e) or e.transient:
                raise
        # Tencent's Terraform provider sends both, but its manual allows no size while the autoscaler is on.
        return modify({})

    def check_copy(self, like: Pool, spec: PoolSpec) -> None:
        """Refuse a regular pool, whose scaling group TKE's API does not return, and a version."""
        if not is_native(like):
            raise NotOfferedError(
                f"pool {like.name} is a regular one: TKE does not return its scaling group, so it cannot be copied",
                hint="create it in the console, or copy a native pool",
            )
        if spec.version:
            raise NotOfferedError(
                f"version {spec.version}: TKE's API has no version for a new pool; TKE chooses it",
                hint="leave out --version",
            )

    def create_like(self, like: Pool, spec: PoolSpec) -> Operation:
        """Create a native pool like another one."""
        self.check_copy(like, spec)
        params = responses.copy_of(self._read_pool_json(like.id), like, spec)
        response = self._calls.once(lambda: self._call(TkeClient2022, "CreateNodePool", params, api.WriteResponse))
        return self._operation("create", response.node_pool_id or spec.name, response, target=spec.size)

    def delete(self, pool: Pool) -> Operation:
        """Delete a pool with its machines."""
        try:
            if is_native(pool):
                response = self._write(TkeClient2022, "DeleteNodePool", {"NodePoolId": pool.id})
            else:
                params = {"NodePoolIds": [pool.id], "KeepInstance": False}
                response = self._write(TkeClient2018, "DeleteClusterNodePool", params)
        except CloudError:
            # TKE has no error code of its own for a pool that is deleted already.
            if self._get(pool.id):
                raise
            response = api.WriteResponse()
        return self._operation("delete", pool.id, response, target=0)

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        """Terminate these machines; a native pool's size goes down with them, and its prepaid ones only leave it."""
        keeps = any(each.kept for each in instances)

        def send(version: type[Any], action: str, params: Mapping[str, Any]) -> api.DeleteResponse:
            return self._calls.once(partial(self._call, version, action, params, api.DeleteResponse))

        def native(names: list[str], prepaid: bool) -> api.DeleteResponse:  # noqa: FBT001 - as ``terminate`` calls it
            mode = "retain" if prepaid or keeps else "terminate"
            params = {"MachineNames": names, "EnableScaleDown": True, "InstanceDeleteMode": mode}
            return send(TkeClient2022, "DeleteClusterMachines", params)

        def regular(names: list[str], force: bool) -> api.DeleteResponse:  # noqa: FBT001 - as above
            params: dict[str, Any] = {"InstanceIds": names, "InstanceDeleteMode": "retain" if keeps else "terminate"}
            if force:
                params["ForceDelete"] = True
            return send(TkeClient2018, "DeleteClusterInstances", params)

        if is_native(pool):
            result = terminate(instances, native, is_special=lambda each: each.prepaid)
        else:
            result = terminate(instances, regular)
        return Operation(
            change="remove-instances",
            pool=pool.id,
            instances=result.terminated,
            started=self._context.clock.now(),
            request=" ".join(result.requests),
            troubles=result.troubles,
        )

    def servers(self) -> TkeServerApi:
        """Return the requests for existing CVMs."""
        return TkeServerApi(self._context, self._calls, partial(self._send, TkeClient2018))

    def masters(self) -> tuple[Instance, ...]:
        """Return the masters of an independent cluster."""
        self._must_be_independent()
        return tuple(responses.instance_of(each) for each in self._machines({"InstanceRole": "MASTER_ETCD"}))

    def add_masters(self, machines: Sequence[str], setup: ServerSetup | None = None) -> Operation:
        """Add existing CVMs as masters; TKE reinstalls their operating system."""
        masters = self.masters()
        failed = tuple(each.id for each in masters if each.state == "failed")
        target = len(masters) - len(failed) + len(machines)
        params = master_params(machines, setup or ServerSetup())
        response = self._calls.once(
            lambda: self._call(TkeClient2018, "ScaleOutClusterMaster", params, api.WriteResponse)
        )
        return self._operation("add-masters", "", response, target=target, before=OldFailures(not_running=failed))

    def permissions(self, pools: Sequence[Pool]) -> tuple[Permission, ...]:
        """Return the CAM actions for the types of ``pools``; only those that read are tested."""
        pool_types = {NATIVE if is_native(pool) else REGULAR for pool in pools}
        writes = []
        for pool_type in sorted(pool_types):
            writes += [untested(f"tke:{action}", change) for change, action in _WRITES[pool_type].items()]
        return (
            try_read("tke:DescribeNodePools", self.pools),
            try_read("tke:DescribeClusterInstances", partial(self.instances, pools[0]) if pools else None),
            try_read("tke:DescribeClusters", self._cluster_type, "add-masters", "add-instances"),
            untested("tke:DescribeExistedInstances", "add-masters", "add-instances"),
            *writes,
            untested("tke:ScaleOutClusterMaster", "add-masters"),
        )

    def poll(self, operation: Operation) -> Progress:
        """Return the progress of a change, from the state of the pool and its machines."""
        if operation.change == "add-masters":
            return progress.of_masters(operation, self.masters())
        response = self._get(operation.pool)
        if operation.change == "delete":
            return Progress(state="running" if response or self._has_leaving_machines(operation.pool) else "done")
        if response is None:
            return Progress(state="failed", message=f"there is no pool {operation.pool}", cause="cloud")
        pool = responses.pool_of(response)
        instances = self.instances(pool)
        if operation.change == "remove-instances":
            remaining = [each.id for each in instances if each.id in operation.instances]
            return Progress(
                state="running" if remaining else "done", message=f"instances not terminated yet: {len(remaining)}"
            )
        if operation.change == "set-autoscaling":
            message = f"pool {pool.name} is {pool.cloud_state}"
            return Progress(state="running", message=message) if pool.state == "changing" else Progress(state="done")
        read_activities = partial(self._activities, response.regular.autoscaling_group_id)
        return progress.of_resize(operation, pool, instances, read_activities)

    def _has_leaving_machines(self, pool_id: str) -> bool:
        """Return whether TKE still terminates machines of a deleted pool, as it does with native ones."""
        try:
            machines = self._native_instances(pool_id)
        except CloudError as e:
            if is_temporary(e):
                raise
            # TKE may refuse the ID of a pool that no longer exists.
            return False
        return any(each.state == "leaving" for each in machines)

    def _activities(self, group: str) -> tuple[api.Activity, ...]:
        """Return the last activities of a scaling group; none if they cannot be read, since they only add reasons."""
        if not group:
            return ()
        params = {**_filters({"auto-scaling-group-id": group}), "Limit": progress.ATTEMPTS}
        with suppress(TencentCloudSDKException, ValueError, OSError):
            response = self._call(
                CommonClient, "DescribeAutoScalingActivities", params, api.Activities, without_cluster=True
            )
            return response.activity_set
        return ()

    def _cluster_type(self) -> str:
        params = {"ClusterIds": [self._cluster]}
        response = self._calls.read(
            lambda: self._call(TkeClient2018, "DescribeClusters", params, api.Clusters, without_cluster=True)
        )
        return response.clusters[0].cluster_type if response.clusters else ""

    def _must_be_independent(self) -> None:
        kind = self._cluster_type()
        if kind != "INDEPENDENT_CLUSTER":
            raise NotOfferedError(
                f"masters of a {kind or 'managed'} are not offered by this provider: the cloud manages them",
                hint="masters can be added only to an independent cluster",
            )

    def _get(self, pool_id: str) -> api.NodePool | None:
        # A request for one pool can fail with an internal error if it was deleted.
        return next((pool for pool in self._all_pools() if pool.node_pool_id == pool_id), None)

    def _read_pool_json(self, pool_id: str) -> dict[str, Any]:
        """Return all fields of a pool, also those that scaler only copies."""
        params = self._with_cluster(_filters({"NodePoolsId": pool_id}))
        response = self._calls.read(partial(self._send, TkeClient2022, "DescribeNodePools", params))
        for pool in response["NodePools"]:
            if pool["NodePoolId"] == pool_id:
                return dict(pool)
        raise CloudError(f"pool {pool_id} no longer exists")

    def _all_pools(self) -> list[api.NodePool]:
        pools = self._read_all(TkeClient2022, "DescribeNodePools", {}, api.NodePools, lambda page: page.node_pools)
        return [pool for pool in pools if pool.life_state.lower() != "deleted"]

    def _machines(self, params: Mapping[str, Any], version: type[Any] = TkeClient2018) -> list[api.ClusterInstance]:
        return self._read_all(
            version, "DescribeClusterInstances", params, api.Instances, lambda page: page.instance_set
        )

    def _read_all[Page: api.Response, Item](
        self,
        version: type[Any],
        action: str,
        params: Mapping[str, Any],
        page_type: type[Page],
        items_of: Callable[[Page], Sequence[Item]],
    ) -> list[Item]:
        """Return the items of all pages; the last page is the one that is not full."""
        items: list[Item] = []
        offset = 0
        while True:
            paged = {**params, "Offset": offset, "Limit": PAGE}
            on_page = items_of(self._calls.read(partial(self._call, version, action, paged, page_type)))
            items += on_page
            if len(on_page) < PAGE:
                return items
            offset += PAGE

    def _write(self, version: type[Any], action: str, params: Mapping[str, Any]) -> api.WriteResponse:
        return self._calls.absolute(lambda: self._call(version, action, params, api.WriteResponse))

    def _call[T: api.Response](
        self,
        version: type[Any],
        action: str,
        params: Mapping[str, Any],
        kind: type[T],
        *,
        without_cluster: bool = False,
    ) -> T:
        sent = dict(params) if without_cluster else self._with_cluster(params)
        return kind.model_validate(self._send(version, action, sent))

    def _with_cluster(self, params: Mapping[str, Any]) -> dict[str, Any]:
        return {"ClusterId": self._cluster, **params}

    def _send(self, version: type[Any], action: str, params: dict[str, Any]) -> dict[str, Any]:
        """Make one request; parameters are sent as they are given, since the SDK's models would add to them."""
        response: dict[str, Any] = json.loads(self._client(version).call(action, params))["Response"]
        return response

    def _client(self, version: type[Any]) -> Any:  # noqa: ANN401 - the SDK has no types
        if version not in self._clients:
            self._clients[version] = self._new_client(version)
        return self._clients[version]

    def _new_client(self, version: type[Any]) -> Any:  # noqa: ANN401 - as above
        address = urlsplit(self._context.endpoint("tke") or "https://tke.tencentcloudapi.com")
        # The common client is for Auto Scaling, whose host differs only in the name of the service.
        is_auto_scaling = version is CommonClient
        host = re.sub(r"^tke\.", "as.", address.netloc) if is_auto_scaling else address.netloc
        http = HttpProfile(protocol=address.scheme, endpoint=host, reqTimeout=scaled_int(60))
        profile = ClientProfile(httpProfile=http, language="en-US")
        # The SDK's retries treat a past failure as a lasting one, and its region breaker sends requests to other
        # endpoints.
        profile.retryer = None
        profile.disable_region_breaker = True
        region = self._context.cluster.region
        if is_auto_scaling:
            return CommonClient("as", "2018-04-19", self._credential(), region, profile)
        return version(self._credential(), region, profile)

    def _credential(self) -> Any:  # noqa: ANN401 - as above
        environment = self._context.environment
        key = environment.get("TENCENTCLOUD_SECRET_ID")
        secret = environment.get("TENCENTCLOUD_SECRET_KEY")
        token = environment.get("TENCENTCLOUD_TOKEN")
        # The SDK's own chain omits the token of temporary credentials.
        return Credential(key, secret, token) if key and secret and token else self._default_credential()

    def _default_credential(self) -> Any:  # noqa: ANN401 - as above
        try:
            found = DefaultCredentialProvider().get_credential()
        except OSError:  # the end of its chain, in a pod without TKE's variables
            found = None
        if found is None:
            raise CredentialsError("there are no credentials for Tencent Cloud", hint=f"they come from {api.CHAIN}")
        return found

    def _operation(
        self,
        change: Change,
        pool: str,
        response: api.WriteResponse,
        *,
        target: int | None = None,
        before: OldFailures | None = None,
    ) -> Operation:
        return Operation(
            change=change,
            pool=pool,
            target=target,
            started=self._context.clock.now(),
            request=response.request_id,
            more=before.to_journal() if before else {},
        )


def _filters(values: Mapping[str, str]) -> dict[str, Any]:
    return {"Filters": [{"Name": name, "Values": [value]} for name, value in values.items()]}


DRIVER = TkeCloud
