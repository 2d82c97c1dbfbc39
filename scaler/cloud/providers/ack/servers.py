"""Add existing ECS instances to a pool of ACK.

ACK's own API describes no instance outside the cluster, and does not report which ones a pool has created. So this
module also reads from ECS and from Auto Scaling (ESS).
"""

from __future__ import annotations

import json
import re
import shlex
from functools import partial
from itertools import batched
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from alibabacloud_credentials.client import Client as Credentials
from alibabacloud_tea_openapi.client import Client
from alibabacloud_tea_openapi.utils_models import Config, OpenApiRequest, Params

from scaler.errors import GuardError, InputError, NotOfferedError, UnreachableError
from scaler.model.findings import Finding
from scaler.model.pools import Operation
from scaler.model.servers import ExistingServer

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from darabonba.runtime import RuntimeOptions

    from scaler.cloud.providers import DriverContext
    from scaler.cloud.retry import Calls
    from scaler.model.pools import Instance, Pool
    from scaler.model.servers import ServerSetup

_VERSIONS = {"ecs": "2014-05-26", "ess": "2014-08-28"}
_ADDED_AT_ONCE = 100
# The instances of one read; this is the limit of DescribeScalingInstances.
_READ_AT_ONCE = 20
# In these regions, Auto Scaling has a common address.
_CENTRAL_ESS = {
    *("cn-beijing", "cn-hangzhou", "cn-hongkong", "cn-qingdao", "cn-shanghai", "cn-shenzhen"),
    *("cn-beijing-finance-1", "cn-hangzhou-finance", "cn-shanghai-finance-1", "cn-shenzhen-finance-1"),
    *("cn-north-2-gov-1", "ap-southeast-1", "us-east-1", "us-west-1"),
}


class AckServerApi:
    """The ECS instances of one region; ``write`` makes one request to ACK, and ``read_cluster`` another."""

    def __init__(
        self,
        context: DriverContext,
        calls: Calls,
        runtime: RuntimeOptions,
        write: Callable[..., Any],
        read_cluster: Callable[[], Any],
    ) -> None:
        self._context = context
        self._calls = calls
        self._runtime = runtime
        self._write = write
        self._read_cluster = read_cluster

    def check_request(self, pool: Pool | None, servers: Sequence[str], setup: ServerSetup) -> list[Finding]:
        """Refuse an autoscaled pool, and settings that ACK's request does not have."""
        for name in servers:
            if not re.fullmatch(r"i-[a-z0-9]+", name):
                raise InputError(f"{name} is not the ID of an instance", hint="give an ID like i-2ze1a2b3c4d")
        given = {"--key-pair": setup.key_pair, "--security-group": setup.security_groups, "--hostname": setup.hostnames}
        for option, value in given.items():
            if value:
                raise NotOfferedError(f"{option}: ACK takes this setting from the pool", hint="leave it out")
        setup.check_password(kinds=3)
        if pool and pool.autoscaled:
            raise GuardError(
                f"an autoscaler resizes pool {pool.name}, and its limits would not count the added servers",
                hint=f"choose another pool, or turn it off: scaler pool autoscale {shlex.quote(pool.name)} --off",
            )
        message = "data disks are not formatted; containers and images are stored on the system disk"
        return [Finding.note("data-disks-unused", message)]

    def describe(self, servers: Sequence[str], *, as_masters: bool) -> list[ExistingServer]:
        """Return the servers; each must run in the cluster's VPC, and outside of scaling groups."""
        del as_masters
        instances: dict[str, Any] = {}
        for batch in batched(servers, _READ_AT_ONCE, strict=False):
            response = self._read("ecs", "DescribeInstances", {"InstanceIds": json.dumps(list(batch))})
            instances |= {each["InstanceId"]: each for each in response["Instances"]["Instance"]}
        vpc = self._calls.read(self._read_cluster).body.vpc_id
        groups = {each["InstanceId"]: each["ScalingGroupId"] for each in self._in_scaling_groups(list(instances))}
        return [_server_of(name, instances.get(name), vpc, groups.get(name, "")) for name in servers]

    def batches(self, servers: Sequence[str], setup: ServerSetup) -> list[Sequence[str]]:
        """Return the servers of each request."""
        del setup
        return list(batched(servers, _ADDED_AT_ONCE, strict=False))

    def add(self, pool: Pool, servers: Sequence[str], setup: ServerSetup) -> Operation:
        """Add the servers; the task has the result for each."""
        body = {"instances": list(servers), "format_disk": False, "keep_instance_name": True}
        if setup.password:
            body["password"] = setup.password.get_secret_value()
        started = self._context.clock.now()
        path = f"/clusters/{self._context.cluster.cluster_id}/nodepools/{pool.id}/attach"
        response = self._calls.once(partial(self._write, "AttachInstancesToNodePool", "POST", path, body=body))
        return Operation(
            change="add-instances",
            id=response.task,
            pool=pool.id,
            instances=tuple(servers),
            started=started,
            request=response.request,
        )

    def added_by_hand(self, instances: Sequence[Instance]) -> set[str]:
        """Return the machines that Auto Scaling does not report as its own; a policy may hide some from it."""
        listed = self._in_scaling_groups([each.id for each in instances if each.id.startswith("i-")])
        origins = {each["InstanceId"]: each.get("CreationType") for each in listed}
        # It no longer lists a machine that is being terminated.
        remaining = [each.id for each in instances if each.id in origins or each.state != "leaving"]
        return {name for name in remaining if origins.get(name) != "AutoCreated"}

    def may_be_destroyed(self, pool: Pool, instances: Sequence[Instance]) -> set[str]:
        """Return none: ACK releases a machine only on request."""
        del pool, instances
        return set()

    def must_be_kept(self, pool: Pool, instances: Sequence[Instance]) -> set[str]:
        """Return none: ACK removes a prepaid machine, and keeps it by itself."""
        del pool, instances
        return set()

    def try_scaling_groups(self) -> None:
        """Make the request that reads the origins of machines."""
        self._read("ess", "DescribeScalingInstances", {})

    def _in_scaling_groups(self, servers: Sequence[str]) -> list[dict[str, Any]]:
        found = []
        for batch in batched(servers, _READ_AT_ONCE, strict=False):
            query = {f"InstanceId.{number}": name for number, name in enumerate(batch, 1)}
            found += self._read("ess", "DescribeScalingInstances", query)["ScalingInstances"]["ScalingInstance"]
        return found

    def _read(self, service: str, action: str, query: Mapping[str, str]) -> Any:  # noqa: ANN401 - JSON
        address = urlsplit(self._address(service))
        config = Config(endpoint=address.netloc, protocol=address.scheme, credential=Credentials(), user_agent="scaler")
        params = Params(
            action=action,
            version=_VERSIONS[service],
            protocol="HTTPS",
            pathname="/",
            method="GET",
            auth_type="AK",
            style="RPC",
            req_body_type="formData",
            body_type="json",
        )
        request = OpenApiRequest(
            query={"RegionId": self._context.cluster.region, "PageSize": str(_READ_AT_ONCE), **query}
        )
        return self._calls.read(partial(Client(config).call_api, params, request, self._runtime))["body"]

    def _address(self, service: str) -> str:
        if own := self._context.endpoint(service):
            return own
        if self._context.endpoint("ack"):
            # A site with its own address for ACK may not reach the public ones, or must not.
            raise UnreachableError(f"endpoints has an address for ack, and none for {service}")
        region = self._context.cluster.region
        if service == "ess" and region in _CENTRAL_ESS:
            return "https://ess.aliyuncs.com"
        return f"https://{service}.{region}.aliyuncs.com"


def _server_of(name: str, instance: Mapping[str, Any] | None, vpc: str, scaling_group: str) -> ExistingServer:
    if instance is None:
        return ExistingServer(id=name, problem="the cluster's region has no such instance")
    network = instance.get("VpcAttributes", {})
    problem = ""
    if network.get("VpcId") != vpc:
        problem = f"it is not in the cluster's VPC {vpc}"
    elif scaling_group:
        problem = f"it is in the scaling group {scaling_group}"
    elif instance["Status"] != "Running":
        problem = f"it is {instance['Status']}, and must be Running"
    addresses = network.get("PrivateIpAddress", {}).get("IpAddress", ())
    return ExistingServer(id=name, name=instance.get("InstanceName", ""), addresses=addresses, problem=problem)
