"""TKE on loopback: regular and native pools, and the masters of an independent cluster.

The sources that comments name:
[tke] https://github.com/TencentCloud/tencentcloud-cli/blob/6e53beb5/tccli/services/tke/v20220501/api.json
[as] https://github.com/TencentCloud/tencentcloud-cli/blob/6e53beb5/tccli/services/autoscaling/v20180419/api.json
[terraform] https://github.com/tencentcloudstack/terraform-provider-tencentcloud/tree/f6970a90/tencentcloud/services/tke
[examples] tccli/services/tke/v20220501/examples.json in https://pypi.org/project/tccli/3.1.189.1/
[native] https://tencentcloud.com/zh/document/product/457/54489
[nodes] https://github.com/tkestack/tke-extend-network-controller/blob/a626866d/pkg/util/node.go
"""

from __future__ import annotations

import base64
import itertools
from typing import TYPE_CHECKING, Any, ClassVar

from scaler.clients.clock import SystemClock
from tests.servers.base import CloudServer, FakePool, Machine, Reply, Request
from tests.servers.existing import Account
from tests.servers.scaling_group import GroupFleet
from tests.servers.tke_checks import (
    VERSIONS,
    RefusedError,
    check_request,
    check_response,
    check_signature,
    specification,
)
from tests.servers.tke_existing import ExistingCvms

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.servers.base import Nodes

LABEL = "tke.cloud.tencent.com/nodepool-id"
NATIVE_LABEL = "node.tke.cloud.tencent.com/machineset"
MACHINE_LABEL = "node.tke.cloud.tencent.com/machine"
MAX_NATIVE, MAX_MASTERS = 500, 7
MACHINE_TYPES = ("S5.LARGE8", "S5.2XLARGE16", "SA5.LARGE8")
SOLD_OUT = "ResourceInsufficient.SpecifiedInstanceType: S5.LARGE8 is sold out in zone 3"
# The settings of a native pool.
NATIVE = {
    "SubnetIds": ["subnet-1"],
    "InstanceChargeType": "POSTPAID_BY_HOUR",
    "SystemDisk": {"DiskType": "CLOUD_PREMIUM", "DiskSize": 50, "DiskId": None},
    "InstanceTypes": ["S5.LARGE8"],
    "KeyIds": None,
    # No public address, as [examples] have it for a machine.
    "InternetAccessible": {"BandwidthPackageId": "", "ChargeType": "", "MaxBandwidthOut": 0},
}
_KEY_ID, _SECRET = "AKIDtest", "secret-of-the-tests"
_STATES = {"running": "running", "starting": "initializing", "leaving": "running", "failed": "failed"}
_PHASES = {"running": "Running", "starting": "Provisioning", "leaving": "Deleting", "failed": "Failed"}


class TkeFleet(GroupFleet):
    """Machines of native pools have a name of their own beside the instance's ID, which only their Node has."""

    def __init__(self, *args: Any, **more: Any) -> None:
        super().__init__(*args, **more)
        self.attached: set[str] = set()

    def attach(self, pool: FakePool) -> Machine:
        """Add an existing CVM to ``pool``, as in the console: it is not part of the scaling group."""
        machine = self._start(pool)
        self.attached.add(machine.id)
        machine.due = 0
        self.settle()
        return machine

    def want(self, pool: FakePool, size: int, *, sold_out: str = "sold out") -> None:
        """Begin to bring the pool's scaling group to ``size``."""
        attached = [machine for machine in pool.machines if machine.id in self.attached]
        pool.machines = [machine for machine in pool.machines if machine.id not in self.attached]
        super().want(pool, size, sold_out=sold_out)
        pool.machines += attached

    def labels(self, pool: FakePool, machine: Machine) -> dict[str, str]:
        """Return the labels of a machine's Node; a native one has its machine's name [nodes]."""
        return super().labels(pool, machine) | ({MACHINE_LABEL: machine.id} if _is_native(pool) else {})

    def _start(self, pool: FakePool) -> Machine:
        machine = super()._start(pool)
        if _is_native(pool):
            machine.id = f"{pool.id}-{self._started:05x}"
        return machine


def instance_id(machine: Machine, prefix: str = "ins") -> str:
    """Return the ID of the CVM that a machine is."""
    return f"{prefix}-{machine.id.rpartition('-')[2]}"


class TkeServer(ExistingCvms, CloudServer):
    """The API of one region, with one cluster."""

    kind: ClassVar[str] = "tke"
    sizes: ClassVar[tuple[str, ...]] = ("ModifyNodePoolDesiredCapacityAboutAsg", "ScaleNodePool")
    removals: ClassVar[tuple[str, ...]] = ("DeleteClusterInstances", "DeleteClusterMachines")
    cluster_id = "cls-test1234"
    fleet: TkeFleet

    def __init__(self, nodes: Nodes) -> None:
        super().__init__()
        self.fleet = TkeFleet(nodes, self.faults, self._provider_id, prefix="ins-")
        self.cluster_type = "MANAGED_CLUSTER"
        self.follows_limits = True
        """Whether a native pool moves into new limits by itself, which is not documented."""
        self.size_with_limits = "applied"
        """What happens to a size in a request for native limits: applied [terraform], ignored, or refused [native]."""
        self.native_ids = ("eks", "kn")
        """The prefixes of a native machine's ID in the API [tke] and in its providerID [nodes]; a CVM has ins."""
        self.broken: dict[str, str] = {}
        """The ``InstanceState`` of machines that were Nodes, and keep their places: a stopped CVM is failed [tke]."""
        self.lists_failed = True
        """Whether a failed machine was created; otherwise only the scaling group reports it [terraform]."""
        self.failed_activities = 5
        """How often the scaling group has tried such machines; it gives up after 5 [as]."""
        self.lists_names = False
        """Whether ``InstanceId`` of a native machine is its name, and not the ID of its CVM."""
        self.encodes_scripts = False
        """Whether a native pool's scripts are returned in Base64, as in the example of [tke], or plain [terraform]."""
        self.merges_scaling = False
        """Whether fields that a request leaves out of ``Scaling`` stay; [terraform] and [examples] send the policy."""
        self.denied: set[str] = set()
        self.prepaid: set[str] = set()
        self.prepaid_type = "PREPAID"
        """The charge type of those machines; [tke] also has UNDERWRITE, and the example PrepaidChargeType."""
        self.retained: list[str] = []
        """The machines that left the cluster and still run."""
        self.lowers = True
        """Whether a removal lowers the size, which is not documented."""
        self.masters: list[Machine] = []
        self.account = Account()
        self._numbers = itertools.count(1)
        # Read them now: a command under test has an empty cache directory, and they would be fetched again.
        for version in VERSIONS:
            specification(version)

    def variables(self) -> dict[str, object]:
        """Return what the inventory has of the cluster."""
        return {"kind": "tke", "region": "ap-guangzhou", "cluster_id": self.cluster_id}

    def environment(self, home: Path) -> dict[str, str]:
        """Return how the command line finds this server, and who it is there."""
        del home
        return {
            "TENCENTCLOUD_SECRET_ID": _KEY_ID,
            "TENCENTCLOUD_SECRET_KEY": _SECRET,
            "SCALER_ENDPOINT_TKE": self.url,
        }

    def wrong_credentials(self) -> dict[str, str]:
        """Return the credentials that the cloud rejects."""
        return {"TENCENTCLOUD_SECRET_KEY": "wrong"}

    def add_pool(self, name: str, size: int, **more: Any) -> FakePool:
        """Add a pool with ``size`` machines."""
        number = next(self._numbers)
        pool = FakePool(
            id=f"np-{number:08x}",
            name=name,
            label=LABEL,
            value=f"np-{number:08x}",
            target=size,
            more={"type": "Regular"},
        )
        for field, value in more.items():
            setattr(pool, field, value)
        if _is_native(pool):
            pool.label = NATIVE_LABEL
        return self.fleet.put(pool)

    def requested_size(self, request: Request) -> int:
        """Return the absolute size that a request asked for."""
        return int(request.json.get("DesiredCapacity", request.json.get("Replicas")))

    def removed(self, request: Request) -> list[str]:
        """Return the machines that a request terminates."""
        return list(request.json.get("InstanceIds") or request.json["MachineNames"])

    def clear_record(self) -> None:
        """Begin a new record, of a managed cluster's."""
        super().clear_record()
        self.account = Account()
        for each in (self.masters, self.denied, self.prepaid, self.retained):
            each.clear()
        self.follows_limits, self.lists_names, self.lowers = True, False, True
        self.size_with_limits, self.native_ids, self.broken = "applied", ("eks", "kn"), {}
        self.lists_failed, self.failed_activities, self.fleet.replaces_failed = True, 5, True
        self.encodes_scripts, self.merges_scaling, self.prepaid_type = False, False, "PREPAID"
        self.cluster_type = "MANAGED_CLUSTER"

    def action(self, request: Request) -> str:
        return request.headers.get("x-tc-action", "")

    def writes(self, request: Request) -> bool:
        return not request.action.startswith("Describe")

    def fault(self, fault: str, request: Request) -> Reply:
        if fault == "broken":
            return Reply(502, b"Bad Gateway", {"Content-Type": "text/html"})
        codes = {
            "throttle": ("RequestLimitExceeded", "Your current request times equals to `21` in a second"),
            "conflict": ("ResourceUnavailable.NodePoolStateNotNormal", "the node pool is being updated"),
            "quota": ("LimitExceeded.QuotaMaxNodLimit", "the cluster may have 10 nodes"),
        }
        del request
        return self._refused(*codes[fault])

    def respond(self, request: Request) -> Reply:
        try:
            return self._reply(self._done(request))
        except RefusedError as e:
            return self._refused(e.code, e.message)

    def _done(self, request: Request) -> dict[str, Any]:
        check_signature(request, _KEY_ID, _SECRET)
        check_request(request)
        if request.action in self.denied:
            raise RefusedError("UnauthorizedOperation.CamNoAuth", f"not authorized: tke:{request.action}")
        self.fleet.settle()
        # Both versions of the API have this one, with other filters and answers.
        newer = request.action == "DescribeClusterInstances" and request.headers["x-tc-version"] == "2022-05-01"
        name = "_instances_of_2022" if newer else f"_{request.action}"
        act: Callable[[dict[str, Any]], dict[str, Any]] = getattr(self, name)
        fields = act(request.json)
        check_response(request, fields)
        return fields

    def _reply(self, fields: dict[str, Any]) -> Reply:
        return Reply(body={"Response": {**fields, "RequestId": f"request-{next(self._numbers):06d}"}})

    def _refused(self, code: str, message: str) -> Reply:
        return self._reply({"Error": {"Code": code, "Message": message}})

    def _provider_id(self, machine: Machine) -> str:
        if machine.id.startswith("np-"):
            return f"tencentcloud://{instance_id(machine, self.native_ids[1])}"
        return f"qcloud:///100003/{instance_id(machine)}"

    def _DescribeClusters(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802 - the API's own names, here and below
        assert params["ClusterIds"] == [self.cluster_id]
        cluster = {"ClusterId": self.cluster_id, "ClusterType": self.cluster_type, "ClusterStatus": "Running"}
        return {"TotalCount": 1, "Clusters": [cluster | {"Property": self.properties()}]}

    def _DescribeNodePools(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        ids = _filters(params, "NodePoolsId").get("NodePoolsId", self.fleet.pools)
        # The deletions of [terraform] expect this error, and wait for native machines after their pool has gone.
        if set(ids) - self.fleet.pools.keys():
            raise RefusedError("FailedOperation.NodePoolQueryFailed", "record not found")
        pools = [pool for pool in self.fleet.pools.values() if pool.id in ids]
        pools = [pool for pool in pools if not (_is_native(pool) and pool.state == "deleting")]
        return {"TotalCount": len(pools), "NodePools": [self._pool(pool) for pool in _page(pools, params)]}

    def _pool(self, pool: FakePool) -> dict[str, Any]:
        state = "deleting" if pool.state == "deleting" else "updating" if pool.busy else "normal"
        common: dict[str, Any] = {
            "ClusterId": self.cluster_id,
            "NodePoolId": pool.id,
            "Name": pool.name,
            "LifeState": state,
            "Type": pool.more["type"],
            "Tags": None,
            **pool.more.get("common", {}),
        }
        if _is_native(pool):
            # The limits belong to the autoscaler: they are 0 without it.
            low, high = (pool.min, pool.max) if pool.autoscaled else (0, 0)
            scaling = {"CreatePolicy": "ZoneEquality", **pool.more["native"].get("Scaling", {})}
            native = {
                **pool.more["native"],
                "Replicas": pool.target,
                "ReadyReplicas": len([m for m in pool.machines if m.state == "running"]),
                "EnableAutoscaling": pool.autoscaled,
                "Scaling": scaling | {"MinReplicas": low, "MaxReplicas": high},
            }
            if self.encodes_scripts and "Lifecycle" in native:
                scripts = native["Lifecycle"].items()
                native["Lifecycle"] = {name: base64.b64encode(text.encode()).decode() for name, text in scripts}
            return {**common, "Native": native}
        attached = sum(machine.id in self.fleet.attached for machine in pool.machines)
        regular = {
            "AutoscalingGroupId": f"asg-{pool.id}",
            "LaunchConfigurationId": "asc-1",
            "NodeCountSummary": {
                "AutoscalingAdded": {"Total": len(pool.machines) - attached},
                "ManuallyAdded": {"Total": attached},
            },
            "AutoscalingGroupStatus": "enabled" if pool.autoscaled else "disabled",
            "MaxNodesNum": pool.max,
            "MinNodesNum": pool.min,
            "DesiredNodesNum": pool.target,
            "NodePoolOs": "tlinux3.1x86_64",
        }
        return {**common, "Regular": regular, "Native": None}

    def _DescribeClusterInstances(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        if params.get("InstanceRole") == "MASTER_ETCD":
            masters = [_machine(machine, "MASTER_ETCD") for machine in _page(self.masters, params)]
            return {"TotalCount": len(self.masters), "InstanceSet": masters}
        filters = _filters(params, "nodepool-id", "nodepool-instance-type")
        (origin,) = filters.get("nodepool-instance-type", ["ALL"])
        wanted = {"ALL": {True, False}, "MANUALLY_ADDED": {True}, "AUTOSCALING_ADDED": {False}}[origin]
        found = [(p, m) for p, m in self._machines(filters["nodepool-id"]) if (m.id in self.fleet.attached) in wanted]
        page = [self._worker(machine) | {"NodePoolId": pool.id} for pool, machine in _page(found, params)]
        return {"TotalCount": len(found), "InstanceSet": page}

    def _instances_of_2022(self, params: dict[str, Any]) -> dict[str, Any]:
        if self.faults.take("incomplete", [""]):
            return {"TotalCount": 0, "InstanceSet": [], "Errors": ["list machines: context deadline exceeded"]}
        found = self._machines(_filters(params, "NodePoolIds")["NodePoolIds"])
        page = [self._worker(machine) | self._native(pool, machine) for pool, machine in _page(found, params)]
        return {"TotalCount": len(found), "InstanceSet": page, "Errors": []}

    def _machines(self, pool_ids: list[str]) -> list[tuple[FakePool, Machine]]:
        found = [(pool, each) for pool in self.fleet.pools.values() if pool.id in pool_ids for each in pool.machines]
        return [(pool, each) for pool, each in found if self.lists_failed or not each.reason]

    def _worker(self, machine: Machine) -> dict[str, Any]:
        if machine.id not in self.broken:
            return _machine(machine)
        return _machine(machine) | {"InstanceState": self.broken[machine.id], "FailedReason": "CVM is STOPPED"}

    def _DescribeAutoScalingActivities(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        (group,) = _filters(params, "auto-scaling-group-id")["auto-scaling-group-id"]
        pool = self.fleet.pools[group.removeprefix("asg-")]
        if len(pool.alive) >= pool.target or not any(each.state == "failed" for each in pool.machines):
            return {"TotalCount": 0, "ActivitySet": []}
        activity = {
            "StatusCode": "FAILED",
            "StartTime": SystemClock().now().isoformat(timespec="seconds"),
            "DetailedStatusMessageSet": [{"Zone": "ap-guangzhou-3", "Message": SOLD_OUT}],
        }
        return {"TotalCount": self.failed_activities, "ActivitySet": _page([activity] * self.failed_activities, params)}

    def _native(self, pool: FakePool, machine: Machine) -> dict[str, Any]:
        if not _is_native(pool):
            return {"NodePoolId": pool.id, "NodeType": "Regular", "Native": None}
        native = {
            "MachineName": machine.id,
            "MachineState": _PHASES[machine.state],
            "InstanceId": instance_id(machine, self.native_ids[0]),
            "InstanceChargeType": self.charge_type(machine.id),
            "Zone": machine.zone,
        }
        # This version of the API does not say which of a machine's two IDs this is.
        name = machine.id if self.lists_names else native["InstanceId"]
        return {"InstanceId": name, "NodePoolId": pool.id, "NodeType": "Native", "Native": native}

    def _ModifyNodePoolDesiredCapacityAboutAsg(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        pool = self.fleet.pools[params["NodePoolId"]]
        return self._resize(pool, params["DesiredCapacity"], pool.min, pool.max)

    def _ScaleNodePool(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        pool = self.fleet.pools[params["NodePoolId"]]
        if pool.autoscaled:
            raise RefusedError("InvalidParameter", "the number of nodes cannot be set while auto-scaling is enabled")
        return self._resize(pool, params["Replicas"], 0, MAX_NATIVE)

    def _resize(self, pool: FakePool, size: int, low: int, high: int) -> dict[str, Any]:
        if pool.busy:
            raise RefusedError("ResourceUnavailable.NodePoolStateNotNormal", "the node pool is being updated")
        if not low <= size <= high:
            raise RefusedError("InvalidParameter.AsCommonError", f"{size} is not in [{low},{high}]")
        self.fleet.want(pool, size, sold_out=SOLD_OUT)
        return {}

    def _ModifyClusterNodePool(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        pool = self.fleet.pools[params["NodePoolId"]]
        # min <= desired <= max: ModifyAutoScalingGroup in [as], and the order of a pool's update in [terraform].
        if not params["MinNodesNum"] <= pool.target <= params["MaxNodesNum"]:
            raise RefusedError("InvalidParameterValue.Size", f"the limits exclude the desired capacity {pool.target}")
        pool.min, pool.max, pool.autoscaled = params["MinNodesNum"], params["MaxNodesNum"], params["EnableAutoscale"]
        return {}

    def _ModifyNodePool(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        pool, native = self.fleet.pools[params["NodePoolId"]], params["Native"]
        if "Replicas" in native and self.size_with_limits == "refused":
            raise RefusedError("InvalidParameter", "the number of nodes cannot be set while auto-scaling is enabled")
        if "Replicas" in native and self.size_with_limits == "applied":
            self.fleet.want(pool, native["Replicas"], sold_out=SOLD_OUT)
        pool.min, pool.max = native["Scaling"]["MinReplicas"], native["Scaling"]["MaxReplicas"]
        kept = pool.more["native"].get("Scaling", {}) if self.merges_scaling else {}
        pool.more["native"] = pool.more["native"] | {"Scaling": kept | native["Scaling"]}
        pool.autoscaled = native["EnableAutoscaling"]
        if pool.autoscaled and self.follows_limits and not pool.min <= pool.target <= pool.max:
            self.fleet.want(pool, min(max(pool.target, pool.min), pool.max), sold_out=SOLD_OUT)
        return {}

    def _CreateNodePool(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        native = dict(params["Native"])
        if unknown := set(native["InstanceTypes"]) - set(MACHINE_TYPES):
            raise RefusedError("InvalidParameter", f"unknown instance types: {sorted(unknown)}")
        # [tke] requires a charge type; that it refuses an empty one is this server's own rule.
        if "InternetAccessible" in native and not native["InternetAccessible"]["ChargeType"]:
            raise RefusedError("InvalidParameter", "InternetAccessible.ChargeType is empty")
        if "Lifecycle" in native:
            native["Lifecycle"] = {name: _decode_script(text) for name, text in native["Lifecycle"].items()}
        size, scaling = native.pop("Replicas"), native["Scaling"]
        common = {name: value for name, value in params.items() if name not in {"ClusterId", "Name", "Type", "Native"}}
        pool = self.add_pool(
            params["Name"],
            0,
            min=scaling["MinReplicas"],
            max=scaling["MaxReplicas"],
            autoscaled=bool(native.get("EnableAutoscaling")),
            more={"type": "Native", "native": native, "common": common},
        )
        self.fleet.want(pool, pool.min if pool.autoscaled else size, sold_out=SOLD_OUT)
        return {"NodePoolId": pool.id}

    def _DeleteNodePool(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        return self._deleted(params["NodePoolId"])

    def _DeleteClusterNodePool(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        assert params["KeepInstance"] is False
        (pool_id,) = params["NodePoolIds"]
        return self._deleted(pool_id)

    def _deleted(self, pool_id: str) -> dict[str, Any]:
        if pool_id not in self.fleet.pools:
            # As the deletion in [terraform] expects it.
            raise RefusedError("InternalError.Param", "Not Found")
        pool = self.fleet.pools[pool_id]
        if pool.more.get("common", {}).get("DeletionProtection"):
            raise RefusedError("OperationDenied", "the node pool has deletion protection")
        self.fleet.delete(pool)
        return {}

    def _DeleteClusterInstances(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        keeps = {"terminate": False, "retain": True}[params["InstanceDeleteMode"]]
        if not keeps and self.prepaid & set(params["InstanceIds"]):
            raise RefusedError("InvalidParameter", "only pay-as-you-go instances can be terminated")
        for pool in self.fleet.pools.values():
            leaving = {each.id for each in pool.alive} & set(params["InstanceIds"]) - self.fleet.attached
            # RemoveInstances in [as].
            if leaving and pool.target - len(leaving) < pool.min:
                raise RefusedError("FailedOperation.AsCommon", f"fewer instances than the minimum of {pool.min}")
        lists: dict[str, list[str]] = {"Succ": [], "Failed": [], "NotFound": []}
        for name in params["InstanceIds"]:
            found = self.fleet.machine(name)
            which = "NotFound" if found is None else "Failed" if name in self.faults.refuse else "Succ"
            lists[which].append(name)
            if found and which == "Succ":
                self.fleet.leave(found[1])
                found[0].target -= self.lowers and name not in self.fleet.attached
        self.retained += lists["Succ"] if keeps else []
        return {f"{name}InstanceIds": names for name, names in lists.items()}

    def _DeleteClusterMachines(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        assert params["EnableScaleDown"] is True
        names = params["MachineNames"]
        # The mode has no documented default.
        terminates = params.get("InstanceDeleteMode") == "terminate"
        found = [each for name in names if (each := self.fleet.machine(name))]
        if len(found) < len(names):
            raise RefusedError("ResourceNotFound", f"not all of these are machines: {names}")
        if terminates and self.prepaid & set(names):
            raise RefusedError("InvalidParameter", "only pay-as-you-go instances can be terminated")
        for pool, machine in found:
            self.fleet.leave(machine)
            pool.target -= 1
        self.retained += [] if terminates else names
        return {}

    def _ScaleOutClusterMaster(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802
        for each in params["ExistedInstancesForNode"]:
            assert each["NodeRole"] == "MASTER_ETCD"
            names = each["ExistedInstancesPara"]["InstanceIds"]
            if len(self.masters) + len(names) > MAX_MASTERS:
                raise RefusedError("InvalidParameter", f"a cluster has at most {MAX_MASTERS} masters")
            self.check_settings(each["ExistedInstancesPara"])
            for name in names:
                self.account.reinstall(name, each["ExistedInstancesPara"])
                self.add_master(name)
        return {}

    def attached_ids(self) -> set[str]:
        return self.fleet.attached

    def charge_type(self, name: str) -> str:
        return self.prepaid_type if name in self.prepaid else "POSTPAID_BY_HOUR"

    def add_master(self, name: str) -> None:
        """Let a machine be a master, at once."""
        machine = Machine(name, f"node-{name}", "a", state="running")
        self.masters.append(machine)
        self.fleet.nodes.add(machine.node, self._provider_id(machine), {"node-role.kubernetes.io/master": ""})


def _machine(machine: Machine, role: str = "WORKER") -> dict[str, Any]:
    return {
        "InstanceId": machine.id,
        "InstanceRole": role,
        "InstanceState": _STATES[machine.state],
        "FailedReason": machine.reason if machine.state == "failed" else "",
        "LanIP": "10.0.0.1",
    }


def _decode_script(text: str) -> str:
    """Return the script of a request, which [terraform] sends in Base64."""
    try:
        return base64.b64decode(text, validate=True).decode()
    except ValueError:
        raise RefusedError("InvalidParameter", "a script is not in Base64") from None


def _page(found: list[Any], params: dict[str, Any]) -> list[Any]:
    assert params.get("Limit", 20) <= 100
    return found[params.get("Offset", 0) :][: params.get("Limit", 20)]


def _filters(params: dict[str, Any], *known: str) -> dict[str, list[str]]:
    """Return the values of each filter; the specification has the ``known`` names only in its text."""
    found = {each["Name"]: each["Values"] for each in params.get("Filters", [])}
    if unknown := found.keys() - set(known):
        raise RefusedError("InvalidParameter", f"unknown filters: {sorted(unknown)}")
    return found


def _is_native(pool: FakePool) -> bool:
    return bool(pool.more["type"] == "Native")


SERVER = TkeServer
