"""GKE on loopback: the cluster manager's own messages over gRPC and TLS, its REST twin, and Compute Engine's groups.

As the service: sizes count by zone, one operation at a time on a pool, an operation that is DONE with an error, a
pool that tells no size. One HTTPS port answers for REST and for Compute Engine, another one speaks gRPC.
"""

from __future__ import annotations

import re
import time
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, ClassVar

from google.cloud import container_v1 as container
from google.protobuf import json_format

from tests.servers import gke_compute as compute
from tests.servers import gke_discovery as discovery
from tests.servers.base import CloudServer, FakePool, Reply, Request
from tests.servers.gke_compute import CLUSTER, PROJECT, Compute, GroupFleet
from tests.servers.gke_wire import GrpcDoor, RefusedError, ServiceAccount
from tests.servers.tls import server_tls, trusted

if TYPE_CHECKING:
    from tests.servers.base import Machine, Nodes

REGION = "europe-west3"
ZONES = ("europe-west3-a", "europe-west3-b", "europe-west3-c")
LABEL = "cloud.google.com/gke-nodepool"
LIST, GET, CREATE, DELETE, SIZE, AUTOSCALING, OPERATION = (
    *("ListNodePools", "GetNodePool", "CreateNodePool", "DeleteNodePool", "SetNodePoolSize"),
    *("SetNodePoolAutoscaling", "GetOperation"),
)
REMOVE, MACHINES = f"compute.{compute.DELETE}", f"compute.{compute.LIST}"
GET_CLUSTER, PERMISSIONS = "GetCluster", "cloudresourcemanager.projects.testIamPermissions"
VERSION = "1.34.1-gke.1200000"
MESSAGES: dict[str, tuple[Any, Any]] = {
    GET_CLUSTER: (container.GetClusterRequest, container.Cluster),
    LIST: (container.ListNodePoolsRequest, container.ListNodePoolsResponse),
    GET: (container.GetNodePoolRequest, container.NodePool),
    CREATE: (container.CreateNodePoolRequest, container.Operation),
    DELETE: (container.DeleteNodePoolRequest, container.Operation),
    SIZE: (container.SetNodePoolSizeRequest, container.Operation),
    AUTOSCALING: (container.SetNodePoolAutoscalingRequest, container.Operation),
    OPERATION: (container.GetOperationRequest, container.Operation),
}
WRITES = {CREATE, DELETE, SIZE, AUTOSCALING, REMOVE}
TYPES = {
    CREATE: "CREATE_NODE_POOL",
    DELETE: "DELETE_NODE_POOL",
    SIZE: "SET_NODE_POOL_SIZE",
    AUTOSCALING: "UPDATE_CLUSTER",
}
PLACE = f"projects/{PROJECT}/locations/{REGION}"
PARENT = f"{PLACE}/clusters/{CLUSTER}"
_CLUSTER = r"/v1/(?P<{}>projects/[^/]+/locations/[^/]+/clusters/[^/]+"
_POOLS, _POOL = _CLUSTER.format("parent") + ")/nodePools", _CLUSTER.format("name") + r"/nodePools/[^/:]+)"
# The discovery document of container v1, as far as it is used.
_ROUTES = (
    ("POST", re.compile(f"/v1/projects/{PROJECT}:testIamPermissions"), PERMISSIONS),
    ("GET", re.compile(_CLUSTER.format("name") + ")"), GET_CLUSTER),
    ("GET", re.compile(_POOLS), LIST),
    ("POST", re.compile(_POOLS), CREATE),
    ("GET", re.compile(_POOL), GET),
    ("DELETE", re.compile(_POOL), DELETE),
    ("POST", re.compile(_POOL + ":setSize"), SIZE),
    ("POST", re.compile(_POOL + ":setAutoscaling"), AUTOSCALING),
    ("GET", re.compile(r"/v1/(?P<name>projects/[^/]+/locations/[^/]+/operations/[^/]+)"), OPERATION),
)
_NAME = re.compile(r"[a-z]([-a-z0-9]{0,38}[a-z0-9])?")
_STATES = {"changing": "RECONCILING", "deleting": "STOPPING", "failed": "ERROR", "degraded": "RUNNING_WITH_ERROR"}
_READ_ONLY = {
    *("selfLink", "status", "statusMessage", "conditions", "instanceGroupUrls", "podIpv4CidrSize", "etag"),
    *("effectiveCgroupMode", "updateInfo"),
}
_MOST_IN_A_ZONE = 1000
# What a pool has that nobody has set anything of, and what only the service itself sets.
CONFIG: dict[str, Any] = {
    "machineType": "e2-standard-4",
    "diskSizeGb": 100,
    "imageType": "COS_CONTAINERD",
    "oauthScopes": ["https://www.googleapis.com/auth/cloud-platform"],
    "labels": {"team": "web"},
    "taints": [{"key": "only", "value": "web", "effect": "NO_SCHEDULE"}],
    "resourceLabels": {"cost": "7", "goog-gke-node-pool-provisioning-model": "on-demand"},
    "effectiveCgroupMode": "EFFECTIVE_CGROUP_MODE_V2",
}
EMPTY: dict[str, Any] = {}
GPU_TAINT = {"key": "nvidia.com/gpu", "value": "present", "effect": "NO_SCHEDULE"}
ARM_TAINT = {"key": "kubernetes.io/arch", "value": "arm64", "effect": "NO_SCHEDULE"}
WINDOWS_TAINT = {"key": "node.kubernetes.io/os", "value": "windows", "effect": "NO_SCHEDULE"}


class Nowhere:
    """No Kubernetes: machines are no Nodes."""

    def add(self, name: str, provider_id: str, labels: dict[str, str]) -> None:
        del name, provider_id, labels

    def remove(self, name: str) -> None:
        del name


@dataclass
class Work:
    """One operation; ``error`` is known when it is over."""

    name: str
    action: str
    pool: str
    due: float
    gives_up: float = 0
    over: bool = False
    error: dict[str, Any] | None = None

    @property
    def message(self) -> dict[str, Any]:
        kind, status = TYPES[self.action], "DONE" if self.over else "RUNNING"
        fields: dict[str, Any] = {"name": self.name, "operationType": kind, "status": status, "location": REGION}
        return fields | ({"error": self.error} if self.error else {})


class GkeServer(CloudServer):
    """One cluster of three zones; ``tells_failures`` is whether an operation says that machines could not be had."""

    kind: ClassVar[str] = "gke"
    sizes: ClassVar[tuple[str, ...]] = (SIZE,)
    removals: ClassVar[tuple[str, ...]] = (REMOVE,)

    def __init__(self, nodes: Nodes | None = None, *, seconds: float = 0.1, transport: str = "grpc") -> None:
        # They may have to be fetched, which fails once a test has replaced the trusted CAs.
        for service in ("compute", "cloudresourcemanager"):
            discovery.document(service)
        super().__init__(tls=server_tls())
        self.account = ServiceAccount()
        self.fleet = GroupFleet(nodes or Nowhere(), self.faults, self._provider_id, seconds=seconds)
        self.compute = Compute(self.fleet)
        self._choose_readings()
        self.works: dict[str, Work] = {}
        self.transport = transport
        self._files = TemporaryDirectory()
        self._scratch = Path(self._files.name)
        self._grpc = GrpcDoor(MESSAGES, self.respond_with_faults)

    def _choose_readings(self) -> None:
        self.tells_failures = True
        # https://github.com/akka/akka-core/issues/32992 has this time for a creation; that of a resize is unknown.
        self.stockout_seconds = 35 * 60
        """How long an operation waits for machines that fail; not at all if they start within a second."""
        # "Generally" one for each pool: https://cloud.google.com/kubernetes-engine/docs/troubleshooting/concurrent-operations
        self.one_at_a_time = False
        """Whether an operation on one pool blocks all pools."""
        # https://github.com/hashicorp/terraform-provider-google/issues/3650 has the refusal. For the status, see
        # https://github.com/terraform-google-modules/terraform-google-kubernetes-engine/pull/99
        self.is_upgrading = False
        """Whether GKE is changing the control plane, which blocks all pools."""
        self.busy = "Cluster is running incompatible operation {}."
        # Refused for GPUs: https://github.com/hashicorp/terraform-provider-google/issues/7928
        # Sent for Windows: https://github.com/GoogleCloudPlatform/cloud-foundation-fabric/pull/375
        self.refuses_own_taints = True
        """Whether a new pool is refused if it has a taint that GKE adds to it."""

    def variables(self) -> dict[str, object]:
        """Return what the inventory has of the cluster."""
        return {"kind": "gke", "region": REGION, "cluster_id": CLUSTER, "project": PROJECT, "transport": self.transport}

    def environment(self, home: Path) -> dict[str, str]:
        """Return how the command line finds this server, and who it is there; writes two files."""
        roots = trusted(home / "roots.pem")
        port = self._grpc.wire.port if self.transport == "grpc" else self.port
        return {
            "GOOGLE_APPLICATION_CREDENTIALS": str(self.account.write(home / "account.json")),
            "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": str(roots),
            "REQUESTS_CA_BUNDLE": str(roots),
            "NO_GCE_CHECK": "true",
            "SCALER_ENDPOINT_GKE": f"https://127.0.0.1:{port}",
            "SCALER_ENDPOINT_COMPUTE": self.url,
            "SCALER_ENDPOINT_CLOUDRESOURCEMANAGER": self.url,
        }

    def wrong_credentials(self) -> dict[str, str]:
        """Return the credentials that the cloud rejects."""
        return {"GOOGLE_APPLICATION_CREDENTIALS": str(ServiceAccount().write(self._scratch / "stranger.json"))}

    def add_pool(self, name: str, size: int, **more: Any) -> FakePool:
        """Add a pool with ``size`` machines, in one zone where ``zones`` says nothing else."""
        more.setdefault("zones", ZONES[:1])
        return self.fleet.put(FakePool(name, name, LABEL, name, size, **more))

    def requested_size(self, request: Request) -> int:
        """Return the size of the whole pool that a request asked for; on the wire is that of a zone."""
        body = self._asked(request)
        zones = self.fleet.pools[body["name"].rsplit("/", 1)[-1]].zones
        return int(body.get("nodeCount", 0)) * len(zones)

    def removed(self, request: Request) -> list[str]:
        """Return the machines that a request terminates."""
        return [url.rsplit("/", 1)[-1] for url in request.json["instances"]]

    def clear_record(self) -> None:
        """Begin a new record, with nothing going wrong or going on."""
        super().clear_record()
        self.works.clear()
        self._choose_readings()
        self.compute.page = compute.MOST_ON_A_PAGE

    def close(self) -> None:
        self._grpc.close()
        self._files.cleanup()
        super().close()

    def action(self, request: Request) -> str:
        found = compute.action(request)
        if found:
            return f"compute.{found}"
        routes = (name for method, path, name in _ROUTES if method == request.method and path.fullmatch(request.path))
        return next(routes, "unknown")

    def writes(self, request: Request) -> bool:
        return request.action in WRITES

    def respond(self, request: Request) -> Reply:
        try:
            audience = request.action.partition(".")[0] if "." in request.action else "container"
            self.account.check(request.headers.get("authorization", ""), f"https://{audience}.googleapis.com/")
            if audience != "container" and (why := discovery.wrong_request(request)):
                return self._refused(request, RefusedError("INVALID_ARGUMENT", why, "invalid"))
            self._settle()
            if request.action == PERMISSIONS:
                granted = [each for each in request.json["permissions"] if each not in self.faults.denied]
                return Reply(body={"permissions": granted} if granted else {})
            if audience == "compute":
                return Reply(body=self.compute.respond(request))
            return Reply(body=self._container(request))
        except RefusedError as e:
            return self._refused(request, e)

    def wrong_in(self, reply: Reply, request: Request) -> str:
        if request.action not in MESSAGES:
            return discovery.wrong_response(request.action, reply.body)
        gives = MESSAGES[request.action][1]
        try:
            json_format.ParseDict(reply.body, gives.pb(gives()))
        except json_format.ParseError as e:
            return str(e)
        return ""

    def fault(self, fault: str, request: Request) -> Reply:
        metric = (
            "Quota exceeded for quota metric 'Cluster write requests' and limit 'Cluster write requests per minute'"
        )
        lacking = (
            "Insufficient regional quota to satisfy request: resource \"CPUS\": request requires '8' and is short '4'"
        )
        running = f"Cluster is running incompatible operation operation-{time.monotonic_ns()}."
        refusals = {
            "throttle": RefusedError("RESOURCE_EXHAUSTED", metric, "RATE_LIMIT_EXCEEDED"),
            "conflict": RefusedError("FAILED_PRECONDITION", running, "CLUSTER_ALREADY_HAS_OPERATION"),
            "quota": RefusedError("RESOURCE_EXHAUSTED", lacking),
            "broken": RefusedError("UNAVAILABLE", "The service is currently unavailable."),
        }
        if request.action.startswith("compute."):
            refusals |= {
                "throttle": RefusedError("PERMISSION_DENIED", "Rate Limit Exceeded", "rateLimitExceeded"),
                "conflict": RefusedError("FAILED_PRECONDITION", "The resource is not ready", "resourceNotReady"),
                "quota": RefusedError("PERMISSION_DENIED", "Quota 'CPUS' exceeded. Limit: 24.0", "quotaExceeded"),
                "broken": RefusedError("UNAVAILABLE", "Backend Error", "backendError"),
            }
        return self._refused(request, refusals[fault])

    def with_retry_after(self, reply: Reply, request: Request) -> Reply:
        if request.action.startswith("compute."):
            return super().with_retry_after(reply, request)
        info = {"@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": f"{self.faults.retry_after}s"}
        reply.body["error"]["details"].append(info)
        return reply

    def _refused(self, request: Request, refusal: RefusedError) -> Reply:
        answer = refusal.reply
        if request.path.startswith("/google."):
            return answer
        error = dict(answer.body["error"])
        if request.action.startswith("compute."):
            # Compute Engine's old form: reasons in `errors`, no `details`.
            error.pop("details")
            error["errors"] = [{"message": refusal.message, "domain": "global", "reason": refusal.reason}]
        else:
            # The REST twin loses the reason.
            error["details"] = [each for each in error["details"] if "reason" not in each]
        return answer._replace(body={"error": error})

    def _container(self, request: Request) -> dict[str, Any]:
        body = self._asked(request)
        where = body.get("parent") or body.get("name", "")
        if not where.startswith(f"{PARENT}/nodePools/" if "/nodePools/" in where else (PARENT, f"{PLACE}/operations/")):
            raise RefusedError("NOT_FOUND", f"Not found: {where}.")
        if request.action == GET_CLUSTER:
            status = "RECONCILING" if self.is_upgrading else "RUNNING"
            return {"name": CLUSTER, "currentMasterVersion": VERSION, "status": status}
        if request.action == LIST:
            return {"nodePools": [self._told(each) for each in self.fleet.pools.values()]}
        if request.action == OPERATION:
            work = self.works.get(where.rsplit("/", 1)[-1])
            if work is None:
                raise RefusedError("NOT_FOUND", f"Not found: {where}.")
            return work.message
        pool = self.fleet.pools.get(where.rsplit("/", 1)[-1])
        if request.action != CREATE and pool is None:
            raise RefusedError("NOT_FOUND", f"Not found: {where}.")
        if request.action == GET and pool:
            return self._told(pool)
        self._must_be_free(pool)
        return self._write(request.action, body, pool).message

    def _must_be_free(self, pool: FakePool | None) -> None:
        if self.is_upgrading:
            raise RefusedError(
                "FAILED_PRECONDITION", f"Operation operation-1 is currently upgrading cluster {CLUSTER}."
            )
        for work in self.works.values():
            if not work.over and (self.one_at_a_time or (pool and pool.id == work.pool)):
                raise RefusedError("FAILED_PRECONDITION", self.busy.format(work.name), "CLUSTER_ALREADY_HAS_OPERATION")

    def _asked(self, request: Request) -> dict[str, Any]:
        """Return what is asked for; a field that the message does not have is refused."""
        if request.path.startswith("/google."):
            return dict(request.json)
        match = next(
            (m for verb, path, _ in _ROUTES if verb == request.method and (m := path.fullmatch(request.path))), None
        )
        if match is None:
            raise RefusedError("NOT_FOUND", f"Not found: {request.path}")
        takes = MESSAGES[request.action][0]
        try:
            message = json_format.ParseDict(request.json | match.groupdict(), takes.pb(takes()))
        except json_format.ParseError as e:
            raise RefusedError("INVALID_ARGUMENT", f"Invalid JSON payload received: {e}") from e
        return dict(json_format.MessageToDict(message))

    def _write(self, action: str, body: dict[str, Any], pool: FakePool | None) -> Work:
        if pool is None:
            pool = self._create(body["nodePool"])
        elif action == SIZE:
            count = body.get("nodeCount", 0)
            if not 0 <= count <= _MOST_IN_A_ZONE:
                raise RefusedError("INVALID_ARGUMENT", f"Node count {count} is not between 0 and {_MOST_IN_A_ZONE}.")
            self.fleet.want_in_each_zone(pool, count)
        elif action == AUTOSCALING:
            self._autoscale(pool, body.get("autoscaling", EMPTY))
        else:
            self.fleet.want_in_each_zone(pool, 0)
        work = Work(f"operation-{time.monotonic_ns()}", action, pool.id, self.fleet.now() + self.fleet.seconds)
        if action in {SIZE, CREATE} and self.fleet.seconds >= 1:
            work.gives_up = self.fleet.now() + self.stockout_seconds
        self.works[work.name] = work
        return work

    def _create(self, wanted: dict[str, Any]) -> FakePool:
        name, count = wanted.get("name", ""), wanted.get("initialNodeCount", 0)
        read_only = sorted(_READ_ONLY & set(wanted)) or sorted(
            {"effectiveCgroupMode"} & set(wanted.get("config", EMPTY))
        )
        if not _NAME.fullmatch(name) or read_only:
            raise RefusedError("INVALID_ARGUMENT", f"node_pool.name {name!r}, or read-only: {read_only}")
        machine = wanted.get("config", CONFIG).get("machineType", "")
        if not re.fullmatch(r"[a-z]\d[a-z]?-[a-z]+(-\d+)*", machine):
            raise RefusedError("INVALID_ARGUMENT", f"Invalid machine type {machine}.")
        if name in self.fleet.pools:
            raise RefusedError("ALREADY_EXISTS", f"Already exists: {PARENT}/nodePools/{name}.")
        wanted = wanted | {"config": self._with_own_taints(wanted.get("config", CONFIG))}
        zones = tuple(wanted.get("locations", ZONES))
        pool = FakePool(name, name, LABEL, name, 0, zones=zones, more={"fields": wanted})
        self._autoscale(pool, wanted.get("autoscaling", EMPTY))
        self.fleet.put(pool, 0)
        self.fleet.want_in_each_zone(pool, count)
        return pool

    def _with_own_taints(self, config: dict[str, Any]) -> dict[str, Any]:
        """Return a new pool's ``config`` with the taints that GKE adds.

        GPUs: https://github.com/terraform-google-modules/terraform-google-kubernetes-engine/issues/703
        Arm: https://github.com/GoogleCloudPlatform/magic-modules/pull/7016
        Windows: https://github.com/GoogleCloudPlatform/cloud-foundation-fabric/issues/374
        """
        others = [self._told(pool)["config"] for pool in self.fleet.pools.values()]
        taints = list(config.get("taints", ()))
        for taint, applies in (
            (GPU_TAINT, "accelerators" in config and any("accelerators" not in each for each in others)),
            (ARM_TAINT, config["machineType"].startswith(("t2a-", "c4a-"))),
            (WINDOWS_TAINT, config.get("imageType", "").startswith("WINDOWS")),
        ):
            if applies and taint not in taints:
                taints.append(taint)
            elif applies and self.refuses_own_taints:
                text = f"Found more than one taint with key {taint['key']} and effect NO_SCHEDULE."
                raise RefusedError("INVALID_ARGUMENT", text)
        return config | {"taints": taints}

    def _autoscale(self, pool: FakePool, wanted: dict[str, Any]) -> None:
        """Replace all autoscaling settings; gcloud sends the unchanged ones too, and clears all when it disables them.

        https://github.com/google-cloud-sdk-unofficial/google-cloud-sdk/blob/01f043c2/lib/googlecloudsdk/api_lib/container/api_adapter.py
        """
        total = {"totalMinNodeCount", "totalMaxNodeCount"} & set(wanted)
        if total and {"minNodeCount", "maxNodeCount"} & set(wanted):
            raise RefusedError("INVALID_ARGUMENT", "total_*_node_count and *_node_count are mutually exclusive.")
        most = wanted.get("totalMaxNodeCount", wanted.get("maxNodeCount", 0))
        least = wanted.get("totalMinNodeCount", wanted.get("minNodeCount", 0))
        if wanted.get("enabled") and not (0 <= least <= most and most):
            raise RefusedError("INVALID_ARGUMENT", f"Autoscaling limits {least} and {most} are invalid.")
        pool.autoscaled, pool.min, pool.max = bool(wanted.get("enabled")), least, most
        pool.more["autoscaling"] = wanted

    def _told(self, pool: FakePool) -> dict[str, Any]:
        own = {
            "totalMinNodeCount": pool.min,
            "totalMaxNodeCount": pool.max,
            "locationPolicy": "BALANCED",
            "enabled": True,
        }
        autoscaling = pool.more.get("autoscaling", own if pool.autoscaled else EMPTY)
        return {
            "initialNodeCount": 1,
            "config": CONFIG,
            "version": "1.33.5-gke.1080000",
            "maxPodsConstraint": {"maxPodsPerNode": "110"},
            "management": {"autoUpgrade": True, "autoRepair": True},
            **pool.more.get("fields", EMPTY),
            "name": pool.name,
            "locations": list(pool.zones),
            "autoscaling": autoscaling,
            "status": self._status(pool),
            "etag": f"e{pool.version}",
            "podIpv4CidrSize": 24,
            "selfLink": f"https://container.googleapis.com/v1/{PARENT}/nodePools/{pool.name}",
            "instanceGroupUrls": [compute.group_url(pool, zone) for zone in pool.zones],
        }

    def _status(self, pool: FakePool) -> str:
        for work in self.works.values():
            if work.pool == pool.id and not work.over:
                return {CREATE: "PROVISIONING", DELETE: "STOPPING"}.get(work.action, "RECONCILING")
        return _STATES.get(pool.state, "RUNNING")

    def _settle(self) -> None:
        """Let everything that is due happen, and end what is over."""
        self.fleet.settle()
        now = self.fleet.now()
        for work in self.works.values():
            pool = self.fleet.pools.get(work.pool)
            if work.over or now < work.due or (pool and pool.busy):
                continue
            machines = pool.machines if pool and work.action in {SIZE, CREATE} else []
            failed = [each for each in machines if each.state == "failed"]
            if failed and now < work.gives_up:
                continue
            work.over = True
            if work.action == DELETE:
                self.fleet.pools.pop(work.pool, None)
            elif failed and self.tells_failures:
                work.error = {
                    "code": 8,
                    "message": f"{len(failed)} instances: {failed[0].reason}: not enough resources",
                }

    @staticmethod
    def _provider_id(machine: Machine) -> str:
        return f"gce://{PROJECT}/{machine.zone}/{machine.node}"


SERVER = GkeServer
