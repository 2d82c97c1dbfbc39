"""ACK's driver against its server: the vendor's SDK and signatures over a real socket of loopback."""

from __future__ import annotations

import contextlib
import importlib
import os
import re
import socket
from datetime import timedelta
from typing import TYPE_CHECKING, Any, cast

import pytest
from alibabacloud_credentials.utils import auth_util
from alibabacloud_cs20151215 import models
from alibabacloud_tea_openapi.exceptions import AlibabaCloudException

from scaler.clients.clock import SystemClock, wait_while
from scaler.cloud import providers
from scaler.cloud.providers import DriverContext
from scaler.cloud.providers.ack.errors import kind_of
from scaler.cloud.retry import ATTEMPTS, Calls
from scaler.errors import (
    AmbiguousError,
    CapacityError,
    CloudError,
    ConflictError,
    CredentialsError,
    NotOfferedError,
    QuotaError,
    ThrottledError,
    UnreachableError,
)
from scaler.model.clouds import Ack as Settings
from scaler.model.pools import Autoscaling, Instance, Operation, PoolSpec
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import wait_for_end
from tests.servers.ack import CLUSTER, REGION, AckServer
from tests.servers.tls import server_tls, trusted

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.cloud.providers import Cloud
    from scaler.model.pools import Pool
    from tests.servers.base import FakePool, Request

pytestmark = pytest.mark.cloud

WRITES = ("ModifyClusterNodePool", "ScaleClusterNodePool", "CreateClusterNodePool", "DeleteClusterNodepool")
CLOCK = SystemClock()


class NoNodes:
    """No API server: machines become Nodes nowhere."""

    def add(self, name: str, provider_id: str, labels: dict[str, str]) -> None:
        """Do nothing."""

    def remove(self, name: str) -> None:
        """Do nothing."""


@pytest.fixture(scope="module")
def service() -> Iterator[AckServer]:
    # One for all tests: the SDK reads every certificate of the machine for each new port that it talks to.
    server = AckServer(NoNodes())
    yield server
    server.close()


@pytest.fixture
def server(service: AckServer, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> AckServer:
    service.clear_record()
    service.fleet.pools.clear()
    service.fleet.seconds = 0.02
    for name, value in service.environment(tmp_path).items():
        monkeypatch.setenv(name, value)
    for name in ("HTTP_PROXY", "http_proxy", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    return service


@pytest.fixture
def web(server: AckServer) -> FakePool:
    return server.add_pool("web", 2)


@pytest.fixture
def ack(server: AckServer) -> Cloud:
    del server
    return driver()


def driver(clock: Clock = CLOCK) -> Cloud:
    # The vendor's chain reads the environment when it is imported: as often as a process of its own begins.
    importlib.reload(auth_util)
    settings = Settings.model_validate(
        {"kind": "ack", "cluster_name": "shop", "region": REGION, "cluster_id": CLUSTER, "admin_kubeconfig": "/none"}
    )
    return providers.driver_for("ack")(
        DriverContext(
            cluster=settings,
            clock=clock,
            environment=os.environ,
            make_calls=lambda translate: Calls(clock, translate, pause=0.01),
        )
    )


def read(ack: Cloud, fake: FakePool) -> Pool:
    pool = ack.pool(fake.id)
    assert pool is not None
    return pool


def hold(server: AckServer) -> None:
    """Let what begins now go on until it is let go."""
    server.fleet.seconds = 3600


def release(server: AckServer) -> None:
    server.fleet.seconds = 0
    for pool in server.fleet.pools.values():
        for machine in pool.machines:
            machine.due = 0


def only(server: AckServer, action: str) -> Request:
    (request,) = server.requests(action)
    return request


def test_reads_size_and_label_of_a_pool(ack: Cloud, server: AckServer, web: FakePool) -> None:
    server.add_pool("batch", 0)
    pools = {pool.name: pool for pool in ack.pools()}
    assert sorted(pools) == ["batch", "web"]
    assert pools["web"] == ack.pool(web.id)
    pool = pools["web"]
    assert (pool.target, pool.actual, pool.state, pool.cloud_state) == (2, 2, "ready", "active")
    assert (pool.label, pool.value, pool.machine) == ("alibabacloud.com/nodepool-id", web.id, "ecs.g7.xlarge")
    assert (pool.autoscaled, pool.min, pool.max) == (False, None, None)


def test_a_missing_pool_is_none_and_has_no_instances(ack: Cloud, web: FakePool) -> None:
    pool = read(ack, web)
    assert ack.pool("np-none") is None
    assert ack.instances(pool.model_copy(update={"id": "np-none"})) == ()


def test_a_missing_cluster_is_an_error(server: AckServer) -> None:
    del server
    other = Settings.model_validate(
        {"kind": "ack", "cluster_name": "shop", "region": REGION, "cluster_id": "c0", "admin_kubeconfig": "/none"}
    )
    clients = DriverContext(other, CLOCK, os.environ, lambda translate: Calls(CLOCK, translate, pause=0.01))
    with pytest.raises(CloudError):
        providers.driver_for("ack")(clients).pool("np1")


def test_a_size_is_one_absolute_number_and_nothing_else(ack: Cloud, server: AckServer, web: FakePool) -> None:
    hold(server)
    operation = ack.set_size(read(ack, web), 5)
    assert (operation.change, operation.target, operation.pool) == ("set-size", 5, web.id)
    assert operation.id
    assert operation.request
    assert ack.poll(operation).state == "running"
    assert read(ack, web).state == "changing"
    release(server)
    assert wait_for_end(ack, operation).state == "done"
    assert only(server, "ModifyClusterNodePool").body == b'{"scaling_group":{"desired_size":5}}'
    pool = read(ack, web)
    assert (pool.target, pool.actual, pool.state) == (5, 5, "ready")
    assert {each.state for each in ack.instances(pool)} == {"running"}


def test_a_smaller_size_is_an_absolute_number_too(ack: Cloud, server: AckServer, web: FakePool) -> None:
    assert wait_for_end(ack, ack.set_size(read(ack, web), 0)).state == "done"
    assert only(server, "ModifyClusterNodePool").json == {"scaling_group": {"desired_size": 0}}
    assert read(ack, web).actual == 0


def test_the_request_models_of_the_sdk_would_send_empty_lists_which_the_server_refuses(
    ack: Cloud, server: AckServer, web: FakePool
) -> None:
    group = models.ModifyClusterNodePoolRequestScalingGroup(desired_size=5)
    request = models.ModifyClusterNodePoolRequest(scaling_group=group)
    inside: Any = ack
    with pytest.raises(Exception, match=r"scaling_group\.data_disks: is no list, or an empty one"):
        inside._client.modify_cluster_node_pool_with_options(CLUSTER, web.id, request, {}, inside._runtime)
    assert server.fleet.pools[web.id].target == 2


def test_writes_go_where_the_sdk_would_send_them(ack: Cloud, server: AckServer, web: FakePool) -> None:
    def sent() -> set[tuple[str, str, str]]:
        writes = [each for each in server.requests() if each.method != "GET"]
        server.clear_record()
        return {(each.method, each.path, each.headers["x-acs-action"]) for each in writes}

    pool, inside = read(ack, web), cast("Any", ack)
    names = [each.id for each in ack.instances(pool)]
    vendors = inside._client
    rest: tuple[Any, ...] = ({}, inside._runtime)
    acts: tuple[Callable[[], Any], ...] = (
        lambda: vendors.modify_cluster_node_pool_with_options(
            CLUSTER, web.id, models.ModifyClusterNodePoolRequest(), *rest
        ),
        lambda: vendors.scale_cluster_node_pool_with_options(
            CLUSTER, web.id, models.ScaleClusterNodePoolRequest(), *rest
        ),
        lambda: vendors.create_cluster_node_pool_with_options(CLUSTER, models.CreateClusterNodePoolRequest(), *rest),
        lambda: vendors.delete_cluster_nodepool_with_options(
            CLUSTER, web.id, models.DeleteClusterNodepoolRequest(), *rest
        ),
        lambda: vendors.remove_node_pool_nodes_with_options(
            CLUSTER, web.id, models.RemoveNodePoolNodesRequest(instance_ids=names, drain_node=True), *rest
        ),
    )
    for act in acts:
        with contextlib.suppress(AlibabaCloudException):
            act()
    theirs = sent()
    assert len(theirs) == 5
    web.more["sized_by_hand"] = True
    wait_for_end(ack, ack.set_size(read(ack, web), 3))
    del web.more["sized_by_hand"]
    wait_for_end(ack, ack.set_size(read(ack, web), 4))
    wait_for_end(ack, ack.create_like(read(ack, web), PoolSpec(name="web2", size=0)))
    wait_for_end(ack, ack.remove_instances(pool, ack.instances(pool)[:1]))
    wait_for_end(ack, ack.delete(pool))
    assert sent() == theirs


def test_more_than_500_nodes_at_a_time_are_refused_before_anything_is_sent(
    ack: Cloud, server: AckServer, web: FakePool
) -> None:
    pool = read(ack, web)
    with pytest.raises(QuotaError, match="500 at a time"):
        ack.set_size(pool, 503)
    assert server.requests(*WRITES) == []


def test_a_pool_without_a_desired_size_is_scaled_by_a_count(ack: Cloud, server: AckServer, web: FakePool) -> None:
    web.more["sized_by_hand"] = True
    pool = read(ack, web)
    assert (pool.target, pool.actual) == (2, 2)
    assert wait_for_end(ack, ack.set_size(pool, 5)).state == "done"
    assert only(server, "ScaleClusterNodePool").body == b'{"count":3}'
    assert read(ack, web).target == 5
    with pytest.raises(NotOfferedError, match="no expected number"):
        ack.set_size(read(ack, web), 4)


def test_scaling_by_a_count_is_not_repeated_after_a_lost_response(ack: Cloud, server: AckServer, web: FakePool) -> None:
    web.more["sized_by_hand"] = True
    pool = read(ack, web)
    server.faults.set("cut_before")
    for _ in range(2):
        with pytest.raises(AmbiguousError):
            ack.set_size(pool, 5)
    assert len(server.requests("ScaleClusterNodePool")) == 1


def test_scaling_by_a_count_is_repeated_only_when_throttled(ack: Cloud, server: AckServer, web: FakePool) -> None:
    web.more["sized_by_hand"] = True
    pool = read(ack, web)
    server.faults.set("throttle", 2)
    ack.set_size(pool, 3)
    assert len(server.requests("ScaleClusterNodePool")) == 3
    server.faults.set("broken")
    wait_while(CLOCK, lambda: read(ack, web).state != "ready", timeout=5, every=0.01)
    with pytest.raises(AmbiguousError, match="temporarily unavailable"):
        ack.set_size(read(ack, web), 4)
    assert len(server.requests("ScaleClusterNodePool")) == 4


def test_scaling_by_a_count_is_refused_if_the_pool_has_changed(ack: Cloud, server: AckServer, web: FakePool) -> None:
    web.more["sized_by_hand"] = True
    pool = read(ack, web)
    server.fleet.want(web, 4)
    with pytest.raises(ConflictError):
        ack.set_size(pool, 5)
    assert server.requests(*WRITES) == []


def test_insufficient_capacity_is_reported_by_task_machine_and_pool(
    ack: Cloud, server: AckServer, web: FakePool
) -> None:
    server.faults.sold_out = 2
    operation = ack.set_size(read(ack, web), 5)
    progress = wait_for_end(ack, operation)
    assert (progress.state, progress.cause) == ("partial", "sold-out")
    failed = {each.id for each in ack.instances(read(ack, web)) if each.state == "failed"}
    assert len(failed) == 2
    assert {error.what for error in progress.troubles} == failed
    assert {error.code for error in progress.troubles} == {"OperationDenied.NoStock"}
    pool = read(ack, web)
    assert (pool.target, pool.actual, pool.state) == (5, 3, "degraded")
    assert "2 nodes" in pool.troubles[0].message
    reasons = [each.reason for each in ack.instances(pool) if each.reason]
    assert len(reasons) == 2
    assert "sold out" in reasons[0].message


def test_a_resize_fails_if_no_machine_starts(ack: Cloud, server: AckServer, web: FakePool) -> None:
    server.faults.sold_out = 1
    progress = wait_for_end(ack, ack.set_size(read(ack, web), 3))
    assert (progress.state, progress.cause) == ("failed", "sold-out")


@pytest.mark.parametrize(
    ("fault", "kind", "code"),
    [
        ("conflict", ConflictError, "InvalidStatus.Forbidden"),
        ("quota", QuotaError, "QuotaExceeded.Node"),
        ("throttle", ThrottledError, "Throttling.User"),
        ("broken", CloudError, "ServiceUnavailable"),
    ],
)
def test_a_refusal_has_its_class_with_code_and_request(
    ack: Cloud, server: AckServer, web: FakePool, fault: str, kind: type[CloudError], code: str
) -> None:
    pool = read(ack, web)
    server.faults.set(fault, ATTEMPTS, "ModifyClusterNodePool")
    with pytest.raises(kind) as raised:
        ack.set_size(pool, 3)
    assert type(raised.value) is kind
    assert raised.value.code == code
    assert raised.value.request
    assert raised.value.request in raised.value.message
    tried = {"conflict": 1, "quota": 1}.get(fault, ATTEMPTS)
    assert len(server.requests("ModifyClusterNodePool")) == tried


def test_a_write_during_another_change_is_a_conflict(ack: Cloud, server: AckServer, web: FakePool) -> None:
    hold(server)
    pool = read(ack, web)
    ack.set_size(pool, 4)
    with pytest.raises(ConflictError, match="state is scaling"):
        ack.set_size(pool, 5)


@pytest.mark.parametrize("fault", ["throttle", "broken"])
def test_an_absolute_write_is_repeated_and_done_once(ack: Cloud, server: AckServer, web: FakePool, fault: str) -> None:
    server.faults.set(fault, 2)
    assert wait_for_end(ack, ack.set_size(read(ack, web), 3)).state == "done"
    bodies = [request.json for request in server.requests("ModifyClusterNodePool")]
    assert bodies == [{"scaling_group": {"desired_size": 3}}] * 3
    nonces = {request.headers["x-acs-signature-nonce"] for request in server.record}
    assert len(nonces) == len(server.record)


@pytest.mark.parametrize(("fault", "target"), [("cut", 4), ("cut_before", 2)])
def test_a_lost_response_is_ambiguous_and_the_request_is_not_repeated(
    ack: Cloud, server: AckServer, web: FakePool, fault: str, target: int
) -> None:
    pool = read(ack, web)
    server.faults.set(fault)
    with pytest.raises(AmbiguousError):
        ack.set_size(pool, 4)
    assert len(server.requests("ModifyClusterNodePool")) == 1
    assert read(ack, web).target == target


def test_a_read_is_repeated_after_any_error(ack: Cloud, server: AckServer, web: FakePool) -> None:
    for fault in ("throttle", "broken", "cut"):
        server.faults.set(fault, 1, "DescribeClusterNodePoolDetail")
    assert read(ack, web).target == 2
    assert len(server.requests("DescribeClusterNodePoolDetail")) == 4


def test_an_html_response_is_a_transient_error(ack: Cloud, server: AckServer) -> None:
    server.page_is_broken = True
    with pytest.raises(CloudError, match="is not JSON") as raised:
        ack.pools()
    assert raised.value.transient
    assert len(server.record) == ATTEMPTS


def test_a_timeout_is_ambiguous(server: AckServer, web: FakePool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scaler.cloud.providers.ack.READ_MS", 300)
    slow = driver()
    pool = read(slow, web)
    server.faults.set("slow", 1, "DeleteClusterNodepool")
    with pytest.raises(AmbiguousError, match="timed out"):
        slow.delete(pool)
    assert len(server.requests("DeleteClusterNodepool")) == 1


def test_a_refused_connection_is_unreachable(server: AckServer, monkeypatch: pytest.MonkeyPatch) -> None:
    del server
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        monkeypatch.setenv("SCALER_ENDPOINT_ACK", f"http://127.0.0.1:{taken.getsockname()[1]}")
        with pytest.raises(UnreachableError):
            driver().pools()


def test_a_wrong_secret_is_a_credentials_error(
    server: AckServer, web: FakePool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "another")
    with pytest.raises(CredentialsError, match="SignatureDoesNotMatch"):
        driver().pool(web.id)
    assert len(server.record) == 1


def test_no_credentials_are_an_error_that_names_the_chain(server: AckServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("ALIBABA_CLOUD_ACCESS_KEY_ID")
    monkeypatch.delenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET")
    with pytest.raises(CredentialsError) as raised:
        driver().pools()
    assert "ALIBABA_CLOUD_ACCESS_KEY_ID" in raised.value.hint
    assert server.record == []


def test_a_temporary_key_is_sent_with_its_token(monkeypatch: pytest.MonkeyPatch, server: AckServer) -> None:
    monkeypatch.setattr(server.signatures, "token", "an-example-of-a-token")
    with pytest.raises(CredentialsError):
        driver().pools()
    monkeypatch.setenv("ALIBABA_CLOUD_SECURITY_TOKEN", server.signatures.token)
    assert driver().pools() == ()


def test_trusts_the_cas_from_the_environment(
    server: AckServer, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    del server
    secure = AckServer(NoNodes(), tls=server_tls())
    try:
        monkeypatch.setenv("SCALER_ENDPOINT_ACK", secure.url)
        with pytest.raises(UnreachableError, match="CERTIFICATE_VERIFY_FAILED"):
            driver().pools()
        monkeypatch.setenv("SSL_CERT_FILE", str(trusted(tmp_path / "roots.pem")))
        assert driver().pools() == ()
    finally:
        secure.close()


def test_machines_are_read_page_by_page(ack: Cloud, server: AckServer) -> None:
    many = server.add_pool("many", 303)
    server.add_pool("other", 5)
    found = ack.instances(read(ack, many))
    assert len({each.id for each in found}) == 303
    queries = [request.query for request in server.requests("DescribeClusterNodes")]
    assert [query["pageNumber"] for query in queries] == [["1"], ["2"], ["3"], ["4"]]
    assert {(query["nodepool_id"][0], query["pageSize"][0]) for query in queries} == {(many.id, "100")}


def test_matches_a_node_by_the_end_of_its_provider_id(ack: Cloud, web: FakePool) -> None:
    machine, instance = web.machines[0], ack.instances(read(ack, web))[0]
    assert (instance.node, instance.provider_id) == (machine.node, f".{machine.id}")
    for provider_id in (f"{REGION}.{machine.id}", f"alicloud://{REGION}.{machine.id}"):
        assert instance.is_node("any", provider_id)
        assert not instance.is_node(machine.node, f"{provider_id}1")
    # A Node that nobody gave a providerID.
    assert instance.is_node(machine.node, "")


def test_terminates_machines_in_one_request_without_a_drain_and_lowers_the_size(
    ack: Cloud, server: AckServer, web: FakePool
) -> None:
    pool = read(ack, web)
    hold(server)
    going = ack.instances(pool)[:1]
    operation = ack.remove_instances(pool, going)
    assert operation.instances == (going[0].id,)
    assert {each.state for each in ack.instances(pool)} == {"leaving", "running"}
    release(server)
    assert wait_for_end(ack, operation).state == "done"
    request = only(server, "RemoveNodePoolNodes")
    assert request.query == {
        "instance_ids": [f'["{going[0].id}"]'],
        "drain_node": ["false"],
        "release_node": ["true"],
        "concurrency": ["true"],
    }
    pool = read(ack, web)
    assert (pool.target, pool.actual) == (1, 1)


def test_reports_a_refused_machine_and_terminates_the_others(ack: Cloud, server: AckServer, web: FakePool) -> None:
    pool = read(ack, web)
    stays, goes = ack.instances(pool)
    server.faults.refuse.add(stays.id)
    progress = wait_for_end(ack, ack.remove_instances(pool, [stays, goes]))
    assert progress.state == "partial"
    assert [(error.what, error.code) for error in progress.troubles] == [(stays.id, "RemoveNodeFailed")]
    assert "deletion protection" in progress.troubles[0].message
    assert [each.id for each in ack.instances(read(ack, web))] == [stays.id]


def test_a_removal_is_not_repeated_after_a_lost_response(ack: Cloud, server: AckServer, web: FakePool) -> None:
    pool = read(ack, web)
    for fault in ("cut", "broken"):
        server.faults.set(fault)
        with pytest.raises(AmbiguousError):
            ack.remove_instances(pool, ack.instances(pool)[:1])
        server.faults.clear()
    assert len(server.requests("RemoveNodePoolNodes")) == 2


def test_refuses_more_machines_than_fit_in_a_url(ack: Cloud, server: AckServer, web: FakePool) -> None:
    many = [Instance(id=f"i-{number}", state="running") for number in range(101)]
    with pytest.raises(QuotaError):
        ack.remove_instances(read(ack, web), many)
    assert server.requests("RemoveNodePoolNodes") == []


def test_setting_limits_keeps_the_other_autoscaler_settings(ack: Cloud, server: AckServer, web: FakePool) -> None:
    web.more["auto_scaling"]["type"] = "gpu"
    operation = ack.set_autoscaling(read(ack, web), Autoscaling(on=True, min=1, max=6))
    assert wait_for_end(ack, operation).state == "done"
    assert only(server, "ModifyClusterNodePool").json == {
        "auto_scaling": {
            "enable": True,
            "min_instances": 1,
            "max_instances": 6,
            "type": "gpu",
            "is_bond_eip": False,
            "eip_internet_charge_type": "PayByBandwidth",
        }
    }
    pool = read(ack, web)
    assert (pool.autoscaled, pool.min, pool.max, pool.target, pool.actual) == (True, 1, 6, 2, 2)


def test_disabling_the_autoscaler_sends_no_other_field(ack: Cloud, server: AckServer, web: FakePool) -> None:
    wait_for_end(ack, ack.set_autoscaling(read(ack, web), Autoscaling(on=True, min=1, max=6)))
    server.clear_record()
    wait_for_end(ack, ack.set_autoscaling(read(ack, web), Autoscaling(on=False, min=1, max=6)))
    assert only(server, "ModifyClusterNodePool").body == b'{"auto_scaling":{"enable":false}}'
    pool = read(ack, web)
    assert (pool.autoscaled, pool.min, pool.max) == (False, None, None)


def test_copies_a_pool(ack: Cloud, server: AckServer, web: FakePool) -> None:
    operation = ack.create_like(read(ack, web), PoolSpec(name="web2", size=3))
    assert wait_for_end(ack, operation).state == "done"
    body = only(server, "CreateClusterNodePool").json
    assert body["nodepool_info"] == {"name": "web2", "type": "ess", "resource_group_id": "rg-1"}
    assert body["scaling_group"] == {
        "data_disks": [{"category": "cloud_essd", "size": 120, "encrypted": "false"}],
        "desired_size": 3,
        "image_id": "aliyun_3_x64_20G_alibase_20240819.vhd",
        "image_type": "AliyunLinux3",
        "instance_charge_type": "PostPaid",
        "instance_types": ["ecs.g7.xlarge"],
        "key_pair": "operators",
        "multi_az_policy": "BALANCE",
        "on_demand_percentage_above_base_capacity": 0,
        "security_group_ids": ["sg-1", "sg-2"],
        "system_disk_category": "cloud_essd",
        "system_disk_size": 120,
        "tags": [{"key": "team", "value": "shop"}],
        "vswitch_ids": ["vsw-1", "vsw-2"],
    }
    assert body["kubernetes_config"]["taints"] == [{"key": "only", "value": "web", "effect": "NoSchedule"}]
    assert set(body) == {"kubernetes_config", "management", "nodepool_info", "scaling_group", "tee_config"}
    created = ack.pool(operation.pool)
    assert created is not None
    assert (created.name, created.target, created.actual) == ("web2", 3, 3)


def test_copies_a_pool_with_the_requested_limits(ack: Cloud, server: AckServer, web: FakePool) -> None:
    spec = PoolSpec(name="web2", size=1, autoscaling=Autoscaling(on=True, min=1, max=4))
    operation = ack.create_like(read(ack, web), spec)
    assert only(server, "CreateClusterNodePool").json["auto_scaling"]["max_instances"] == 4
    created = ack.pool(operation.pool)
    assert created is not None
    assert (created.autoscaled, created.min, created.max) == (True, 1, 4)


def test_a_pool_like_an_autoscaled_one_has_its_size_as_its_min(ack: Cloud, server: AckServer, web: FakePool) -> None:
    wait_for_end(ack, ack.set_autoscaling(read(ack, web), Autoscaling(on=True, min=1, max=3)))
    ack.create_like(read(ack, web), PoolSpec(name="web2", size=5))
    scaling = only(server, "CreateClusterNodePool").json["auto_scaling"]
    assert (scaling["enable"], scaling["min_instances"], scaling["max_instances"]) == (True, 5, 5)


@pytest.mark.parametrize(
    "more",
    [{"scaling_group": {"login_password": "******", "key_pair": ""}}, {"nodepool_info": {"type": "edge"}}],
    ids=["a password", "an edge pool"],
)
def test_refuses_to_copy_a_pool_with_hidden_settings(
    ack: Cloud, server: AckServer, web: FakePool, more: dict[str, dict[str, str]]
) -> None:
    for name, values in more.items():
        web.more[name] = {**web.more.get(name, {}), **values}
    with pytest.raises(NotOfferedError) as raised:
        ack.create_like(read(ack, web), PoolSpec(name="web2", size=1))
    assert "console" in raised.value.hint
    assert server.requests("CreateClusterNodePool") == []


@pytest.mark.parametrize("fault", ["cut", "broken"])
def test_a_pool_is_not_created_twice(ack: Cloud, server: AckServer, web: FakePool, fault: str) -> None:
    server.faults.set(fault)
    with pytest.raises(AmbiguousError):
        ack.create_like(read(ack, web), PoolSpec(name="web2", size=1))
    assert len(server.requests("CreateClusterNodePool")) == 1


def test_a_pool_is_deleted_with_its_machines(ack: Cloud, server: AckServer, web: FakePool) -> None:
    hold(server)
    pool = read(ack, web)
    operation = ack.delete(pool)
    assert only(server, "DeleteClusterNodepool").query == {"force": ["true"]}
    leaving = read(ack, web)
    assert leaving.state == "deleting"
    again = ack.delete(leaving)
    assert ack.poll(again).state == "running"
    release(server)
    assert wait_for_end(ack, operation).state == "done"
    assert ack.pool(web.id) is None
    assert wait_for_end(ack, again).state == "done"
    gone = ack.delete(pool)
    assert ack.poll(gone).state == "done"


def test_masters_are_not_offered(ack: Cloud) -> None:
    assert "add-masters" not in ack.offers


def test_waits_as_long_as_the_throttled_response_says(server: AckServer, web: FakePool) -> None:
    clock = FakeClock()
    server.faults.set("throttle", 2, "DescribeClusterNodePoolDetail")
    server.faults.retry_after, server.faults.clock = 45, clock.monotonic
    assert (read(driver(clock), web).target, server.faults.early) == (2, 0)


@pytest.mark.parametrize("filter_states", [True, False])
def test_a_failed_machine_is_found_whatever_the_response_calls_it(
    ack: Cloud, server: AckServer, web: FakePool, *, filter_states: bool
) -> None:
    if filter_states:
        server.respond_with_filter_states()
    pool, server.faults.sold_out = read(ack, web), 1
    wait_for_end(ack, ack.set_size(pool, 3))
    hold(server)
    server.fleet.want(web, 3)
    assert [each.state for each in ack.instances(pool)] == ["running", "running", "failed", "starting"]


def test_machines_are_removed_at_the_same_time(ack: Cloud, server: AckServer, web: FakePool) -> None:
    pool, server.fleet.seconds = read(ack, web), 60000
    operation = ack.remove_instances(pool, ack.instances(pool))
    # A day is enough for one removal, and not for two in a row.
    server.fleet.finish_all()
    assert ack.poll(operation).state == "done"


@pytest.mark.parametrize(
    ("image", "fields"), [("ContainerOS", {"image_type"}), ("m-bp1g7004ksh0oeuco", {"image_id"})], ids=["type", "ID"]
)
def test_a_copy_has_another_machine_type_and_image(
    ack: Cloud, server: AckServer, web: FakePool, image: str, fields: set[str]
) -> None:
    web.more["scaling_group"] |= {"platform": "AliyunLinux", "instance_patterns": [{"cores": 4}]}
    spec = PoolSpec(name="web2", size=1, machine="ecs.g7.2xlarge, ecs.g8i.xlarge", image=image)
    copy = ack.pool(ack.create_like(read(ack, web), spec).pool)
    assert copy is not None
    assert (copy.machine, copy.image) == (spec.machine, image)
    group = only(server, "CreateClusterNodePool").json["scaling_group"]
    assert set(group) & {"image_id", "image_type", "platform", "instance_patterns"} == fields


def test_a_pool_with_a_standard_image_has_its_type_as_the_image(ack: Cloud, web: FakePool) -> None:
    assert read(ack, web).image == "AliyunLinux3"


def test_checking_a_copy_writes_nothing(ack: Cloud, server: AckServer, web: FakePool) -> None:
    ack.check_copy(read(ack, web), PoolSpec(name="web2", size=1, machine="ecs.g7.2xlarge", image="ContainerOS"))
    assert server.requests(*WRITES) == []


def test_reports_that_ack_has_no_such_machine_type(ack: Cloud, web: FakePool) -> None:
    with pytest.raises(CloudError, match=r"ecs\.huge"):
        ack.create_like(read(ack, web), PoolSpec(name="web2", size=1, machine="ecs.huge"))


@pytest.mark.parametrize("setting", [{"version": "1.32.1"}, {"machine": "ecs.g8i.xlarge"}])
def test_a_version_and_a_type_without_a_price_limit_are_refused_before_a_copy(
    ack: Cloud, web: FakePool, setting: dict[str, Any]
) -> None:
    limits = [{"instance_type": "ecs.g7.xlarge", "price_limit": "0.4"}]
    web.more["scaling_group"] |= {"spot_strategy": "SpotWithPriceLimit", "spot_price_limit": limits}
    ack.check_copy(read(ack, web), PoolSpec(name="web2", size=1, machine="ecs.g7.xlarge"))
    with pytest.raises(NotOfferedError):
        ack.check_copy(read(ack, web), PoolSpec(name="web2", size=1, **setting))


def test_tests_the_permissions_that_read_and_lists_every_action(ack: Cloud, server: AckServer, web: FakePool) -> None:
    server.denied.add("DescribeClusterNodes")
    granted = {each.name.partition(":")[2]: each.granted for each in ack.permissions([read(ack, web)])}
    assert {name: each for name, each in granted.items() if each is not None} == {
        "DescribeClusterNodePools": True,
        "DescribeClusterNodePoolDetail": True,
        "DescribeClusterNodes": False,
        "DescribeScalingInstances": True,
    }
    assert set(granted) == {name[1:] for name in dir(server) if re.match("_[A-Z]", name)}
    assert {request.method for request in server.record} == {"GET"}
    without_pools = [each.name for each in ack.permissions([]) if each.granted]
    assert without_pools == ["cs:DescribeClusterNodePools", "ess:DescribeScalingInstances"]


@pytest.mark.parametrize(
    ("action", "method", "parts", "wrong"),
    [
        ("ModifyClusterNodePool", "PUT", {"body": {"scaling_group": {"desired": 5}}}, "scaling_group.desired:"),
        ("ModifyClusterNodePool", "PUT", {"body": {"auto_scaling": {"enable": "true"}}}, "auto_scaling.enable:"),
        ("DeleteClusterNodepool", "DELETE", {"query": {"forced": "true"}}, "forced:"),
    ],
)
def test_the_server_refuses_a_request_that_is_not_as_in_the_sdk(
    ack: Cloud, web: FakePool, action: str, method: str, parts: dict[str, Any], wrong: str
) -> None:
    inside: Any = ack
    with pytest.raises(AlibabaCloudException, match=wrong):
        inside._write(action, method, inside._path(web.id), **parts)


@pytest.mark.parametrize("wrong", [{"instance_type": ["ecs.g7.xlarge"]}, {"system_disk_size": "120"}])
def test_the_server_sends_no_response_that_is_not_as_in_the_sdk(
    ack: Cloud, web: FakePool, wrong: dict[str, Any]
) -> None:
    web.more["scaling_group"] |= wrong
    for request in (ack.pools, lambda: ack.pool(web.id)):
        with pytest.raises(CloudError, match=f"scaling_group.{next(iter(wrong))}:") as raised:
            request()
        assert raised.value.code == "WrongResponse"


def lost(change: Any, pool: str, **more: Any) -> Operation:
    """Return an operation whose response was lost; any process may poll it."""
    return Operation(change=change, pool=pool, started=CLOCK.now(), **more)


def test_polls_the_pool_after_the_response_to_a_resize_was_lost(ack: Cloud, server: AckServer, web: FakePool) -> None:
    hold(server)
    operation = lost("set-size", web.id, target=4)
    server.faults.set("cut")
    with pytest.raises(AmbiguousError):
        ack.set_size(read(ack, web), 4)
    assert ack.poll(operation).state == "running"
    release(server)
    assert wait_for_end(ack, operation).state == "done"
    progress = ack.poll(lost("set-size", web.id, target=9))
    assert (progress.state, progress.cause) == ("failed", "conflict")


def test_an_old_failure_counts_only_after_a_grace_period(ack: Cloud, server: AckServer, web: FakePool) -> None:
    server.faults.sold_out = 1
    wait_for_end(ack, ack.set_size(read(ack, web), 4))
    assert ack.poll(lost("set-size", web.id, target=4)).state == "partial"
    failed = next(each for each in web.machines if each.state == "failed")
    old = (CLOCK.now() - timedelta(hours=1)).isoformat()
    server.seen[failed.id] = old
    new = lost("set-size", web.id, target=4)
    assert ack.poll(new).state == "running"
    waited = new.model_copy(update={"started": CLOCK.now() - timedelta(minutes=5)})
    progress = ack.poll(waited)
    assert progress.state == "partial"
    assert [error.what for error in progress.troubles] == [failed.id]


def test_finds_a_new_pool_by_name_after_a_lost_response(ack: Cloud, server: AckServer, web: FakePool) -> None:
    server.faults.set("cut")
    with pytest.raises(AmbiguousError):
        ack.create_like(read(ack, web), PoolSpec(name="web2", size=1))
    assert wait_for_end(ack, lost("create", "web2", target=1)).state == "done"
    assert ack.poll(lost("create", "web3", target=1)).state == "failed"


def test_polls_the_machines_after_the_response_to_a_removal_was_lost(
    ack: Cloud, server: AckServer, web: FakePool
) -> None:
    pool = read(ack, web)
    hold(server)
    names = tuple(each.id for each in ack.instances(pool))
    server.faults.set("cut")
    with pytest.raises(AmbiguousError):
        ack.remove_instances(pool, ack.instances(pool))
    operation = lost("remove-instances", web.id, instances=names)
    assert ack.poll(operation).state == "running"
    release(server)
    assert wait_for_end(ack, operation).state == "done"
    other = server.add_pool("other", 1)
    still = lost("remove-instances", other.id, instances=(other.machines[0].id,))
    assert ack.poll(still).state == "failed"


def test_polls_the_pool_if_the_task_has_expired(ack: Cloud, server: AckServer, web: FakePool) -> None:
    hold(server)
    operation = ack.set_size(read(ack, web), 3)
    server.tasks.clear()
    assert ack.poll(operation).state == "running"
    release(server)
    assert wait_for_end(ack, operation).state == "done"
    bounds = ack.set_autoscaling(read(ack, web), Autoscaling(on=True, min=1, max=6))
    server.tasks.clear()
    assert wait_for_end(ack, bounds).state == "done"


@pytest.mark.parametrize(
    ("code", "message", "status", "kind"),
    [
        ("Throttling", "", 503, ThrottledError),
        ("Rejected.Throttling", "", 400, ThrottledError),
        ("", "", 429, ThrottledError),
        ("QuotaExceed.ElasticQuota", "", 403, QuotaError),
        ("OperationDenied.NoStock", "", 403, CapacityError),
        ("Zone.NotOnSale", "", 400, CapacityError),
        ("InvalidStatus.Forbidden", "", 400, ConflictError),
        ("ErrorClusterState", "", 400, ConflictError),
        ("Error", "cannot operate cluster where state is updating", 400, ConflictError),
        ("StatusForbidden", "", 403, CredentialsError),
        ("Forbidden.RAM", "", 403, CredentialsError),
        ("InvalidAccessKeyId.NotFound", "", 404, CredentialsError),
        ("InvalidSecurityToken.Expired", "", 400, CredentialsError),
        ("InvalidParameter", "", 400, CloudError),
        ("InternalError", "", 500, CloudError),
    ],
)
def test_maps_error_codes_to_kinds(code: str, message: str, status: int, kind: type[CloudError]) -> None:
    assert kind_of(code, message, status) is kind


@pytest.mark.parametrize("unavailable", [0, 2])
def test_a_copy_has_max_unavailable_only_if_it_is_set(
    ack: Cloud, server: AckServer, web: FakePool, unavailable: int
) -> None:
    web.more["management"]["upgrade_config"] = {"auto_upgrade": False, "max_unavailable": unavailable}
    ack.create_like(read(ack, web), PoolSpec(name="web2", size=1))
    upgrade = only(server, "CreateClusterNodePool").json["management"]["upgrade_config"]
    assert upgrade.get("max_unavailable") == (unavailable or None)


@pytest.mark.parametrize(
    ("criteria", "strategy", "copied"),
    [("Open", "None", "private_pool_options"), ("None", "PrivatePoolFirst", "resource_pool_options")],
)
def test_a_copy_has_only_the_private_pool_setting_that_is_in_use(
    ack: Cloud, server: AckServer, web: FakePool, criteria: str, strategy: str, copied: str
) -> None:
    options = {"private_pool_options": {"match_criteria": criteria}, "resource_pool_options": {"strategy": strategy}}
    web.more["scaling_group"] |= options
    ack.create_like(read(ack, web), PoolSpec(name="web2", size=1))
    group = only(server, "CreateClusterNodePool").json["scaling_group"]
    assert {name: group[name] for name in options if name in group} == {copied: options[copied]}
