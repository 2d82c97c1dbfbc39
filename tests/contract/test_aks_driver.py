from __future__ import annotations

import json
import os
import socket
import ssl
import threading
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import httpx2 as httpx
import pytest
import trustme
from azure.core.exceptions import ServiceRequestError
from requests.exceptions import SSLError as SslError

from scaler.cloud.providers import Cloud, DriverContext, driver_for
from scaler.cloud.providers.aks.api import translate
from scaler.cloud.retry import ATTEMPTS, Calls
from scaler.errors import (
    AmbiguousError,
    CapacityError,
    CloudError,
    ConflictError,
    CredentialsError,
    InputError,
    NotOfferedError,
    QuotaError,
    ScalerError,
    ThrottledError,
    UnreachableError,
)
from scaler.model.clouds import MANAGED
from scaler.model.pools import Autoscaling, PoolSpec
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import wait_for_end
from tests.servers.aks import CLUSTER, LABEL, NODE_GROUP, QUOTA, AksServer, resource_id
from tests.servers.autoscaler import free_port
from tests.servers.tls import authority

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from scaler.model.pools import Operation, Pool
    from tests.servers.base import Request

pytestmark = pytest.mark.cloud

PUT, DELETE, REMOVE = "AgentPools_CreateOrUpdate", "AgentPools_Delete", "AgentPools_DeleteMachines"
WRITES = {
    "set_size": PUT,
    "set_autoscaling": PUT,
    "create_like": PUT,
    "delete": DELETE,
    "remove_instances": REMOVE,
}


class SomeNodes:
    def __init__(self) -> None:
        self.there: dict[str, str] = {}
        self.labels: dict[str, str] = {}

    def add(self, name: str, provider_id: str, labels: dict[str, str]) -> None:
        self.there[name] = provider_id
        self.labels = labels

    def remove(self, name: str) -> None:
        self.there.pop(name, None)


NODES = SomeNodes()


@pytest.fixture(scope="module")
def listening(tmp_path_factory: pytest.TempPathFactory) -> Iterator[AksServer]:
    server = AksServer(NODES)
    server.fleet.seconds = 0.02
    with pytest.MonkeyPatch.context() as patch:
        for name, value in server.environment(tmp_path_factory.mktemp("aks")).items():
            patch.setenv(name, value)
        yield server
    server.close()


@pytest.fixture
def server(listening: AksServer) -> AksServer:
    listening.reset()
    NODES.there.clear()
    return listening


@pytest.fixture(scope="module")
def clock() -> FakeClock:
    return FakeClock()


@pytest.fixture(scope="module")
def aks(listening: AksServer, clock: FakeClock) -> Cloud:
    """Return one driver for all, as it keeps nothing but its connection and token."""
    return driver(listening, clock)


def driver(server: AksServer, clock: FakeClock, **settings: str) -> Cloud:
    cluster = MANAGED.validate_python(
        {"cluster_name": "shop", "admin_kubeconfig": "kubeconfig", **server.variables(), **settings}
    )
    return driver_for("aks")(DriverContext(cluster, clock, os.environ, lambda translate: Calls(clock, translate)))


def read_pool(cloud: Cloud, name: str = "web") -> Pool:
    pool = cloud.pool(name)
    assert pool
    return pool


def written(server: AksServer, action: str = PUT) -> Request:
    return server.requests(action)[-1]


def write(cloud: Cloud, verb: str) -> Operation:
    pool = read_pool(cloud)
    writes: dict[str, Callable[[], Operation]] = {
        "set_size": lambda: cloud.set_size(pool, 5),
        "set_autoscaling": lambda: cloud.set_autoscaling(pool, Autoscaling(on=True, min=1, max=9)),
        "create_like": lambda: cloud.create_like(pool, PoolSpec(name="web2", size=2)),
        "delete": lambda: cloud.delete(pool),
        "remove_instances": lambda: cloud.remove_instances(pool, cloud.instances(pool)[:1]),
    }
    return writes[verb]()


@contextmanager
def taking(server: AksServer, seconds: float) -> Iterator[None]:
    """Let what begins take so long."""
    usual, server.fleet.seconds = server.fleet.seconds, seconds
    yield
    server.fleet.seconds = usual


@contextmanager
def hanging_up(server: AksServer, last: bytes) -> Iterator[tuple[str, list[bytes]]]:
    """Listen as ``server`` does, and hang up when ``last`` has come, with no reset and no goodbye of TLS."""
    received: list[bytes] = []
    listener = socket.create_server(("127.0.0.1", 0))

    def serve() -> None:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            with server.tls.wrap_socket(connection, server_side=True) as secure:
                data = b""
                while last not in data:
                    data += secure.recv(65536)
                received.append(data)

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    yield f"https://127.0.0.1:{listener.getsockname()[1]}", received
    listener.shutdown(socket.SHUT_RDWR)
    listener.close()
    thread.join(5)


every_write = pytest.mark.parametrize("verb", WRITES)


# What it reads


def test_reads_size_zones_label_and_etag_of_a_pool(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    pool = read_pool(aks)
    assert (pool.id, pool.name, pool.target, pool.actual) == ("web", "web", 3, 3)
    assert (pool.state, pool.cloud_state, pool.zones, pool.per_zone) == ("ready", "Succeeded", ("1", "2", "3"), False)
    assert (pool.machine, pool.label, pool.value) == ("Standard_D4lds_v5", LABEL, "web")
    assert pool.etag
    assert (pool.min, pool.max, pool.autoscaled) == (None, None, False)


def test_bounds_are_those_of_the_autoscaler(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3, enableAutoScaling=True, minCount=2, maxCount=7)
    pool = read_pool(aks)
    assert (pool.min, pool.max, pool.autoscaled) == (2, 7, True)


def test_a_missing_pool_is_none(server: AksServer, aks: Cloud) -> None:
    server.put("web", 1)
    pool = read_pool(aks)
    server.fleet.pools.clear()
    assert aks.pool("web") is None
    assert aks.instances(pool) == ()


def test_a_missing_cluster_is_an_error(server: AksServer, clock: FakeClock) -> None:
    lost = driver(server, clock, cluster_id="lost")
    with pytest.raises(CloudError, match="ParentResourceNotFound") as e:
        lost.pool("web")
    assert e.value.request
    with pytest.raises(CloudError, match="ParentResourceNotFound"):
        lost.pools()


def test_all_pages_of_pools_are_read(server: AksServer, aks: Cloud) -> None:
    server.page = 2
    for number in range(5):
        server.put(f"p{number}", number)
    assert {pool.name: pool.actual for pool in aks.pools()} == {f"p{number}": number for number in range(5)}


def test_all_pages_of_over_300_machines_are_read(server: AksServer, aks: Cloud) -> None:
    server.put("web", 301)
    pool = read_pool(aks)
    assert pool.actual == 301
    server.clear_record()
    machines = aks.instances(pool)
    assert len({each.id for each in machines}) == 301
    assert [each.query.get("$skipToken") for each in server.requests("Machines_List")] == [
        None,
        ["1"],
        ["2"],
        ["3"],
    ]


def test_repeats_only_the_page_that_failed(server: AksServer, aks: Cloud) -> None:
    server.put("web", 250)
    pool = read_pool(aks)
    server.clear_record()
    server.faults.set("throttle", 2, "Machines_List")
    assert len(aks.instances(pool)) == 250
    assert len(server.requests("Machines_List")) == 5


def test_matches_a_node_by_its_provider_id(server: AksServer, aks: Cloud) -> None:
    server.put("web", 2)
    for machine in aks.instances(read_pool(aks)):
        theirs = NODES.there[machine.node]
        assert NODE_GROUP in machine.provider_id
        assert NODE_GROUP not in theirs
        assert machine.is_node("other-name", theirs)
        assert not machine.is_node(machine.node, theirs + "1")
        assert machine.id == machine.node
    assert NODES.labels == {LABEL: "web"}


def test_a_failed_pool_is_degraded_with_the_reason(server: AksServer, aks: Cloud) -> None:
    pool = server.put("web", 2, status={"provisioningError": {"code": "SubnetIsFull", "message": "no address"}})
    pool.state = "Failed"
    after = read_pool(aks)
    assert (after.state, after.cloud_state) == ("degraded", "Failed")
    assert [each.sentence for each in after.troubles] == ["no address (SubnetIsFull)"]


@pytest.mark.parametrize(
    ("provisioning_state", "state"),
    [
        ("Scaling", "changing"),
        ("UpgradingNodeImageVersion", "changing"),
        ("Creating", "changing"),
        ("Deleting", "deleting"),
        ("Canceled", "degraded"),
    ],
)
def test_maps_provisioning_states(server: AksServer, aks: Cloud, provisioning_state: str, state: str) -> None:
    server.put("web", 1).state = provisioning_state
    pool = read_pool(aks)
    assert (pool.state, pool.cloud_state) == (state, provisioning_state)


def test_a_stopped_pool_is_degraded(server: AksServer, aks: Cloud) -> None:
    server.put("web", 0, powerState={"code": "Stopped"})
    pool = read_pool(aks)
    assert (pool.state, pool.cloud_state) == ("degraded", "Stopped")
    assert "start it first" in pool.troubles[0].message


def test_a_pool_of_virtual_machines_has_the_size_of_its_profile(server: AksServer, aks: Cloud) -> None:
    profile = {"scale": {"manual": [{"size": "Standard_D2s_v5", "count": 2}]}}
    server.put("web", 2, type="VirtualMachines", availabilityZones=None, virtualMachinesProfile=profile)
    assert read_pool(aks).target == 2
    aks.set_size(read_pool(aks), 4)
    properties = written(server).json["properties"]
    assert properties["virtualMachinesProfile"] == {"scale": {"manual": [{"size": "Standard_D2s_v5", "count": 4}]}}
    assert "count" not in properties
    assert properties["mode"] == "User"


def test_reads_the_size_of_virtual_machines_without_their_autoscaler(server: AksServer, aks: Cloud) -> None:
    there = [{"size": "Standard_D2s_v5", "count": 2}, {"size": "Standard_D4s_v5", "count": 1}]
    pool = server.put("web", 3, type="VirtualMachines", virtualMachinesProfile={"scale": {}})
    pool.more["virtualMachineNodesStatus"] = there
    assert read_pool(aks).target == 3


def test_a_pool_of_several_machine_types_has_no_size_to_set(server: AksServer, aks: Cloud) -> None:
    groups = [{"size": "Standard_D2s_v5", "count": 1}, {"size": "Standard_D4s_v5", "count": 2}]
    server.put("web", 3, type="VirtualMachines", virtualMachinesProfile={"scale": {"manual": groups}})
    pool = read_pool(aks)
    assert pool.target == 3
    with pytest.raises(NotOfferedError, match="2 machine types"):
        aks.set_size(pool, 4)
    with pytest.raises(NotOfferedError):
        aks.set_autoscaling(pool, Autoscaling(on=True, min=1, max=2))
    assert not server.requests(PUT)


# Which API version it names


def test_uses_the_api_version_of_the_inventory(server: AksServer, clock: FakeClock) -> None:
    server.version = "2025-04-01"
    server.page = 1
    server.put("web", 3)
    lagging = driver(server, clock, api_version="2025-04-01")
    pool = read_pool(lagging)
    assert len(lagging.instances(pool)) == 3
    assert wait_for_end(lagging, lagging.set_size(pool, 4)).state == "done"
    pool = read_pool(lagging)
    assert wait_for_end(lagging, lagging.remove_instances(pool, lagging.instances(pool)[:1])).state == "done"
    assert wait_for_end(lagging, lagging.create_like(pool, PoolSpec(name="web2", size=1))).state == "done"
    assert wait_for_end(lagging, lagging.delete(read_pool(lagging, "web2"))).state == "done"


def test_a_cloud_without_the_version_is_an_error_that_names_the_setting(server: AksServer, aks: Cloud) -> None:
    server.version = "2025-04-01"
    server.put("web", 3)
    with pytest.raises(InputError, match=r"API version '2026-08-01'.*'2025-04-01'") as e:
        aks.pools()
    assert "api_version" in e.value.hint
    assert "NoRegisteredProviderFound" in e.value.message
    assert len(server.requests("AgentPools_List")) == 1


# What it writes


def test_a_size_is_the_whole_pool_written_back_with_another_count_and_its_etag(server: AksServer, aks: Cloud) -> None:
    fake = server.put("web", 3)
    pool, before = read_pool(aks), server.written(fake)
    operation = aks.set_size(pool, 5)
    request = written(server)
    assert request.headers["if-match"].strip('"') == pool.etag
    assert request.json == {"properties": {**before, "count": 5}}
    assert request.query == {"api-version": ["2026-08-01"]}
    assert (operation.change, operation.pool, operation.target) == ("set-size", "web", 5)
    assert operation.id
    assert operation.request
    assert wait_for_end(aks, operation).state == "done"
    assert (read_pool(aks).target, read_pool(aks).actual, len(NODES.there)) == (5, 5, 5)


def test_omits_read_only_fields_and_the_image_version(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3, status={"provisioningError": {"code": "old", "message": "old"}})
    aks.set_size(read_pool(aks), 2)
    names = set(written(server).json["properties"])
    read_only = {"eTag", "provisioningState", "currentOrchestratorVersion", "nodeImageVersion", "status"}
    assert not names & read_only


def test_a_smaller_size_terminates_machines(server: AksServer, aks: Cloud) -> None:
    server.put("web", 4)
    assert wait_for_end(aks, aks.set_size(read_pool(aks), 1)).state == "done"
    assert read_pool(aks).actual == 1


def test_a_pool_that_changed_since_it_was_read_is_not_written_over(server: AksServer, aks: Cloud) -> None:
    fake = server.put("web", 3)
    pool = read_pool(aks)
    fake.version += 1
    with pytest.raises(ConflictError, match="PreconditionFailed"):
        aks.set_size(pool, 5)
    assert fake.target == 3


def test_a_stale_etag_is_a_conflict_whatever_the_status(server: AksServer, aks: Cloud) -> None:
    fake = server.put("web", 3)
    pool = read_pool(aks)
    fake.version += 1
    server.stale = (409, "EtagMismatch")
    with pytest.raises(ConflictError) as e:
        aks.set_size(pool, 5)
    assert e.value.code == "EtagMismatch"


def test_bounds_and_autoscaler_are_written_and_the_size_is_not_touched(server: AksServer, aks: Cloud) -> None:
    fake = server.put("web", 3)
    pool, before = read_pool(aks), server.written(fake)
    operation = aks.set_autoscaling(pool, Autoscaling(on=True, min=2, max=8))
    wanted = {**before, "enableAutoScaling": True, "minCount": 2, "maxCount": 8}
    assert written(server).json == {"properties": wanted}
    assert written(server).headers["if-match"].strip('"') == pool.etag
    assert wait_for_end(aks, operation).state == "done"
    after = read_pool(aks)
    assert (after.min, after.max, after.autoscaled, after.target) == (2, 8, True, 3)


def test_disabling_the_autoscaler_removes_the_limits(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3, enableAutoScaling=True, minCount=2, maxCount=8)
    assert wait_for_end(aks, aks.set_autoscaling(read_pool(aks), Autoscaling(on=False, min=2, max=8))).state == "done"
    assert not {"minCount", "maxCount"} & set(written(server).json["properties"])
    assert (read_pool(aks).min, read_pool(aks).autoscaled) == (None, False)


def test_reports_that_aks_refuses_a_size_while_autoscaling(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3, enableAutoScaling=True, minCount=2, maxCount=8)
    server.size_if_autoscaled = "refused"
    with pytest.raises(CloudError, match="autoscaler is enabled") as e:
        aks.set_size(read_pool(aks), 4)
    assert (e.value.kind, e.value.code) == ("cloud", "BadRequest")


@pytest.mark.parametrize("count_lags", [False, True])
def test_writes_no_count_that_would_undo_what_the_autoscaler_did(
    server: AksServer, aks: Cloud, *, count_lags: bool
) -> None:
    fake = server.put("web", 3, enableAutoScaling=True, minCount=2, maxCount=8)
    pool, version = read_pool(aks), fake.version
    server.fleet.want(fake, 6)
    # The autoscaler resizes the scale set, and not the pool.
    fake.version = version
    if count_lags:
        fake.target = 3
        pool = read_pool(aks)
    with pytest.raises(ConflictError):
        aks.set_size(pool, 4)
    with pytest.raises(ConflictError):
        aks.set_autoscaling(pool, Autoscaling(on=True, min=2, max=4))
    assert (len(fake.alive), server.requests(PUT)) == (6, [])


def test_copies_a_pool(server: AksServer, aks: Cloud) -> None:
    fake = server.put("web", 3)
    operation = aks.create_like(read_pool(aks), PoolSpec(name="web2", size=2))
    request = written(server)
    wanted = {**server.written(fake), "count": 2}
    del wanted["powerState"]
    assert request.path.endswith("/agentPools/web2")
    assert request.json == {"properties": wanted}
    assert request.headers["if-none-match"] == "*"
    assert "if-match" not in request.headers
    assert wait_for_end(aks, operation).state == "done"
    created = read_pool(aks, "web2")
    assert (created.target, created.actual, operation.pool) == (2, 2, created.id)


def test_copies_a_pool_with_the_requested_limits(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    aks.create_like(read_pool(aks), PoolSpec(name="web2", size=2, autoscaling=Autoscaling(on=True, min=1, max=4)))
    properties = written(server).json["properties"]
    assert (properties["count"], properties["enableAutoScaling"], properties["minCount"], properties["maxCount"]) == (
        2,
        True,
        1,
        4,
    )


def test_never_overwrites_an_existing_pool(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    other = server.put("web2", 1)
    with pytest.raises(ConflictError):
        aks.create_like(read_pool(aks), PoolSpec(name="web2", size=2))
    assert other.target == 1


def test_a_windows_pool_has_a_shorter_name(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    server.put("win", 1, osType="Windows", osSKU="Windows2022")
    aks.check_copy(read_pool(aks), PoolSpec(name="sevens7", size=2))
    with pytest.raises(InputError, match="sevens7"):
        aks.check_copy(read_pool(aks, "win"), PoolSpec(name="sevens7", size=2))


def test_a_copy_of_virtual_machines_has_its_machine_type_in_its_profile(server: AksServer, aks: Cloud) -> None:
    profile = {"scale": {"manual": [{"size": "Standard_D2s_v5", "count": 2}]}}
    server.put("web", 2, type="VirtualMachines", virtualMachinesProfile=profile)
    aks.create_like(read_pool(aks), PoolSpec(name="web2", size=1, machine="Standard_D8s_v5"))
    assert (read_pool(aks).machine, read_pool(aks, "web2").machine) == ("Standard_D2s_v5", "Standard_D8s_v5")


def test_a_pool_is_deleted_with_its_machines(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    pool = read_pool(aks)
    operation = aks.delete(pool)
    assert written(server, DELETE).headers["if-match"].strip('"') == pool.etag
    assert wait_for_end(aks, operation).state == "done"
    assert aks.pool("web") is None
    assert not NODES.there


def test_machines_of_a_pool_that_is_being_deleted_leave(server: AksServer, aks: Cloud) -> None:
    server.put("web", 2).state = "Deleting"
    assert {each.state for each in aks.instances(read_pool(aks))} == {"leaving"}


def test_deleting_a_missing_or_deleting_pool_succeeds(server: AksServer, aks: Cloud) -> None:
    server.put("web", 1)
    pool = read_pool(aks)
    first = aks.delete(pool)
    going = pool.model_copy(update={"state": "deleting"})
    again = aks.delete(going)
    assert len(server.requests(DELETE)) == 1
    assert (wait_for_end(aks, first).state, wait_for_end(aks, again).state) == ("done", "done")
    gone = aks.delete(pool)
    assert gone.id == ""
    assert wait_for_end(aks, gone).state == "done"


def test_terminates_machines_in_one_request_and_lowers_the_size(server: AksServer, aks: Cloud) -> None:
    server.put("web", 4)
    pool = read_pool(aks)
    going = aks.instances(pool)[1:3]
    operation = aks.remove_instances(pool, going)
    assert written(server, REMOVE).json == {"machineNames": [each.id for each in going]}
    assert len(server.requests(REMOVE)) == 1
    assert operation.instances == tuple(each.id for each in going)
    assert wait_for_end(aks, operation).state == "done"
    left = read_pool(aks)
    assert (left.target, left.actual) == (2, 2)
    assert not {each.id for each in aks.instances(left)} & set(operation.instances)


def test_reports_each_machine_that_was_not_terminated(server: AksServer, aks: Cloud) -> None:
    server.put("web", 4)
    pool = read_pool(aks)
    machines = aks.instances(pool)
    server.faults.refuse = {machines[1].id}
    progress = wait_for_end(aks, aks.remove_instances(pool, machines[:3]))
    assert progress.state == "partial"
    assert [(each.what, each.code) for each in progress.troubles] == [(machines[1].id, "CannotDeleteMachine")]
    assert read_pool(aks).actual == 2


def test_masters_are_not_offered(aks: Cloud) -> None:
    assert aks.offers == {"autoscaler", "create", "delete", "remove-instances"}


# Operations


def test_an_operation_runs_until_aks_reports_its_end(server: AksServer, aks: Cloud) -> None:
    server.put("web", 1)
    with taking(server, 60):
        operation = aks.set_size(read_pool(aks), 2)
    assert aks.poll(operation).state == "running"
    assert read_pool(aks).state == "changing"
    with pytest.raises(ConflictError, match="in progress"):
        aks.set_size(read_pool(aks), 3)


def test_another_process_can_poll_an_operation(server: AksServer, aks: Cloud, clock: FakeClock) -> None:
    server.put("web", 1)
    operation = aks.set_size(read_pool(aks), 2)
    journal = operation.model_dump_json(exclude_defaults=True)
    again = type(operation).model_validate_json(journal)
    assert wait_for_end(driver(server, clock), again).state == "done"
    request = server.requests("Operations_Get")[-1]
    assert request.path.endswith(operation.id)
    assert request.query["api-version"] == ["2016-03-30"]


def test_the_token_is_not_sent_to_the_url_of_an_edited_operation(server: AksServer, aks: Cloud) -> None:
    server.put("web", 1)
    operation = aks.set_size(read_pool(aks), 2)
    # The same server under another origin, so that it would record the request.
    url = operation.more["url"].replace("https://", "https://other@")
    assert wait_for_end(aks, operation.model_copy(update={"more": {"url": url}})).state == "done"
    assert server.requests("Operations_Get") == []


def test_reports_a_partial_resize_with_the_reason(server: AksServer, aks: Cloud) -> None:
    server.put("web", 2)
    server.faults.sold_out = 3
    progress = wait_for_end(aks, aks.set_size(read_pool(aks), 10))
    assert (progress.state, progress.cause, progress.message) == ("partial", "sold-out", "7 of 10 machines")
    assert progress.troubles[0].code == "ReconcileVMSSAgentPoolFailed"
    assert "AllocationFailed" in progress.troubles[0].message
    pool = read_pool(aks)
    assert (pool.target, pool.actual, pool.state) == (10, 7, "degraded")
    assert wait_for_end(aks, aks.set_size(pool, 7)).state == "done"
    assert (read_pool(aks).state, read_pool(aks).troubles) == ("ready", ())


def test_a_resize_fails_if_no_machine_starts(server: AksServer, aks: Cloud) -> None:
    server.put("web", 2)
    server.faults.sold_out = 3
    server.failure = QUOTA
    progress = wait_for_end(aks, aks.set_size(read_pool(aks), 5))
    assert (progress.state, progress.cause) == ("failed", "quota")


def test_reads_the_reason_from_the_details(server: AksServer, aks: Cloud) -> None:
    server.put("web", 2)
    server.faults.sold_out = 1
    server.failure = ("CreateVMSSAgentPoolFailed", "We are unable to serve this request.")
    server.details = [{"code": "OverconstrainedZonalAllocationRequest", "message": "zone 2 is full", "target": "2"}]
    progress = wait_for_end(aks, aks.set_size(read_pool(aks), 4))
    assert (progress.state, progress.cause) == ("partial", "sold-out")
    assert progress.troubles[1].sentence == "2: zone 2 is full (OverconstrainedZonalAllocationRequest)"
    assert read_pool(aks).troubles == progress.troubles


def test_a_new_pool_fails_if_no_machine_starts(server: AksServer, aks: Cloud) -> None:
    server.put("web", 2)
    server.faults.sold_out = 2
    progress = wait_for_end(aks, aks.create_like(read_pool(aks), PoolSpec(name="web2", size=2)))
    assert (progress.state, progress.cause) == ("failed", "sold-out")


@pytest.mark.parametrize("verb", WRITES)
def test_polls_the_pool_if_the_operation_has_expired(server: AksServer, aks: Cloud, verb: str) -> None:
    server.put("web", 3)
    operation = write(aks, verb)
    wait_for_end(aks, operation)
    server.forget_operations()
    assert wait_for_end(aks, operation).state == "done"


@pytest.mark.parametrize("verb", WRITES)
def test_polls_the_pool_after_a_lost_response(server: AksServer, aks: Cloud, verb: str) -> None:
    server.put("web", 3)
    operation = write(aks, verb).model_copy(update={"id": "", "more": {}})
    assert wait_for_end(aks, operation).state == "done"


def test_an_idle_pool_that_lacks_machines_ends_a_lost_operation(server: AksServer, aks: Cloud) -> None:
    server.put("web", 2)
    server.faults.sold_out = 1
    operation = aks.set_size(read_pool(aks), 4)
    wait_for_end(aks, operation)
    progress = wait_for_end(aks, operation.model_copy(update={"id": "", "more": {}}))
    assert (progress.state, progress.cause) == ("partial", "sold-out")
    assert progress.troubles


def test_a_lost_removal_that_left_machines_has_failed_for_them(server: AksServer, aks: Cloud) -> None:
    server.put("web", 4)
    machines = aks.instances(read_pool(aks))
    server.faults.refuse = {machines[0].id}
    operation = aks.remove_instances(read_pool(aks), machines[:2])
    wait_for_end(aks, operation)
    progress = wait_for_end(aks, operation.model_copy(update={"id": "", "more": {}}))
    assert progress.state == "partial"
    assert [each.what for each in progress.troubles] == [machines[0].id]


# What goes wrong


@every_write
def test_a_throttled_write_is_repeated_after_retry_after(
    server: AksServer, aks: Cloud, clock: FakeClock, verb: str
) -> None:
    server.put("web", 3)
    server.faults.set("throttle", 2)
    server.faults.retry_after, server.faults.clock = 45, clock.monotonic
    write(aks, verb)
    assert (len(server.requests(WRITES[verb])), server.faults.early) == (3, 0)


@every_write
def test_gives_up_on_a_write_that_stays_throttled(server: AksServer, aks: Cloud, verb: str) -> None:
    server.put("web", 3)
    server.faults.set("throttle", 99)
    with pytest.raises(ThrottledError, match="TooManyRequests, request ") as e:
        write(aks, verb)
    assert e.value.request
    assert len(server.requests(WRITES[verb])) == ATTEMPTS


@every_write
def test_a_conflict_is_reported_and_not_repeated(server: AksServer, aks: Cloud, verb: str) -> None:
    server.put("web", 3)
    server.faults.set("conflict")
    with pytest.raises(ConflictError, match="in progress") as e:
        write(aks, verb)
    assert e.value.code == "OperationNotAllowed"
    assert e.value.request
    assert len(server.requests(WRITES[verb])) == 1


@pytest.mark.parametrize("verb", ["set_size", "create_like"])
def test_reports_an_exceeded_quota(server: AksServer, aks: Cloud, verb: str) -> None:
    server.put("web", 3)
    server.faults.set("quota")
    with pytest.raises(QuotaError) as e:
        write(aks, verb)
    assert e.value.code == "ErrCode_InsufficientVCPUQuota"
    assert e.value.request


def test_an_unavailable_machine_type_is_insufficient_capacity(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    server.limit = ("SkuNotAvailable", "The requested VM size is not available in location westus2.")
    server.faults.set("quota")
    with pytest.raises(CapacityError) as e:
        aks.set_size(read_pool(aks), 4)
    assert e.value.code == "SkuNotAvailable"


@pytest.mark.parametrize("verb", ["set_size", "set_autoscaling", "create_like", "delete"])
def test_an_absolute_write_is_repeated_after_a_server_error(server: AksServer, aks: Cloud, verb: str) -> None:
    server.put("web", 3)
    server.faults.set("broken")
    write(aks, verb)
    assert len(server.requests(WRITES[verb])) == 2


def test_a_removal_is_not_repeated_after_a_server_error(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    server.faults.set("broken")
    with pytest.raises(AmbiguousError, match="InternalServerError"):
        write(aks, "remove_instances")
    assert len(server.requests(REMOVE)) == 1


@pytest.mark.parametrize(
    ("verb", "fault"),
    [
        (verb, fault)
        for verb in WRITES
        for fault in ("cut", "cut_before")
        if (verb, fault) != ("remove_instances", "cut")
    ],
)
def test_a_write_with_a_lost_response_is_ambiguous_and_sent_once(
    server: AksServer, aks: Cloud, verb: str, fault: str
) -> None:
    server.put("web", 3)
    server.faults.set(fault)
    with pytest.raises(AmbiguousError):
        write(aks, verb)
    assert len(server.requests(WRITES[verb])) == 1


def test_a_changing_pool_shows_that_a_removal_with_a_lost_response_has_started(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    server.faults.set("cut")
    with taking(server, 1):
        operation = write(aks, "remove_instances")
    assert (operation.id, len(operation.instances)) == ("", 1)
    assert wait_for_end(aks, operation).state == "done"
    assert len(server.requests(REMOVE)) == 1
    assert (read_pool(aks).target, read_pool(aks).actual) == (2, 2)


def test_a_closed_connection_is_ambiguous(server: AksServer, clock: FakeClock) -> None:
    server.put("web", 3)
    cloud = driver(server, clock)
    pool = read_pool(cloud)
    with hanging_up(server, b"\r\n\r\n") as (url, received):
        cloud._client._config.base_url = url  # type: ignore[attr-defined]
        with pytest.raises(AmbiguousError):
            cloud.delete(pool)
    assert [each.split()[0] for each in received] == [b"DELETE"]


@pytest.mark.parametrize(
    ("broken", "kind"),
    [
        (SslError("EOF occurred in violation of protocol"), AmbiguousError),
        (SslError("[SSL: CERTIFICATE_VERIFY_FAILED]"), UnreachableError),
        (ConnectionRefusedError("refused"), UnreachableError),
    ],
)
def test_a_tls_error_after_the_handshake_is_ambiguous(broken: Exception, kind: type[ScalerError]) -> None:
    assert type(translate(ServiceRequestError(str(broken), error=broken))) is kind


def test_a_response_that_is_not_json_is_ambiguous() -> None:
    assert type(translate(json.JSONDecodeError("x", "", 0))) is AmbiguousError


def test_an_internal_error_is_not_translated() -> None:
    assert translate(KeyError("x")) is None


def test_a_gateways_response_is_a_server_error(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    pool = read_pool(aks)
    machines = aks.instances(pool)
    server.gateway = True
    server.faults.set("broken", 2)
    assert wait_for_end(aks, aks.set_size(pool, 4)).state == "done"
    server.faults.set("broken", ATTEMPTS)
    with pytest.raises(AmbiguousError, match="502"):
        aks.remove_instances(pool, machines[:1])


def test_a_read_is_repeated_after_any_error(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    for fault in ("cut", "broken", "throttle"):
        server.faults.set(fault, 1, "AgentPools_Get")
    assert read_pool(aks).target == 3


def test_a_failed_poll_is_repeated(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    operation = aks.set_size(read_pool(aks), 4)
    server.faults.set("broken", 2, "Operations_Get")
    assert wait_for_end(aks, operation).state == "done"


def test_the_sdk_repeats_nothing_by_itself(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    for fault in ("throttle", "broken", "cut"):
        server.clear_record()
        server.faults.set(fault, ATTEMPTS, "AgentPools_Get")
        with pytest.raises(CloudError):
            aks.pool("web")
        assert len(server.requests("AgentPools_Get")) == ATTEMPTS


def test_a_missing_permission_is_a_credentials_error(server: AksServer, aks: Cloud) -> None:
    server.put("web", 3)
    server.allowed = False
    with pytest.raises(CredentialsError, match="AuthorizationFailed, request ") as e:
        aks.pools()
    assert "DefaultAzureCredential" in e.value.hint
    assert len(server.requests("AgentPools_List")) == 1


def test_a_wrong_secret_is_a_credentials_error(
    server: AksServer, clock: FakeClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("AZURE_CLIENT_SECRET", "wrong")
    with pytest.raises(CredentialsError, match="AADSTS7000215"):
        driver(server, clock).pools()


def test_missing_credentials_are_reported_in_one_line(
    server: AksServer, clock: FakeClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("AZURE_CLIENT_SECRET")
    with pytest.raises(CredentialsError) as e:
        driver(server, clock).pools()
    assert "\n" not in e.value.message
    assert "AZURE_CLIENT_ID" in e.value.hint
    assert not server.requests("AgentPools_List")


def test_a_refused_connection_is_unreachable(server: AksServer, clock: FakeClock) -> None:
    unheard = driver(server, clock)
    unheard.pools()
    unheard._client._config.base_url = f"https://127.0.0.1:{free_port()}"  # type: ignore[attr-defined]
    with pytest.raises(UnreachableError):
        unheard.pools()


def test_a_certificate_that_is_not_trusted_is_unreachable(server: AksServer, clock: FakeClock) -> None:
    unsure, other = driver(server, clock), AksServer(NODES)
    trustme.CA().issue_cert("127.0.0.1").configure_cert(other.tls)
    unsure.pools()
    try:
        unsure._client._config.base_url = other.url  # type: ignore[attr-defined]
        with pytest.raises(UnreachableError, match="CERTIFICATE"):
            unsure.pools()
    finally:
        other.close()


def test_a_driver_of_another_kind_is_refused(server: AksServer, clock: FakeClock) -> None:
    settings: dict[str, Any] = {"cluster_name": "x", "admin_kubeconfig": "k", "region": "r", "cluster_id": CLUSTER}
    cluster = MANAGED.validate_python({**settings, "kind": "tke"})
    with pytest.raises(InputError):
        driver_for("aks")(DriverContext(cluster, clock, os.environ, lambda translate: Calls(clock, translate)))
    assert not server.record


def test_reads_all_pages_of_permissions(server: AksServer, aks: Cloud) -> None:
    server.page = 1
    assert {each.granted for each in aks.permissions(()) if "agentPools" in each.name} == {True}


# The server refuses what the real one does


@pytest.mark.parametrize(
    ("wanted", "code"),
    [
        ({"eTag": "x"}, "UnmarshalError"),
        ({"provisioningState": "Succeeded"}, "UnmarshalError"),
        ({"nodeCount": 3}, "UnmarshalError"),
        ({"count": "3"}, "UnmarshalError"),
        ({"mode": "Worker"}, "UnmarshalError"),
        ({"count": 1001}, "InvalidParameter"),
        ({"count": 0, "mode": "System"}, "InvalidParameter"),
        ({"minCount": 1, "maxCount": 2}, "InvalidParameter"),
        ({"enableAutoScaling": True}, "InvalidParameter"),
        ({"enableAutoScaling": True, "minCount": 1, "maxCount": 9, "count": 5}, "BadRequest"),
    ],
)
def test_the_server_refuses_bodies_as_aks_does(
    server: AksServer, aks: Cloud, wanted: dict[str, Any], code: str
) -> None:
    server.put("web", 3)
    client: Any = aks._client  # type: ignore[attr-defined]
    body = {"properties": {"vmSize": "Standard_D4lds_v5", "count": 3, **wanted}}
    with pytest.raises(Exception, match=code):
        client.agent_pools.begin_create_or_update("rg", CLUSTER, "web", json.dumps(body).encode(), polling=False)


def test_the_server_requires_its_api_version_and_a_token(server: AksServer, aks: Cloud) -> None:
    pool = server.put("web", 1)
    path = f"/subscriptions/{server.variables()['subscription']}/resourceGroups/rg/providers"
    url = f"{server.url}{path}/Microsoft.ContainerService/managedClusters/{CLUSTER}/agentPools/{pool.name}"
    read_pool(aks)
    token = server.requests("AgentPools_Get")[-1].headers["authorization"]
    trusting = ssl.create_default_context(cadata=authority().cert_pem.bytes().decode())
    with httpx.Client(verify=trusting, trust_env=False) as http:
        assert http.get(f"{url}?api-version=2026-08-01").status_code == 401
        assert http.get(f"{url}?api-version=2020-01-01", headers={"Authorization": token}).status_code == 400
        assert http.get(f"{url}?api-version=2026-08-01", headers={"Authorization": token}).status_code == 200
    assert resource_id(pool.machines[0]).endswith(f"/virtualMachines/{int(pool.machines[0].id[-6:], 16)}")
