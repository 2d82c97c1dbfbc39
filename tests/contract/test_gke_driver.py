"""The driver of GKE against its server: gRPC and HTTPS over real sockets, with Google's own libraries."""

from __future__ import annotations

import os
import uuid
from typing import TYPE_CHECKING, Any

import pytest
from google.api_core import exceptions as google

from scaler.cloud.providers import Cloud, DriverContext, driver_for
from scaler.cloud.providers.gke import errors
from scaler.cloud.retry import ATTEMPTS, Calls
from scaler.errors import (
    AmbiguousError,
    CapacityError,
    CloudError,
    ConflictError,
    CredentialsError,
    InputError,
    QuotaError,
    ThrottledError,
    UnreachableError,
)
from scaler.model.clouds import MANAGED
from scaler.model.pools import Autoscaling, Operation, PoolSpec
from tests.fakes.clock import BEGIN, FakeClock
from tests.fakes.cloud import wait_for_end
from tests.servers.autoscaler import free_port
from tests.servers.base import Machine
from tests.servers.gke import (
    ARM_TAINT,
    AUTOSCALING,
    CONFIG,
    CREATE,
    DELETE,
    GET,
    GPU_TAINT,
    LABEL,
    LIST,
    MACHINES,
    OPERATION,
    PARENT,
    REMOVE,
    SIZE,
    WINDOWS_TAINT,
    ZONES,
    GkeServer,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from scaler.model.pools import Pool

pytestmark = pytest.mark.cloud

both_ways = pytest.mark.parametrize("transport", ["grpc", "rest"], indirect=True, scope="module")
WEB = f"{PARENT}/nodePools/web"
COMPUTE_GET = "compute.instanceGroupManagers.get"
ON = Autoscaling(on=True, min=3, max=12)
OFF = Autoscaling(on=False, min=0, max=12)
SETTINGS = {"locationPolicy": "ANY", "autoprovisioned": True}
GPUS = {"accelerators": [{"acceleratorCount": "1", "acceleratorType": "nvidia-tesla-t4"}]}
MESSAGE = {
    "throttle": "per minute",
    "conflict": "incompatible operation",
    "quota": "Insufficient regional quota",
    "broken": "currently unavailable",
}


class SomeNodes:
    def __init__(self) -> None:
        self.there: dict[str, tuple[str, dict[str, str]]] = {}

    def add(self, name: str, provider_id: str, labels: dict[str, str]) -> None:
        self.there[name] = (provider_id, labels)

    def remove(self, name: str) -> None:
        self.there.pop(name, None)


NODES = SomeNodes()


@pytest.fixture(scope="module")
def transport(request: pytest.FixtureRequest) -> str:
    return str(getattr(request, "param", "grpc"))


@pytest.fixture(scope="module")
def listening(transport: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[GkeServer]:
    server = GkeServer(NODES, transport=transport)
    with pytest.MonkeyPatch.context() as patch:
        for name, value in server.environment(tmp_path_factory.mktemp("gke")).items():
            patch.setenv(name, value)
        yield server
    server.close()


@pytest.fixture(scope="module")
def one(listening: GkeServer) -> Cloud:
    return driver(listening)


@pytest.fixture
def server(listening: GkeServer) -> GkeServer:
    listening.fleet.pools.clear()
    listening.fleet.seconds = 0.0
    NODES.there.clear()
    listening.add_pool("web", 6, zones=ZONES)
    listening.clear_record()
    return listening


@pytest.fixture
def gke(server: GkeServer, one: Cloud) -> Cloud:
    server.clear_record()
    return one


def take_long(server: GkeServer) -> None:
    """Let nothing come to its end before it is hurried."""
    server.fleet.seconds = 600


def hurry(server: GkeServer) -> None:
    """Let everything come to its end."""
    for work in server.works.values():
        work.due = 0.0
    for machine in (machine for pool in server.fleet.pools.values() for machine in pool.machines):
        machine.due = 0.0


def driver(server: GkeServer, clock: FakeClock | None = None, **changed: Any) -> Cloud:
    variables = {"cluster_name": "prod", "admin_kubeconfig": "none", **server.variables(), **changed}
    clock = clock or FakeClock()
    clients = DriverContext(
        cluster=MANAGED.validate_python(variables),
        clock=clock,
        environment=os.environ,
        make_calls=lambda translate: Calls(clock, translate),
    )
    return driver_for("gke")(clients)


def web(gke: Cloud) -> Pool:
    pool = gke.pool("web")
    assert pool is not None
    return pool


def reason(server: GkeServer, name: str) -> str:
    """Return the code that is reported for a refusal whose reason the REST twin loses."""
    lost = {"RATE_LIMIT_EXCEEDED": "RESOURCE_EXHAUSTED", "CLUSTER_ALREADY_HAS_OPERATION": "FAILED_PRECONDITION"}
    return lost[name] if server.transport == "rest" else name


# Reading


@both_ways
def test_sizes_are_those_of_all_zones(gke: Cloud, server: GkeServer) -> None:
    server.add_pool("small", 0, zones=ZONES[:1])
    pools = {pool.name: pool for pool in gke.pools()}
    assert set(pools) == {"web", "small"}
    pool = pools["web"]
    assert (pool.id, pool.target, pool.actual, pool.zones, pool.per_zone) == ("web", 6, 6, ZONES, True)
    assert (pool.state, pool.cloud_state, pool.machine, pool.etag) == ("ready", "RUNNING", "e2-standard-4", "")
    assert (pool.label, pool.value) == (LABEL, "web")
    assert (pools["small"].target, pools["small"].per_zone) == (0, False)
    assert len(server.requests(LIST)) == 1


def test_lists_no_machines_of_an_idle_pool(gke: Cloud, server: GkeServer) -> None:
    web(gke)
    assert [len(server.requests(action)) for action in (GET, COMPUTE_GET, MACHINES)] == [1, 3, 0]


@both_ways
def test_a_missing_pool_is_none(gke: Cloud) -> None:
    pool = web(gke)
    assert gke.pool("other") is None
    assert gke.instances(pool.model_copy(update={"id": "other"})) == ()


@both_ways
def test_a_missing_cluster_is_an_error(server: GkeServer) -> None:
    with pytest.raises(CloudError, match="Not found") as raised:
        driver(server, cluster_id="other").pools()
    assert raised.value.code == "NOT_FOUND"


def test_without_an_autoscaler_a_pool_has_no_bounds(gke: Cloud) -> None:
    pool = web(gke)
    assert (pool.autoscaled, pool.min, pool.max) == (False, None, None)


@pytest.mark.parametrize(
    ("limits", "bounds"),
    [
        ({"minNodeCount": 1, "maxNodeCount": 4}, (3, 12)),
        ({"totalMinNodeCount": 2, "totalMaxNodeCount": 7}, (2, 7)),
        ({"totalMaxNodeCount": 7}, (0, 7)),
    ],
)
def test_bounds_count_the_whole_pool(
    gke: Cloud, server: GkeServer, limits: dict[str, int], bounds: tuple[int, int]
) -> None:
    server.fleet.pools["web"].more["autoscaling"] = {"enabled": True, **limits}
    pool = web(gke)
    assert (pool.autoscaled, pool.min, pool.max) == (True, *bounds)


@pytest.mark.parametrize(
    ("state", "status"),
    [("changing", "RECONCILING"), ("deleting", "STOPPING"), ("failed", "ERROR"), ("degraded", "RUNNING_WITH_ERROR")],
)
def test_maps_pool_statuses(gke: Cloud, server: GkeServer, state: str, status: str) -> None:
    pool = server.fleet.pools["web"]
    pool.state = state
    if state == "deleting":
        # One without machines is gone at once.
        pool.machines[0].state, pool.machines[0].due = "leaving", float("inf")
    assert (web(gke).state, web(gke).cloud_state) == (state, status)


def test_conditions_are_errors_of_the_pool(gke: Cloud, server: GkeServer) -> None:
    condition = {"code": "GCE_STOCKOUT", "canonicalCode": "RESOURCE_EXHAUSTED", "message": "no machines"}
    newer = {"canonicalCode": "RESOURCE_EXHAUSTED", "message": "none left"}
    server.fleet.pools["web"].more["fields"] = {"conditions": [condition, newer]}
    conditions = [(error.code, error.message) for error in web(gke).troubles]
    assert conditions == [("GCE_STOCKOUT", "no machines"), ("RESOURCE_EXHAUSTED", "none left")]


def test_a_machine_is_the_node_of_its_name(gke: Cloud, server: GkeServer) -> None:
    machines = gke.instances(web(gke))
    assert len(machines) == len(NODES.there) == 6
    for machine in machines:
        provider_id, labels = NODES.there[machine.node]
        assert machine.is_node(machine.id, provider_id)
        assert (machine.state, labels) == ("running", {LABEL: "web"})
        assert machine.provider_id == f"gce://shop-prod/{machine.zone}/{machine.id}"
    assert {machine.zone for machine in machines} == set(ZONES)
    assert server.requests(REMOVE) == []


def test_maps_machine_states(gke: Cloud, server: GkeServer) -> None:
    machines = server.fleet.pools["web"].machines
    for machine, state in zip(machines, ("starting", "leaving", "failed"), strict=False):
        machine.state, machine.due, machine.reason = state, float("inf"), "ZONE_RESOURCE_POOL_EXHAUSTED"
    instances = {each.id: each for each in gke.instances(web(gke))}
    assert [instances[machine.id].state for machine in machines[:4]] == ["starting", "leaving", "failed", "running"]
    why = instances[machines[2].id].reason
    assert why is not None
    assert (why.what, why.code) == (machines[2].id, "ZONE_RESOURCE_POOL_EXHAUSTED")
    assert "does not have enough resources" in why.message
    assert (web(gke).target, web(gke).actual) == (6, 5)


def test_every_page_is_read(gke: Cloud, server: GkeServer) -> None:
    server.compute.page = 50
    server.add_pool("big", 330, zones=ZONES)
    pool = gke.pool("big")
    assert pool is not None
    assert (pool.target, pool.actual) == (330, 330)
    assert len({machine.id for machine in gke.instances(pool)}) == 330
    assert len(server.requests(MACHINES)) == 9
    assert [request.query.get("pageToken") for request in server.requests(MACHINES)][:3] == [None, ["50"], ["100"]]


# Sizes


@both_ways
@pytest.mark.parametrize(("size", "count"), [(9, 3), (3, 1), (6, 2)])
def test_sends_only_the_size_of_one_zone(gke: Cloud, server: GkeServer, size: int, count: int) -> None:
    operation = gke.set_size(web(gke), size)
    (request,) = server.requests(SIZE)
    body = request.json
    assert body.pop("name", WEB) == WEB
    assert body == {"nodeCount": count}
    assert (operation.change, operation.pool, operation.target) == ("set-size", "web", size)
    assert operation.id.startswith("operation-")


@both_ways
def test_resizes_to_zero(gke: Cloud, server: GkeServer) -> None:
    assert wait_for_end(gke, gke.set_size(web(gke), 0)).state == "done"
    assert (web(gke).target, web(gke).actual, NODES.there) == (0, 0, {})
    assert server.requested_size(server.requests(SIZE)[0]) == 0


def test_refuses_a_size_that_the_zones_cannot_share(gke: Cloud, server: GkeServer) -> None:
    pool = web(gke)
    with pytest.raises(InputError, match="cannot be spread evenly over 3 zones") as raised:
        gke.set_size(pool, 7)
    assert raised.value.hint == "ask for 6 or 9"
    with pytest.raises(InputError):
        gke.create_like(pool, PoolSpec(name="new", size=4))
    assert server.requests(SIZE, CREATE) == []


@both_ways
def test_growing_runs_until_google_is_done(gke: Cloud, server: GkeServer) -> None:
    take_long(server)
    operation = gke.set_size(web(gke), 9)
    first = gke.poll(operation)
    assert (first.state, first.message) == ("running", "SET_NODE_POOL_SIZE is RUNNING")
    assert web(gke).state == "changing"
    hurry(server)
    assert wait_for_end(gke, operation).state == "done"
    assert (web(gke).target, web(gke).actual, web(gke).state) == (9, 9, "ready")
    assert len(NODES.there) == 9


def test_another_process_can_poll_an_operation(gke: Cloud, server: GkeServer) -> None:
    kept = gke.set_size(web(gke), 3).model_dump_json()
    assert wait_for_end(driver(server), Operation.model_validate_json(kept)).state == "done"


@pytest.mark.parametrize("tells", [True, False])
def test_missing_machines_make_a_resize_partial_whatever_the_operation_reports(
    gke: Cloud, server: GkeServer, *, tells: bool
) -> None:
    server.tells_failures, server.faults.sold_out = tells, 2
    progress = wait_for_end(gke, gke.set_size(web(gke), 12))
    assert (progress.state, progress.cause) == ("partial", "sold-out")
    assert [error.code for error in progress.troubles][-2:] == ["ZONE_RESOURCE_POOL_EXHAUSTED"] * 2
    assert (progress.troubles[0].code == "RESOURCE_EXHAUSTED") is tells
    assert (web(gke).target, web(gke).actual) == (12, 10)


def test_a_resize_fails_if_no_machine_starts(gke: Cloud, server: GkeServer) -> None:
    server.faults.sold_out = 3
    progress = wait_for_end(gke, gke.set_size(web(gke), 9))
    assert (progress.state, progress.cause) == ("failed", "sold-out")
    assert wait_for_end(gke, gke.set_size(web(gke), 6)).state == "done"
    assert (web(gke).target, web(gke).actual) == (6, 6)


@both_ways
def test_an_operation_is_done_with_an_error(gke: Cloud, server: GkeServer) -> None:
    operation = gke.set_size(web(gke), 9)
    work = server.works[operation.id]
    work.error = {"code": 8, "message": "Insufficient quota to satisfy the request: IN_USE_ADDRESSES"}
    progress = wait_for_end(gke, operation)
    assert (progress.state, progress.cause) == ("partial", "quota")
    assert [(each.what, each.code) for each in progress.troubles] == [("web", "RESOURCE_EXHAUSTED")]


# What goes wrong


WRITES: dict[str, tuple[str, Callable[[Cloud], Operation]]] = {
    "set_size": (SIZE, lambda gke: gke.set_size(web(gke), 9)),
    "set_autoscaling": (AUTOSCALING, lambda gke: gke.set_autoscaling(web(gke), ON)),
    "create_like": (CREATE, lambda gke: gke.create_like(web(gke), PoolSpec(name="new", size=3))),
    "delete": (DELETE, lambda gke: gke.delete(web(gke))),
    "remove_instances": (REMOVE, lambda gke: gke.remove_instances(web(gke), gke.instances(web(gke))[:1])),
}
KINDS: dict[str, tuple[type[CloudError], str, str]] = {
    "conflict": (ConflictError, "CLUSTER_ALREADY_HAS_OPERATION", "resourceNotReady"),
    "quota": (QuotaError, "RESOURCE_EXHAUSTED", "quotaExceeded"),
    "throttle": (ThrottledError, "RATE_LIMIT_EXCEEDED", "rateLimitExceeded"),
}


@both_ways
@pytest.mark.parametrize("write", WRITES)
@pytest.mark.parametrize("fault", KINDS)
def test_reports_a_refusal_with_googles_code_and_request(gke: Cloud, server: GkeServer, write: str, fault: str) -> None:
    action, act = WRITES[write]
    server.faults.set(fault, 99, action)
    kind, code, of_compute = KINDS[fault]
    with pytest.raises(kind) as raised:
        act(gke)
    if write == "remove_instances":
        assert (raised.value.code, raised.value.request) == (of_compute, "")
    else:
        expected = code if fault == "quota" else reason(server, code)
        assert raised.value.code == expected
        assert raised.value.request.startswith("req-")
        assert raised.value.request in raised.value.message
        assert MESSAGE[fault] in raised.value.message
    assert len(server.requests(action)) == (ATTEMPTS if fault == "throttle" else 1)


@pytest.mark.parametrize("write", WRITES)
def test_a_throttled_write_is_repeated_until_it_succeeds(gke: Cloud, server: GkeServer, write: str) -> None:
    action, act = WRITES[write]
    server.faults.set("throttle", 2, action)
    assert act(gke).change
    assert len(server.requests(action)) == 3
    assert len({request.body for request in server.requests(action)}) == 1


@both_ways
@pytest.mark.parametrize("action", [GET, COMPUTE_GET])
def test_waits_as_long_as_retry_info_or_retry_after_says(server: GkeServer, action: str) -> None:
    clock = FakeClock()
    server.faults.set("throttle", 2, action)
    server.faults.retry_after, server.faults.clock = 45, clock.monotonic
    assert (web(driver(server, clock)).target, server.faults.early) == (6, 0)


@both_ways
@pytest.mark.parametrize("write", WRITES)
def test_only_absolute_writes_are_repeated_after_a_server_error(gke: Cloud, server: GkeServer, write: str) -> None:
    action, act = WRITES[write]
    server.faults.set("broken", 1, action)
    if write == "create_like":
        with pytest.raises(AmbiguousError):
            act(gke)
        assert len(server.requests(action)) == 1
    else:
        assert act(gke).id
        assert len(server.requests(action)) == 2


@both_ways
@pytest.mark.parametrize("write", WRITES)
@pytest.mark.parametrize("fault", ["cut", "cut_before"])
def test_a_write_with_a_lost_response_is_sent_once(gke: Cloud, server: GkeServer, write: str, fault: str) -> None:
    action, act = WRITES[write]
    server.faults.set(fault, 1, action)
    with pytest.raises(AmbiguousError):
        act(gke)
    assert len(server.requests(action)) == 1


@pytest.mark.parametrize("action", [GET, LIST, COMPUTE_GET])
@pytest.mark.parametrize("fault", ["cut", "broken", "throttle"])
def test_a_read_is_repeated(gke: Cloud, server: GkeServer, action: str, fault: str) -> None:
    server.faults.set(fault, 2, action)
    pools = gke.pools() if action == LIST else (web(gke),)
    assert [pool.target for pool in pools] == [6]


def test_a_read_that_always_fails_is_not_ambiguous(
    gke: Cloud, server: GkeServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    pauses: list[float] = []
    monkeypatch.setattr(FakeClock, "sleep", lambda _, seconds: pauses.append(seconds))
    server.faults.set("cut", 99, LIST)
    with pytest.raises(CloudError) as raised:
        gke.pools()
    assert not isinstance(raised.value, AmbiguousError)
    # These pauses take no time, so an attempt may meet the connection that was just cut, and not reach the server.
    assert len(pauses) + 1 == ATTEMPTS
    assert 0 < len(server.requests(LIST)) <= ATTEMPTS


@both_ways
@pytest.mark.parametrize(
    "message",
    [
        # https://cloud.google.com/kubernetes-engine/docs/troubleshooting/concurrent-operations
        "Cluster is running incompatible operation {}.",
        "Cluster is currently being created, deleted, updated or repaired and cannot be updated.",
        "Operation {} is currently upgrading cluster prod.",
    ],
)
def test_a_second_operation_on_a_pool_is_a_conflict(gke: Cloud, server: GkeServer, message: str) -> None:
    server.busy = message
    take_long(server)
    operation = gke.set_size(web(gke), 9)
    with pytest.raises(ConflictError, match=message.format(operation.id)):
        gke.set_size(web(gke), 12)


@both_ways
def test_wrong_credentials_are_a_credentials_error(server: GkeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in server.wrong_credentials().items():
        monkeypatch.setenv(name, value)
    stranger = driver(server)
    with pytest.raises(CredentialsError, match="invalid authentication credentials") as raised:
        stranger.pools()
    assert raised.value.code == "UNAUTHENTICATED"
    assert "GOOGLE_APPLICATION_CREDENTIALS" in raised.value.hint
    assert len(server.requests(LIST)) <= 3


def test_without_credentials_googles_chain_is_named(
    server: GkeServer, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.delenv("GOOGLE_APPLICATION_CREDENTIALS")
    monkeypatch.setenv("CLOUDSDK_CONFIG", str(tmp_path / "none"))
    with pytest.raises(CredentialsError) as raised:
        driver(server).pools()
    assert raised.value.code == "DefaultCredentialsError"
    assert "gcloud auth application-default login" in raised.value.hint


@both_ways
@pytest.mark.parametrize("service", ["GKE", "COMPUTE"])
def test_a_refused_connection_is_unreachable(server: GkeServer, monkeypatch: pytest.MonkeyPatch, service: str) -> None:
    monkeypatch.setenv(f"SCALER_ENDPOINT_{service}", f"https://127.0.0.1:{free_port()}")
    with pytest.raises(UnreachableError):
        driver(server).pools()


def test_an_untrusted_certificate_is_unreachable(server: GkeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("REQUESTS_CA_BUNDLE")
    with pytest.raises(UnreachableError, match=r"(?i)certificate"):
        driver(server).pools()


def test_an_endpoint_without_tls_is_refused(server: GkeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_ENDPOINT_GKE", f"http://127.0.0.1:{free_port()}")
    with pytest.raises(InputError, match="TLS"):
        driver(server).pools()


# Autoscaling


@both_ways
def test_limits_count_the_whole_pool_and_keep_the_other_settings(gke: Cloud, server: GkeServer) -> None:
    server.fleet.pools["web"].more["autoscaling"] = {"enabled": True, "maxNodeCount": 2, "locationPolicy": "ANY"}
    assert wait_for_end(gke, gke.set_autoscaling(web(gke), ON)).state == "done"
    (request,) = server.requests(AUTOSCALING)
    body = request.json["autoscaling"]
    policy = body.pop("locationPolicy")
    assert body == {"enabled": True, "totalMinNodeCount": 3, "totalMaxNodeCount": 12}
    assert policy in {"ANY", 2}
    assert (web(gke).min, web(gke).max, web(gke).autoscaled, web(gke).target) == (3, 12, True, 6)
    assert server.requests(SIZE) == []


def test_switched_off_an_autoscaler_has_no_bounds(gke: Cloud, server: GkeServer) -> None:
    server.fleet.pools["web"].autoscaled = True
    assert wait_for_end(gke, gke.set_autoscaling(web(gke), Autoscaling(on=False, min=1, max=9))).state == "done"
    (request,) = server.requests(AUTOSCALING)
    assert set(request.json["autoscaling"]) <= {"enabled"}
    assert (web(gke).autoscaled, web(gke).max) == (False, None)


def set_limits(gke: Cloud, name: str, limits: Autoscaling) -> None:
    pool = gke.pool(name)
    assert pool is not None
    assert wait_for_end(gke, gke.set_autoscaling(pool, limits)).state == "done"


def test_another_process_restores_the_settings_of_an_autoscaler(server: GkeServer) -> None:
    gke, pool = driver(server), server.fleet.pools["web"]
    pool.more["autoscaling"] = {"enabled": True, "maxNodeCount": 4, **SETTINGS}
    before = web(gke).autoscaling_to_restore
    assert before is not None
    set_limits(gke, "web", OFF)
    assert pool.more["autoscaling"] == {}
    set_limits(driver(server), "web", before)
    assert pool.more["autoscaling"].items() >= SETTINGS.items()


# Pools


def taints_of_copy(gke: Cloud, server: GkeServer, config: dict[str, Any], machine: str = "") -> list[dict[str, str]]:
    """Give the pool web ``config``, copy it, and return the copy's taints."""
    server.fleet.pools["web"].more["fields"] = {"config": CONFIG | config}
    assert wait_for_end(gke, gke.create_like(web(gke), PoolSpec(name="new", size=3, machine=machine))).state == "done"
    return list(server.fleet.pools["new"].more["fields"]["config"]["taints"])


@both_ways
@pytest.mark.parametrize("refuses", [True, False])
@pytest.mark.parametrize(
    ("config", "own"),
    [
        (GPUS, [GPU_TAINT]),
        ({"machineType": "t2a-standard-4"}, [ARM_TAINT]),
        (GPUS | {"imageType": "WINDOWS_LTSC_CONTAINERD"}, [GPU_TAINT, WINDOWS_TAINT]),
    ],
)
def test_a_copy_has_the_taints_that_gke_adds_once(
    gke: Cloud, server: GkeServer, config: dict[str, Any], own: list[dict[str, str]], *, refuses: bool
) -> None:
    server.refuses_own_taints = refuses
    server.add_pool("system", 1)
    taints = [*CONFIG["taints"], GPU_TAINT | {"effect": "NO_EXECUTE"}, *own]
    assert taints_of_copy(gke, server, config | {"taints": taints}) == taints


def test_a_copy_keeps_a_gpu_taint_that_gke_does_not_add(gke: Cloud, server: GkeServer) -> None:
    for name in server.fleet.pools.keys() - {"web"}:
        del server.fleet.pools[name]
    assert taints_of_copy(gke, server, GPUS | {"taints": [GPU_TAINT]}) == [GPU_TAINT]


def test_a_copy_of_an_arm_pool_with_x86_machines_has_no_arm_taint(gke: Cloud, server: GkeServer) -> None:
    assert taints_of_copy(gke, server, {"machineType": "t2a-standard-4", "taints": [ARM_TAINT]}, "n2-standard-4") == []


@both_ways
def test_a_copy_has_all_writable_fields(gke: Cloud, server: GkeServer) -> None:
    server.fleet.pools["web"].more["fields"] = {
        "upgradeSettings": {"maxSurge": 2},
        "networkConfig": {"podRange": "pods-web", "podIpv4CidrBlock": "10.96.0.0/14"},
    }
    take_long(server)
    operation = gke.create_like(web(gke), PoolSpec(name="new", size=3, autoscaling=ON))
    (request,) = server.requests(CREATE)
    body = request.json["nodePool"]
    assert (body["name"], body["initialNodeCount"], body["locations"]) == ("new", 1, list(ZONES))
    assert body["config"]["resourceLabels"] == {"cost": "7"}
    assert body["config"]["machineType"] == "e2-standard-4"
    assert body["config"]["labels"] == {"team": "web"}
    assert [taint["key"] for taint in body["config"]["taints"]] == ["only"]
    assert body["upgradeSettings"]["maxSurge"] == 2
    assert body["networkConfig"] == {"podRange": "pods-web"}
    assert body["autoscaling"]["totalMaxNodeCount"] == 12
    assert {"status", "etag", "selfLink", "instanceGroupUrls", "podIpv4CidrSize"} & set(body) == set()
    assert "effectiveCgroupMode" not in body["config"]
    assert (operation.pool, operation.target) == ("new", 3)
    assert gke.poll(operation).state == "running"
    hurry(server)
    assert wait_for_end(gke, operation).state == "done"
    created = gke.pool("new")
    assert created is not None
    assert (created.target, created.actual, created.zones) == (3, 3, ZONES)


@both_ways
def test_a_name_that_is_taken_is_refused(gke: Cloud) -> None:
    with pytest.raises(CloudError, match="Already exists") as raised:
        gke.create_like(web(gke), PoolSpec(name="web", size=3))
    assert (type(raised.value), raised.value.code) == (CloudError, "ALREADY_EXISTS")


def test_a_new_pool_without_machines_has_failed(gke: Cloud, server: GkeServer) -> None:
    server.faults.sold_out = 3
    progress = wait_for_end(gke, gke.create_like(web(gke), PoolSpec(name="new", size=3)))
    assert (progress.state, progress.cause) == ("failed", "sold-out")


@both_ways
def test_deletes_a_pool_with_its_machines(gke: Cloud, server: GkeServer) -> None:
    take_long(server)
    operation = gke.delete(web(gke))
    assert (web(gke).state, gke.poll(operation).state) == ("deleting", "running")
    hurry(server)
    assert wait_for_end(gke, operation).state == "done"
    assert (gke.pool("web"), NODES.there) == (None, {})


def test_a_deleting_pool_is_not_deleted_again(gke: Cloud, server: GkeServer) -> None:
    take_long(server)
    before = web(gke)
    gke.delete(before)
    for pool in (web(gke), before):
        again = gke.delete(pool)
        assert again.id == ""
    hurry(server)
    assert wait_for_end(gke, again).state == "done"
    assert len(server.requests(DELETE)) == 2


def test_deleting_a_missing_pool_succeeds(gke: Cloud, server: GkeServer) -> None:
    pool = web(gke)
    server.fleet.pools.clear()
    assert gke.poll(gke.delete(pool)).state == "done"


# Machines


def test_terminates_machines_by_group_and_lowers_the_sizes(gke: Cloud, server: GkeServer) -> None:
    machines = gke.instances(web(gke))
    leaving = [machines[0], machines[1], machines[5]]
    take_long(server)
    operation = gke.remove_instances(web(gke), leaving)
    requests = server.requests(REMOVE)
    assert [request.json for request in requests] == [
        {
            "instances": [f"zones/{each.zone}/instances/{each.id}" for each in group],
            "skipInstancesOnValidationError": True,
        }
        for group in (leaving[:2], leaving[2:])
    ]
    tokens = [request.query["requestId"][0] for request in requests]
    assert len({uuid.UUID(token) for token in tokens}) == 2
    assert operation.request == " ".join(tokens)
    assert set(operation.instances) == {each.id for each in leaving}
    progress = gke.poll(operation)
    assert (progress.state, progress.message) == ("running", f"removal in {ZONES[0]} is RUNNING")
    server.compute.hurry()
    assert gke.poll(operation).message == "3 machines are leaving"
    hurry(server)
    assert wait_for_end(gke, operation).state == "done"
    assert (web(gke).target, web(gke).actual) == (3, 3)
    assert {each.id for each in gke.instances(web(gke))} == {each.id for each in machines} - set(operation.instances)
    assert server.requests(SIZE) == []


def test_a_removal_that_is_repeated_has_the_same_token(gke: Cloud, server: GkeServer) -> None:
    server.faults.set("broken", 1, REMOVE)
    gke.remove_instances(web(gke), gke.instances(web(gke))[:1])
    tokens = [request.query["requestId"] for request in server.requests(REMOVE)]
    assert len(tokens) == 2
    assert tokens[0] == tokens[1]


def test_reports_a_machine_that_was_not_terminated(gke: Cloud, server: GkeServer) -> None:
    machines = gke.instances(web(gke))[:2]
    server.faults.refuse.add(machines[0].id)
    progress = wait_for_end(gke, gke.remove_instances(web(gke), machines))
    assert progress.state == "partial"
    assert [(error.what, error.code) for error in progress.troubles] == [(machines[0].id, "SKIPPED")]
    progress = wait_for_end(gke, gke.remove_instances(web(gke), machines[:1]))
    assert progress.state == "failed"


def test_an_ambiguous_error_takes_precedence_over_a_refusal(gke: Cloud, server: GkeServer) -> None:
    machines = gke.instances(web(gke))
    server.faults.set("quota", 1, REMOVE)
    server.faults.set("cut_before", 1, REMOVE)
    with pytest.raises(AmbiguousError):
        gke.remove_instances(web(gke), [machines[0], machines[2]])


@pytest.mark.parametrize(("fault", "code"), [("cut_before", "ambiguous"), ("quota", "quotaExceeded")])
def test_a_refusal_by_one_group_is_an_error_of_its_machines(
    gke: Cloud, server: GkeServer, fault: str, code: str
) -> None:
    machines = gke.instances(web(gke))
    server.faults.set(fault, 1, REMOVE)
    operation = gke.remove_instances(web(gke), [machines[0], machines[2]])
    assert [(error.what, error.code) for error in operation.troubles] == [(machines[0].id, code)]
    assert operation.instances == (machines[2].id,)
    assert wait_for_end(gke, operation).state == "done"


def test_removing_a_missing_machine_succeeds(gke: Cloud, server: GkeServer) -> None:
    gone = gke.instances(web(gke))[0].model_copy(update={"id": "gke-prod-web-gone"})
    operation = gke.remove_instances(web(gke), [gone])
    assert operation.instances == (gone.id,)
    assert server.requests(REMOVE) == []
    assert gke.poll(operation).state == "done"


# Without an operation


def lost(change: str, target: int | None = None, *instances: str, pool: str = "web") -> Operation:
    return Operation.model_validate(
        {"change": change, "pool": pool, "target": target, "instances": instances, "started": BEGIN}
    )


def test_polls_the_pool_if_a_resize_has_no_operation(gke: Cloud, server: GkeServer) -> None:
    assert gke.poll(lost("set-size", 6)).state == "done"
    assert gke.poll(lost("set-size", 9)).state == "running"
    take_long(server)
    gke.set_size(web(gke), 9)
    assert gke.poll(lost("set-size", 9)).state == "running"
    hurry(server)
    assert wait_for_end(gke, lost("set-size", 9)).state == "done"
    server.fleet.seconds, server.faults.sold_out = 0.0, 1
    gke.set_size(web(gke), 12)
    assert wait_for_end(gke, lost("set-size", 12)).state == "partial"


def test_polls_the_pool_if_the_operation_has_expired(gke: Cloud, server: GkeServer) -> None:
    operation = gke.set_size(web(gke), 9)
    assert wait_for_end(gke, operation).state == "done"
    server.works.clear()
    assert gke.poll(operation).state == "done"
    assert server.requests(OPERATION)


def test_other_changes_without_an_operation(gke: Cloud, server: GkeServer) -> None:
    machine = gke.instances(web(gke))[0].id
    assert gke.poll(lost("set-autoscaling")).state == "done"
    assert gke.poll(lost("create", 3, pool="new")).state == "running"
    assert gke.poll(lost("set-size", 3, pool="new")).state == "failed"
    assert gke.poll(lost("delete", 0, pool="new")).state == "done"
    assert gke.poll(lost("delete", 0)).state == "running"
    assert gke.poll(lost("remove-instances", None, machine)).state == "running"
    assert gke.poll(lost("remove-instances", None, "gone")).state == "done"
    server.fleet.pools["web"].state = "failed"
    assert gke.poll(lost("create", 6)).state == "failed"


def test_masters_are_not_offered(gke: Cloud) -> None:
    assert gke.offers == {"autoscaler", "create", "delete", "remove-instances", "keeps-trying"}


# What no server here shows


def test_an_exhausted_zone_is_insufficient_capacity() -> None:
    error = errors.translate(google.ServiceUnavailable("ZONE_RESOURCE_POOL_EXHAUSTED: none left in the zone"))
    assert type(error) is CapacityError
    assert errors.translate(KeyError("ours")) is None
    assert type(errors.translate(google.PermissionDenied("requires a quota project"))) is CredentialsError


def test_ignores_machines_outside_the_pools_groups(server: GkeServer) -> None:
    server.fleet.pools["web"].machines.append(Machine("i-1", "i-1", "elsewhere"))
    assert "i-1" not in {each.id for each in driver(server).instances(web(driver(server)))}
