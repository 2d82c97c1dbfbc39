"""Add existing CVMs to a TKE cluster, as workers of a regular pool or as masters."""

from __future__ import annotations

import re
from functools import partial
from itertools import batched
from typing import TYPE_CHECKING, Any

from pydantic import Field, ValidationError

from scaler.cloud.providers.tke import api
from scaler.cloud.providers.tke.removal import AT_ONCE
from scaler.cloud.providers.tke.responses import is_native, is_prepaid
from scaler.errors import InputError, NotOfferedError
from scaler.model.findings import Finding
from scaler.model.pools import Operation, PoolError
from scaler.model.servers import ExistingServer

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.cloud.providers import DriverContext
    from scaler.cloud.retry import Calls
    from scaler.model.pools import Instance, Pool
    from scaler.model.servers import ServerSetup

_VALUES_OF_A_FILTER = 5
_MASTER_CPUS, _MASTER_GIGABYTES = 4, 8
_HOSTNAME = re.compile(r"(?=.{2,60}$)[a-z0-9]+([.-][a-z0-9]+)*")


class _Cvm(api.Response):
    instance_id: str
    instance_name: str = ""
    private_ip_addresses: tuple[str, ...] = ()
    usable: bool = True
    unusable_reason: str = ""
    already_in_cluster: str = ""
    autoscaling_group_id: str = ""
    instance_charge_type: str = ""
    cpus: int = Field(default=_MASTER_CPUS, validation_alias="CPU")
    memory: int = _MASTER_GIGABYTES


class _Cvms(api.Response):
    existed_instance_set: tuple[_Cvm, ...] = ()


class _ClusterProperties(api.Response):
    node_name_type: str = ""


class _AddResponse(api.Response):
    """A server in TimeoutInstanceIds may still join, so it is treated like one that was accepted."""

    failed_instance_ids: tuple[str, ...] = ()
    failed_reasons: tuple[str, ...] = ()
    request_id: str = ""


class TkeServerApi:
    """The CVMs in the VPC of one cluster; ``send`` makes one request."""

    def __init__(
        self, context: DriverContext, calls: Calls, send: Callable[[str, dict[str, Any]], dict[str, Any]]
    ) -> None:
        self._clock = context.clock
        self._cluster = context.cluster.cluster_id
        self._calls = calls
        self._send = send

    def check_request(self, pool: Pool | None, servers: Sequence[str], setup: ServerSetup) -> list[Finding]:
        """Refuse a native pool and settings that TKE does not accept."""
        if pool and is_native(pool):
            raise NotOfferedError(
                f"pool {pool.name} is a native one: scaler adds existing servers only to regular pools",
                hint="choose another pool: scaler pool list",
            )
        _check_ids("an instance", "ins", servers)
        _check_ids("a key pair", "skey", [setup.key_pair] if setup.key_pair else [])
        _check_ids("a security group", "sg", setup.security_groups)
        if pool and len(setup.security_groups) > 1:
            raise InputError("TKE accepts only one security group for a worker", hint="give --security-group once")
        setup.check_password(kinds=2)
        self._check_hostnames(setup)
        return list(_effects(pool, setup))

    def describe(self, servers: Sequence[str], *, as_masters: bool) -> list[ExistingServer]:
        """Return the servers with TKE's own verdict."""
        found = {}
        for batch in batched(servers, _VALUES_OF_A_FILTER, strict=False):
            # ClusterId limits the search to the cluster's VPC, and excludes the parameter InstanceIds.
            by_id = {"Name": "instance-id", "Values": list(batch)}
            for cvm in self._read_cvms({"ClusterId": self._cluster, "Filters": [by_id]}):
                found[cvm.instance_id] = ExistingServer(
                    id=cvm.instance_id,
                    name=cvm.instance_name,
                    addresses=cvm.private_ip_addresses,
                    problem=_problem(cvm, as_master=as_masters),
                )
        missing = "the cluster's VPC has no such instance"
        return [found.get(name) or ExistingServer(id=name, problem=missing) for name in servers]

    def batches(self, servers: Sequence[str], setup: ServerSetup) -> list[Sequence[str]]:
        """Return the servers of each request."""
        return _batches(servers, setup)

    def add(self, pool: Pool, servers: Sequence[str], setup: ServerSetup) -> Operation:
        """Add the servers with the pool's settings, such as its labels and taints."""
        option = {"AddToNodePool": True, "NodePoolId": pool.id, "InheritConfigurationFromNodePool": True}
        params = {"ClusterId": self._cluster, **_reinstallation(servers, setup), "NodePool": option}
        response = self._calls.once(lambda: _AddResponse.model_validate(self._send("AddExistedInstances", params)))
        failed = response.failed_instance_ids
        reasons = response.failed_reasons
        if len(reasons) != len(failed):
            reasons = ("; ".join(reasons) or "TKE refused it",) * len(failed)
        return Operation(
            change="add-instances",
            pool=pool.id,
            instances=tuple(name for name in servers if name not in failed),
            started=self._clock.now(),
            request=response.request_id,
            troubles=tuple(PoolError(what=name, message=why) for name, why in zip(failed, reasons, strict=True)),
        )

    def added_by_hand(self, instances: Sequence[Instance]) -> set[str]:
        """Return the machines that are not part of their pool's scaling group."""
        return {each.id for each in instances if each.attached}

    def may_be_destroyed(self, pool: Pool, instances: Sequence[Instance]) -> set[str]:
        """Return the native machines that are paid by the hour: the API can retain them, but its manual denies that."""
        return {each.id for each in instances if is_native(pool) and not each.prepaid}

    def must_be_kept(self, pool: Pool, instances: Sequence[Instance]) -> set[str]:
        """Return the prepaid CVMs of a regular pool; TKE's list of its instances lacks their charge type."""
        if is_native(pool):
            return set()
        cvms: list[_Cvm] = []
        for batch in batched(instances, AT_ONCE, strict=False):
            cvms += self._read_cvms({"InstanceIds": [each.id for each in batch], "Limit": AT_ONCE})
        return {cvm.instance_id for cvm in cvms if is_prepaid(cvm.instance_charge_type)}

    def _read_cvms(self, params: dict[str, Any]) -> tuple[_Cvm, ...]:
        response = self._calls.read(partial(self._send, "DescribeExistedInstances", params))
        return _Cvms.model_validate(response).existed_instance_set

    def _check_hostnames(self, setup: ServerSetup) -> None:
        for name in setup.hostnames.values():
            if not _HOSTNAME.fullmatch(name):
                raise InputError(
                    f"--hostname {name}: TKE does not accept this name",
                    hint="use 2 to 60 lower-case letters and digits, with single dots or hyphens between them",
                )
        if not setup.hostnames and self._names_nodes_by_hostname():
            raise InputError(
                f"cluster {self._cluster} names its nodes by their host names", hint="give --hostname for each server"
            )

    def _names_nodes_by_hostname(self) -> bool:
        response = self._calls.read(partial(self._send, "DescribeClusters", {"ClusterIds": [self._cluster]}))
        cluster, *_ = response.get("Clusters") or [{}]
        try:
            return _ClusterProperties.model_validate_json(cluster.get("Property") or "").node_name_type == "hostname"
        except ValidationError:
            return False


def _effects(pool: Pool | None, setup: ServerSetup) -> Iterator[Finding]:
    if pool:
        message = f"data disks are erased too if the settings of pool {pool.name} format or mount data disks"
        yield Finding.impact("data-disks-erased", message)
    else:
        yield Finding.note("data-disks-unused", "data disks are not formatted or mounted")
    if setup.login == "default":
        message = "without --key-pair or --password-file, TKE sends a random password to the account's inbox"
        yield Finding.note("random-password", message)
    if not setup.security_groups:
        message = "without --security-group, TKE binds the default security group"
        yield Finding.impact("default-security-group", message)


def master_params(servers: Sequence[str], setup: ServerSetup) -> dict[str, Any]:
    """Return the parameters of the one request that adds all ``servers`` as masters."""
    parts = [_reinstallation(batch, setup) for batch in _batches(servers, setup)]
    return {"ExistedInstancesForNode": [{"NodeRole": "MASTER_ETCD", "ExistedInstancesPara": part} for part in parts]}


def _batches(servers: Sequence[str], setup: ServerSetup) -> list[Sequence[str]]:
    # A request has only one host name.
    size = 1 if setup.hostnames else AT_ONCE
    return list(batched(servers, size, strict=False))


def _reinstallation(servers: Sequence[str], setup: ServerSetup) -> dict[str, Any]:
    params: dict[str, Any] = {"InstanceIds": list(servers)}
    if setup.password:
        params["LoginSettings"] = {"Password": setup.password.get_secret_value()}
    if setup.key_pair:
        params["LoginSettings"] = {"KeyIds": [setup.key_pair]}
    if setup.security_groups:
        params["SecurityGroupIds"] = list(setup.security_groups)
    if hostname := setup.hostnames.get(servers[0]):
        params["HostName"] = hostname
    return params


def _check_ids(what: str, prefix: str, ids: Sequence[str]) -> None:
    for each in ids:
        if not re.fullmatch(rf"{prefix}-[a-z0-9]+", each):
            raise InputError(f"{each} is not the ID of {what}", hint=f"give an ID like {prefix}-1a2b3c4d")


def _problem(cvm: _Cvm, *, as_master: bool) -> str:
    if cvm.already_in_cluster:
        return f"it is in cluster {cvm.already_in_cluster}"
    if cvm.autoscaling_group_id:
        return f"it is in the scaling group {cvm.autoscaling_group_id}"
    if not cvm.usable:
        return cvm.unusable_reason or "TKE reports it as not usable"
    if cvm.instance_charge_type == "SPOTPAID":
        return "TKE does not accept spot instances"
    if as_master and (cvm.cpus < _MASTER_CPUS or cvm.memory < _MASTER_GIGABYTES):
        return f"it has {cvm.cpus} CPUs and {cvm.memory} GB; a master needs {_MASTER_CPUS} and {_MASTER_GIGABYTES} GB"
    return ""
