"""ACK on loopback: the ROA routes of version 2015-12-15, with tasks, as the vendor's SDK describes them.

What nobody outside Alibaba Cloud knows is decided in the strict way: an empty list is refused, unknown fields too.
"""

from __future__ import annotations

import json
import re
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar
from uuid import uuid4

from alibabacloud_cs20151215 import models

from scaler.clients.clock import SystemClock
from tests.servers.ack_checks import RefusedError, Signatures, as_returned, check_request, check_response
from tests.servers.ack_existing import ExistingInstances
from tests.servers.base import CloudServer, FakePool, Machine, Nodes, Reply
from tests.servers.existing import Account
from tests.servers.scaling_group import GroupFleet

if TYPE_CHECKING:
    import ssl
    from pathlib import Path

    from tests.servers.base import Request

REGION, CLUSTER = "cn-hangzhou", "c82e6987e2961451182edacd74faf0001"
KEY, SECRET = "LTAI5tExample", "an-example-of-a-secret"
LABEL = "alibabacloud.com/nodepool-id"
MOST_MORE, MOST_INSTANCES, MOST_PAGE = 500, 2000, 100
SLOW_SECONDS = 0.6
MACHINE_TYPES = ("ecs.g7.xlarge", "ecs.g7.2xlarge", "ecs.g8i.xlarge")
NO_STOCK = "The requested resource is sold out in the specified zone; try other types of resources or other zones."

_POOLS = rf"/clusters/{CLUSTER}/nodepools"
_ROUTES = (
    ("GET", _POOLS, "DescribeClusterNodePools"),
    ("POST", _POOLS, "CreateClusterNodePool"),
    ("GET", rf"{_POOLS}/(?P<pool>[^/]+)", "DescribeClusterNodePoolDetail"),
    ("PUT", rf"{_POOLS}/(?P<pool>[^/]+)", "ModifyClusterNodePool"),
    ("POST", rf"{_POOLS}/(?P<pool>[^/]+)", "ScaleClusterNodePool"),
    ("DELETE", rf"{_POOLS}/(?P<pool>[^/]+)", "DeleteClusterNodepool"),
    ("DELETE", rf"{_POOLS}/(?P<pool>[^/]+)/nodes", "RemoveNodePoolNodes"),
    ("GET", rf"/clusters/{CLUSTER}/nodes", "DescribeClusterNodes"),
    ("POST", rf"{_POOLS}/(?P<pool>[^/]+)/attach", "AttachInstancesToNodePool"),
    ("GET", rf"/clusters/{CLUSTER}", "DescribeClusterDetail"),
    ("GET", r"/tasks/(?P<task>[^/]+)", "DescribeTaskInfo"),
)
_FAULTS = {
    # As Alibaba Cloud's gateway does: a throttle is not always a 429, and a conflict not a 409.
    "throttle": (400, "Throttling.User", "Request was denied due to user flow control."),
    "conflict": (400, "InvalidStatus.Forbidden", "cannot operate cluster where state is scaling"),
    "quota": (400, "QuotaExceeded.Node", "The number of nodes of the cluster exceeds the quota."),
    "broken": (503, "ServiceUnavailable", "The service is temporarily unavailable."),
}
# A machine's state as the filter of DescribeClusterNodes calls it, and as the SDK lists it for the response.
_FILTERS = {"starting": "initial", "running": "running", "leaving": "removing", "failed": "failed"}
_STATES = {"starting": "pending", "running": "running", "leaving": "stopping", "failed": "pending"}


@dataclass
class Task:
    """One change; it runs as long as one of its machines is on the way."""

    id: str
    pool: str
    kind: str
    machines: list[Machine] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)


def settings() -> dict[str, Any]:
    """Return the settings of a standard pool, with the empty fields that ACK returns too."""
    return {
        "auto_scaling": {
            "type": "cpu",
            "is_bond_eip": False,
            "eip_internet_charge_type": "PayByBandwidth",
            "eip_bandwidth": 0,
        },
        "interconnect_config": {},
        "interconnect_mode": "basic",
        "kubernetes_config": {
            "cms_enabled": True,
            "cpu_policy": "none",
            "labels": [{"key": "tier", "value": "web"}],
            "taints": [{"key": "only", "value": "web", "effect": "NoSchedule"}],
            "runtime": "containerd",
            "runtime_version": "1.6.28",
            "user_data": "",
            "unschedulable": False,
        },
        "management": {"enable": False, "auto_repair_policy": {"auto_repair_policy_id": "r-1", "restart_node": False}},
        "max_nodes": 0,
        "node_components": [],
        "scaling_group": {
            "auto_renew_period": 0,
            "data_disks": [{"category": "cloud_essd", "size": 120, "encrypted": "false"}],
            "deploymentset_id": "",
            "image_id": "aliyun_3_x64_20G_alibase_20240819.vhd",
            "image_type": "AliyunLinux3",
            "instance_charge_type": "PostPaid",
            "instance_patterns": [],
            "instance_types": ["ecs.g7.xlarge"],
            "internet_max_bandwidth_out": 0,
            "key_pair": "operators",
            "login_password": "",
            "multi_az_policy": "BALANCE",
            "on_demand_percentage_above_base_capacity": 0,
            "period": 0,
            "ram_policy": "KubernetesWorkerRole",
            "rds_instances": [],
            "scaling_group_id": "asg-1",
            "security_group_id": "sg-1",
            "security_group_ids": ["sg-1", "sg-2"],
            "spot_price_limit": [],
            "system_disk_category": "cloud_essd",
            "system_disk_size": 120,
            "tags": [{"key": "team", "value": "shop"}, {"key": "acs:autoscaling:scalingGroupId", "value": "asg-1"}],
            "vswitch_ids": ["vsw-1", "vsw-2"],
        },
        "tee_config": {"tee_enable": False},
    }


class AckServer(ExistingInstances, CloudServer):
    """One cluster of ACK; ``token`` is that of a temporary key."""

    kind: ClassVar[str] = "ack"
    sizes: ClassVar[tuple[str, ...]] = ("ModifyClusterNodePool", "ScaleClusterNodePool")
    removals: ClassVar[tuple[str, ...]] = ("RemoveNodePoolNodes",)

    def __init__(self, nodes: Nodes, *, tls: ssl.SSLContext | None = None) -> None:
        self.account = Account()
        self.signatures = Signatures(KEY, SECRET)
        self.tasks: dict[str, Task] = {}
        self.seen: dict[str, str] = {}
        """The creation time of each machine, by its ID."""
        self.denied: set[str] = set()
        self.prepaid: set[str] = set()
        self.retained: list[str] = []
        """The machines that left the cluster and still run."""
        self.stale_size: int | None = None
        """The expected number that an autoscaled pool has kept from before, if ACK keeps it."""
        self.broken: dict[str, str] = {}
        """The ``state`` of machines that were Nodes, and keep their places: the SDK lists stopping and stopped."""
        self.one_at_a_time = False
        """Whether a task of one pool blocks all pools: ACK's refusals name the state of the pool, or of the cluster."""
        self.states = _STATES
        self.page_is_broken = False
        """Let a gateway answer in place of ACK, with a page."""
        super().__init__(tls=tls)
        self.fleet = GroupFleet(nodes, self.faults, lambda machine: f"{REGION}.{machine.id}")

    def variables(self) -> dict[str, object]:
        """Return what the inventory has of the cluster."""
        return {"kind": self.kind, "region": REGION, "cluster_id": CLUSTER}

    def environment(self, home: Path) -> dict[str, str]:
        """Return how the command line finds this server, and who it is there."""
        del home
        return {
            "SCALER_ENDPOINT_ACK": self.url,
            "SCALER_ENDPOINT_ECS": self.url,
            "SCALER_ENDPOINT_ESS": self.url,
            "ALIBABA_CLOUD_ACCESS_KEY_ID": KEY,
            "ALIBABA_CLOUD_ACCESS_KEY_SECRET": SECRET,
            "ALIBABA_CLOUD_ECS_METADATA_DISABLED": "true",
        }

    def wrong_credentials(self) -> dict[str, str]:
        """Return the secret that the cloud rejects."""
        return {"ALIBABA_CLOUD_ACCESS_KEY_SECRET": "another"}

    def add_pool(self, name: str, size: int, **more: Any) -> FakePool:
        """Add a pool with ``size`` machines that run."""
        return self.fleet.put(self._pool(name, size, settings(), **more))

    def requested_size(self, request: Request) -> int:
        """Return the absolute size that a request asked for."""
        return int(request.json["scaling_group"]["desired_size"])

    def removed(self, request: Request) -> list[str]:
        """Return the machines that a request terminates."""
        return list(json.loads(request.query["instance_ids"][0]))

    def clear_record(self) -> None:
        """Begin a new record, with nothing going wrong or going on."""
        super().clear_record()
        self.account = Account()
        for each in (self.tasks, self.denied, self.prepaid, self.retained):
            each.clear()
        self.page_is_broken, self.stale_size, self.states = False, None, _STATES
        self.broken, self.fleet.replaces_failed, self.one_at_a_time = {}, True, False

    def respond_with_filter_states(self) -> None:
        """Let responses have the states of the filter, in place of those that the SDK lists for them."""
        self.states = _FILTERS

    def action(self, request: Request) -> str:
        return self._route(request)[0]

    def fault(self, fault: str, request: Request) -> Reply:
        del request
        return self._error(*_FAULTS[fault])

    def with_retry_after(self, reply: Reply, request: Request) -> Reply:
        del request
        return reply._replace(headers={"x-acs-retry-after": str(self.faults.retry_after * 1000)})

    def respond(self, request: Request) -> Reply:
        if self.page_is_broken:
            return Reply(502, b"<html>502 Bad Gateway</html>", {"Content-Type": "text/html"})
        slow = self.faults.take("slow", [self.action(request)])
        if slow:
            time.sleep(SLOW_SECONDS)
        self.fleet.settle()
        try:
            # Nobody listens any more to an answer that was slow.
            return Reply(200, self._done(request), cut=slow)
        except RefusedError as e:
            return self._error(e.status, e.code, e.message)

    def _done(self, request: Request) -> Any:
        action, names = self._route(request)
        self.signatures.check(request, action)
        if not hasattr(self, f"_{action}"):
            raise RefusedError(404, "InvalidApi.NotFound", f"{request.method} {request.path}")
        check_request(request, action)
        if action in self.denied:
            raise RefusedError(403, "StatusForbidden", f"RAM policy Forbidden for action cs:{action}")
        body = getattr(self, f"_{action}")(request, **names)
        check_response(action, body)
        return body

    def _DescribeClusterNodePools(self, request: Request) -> Any:  # noqa: N802 - the API's own name
        named = request.query.get("NodepoolName", [""])[0]
        pools = [self._told(each) for each in self.fleet.pools.values() if named in {"", each.name}]
        return {"nodepools": [as_returned(request.action, each) for each in pools]}

    def _DescribeClusterNodePoolDetail(self, request: Request, pool: str) -> Any:  # noqa: N802 - as above
        return as_returned(request.action, self._told(self._found(pool)))

    def _DescribeClusterNodes(self, request: Request) -> Any:  # noqa: N802 - as above
        asked = {name: values[0] for name, values in request.query.items()}
        number, size = int(asked.get("pageNumber", 1)), int(asked.get("pageSize", 10))
        if not 1 <= size <= MOST_PAGE or number < 1:
            raise RefusedError(400, "InvalidParameter.PageSize", f"pageSize {size}, pageNumber {number}")
        ids = [asked["nodepool_id"]] if "nodepool_id" in asked else list(self.fleet.pools)
        pools = [self.fleet.pools[each] for each in ids if each in self.fleet.pools]
        if (state := asked.get("state", "all")) not in {"all", *_FILTERS.values()}:
            raise RefusedError(400, "InvalidParameter", f"state {state}")
        nodes = [self._node(p, each) for p in pools for each in p.machines if state in {"all", _FILTERS[each.state]}]
        shown = nodes[(number - 1) * size : number * size]
        return {"nodes": shown, "page": {"page_number": number, "page_size": size, "total_count": len(nodes)}}

    def _DescribeTaskInfo(self, request: Request, task: str) -> Any:  # noqa: N802 - as above
        del request
        if task not in self.tasks:
            raise RefusedError(404, "ErrorTaskNotFound", f"task {task} not found")
        found = self.tasks[task]
        failed = [each for each in found.machines if each.state == "failed"]
        running = any(each.state in {"starting", "leaving"} for each in found.machines if self._is_there(each))
        results = [{"data": each.id, "status": self._result(each)} for each in found.machines]
        results += [{"data": each, "status": "failed"} for each in found.refused]
        fields: dict[str, Any] = {
            "cluster_id": CLUSTER,
            "created": "2026-03-01T02:00:00+08:00",
            "current_stage": "join_nodes",
            "state": "running" if running else "fail" if failed else "success",
            "target": {"id": found.pool, "type": "nodepool"},
            "task_id": found.id,
            "task_result": results,
            "task_type": found.kind,
            "events": [],
        }
        if failed and not running and found.kind != "nodepool_attach":
            fields["error"] = {"code": "OperationDenied.NoStock", "message": NO_STOCK}
        if found.refused:
            fields["events"] = [
                {"level": "ERROR", "reason": "RemoveNodeFailed", "message": f"{each}: deletion protection is on"}
                for each in found.refused
            ]
        return fields

    def _ModifyClusterNodePool(self, request: Request, pool: str) -> Any:  # noqa: N802 - as above
        body = request.json
        found = self._free(pool)
        asked = models.ModifyClusterNodePoolRequest().from_map(body)
        size = found.target
        if asked.scaling_group is not None and asked.scaling_group.desired_size is not None:
            _must_accept_size(autoscaled=asked.auto_scaling.enable if asked.auto_scaling else found.autoscaled)
        if asked.auto_scaling is not None:
            size = self._bounded(found, body["auto_scaling"])
        if asked.scaling_group is not None:
            if asked.scaling_group.desired_size is not None:
                size = self._size(found, asked.scaling_group.desired_size)
            found.more["scaling_group"] |= {k: v for k, v in body["scaling_group"].items() if k != "desired_size"}
        return {"nodepool_id": pool, **self._sized(found, size)}

    def _ScaleClusterNodePool(self, request: Request, pool: str) -> Any:  # noqa: N802 - as above
        body = request.json
        if body.get("count", 0) < 1:
            raise RefusedError(400, "InvalidParameter", "count is 1 or more")
        found = self._free(pool)
        _must_accept_size(autoscaled=found.autoscaled)
        return {"task_id": self._sized(found, self._size(found, len(found.alive) + int(body["count"])))["task_id"]}

    def _CreateClusterNodePool(self, request: Request) -> Any:  # noqa: N802 - as above
        body = request.json
        group = body.get("scaling_group") or {}
        if not body.get("nodepool_info", {}).get("name"):
            raise RefusedError(400, "InvalidParameter", "nodepool_info.name is missing")
        if "desired_size" in group:
            _must_accept_size(autoscaled=body.get("auto_scaling", {}).get("enable"))
        if unknown := set(group.get("instance_types", ())) - set(MACHINE_TYPES):
            raise RefusedError(400, "InvalidInstanceType.ValueNotSupported", f"instance_types: {sorted(unknown)}")
        missing = {"vswitch_ids", "instance_types", "instance_charge_type"} - set(group)
        if missing or not (group.get("key_pair") or group.get("login_password")):
            raise RefusedError(400, "InvalidParameter", f"scaling_group: {sorted(missing)}, key_pair or login_password")
        if not 1 <= group.get("internet_max_bandwidth_out", 1) <= 100:
            raise RefusedError(400, "InvalidParameter", "internet_max_bandwidth_out is 1 to 100")
        if any(tag["key"].startswith(("aliyun", "acs:")) for tag in group.get("tags", [])):
            raise RefusedError(400, "InvalidParameter", "tags: a key that is reserved")
        # Both rules are in CreateClusterNodePoolRequest of https://pypi.org/project/alibabacloud-cs20151215/
        # The node pools of https://github.com/aliyun/terraform-provider-alicloud/tree/0039b1f6 leave out a 0 too.
        upgrade = body.get("management", {}).get("upgrade_config", {})
        if not 1 <= upgrade.get("max_unavailable", 1) <= 1000:
            raise RefusedError(400, "InvalidParameter", "max_unavailable is 1 to 1000")
        if {"private_pool_options", "resource_pool_options"} <= group.keys():
            raise RefusedError(400, "InvalidParameter", "resource_pool_options excludes private_pool_options")
        created = self._pool(body["nodepool_info"]["name"], 0, body)
        size = self._size(created, group.pop("desired_size", 0))
        self.fleet.pools[created.id] = created
        if body.get("auto_scaling"):
            bounded = self._bounded(created, body["auto_scaling"])
            size = bounded if created.autoscaled else size
        return {"nodepool_id": created.id, **self._sized(created, size)}

    def _DeleteClusterNodepool(self, request: Request, pool: str) -> Any:  # noqa: N802 - as above
        found = self._found(pool)
        force = self._flag(request, "force")
        if found.machines and not force:
            raise RefusedError(400, "NodepoolNotEmpty", "the node pool has nodes")
        self.retained += [each.id for each in found.machines if each.id in self.prepaid]
        self.fleet.delete(found)
        return self._begun(Task(self._id("T"), pool, "nodepool_delete", list(found.machines)))

    def _RemoveNodePoolNodes(self, request: Request, pool: str) -> Any:  # noqa: N802 - as above
        found = self._free(pool)
        try:
            names = json.loads(request.query["instance_ids"][0])
        except KeyError, ValueError:
            raise RefusedError(400, "InvalidParameter", "instance_ids is no JSON list") from None
        there = {each.id: each for each in found.machines}
        if not names or set(names) - set(there):
            raise RefusedError(400, "ErrorNodeNotFound", f"not of the pool: {sorted(set(names) - set(there))}")
        if self._flag(request, "drain_node"):
            raise RefusedError(400, "InvalidParameter", "scaler drains")
        # https://www.alibabacloud.com/help/en/auto-scaling/developer-reference/api-removeinstances
        staying = [each for each in found.alive if each.id not in names]
        if found.autoscaled and len(staying) < min(found.min, len(found.alive)):
            raise RefusedError(400, "IncorrectCapacity.MinSize", f"fewer instances than the minimum of {found.min}")
        going = [there[name] for name in names if name not in self.faults.refuse]
        found.target -= sum(each.state in {"starting", "running"} for each in going)
        concurrent = self._flag(request, "concurrency")
        for turn, machine in enumerate(going):
            self.fleet.leave(machine)
            machine.due += 0 if concurrent else turn * self.fleet.seconds
        releases = self._flag(request, "release_node")
        self.retained += [each.id for each in going if each.id in self.prepaid or not releases]
        refused = [name for name in names if name in self.faults.refuse]
        return self._begun(Task(self._id("T"), pool, "nodepool_remove_nodes", going, refused))

    def _AttachInstancesToNodePool(self, request: Request, pool: str) -> Any:  # noqa: N802 - as above
        joining, refused = self.attach(self._free(pool), request.json)
        return self._begun(Task(self._id("T"), pool, "nodepool_attach", joining, refused))

    def _bounded(self, pool: FakePool, asked: dict[str, Any]) -> int:
        """Set the autoscaler and return the size that the pool then comes to by itself, as ACK's does."""
        low, high = asked.get("min_instances", 0), asked.get("max_instances", 0)
        if not 0 <= low <= high <= MOST_INSTANCES:
            raise RefusedError(400, "InvalidParameter", f"min_instances {low}, max_instances {high}")
        # What is not said is set to its default: a request that says too little must show in a test.
        pool.more["auto_scaling"] = {"type": "cpu"} | asked
        was_on, pool.autoscaled = pool.autoscaled, bool(asked.get("enable"))
        if was_on and not pool.autoscaled and self.stale_size is not None:
            return self.stale_size
        if pool.autoscaled:
            pool.min, pool.max = low, high
        # An autoscaled pool has no expected number of nodes: only its min replaces machines that failed.
        size = len(pool.alive) if was_on else pool.target
        return min(max(size, low), high) if pool.autoscaled else pool.target

    def _sized(self, pool: FakePool, size: int) -> dict[str, Any]:
        before = {each.id for each in pool.machines if each.state != "leaving"}
        self.fleet.want(pool, size, sold_out=NO_STOCK)
        moved = [each for each in pool.machines if each.id not in before or each.state == "leaving"]
        return self._begun(Task(self._id("T"), pool.id, "cluster_scaleout", moved))

    def _begun(self, task: Task) -> dict[str, Any]:
        self.tasks[task.id] = task
        return {"task_id": task.id, "request_id": self._id()}

    def _size(self, pool: FakePool, size: int) -> int:
        if size < 0:
            raise RefusedError(400, "InvalidParameter.DesiredSize", f"desired_size {size}")
        if size - len(pool.alive) > MOST_MORE:
            raise RefusedError(400, "InvalidParameter.Count", f"at most {MOST_MORE} nodes at a time")
        return size

    def _flag(self, request: Request, name: str) -> bool:
        word = request.query.get(name, ["false"])[0]
        if word not in {"true", "false"}:
            raise RefusedError(400, "InvalidParameter", f"{name} is {word}, not true or false")
        return word == "true"

    def _found(self, pool: str) -> FakePool:
        if pool not in self.fleet.pools:
            raise RefusedError(404, "ErrorNodePoolNotFound", f"node pool {pool} not found")
        return self.fleet.pools[pool]

    def _free(self, pool: str) -> FakePool:
        found = self._found(pool)
        if found.busy or found.state == "deleting":
            word = self._state(found)
            raise RefusedError(400, "InvalidStatus.Forbidden", f"cannot operate nodepool where state is {word}")
        if self.one_at_a_time and any(each.busy for each in self.fleet.pools.values()):
            raise RefusedError(*_FAULTS["conflict"])
        return found

    def _pool(self, name: str, size: int, given: dict[str, Any], **more: Any) -> FakePool:
        pool_id = f"np{uuid4().hex}"
        return FakePool(pool_id, name, LABEL, pool_id, size, more=given, **more)

    def _told(self, pool: FakePool) -> dict[str, Any]:
        count = {word: sum(each.state == word for each in pool.machines) for word in _FILTERS}
        size = {} if pool.more.get("sized_by_hand") else {"desired_size": pool.target}
        if pool.autoscaled:
            size = {} if self.stale_size is None else {"desired_size": self.stale_size}
        stored = {name: value for name, value in pool.more.items() if name != "sized_by_hand"}
        bounds = {"enable": pool.autoscaled, "min_instances": pool.min, "max_instances": pool.max}
        return {
            **stored,
            "auto_scaling": {**pool.more.get("auto_scaling", {}), **bounds},
            "nodepool_info": {
                "type": "ess",
                "is_default": False,
                "region_id": REGION,
                "resource_group_id": "rg-1",
                "created": "2026-03-01T02:00:00+08:00",
                "updated": "2026-03-01T02:00:00+08:00",
                **pool.more.get("nodepool_info", {}),
                "name": pool.name,
                "nodepool_id": pool.id,
            },
            "scaling_group": {**pool.more["scaling_group"], **size},
            "status": {
                "state": self._state(pool),
                "total_nodes": len(pool.machines),
                "serving_nodes": count["running"],
                "healthy_nodes": count["running"],
                "initial_nodes": count["starting"],
                "removing_nodes": count["leaving"],
                "failed_nodes": count["failed"],
                "offline_nodes": 0,
                "conditions": [],
            },
        }

    def _state(self, pool: FakePool) -> str:
        if pool.state != "ready":
            return pool.state
        states = {each.state for each in pool.machines}
        return "scaling" if "starting" in states else "removing" if "leaving" in states else "active"

    def _node(self, pool: FakePool, machine: Machine) -> dict[str, Any]:
        runs = machine.state in {"running", "leaving"}
        return {
            "instance_id": machine.id,
            "node_name": machine.node if runs else "",
            "nodepool_id": pool.id,
            "instance_role": "Worker",
            "instance_status": "Running" if runs else "Pending",
            "node_status": "Ready" if runs else "Unknown",
            "state": self.broken.get(machine.id, self.states[machine.state]),
            "instance_charge_type": "PrePaid" if machine.id in self.prepaid else "PostPaid",
            "error_message": machine.reason if machine.state == "failed" else "",
            "creation_time": self.seen.setdefault(machine.id, SystemClock().now().isoformat()),
            "is_aliyun_node": True,
            "source": "ess_attach",
        }

    def _result(self, machine: Machine) -> str:
        return {"failed": "failed", "starting": "initial"}.get(machine.state, "success")

    def _is_there(self, machine: Machine) -> bool:
        return self.fleet.machine(machine.id) is not None

    def _route(self, request: Request) -> tuple[str, dict[str, str]]:
        if request.path == "/":
            return request.headers.get("x-acs-action", ""), {}
        for method, path, action in _ROUTES:
            found = re.fullmatch(path, request.path) if method == request.method else None
            if found:
                return action, found.groupdict()
        return "Unknown", {}

    def _error(self, status: int, code: str, message: str) -> Reply:
        return Reply(status, {"code": code, "message": message, "requestId": self._id(), "status": status})

    def _id(self, prefix: str = "") -> str:
        return f"{prefix}-{uuid4().hex}" if prefix else str(uuid4()).upper()


def _must_accept_size(*, autoscaled: bool | None) -> None:
    if autoscaled:
        raise RefusedError(400, "InvalidParameter", "the expected number cannot be set while auto scaling is enabled")


SERVER = AckServer
