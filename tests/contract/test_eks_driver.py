"""The driver of EKS over boto3, against moto's server and what is laid over it, on a real socket."""

from __future__ import annotations

import json
import os
import socket
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl

import httpx2 as httpx
import pytest

from scaler.clients.clock import SystemClock
from scaler.cloud.providers import DriverContext, driver_for
from scaler.cloud.retry import ATTEMPTS, Calls
from scaler.errors import (
    AmbiguousError,
    CloudError,
    ConflictError,
    CredentialsError,
    InputError,
    NotOfferedError,
    QuotaError,
    ThrottledError,
    UnreachableError,
)
from scaler.model.clouds import Eks
from scaler.model.pools import Autoscaling, Operation, PoolSpec
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import wait_for_end
from tests.servers.eks import LABEL, VERSION, EksServer

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.clock import Clock
    from scaler.cloud.providers import Cloud
    from scaler.model.pools import Pool
    from tests.servers.base import Request

pytestmark = pytest.mark.cloud

UPDATE, TERMINATE = "UpdateNodegroupConfig", "TerminateInstanceInAutoScalingGroup"
HOURS = 3600
CLUSTER = Eks(
    kind="eks",
    cluster_name="prod",
    region="eu-central-1",
    cluster_id="prod",
    admin_kubeconfig=Path("/nowhere"),
    poll_seconds=0.02,
)


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EksServer]:
    server = EksServer()
    with pytest.MonkeyPatch.context() as environment:
        environment.delenv("AWS_PROFILE", raising=False)
        for name, value in server.environment(tmp_path_factory.mktemp("home")).items():
            environment.setenv(name, value)
        yield server
    server.close()


@pytest.fixture(scope="module")
def driver(started: EksServer) -> Cloud:  # noqa: ARG001 - its environment
    """Make one for all tests: a client of boto3 takes most of a second to make."""
    return make()


@pytest.fixture
def aws(started: EksServer) -> EksServer:
    """Reset to a cloud that takes no time."""
    started.reset()
    started.fleet.seconds = 0
    return started


@pytest.fixture
def eks(aws: EksServer, driver: Cloud) -> Cloud:  # noqa: ARG001 - it resets the server
    return driver


def make(cluster: Eks = CLUSTER, clock: Clock | None = None) -> Cloud:
    clock = clock or SystemClock()
    return driver_for("eks")(
        DriverContext(cluster, clock, os.environ, lambda translate: Calls(clock, translate, pause=0.001))
    )


def read_pool(eks: Cloud, name: str = "web") -> Pool:
    pool = eks.pool(name)
    assert pool is not None
    return pool


def form(request: Request) -> dict[str, str]:
    return dict(parse_qsl(request.body.decode()))


def hours_ago(hours: int) -> str:
    return (datetime.now(UTC) - timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")


# Reading


def test_a_pool_has_the_numbers_of_the_nodegroup_and_of_the_group_below(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 3, min=1, max=9)
    aws.add_pool("db", 0)
    db, web = eks.pools()
    assert (web.id, web.target, web.actual, web.min, web.max, web.state) == ("web", 3, 3, 1, 9, "ready")
    assert (web.label, web.value, web.machine, web.cloud_state) == (LABEL, "web", "t3.medium", "ACTIVE")
    assert web.zones == ("eu-central-1a", "eu-central-1b", "eu-central-1c")
    assert (db.id, db.target, db.actual) == ("db", 0, 0)
    assert eks.pool("web") == web


def test_the_tags_that_eks_sets_itself_are_no_autoscaler(aws: EksServer, eks: Cloud) -> None:
    pool = aws.add_pool("web", 1)
    assert "k8s.io/cluster-autoscaler/enabled" in {tag["Key"] for tag in aws.moto.group(pool).tags}
    assert not read_pool(eks).autoscaled
    assert "autoscaler" not in eks.offers


def test_a_missing_nodegroup_is_none(eks: Cloud) -> None:
    assert eks.pool("web") is None


def test_a_missing_cluster_is_an_error(aws: EksServer) -> None:
    aws.add_pool("web", 1)
    elsewhere = make(CLUSTER.model_copy(update={"cluster_id": "other"}))
    with pytest.raises(CloudError, match="No cluster found") as raised:
        elsewhere.pool("web")
    assert raised.value.code == "ResourceNotFoundException"
    with pytest.raises(CloudError, match="No cluster found"):
        elsewhere.pools()


def test_an_instance_has_the_provider_id_that_its_node_has(aws: EksServer, eks: Cloud) -> None:
    fleet = aws.add_pool("web", 2)
    instances = eks.instances(read_pool(eks))
    assert {instance.provider_id for instance in instances} == {f"aws:///{m.zone}/{m.id}" for m in fleet.machines}
    assert {instance.state for instance in instances} == {"running"}
    assert instances[0].is_node("any", instances[0].provider_id)


def test_machines_become_nodes_with_the_label_of_their_nodegroup(
    aws: EksServer, eks: Cloud, monkeypatch: pytest.MonkeyPatch
) -> None:
    added: list[tuple[str, dict[str, str]]] = []

    class Nodes:
        def add(self, name: str, provider_id: str, labels: dict[str, str]) -> None:
            assert name.startswith("ip-")
            added.append((provider_id, labels))

        def remove(self, name: str) -> None: ...

    monkeypatch.setattr(aws.fleet, "nodes", Nodes())
    aws.add_pool("web", 2)
    assert added == [(instance.provider_id, {LABEL: "web"}) for instance in eks.instances(read_pool(eks))]


def test_all_pages_are_read(aws: EksServer, eks: Cloud) -> None:
    for number in range(105):
        aws.add_pool(f"small-{number:03}", 0)
    aws.add_pool("web", 300)
    assert len(eks.pools()) == 106
    assert len(aws.requests("ListNodegroups")) == 2
    # 50 names of groups are what one request takes.
    assert len(aws.requests("DescribeAutoScalingGroups")) == 3
    assert len({instance.id for instance in eks.instances(read_pool(eks))}) == 300


# Size


@pytest.mark.parametrize("size", [5, 1])
def test_a_size_is_an_absolute_number_and_all_that_is_sent(aws: EksServer, eks: Cloud, size: int) -> None:
    aws.add_pool("web", 3)
    aws.fleet.seconds = HOURS
    operation = eks.set_size(read_pool(eks), size)
    (sent,) = aws.requests(UPDATE)
    body = sent.json
    assert body.pop("clientRequestToken")
    assert body == {"scalingConfig": {"desiredSize": size}}
    assert operation.request
    assert read_pool(eks).state == "changing"
    assert eks.poll(operation).state == "running"
    aws.finish_all()
    assert wait_for_end(eks, operation).state == "done"
    pool = read_pool(eks)
    assert (pool.target, pool.actual, pool.state) == (size, size, "ready")


def test_another_process_can_poll_an_operation(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    kept = eks.set_size(read_pool(eks), 2).model_dump_json()
    assert wait_for_end(make(), Operation.model_validate_json(kept)).state == "done"


def test_polls_the_pool_after_a_lost_response(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    lost = Operation(change="set-size", pool="web", target=2, started=datetime.now(UTC))
    assert eks.poll(lost).state == "running"
    eks.set_size(read_pool(eks), 2)
    assert wait_for_end(eks, lost).state == "done"


def test_a_size_that_another_client_set_is_a_conflict(aws: EksServer, eks: Cloud) -> None:
    fleet = aws.add_pool("web", 1)
    operation = eks.set_size(read_pool(eks), 2)
    aws.fleet.want(fleet, 4)
    progress = wait_for_end(eks, operation)
    assert (progress.state, progress.cause) == ("failed", "conflict")
    assert "by someone else to 4" in progress.troubles[0].message


def test_reports_that_eks_refuses_a_size_outside_the_limits(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 3, min=2, max=4)
    with pytest.raises(CloudError, match="desiredSize can't be greater than maxSize 4") as raised:
        eks.set_size(read_pool(eks), 5)
    assert raised.value.code == "InvalidParameterException"
    assert type(raised.value) is CloudError


# Machines that do not start


def test_reports_failed_launches_with_their_zones(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    aws.faults.sold_out = 2
    progress = wait_for_end(eks, eks.set_size(read_pool(eks), 6))
    assert (progress.state, progress.cause) == ("partial", "sold-out")
    assert progress.message == "4 of 6 instances"
    assert {error.code for error in progress.troubles} == {"InsufficientInstanceCapacity"}
    assert all(error.what.startswith("eu-central-1") for error in progress.troubles)
    pool = read_pool(eks)
    assert (pool.state, pool.cloud_state, pool.target, pool.actual) == ("degraded", "DEGRADED", 6, 4)
    assert "InsufficientInstanceCapacity" in {error.code for error in pool.troubles}


def test_a_resize_fails_if_no_machine_starts(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    aws.faults.sold_out = 2
    progress = wait_for_end(eks, eks.set_size(read_pool(eks), 3))
    assert (progress.state, progress.cause) == ("failed", "sold-out")


def test_a_degraded_nodegroup_takes_the_next_change(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    aws.faults.sold_out = 2
    wait_for_end(eks, eks.set_size(read_pool(eks), 4))
    assert wait_for_end(eks, eks.set_size(read_pool(eks), 2)).state == "done"
    # As AWS leaves it: the issue stays, though nothing is missing.
    assert read_pool(eks).state == "degraded"


def test_earlier_failures_do_not_fail_a_new_operation(aws: EksServer, eks: Cloud) -> None:
    fleet = aws.add_pool("web", 1)
    aws.faults.sold_out = 1
    wait_for_end(eks, eks.set_size(read_pool(eks), 2))
    for activity in fleet.more["activities"]:
        activity |= {"StartTime": hours_ago(2), "EndTime": hours_ago(2)}
    assert {error.code for error in read_pool(eks).troubles} == {"AsgInstanceLaunchFailures"}
    late = Operation(change="set-size", pool="web", target=2, started=datetime.now(UTC))
    assert eks.poll(late).state == "running"


def test_all_pages_of_failures_are_read(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 0)
    aws.faults.sold_out = 120
    progress = wait_for_end(eks, eks.set_size(read_pool(eks), 120))
    assert progress.state == "failed"
    tokens = [form(request).get("NextToken") for request in aws.requests("DescribeScalingActivities")]
    assert tokens[-2:] == [None, "100"]


# Faults of the cloud


def test_a_throttled_write_is_repeated_with_the_same_token(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    pool = read_pool(eks)
    aws.faults.set("throttle", 2)
    eks.set_size(pool, 2)
    sent = aws.requests(UPDATE)
    assert len(sent) == 3
    assert len({request.json["clientRequestToken"] for request in sent}) == 1


def test_waits_as_long_as_retry_after_says(aws: EksServer) -> None:
    aws.add_pool("web", 1)
    clock = FakeClock()
    aws.faults.set("throttle", 2, "DescribeNodegroup")
    aws.faults.retry_after, aws.faults.clock = 45, clock.monotonic
    assert (read_pool(make(clock=clock)).target, aws.faults.early) == (1, 0)


def test_gives_up_on_a_read_that_stays_throttled(aws: EksServer, eks: Cloud) -> None:
    aws.faults.set("throttle", 100, "DescribeNodegroup")
    with pytest.raises(ThrottledError) as raised:
        eks.pool("web")
    assert raised.value.code == "ThrottlingException"
    assert raised.value.request
    # The SDK repeats nothing by itself.
    assert len(aws.requests("DescribeNodegroup")) == ATTEMPTS


def test_a_conflict_is_reported_and_not_repeated(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    pool = read_pool(eks)
    aws.fleet.seconds = HOURS
    eks.set_size(pool, 2)
    with pytest.raises(ConflictError, match="not in Active State") as raised:
        eks.set_size(pool, 3)
    assert raised.value.code == "ResourceInUseException"
    assert raised.value.request in raised.value.message
    assert len(aws.requests(UPDATE)) == 2


def test_reports_an_exceeded_quota(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    aws.faults.set("quota")
    with pytest.raises(QuotaError, match="limit exceeded") as raised:
        eks.set_size(read_pool(eks), 2)
    assert (raised.value.code, bool(raised.value.request)) == ("ResourceLimitExceededException", True)


def test_reads_and_absolute_writes_are_repeated_after_a_5xx(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    aws.faults.set("broken", 1, "DescribeNodegroup")
    aws.faults.set("broken", 1, UPDATE)
    aws.faults.set("broken", 1, "DescribeAutoScalingGroups")
    assert wait_for_end(eks, eks.set_size(read_pool(eks), 2)).state == "done"
    assert len(aws.requests(UPDATE)) == 2


def test_a_lasting_5xx_is_a_cloud_error(aws: EksServer, eks: Cloud) -> None:
    aws.faults.set("broken", 100, "ListNodegroups")
    with pytest.raises(CloudError) as raised:
        eks.pools()
    assert raised.value.transient
    assert raised.value.code == "ServiceUnavailableException"


@pytest.mark.parametrize(("fault", "target"), [("cut", 2), ("cut_before", 1)])
def test_a_write_with_a_lost_response_is_sent_once(aws: EksServer, eks: Cloud, fault: str, target: int) -> None:
    aws.add_pool("web", 1)
    pool = read_pool(eks)
    aws.faults.set(fault)
    with pytest.raises(AmbiguousError):
        eks.set_size(pool, 2)
    assert len(aws.requests(UPDATE)) == 1
    assert read_pool(eks).target == target


def test_a_write_that_times_out_is_sent_once(aws: EksServer, monkeypatch: pytest.MonkeyPatch) -> None:
    eks = make()
    monkeypatch.setattr("scaler.cloud.providers.eks.api.READ_SECONDS", 0.5)
    aws.add_pool("web", 1)
    pool = read_pool(eks)
    aws.faults.slow_seconds = 1
    with pytest.raises(AmbiguousError, match="Read timeout"):
        eks.set_size(pool, 2)
    aws.faults.slow_seconds = 0
    assert len(aws.requests(UPDATE)) == 1


def test_a_read_with_a_lost_response_is_repeated(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    aws.faults.set("cut", 1, "DescribeNodegroup")
    assert read_pool(eks).target == 1


def test_without_credentials_the_chain_is_named(aws: EksServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    with pytest.raises(CredentialsError) as raised:
        make().pools()
    assert "AWS_ACCESS_KEY_ID" in raised.value.hint
    assert not aws.requests()


@pytest.mark.parametrize(
    ("name", "code"),
    [("AWS_ACCESS_KEY_ID", "UnrecognizedClientException"), ("AWS_SECRET_ACCESS_KEY", "InvalidSignatureException")],
)
def test_a_wrong_key_is_a_credentials_error(
    aws: EksServer, monkeypatch: pytest.MonkeyPatch, name: str, code: str
) -> None:
    monkeypatch.setenv(name, "wrong")
    with pytest.raises(CredentialsError) as raised:
        make().pools()
    assert raised.value.code == code
    assert len(aws.requests()) == 1


def test_a_profile_is_read_from_the_files_of_aws(
    aws: EksServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    aws.add_pool("web", 1)
    file = tmp_path / "credentials"
    file.write_text(f"[ops]\naws_access_key_id = {aws.key}\naws_secret_access_key = {aws.secret}\n")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(file))
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "wrong")
    assert read_pool(make(CLUSTER.model_copy(update={"profile": "ops"}))).target == 1
    with pytest.raises(CredentialsError, match="nobody"):
        make(CLUSTER.model_copy(update={"profile": "nobody"})).pools()


def test_honours_the_sdks_endpoint_variable(aws: EksServer, monkeypatch: pytest.MonkeyPatch) -> None:
    aws.add_pool("web", 1)
    monkeypatch.delenv("SCALER_ENDPOINT_EKS")
    monkeypatch.delenv("SCALER_ENDPOINT_AUTOSCALING")
    monkeypatch.setenv("AWS_ENDPOINT_URL", aws.url)
    assert read_pool(make()).target == 1


def test_a_refused_connection_is_unreachable(aws: EksServer, monkeypatch: pytest.MonkeyPatch) -> None:
    aws.add_pool("web", 1)
    pool = read_pool(make())
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        monkeypatch.setenv("SCALER_ENDPOINT_EKS", f"http://127.0.0.1:{free.getsockname()[1]}")
        with pytest.raises(UnreachableError):
            make().set_size(pool, 2)


# Removal of given machines


def test_terminates_exactly_the_given_machines_and_lowers_the_size(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 4)
    pool = read_pool(eks)
    first, *rest, last = eks.instances(pool)
    aws.fleet.seconds = HOURS
    operation = eks.remove_instances(pool, [first, last])
    sent = [form(request) for request in aws.requests(TERMINATE)]
    assert sent == [
        {
            "Action": TERMINATE,
            "Version": "2011-01-01",
            "AutoScalingGroupName": aws.moto.group(aws.fleet.pools["web"]).name,
            "InstanceIds.member.1": first.id,
            "InstanceIds.member.2": last.id,
            "ShouldDecrementDesiredCapacity": "true",
        }
    ]
    assert (operation.instances, operation.target, operation.troubles) == ((first.id, last.id), 2, ())
    assert {instance.state for instance in eks.instances(pool) if instance.id in operation.instances} == {"leaving"}
    assert eks.poll(operation).state == "running"
    aws.finish_all()
    assert wait_for_end(eks, operation).state == "done"
    assert {instance.id for instance in eks.instances(pool)} == {instance.id for instance in rest}
    assert read_pool(eks).target == 2
    assert not aws.requests(UPDATE)


def test_a_refusal_at_min_size_is_an_error_of_that_machine(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 2, min=1)
    pool = read_pool(eks)
    one, two = eks.instances(pool)
    operation = eks.remove_instances(pool, [one, two])
    assert (operation.instances, operation.target) == ((one.id,), 1)
    (error,) = operation.troubles
    assert (error.what, error.code) == (two.id, "ValidationError")
    assert "desiredSize equals minSize (1)" in error.message


@pytest.mark.parametrize("all_or_none", [True, False])
def test_terminates_the_other_machines_if_one_is_refused(aws: EksServer, eks: Cloud, *, all_or_none: bool) -> None:
    aws.add_pool("web", 3)
    aws.all_or_none = all_or_none
    pool = read_pool(eks)
    one, two, three = eks.instances(pool)
    aws.faults.refuse.add(two.id)
    operation = eks.remove_instances(pool, [one, two, three])
    assert operation.instances == (one.id, three.id)
    assert [error.what for error in operation.troubles] == [two.id]
    assert wait_for_end(eks, operation).state == "done"
    assert [instance.id for instance in eks.instances(pool)] == [two.id]


@pytest.mark.parametrize("fault", ["cut", "broken"])
def test_an_ambiguous_removal_is_sent_once(aws: EksServer, eks: Cloud, fault: str) -> None:
    aws.add_pool("web", 3)
    pool = read_pool(eks)
    aws.faults.set(fault)
    with pytest.raises(AmbiguousError):
        eks.remove_instances(pool, eks.instances(pool)[:1])
    assert len(aws.requests(TERMINATE)) == 1


def test_an_ambiguous_removal_of_several_machines_is_sent_once(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 3)
    pool = read_pool(eks)
    aws.faults.set("cut")
    with pytest.raises(AmbiguousError):
        eks.remove_instances(pool, eks.instances(pool)[:2])
    assert len(aws.requests(TERMINATE)) == 1


@pytest.mark.parametrize(("most", "sizes"), [(2, [2, 2, 1]), (1, [1] * 5)])
def test_a_request_has_as_many_instances_as_the_sdk_takes(
    aws: EksServer, eks: Cloud, monkeypatch: pytest.MonkeyPatch, most: int, sizes: list[int]
) -> None:
    monkeypatch.setattr("scaler.cloud.providers.eks.api._TERMINATED_AT_ONCE", most)
    aws.add_pool("web", 5)
    pool = read_pool(eks)
    assert len(eks.remove_instances(pool, eks.instances(pool)).instances) == 5
    assert [len(aws.removed(request)) for request in aws.requests(TERMINATE)] == sizes


def test_one_ambiguous_request_of_several_is_an_error_of_its_machines(
    aws: EksServer, eks: Cloud, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("scaler.cloud.providers.eks.api._TERMINATED_AT_ONCE", 1)
    aws.add_pool("web", 3)
    pool = read_pool(eks)
    one, two, _ = eks.instances(pool)
    aws.faults.set("cut")
    operation = eks.remove_instances(pool, [one, two])
    assert operation.instances == (two.id,)
    assert [(error.what, error.code) for error in operation.troubles] == [(one.id, "ambiguous")]
    assert [form(request)["InstanceId"] for request in aws.requests(TERMINATE)] == [one.id, two.id]


def test_a_throttled_removal_is_repeated(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 2)
    pool = read_pool(eks)
    aws.faults.set("throttle")
    operation = eks.remove_instances(pool, eks.instances(pool)[:1])
    assert len(operation.instances) == 1
    assert len(aws.requests(TERMINATE)) == 2


def test_a_conflict_stops_the_removals_and_is_raised_if_none_succeeded(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 3)
    pool = read_pool(eks)
    one, two, three = eks.instances(pool)
    aws.faults.set("conflict")
    with pytest.raises(ConflictError) as raised:
        eks.remove_instances(pool, [one, two])
    assert raised.value.code == "ScalingActivityInProgress"
    aws.clear_record()
    aws.faults.refuse.add(one.id)
    aws.faults.set("throttle", 100, TERMINATE)
    with pytest.raises(ThrottledError):
        eks.remove_instances(pool, [one, two, three])
    assert len(aws.requests(TERMINATE)) == ATTEMPTS


# Bounds


def test_bounds_are_set_without_a_size(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 3, min=1, max=5)
    operation = eks.set_autoscaling(read_pool(eks), Autoscaling(on=False, min=2, max=8))
    assert aws.requests(UPDATE)[0].json["scalingConfig"] == {"minSize": 2, "maxSize": 8}
    assert wait_for_end(eks, operation).state == "done"
    pool = read_pool(eks)
    assert (pool.min, pool.max, pool.target) == (2, 8, 3)
    lost = Operation(change="set-autoscaling", pool="web", started=datetime.now(UTC), more={"minSize": "3"})
    assert eks.poll(lost).state == "running"
    assert eks.poll(lost.model_copy(update={"more": {"minSize": "2", "maxSize": "8"}})).state == "done"


def test_reports_that_eks_refuses_limits_that_exclude_the_size(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 4)
    with pytest.raises(CloudError, match="Minimum capacity 8 can't be greater than desired size 4"):
        eks.set_autoscaling(read_pool(eks), Autoscaling(on=False, min=8, max=9))


def test_max_0_is_refused_before_anything_is_sent(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 0)
    pool = read_pool(eks)
    aws.clear_record()
    with pytest.raises(InputError, match="max 0"):
        eks.set_autoscaling(pool, Autoscaling(on=False, min=0, max=0))
    assert not aws.requests()


# Creating and deleting


def test_copies_a_pool(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 2, min=1, max=5)
    one = aws.moto.nodegroup("web")
    one.update_config, one.node_repair_config = {"maxUnavailable": 2}, {"enabled": True}
    one.taints, one.tags = [{"key": "a", "value": "b", "effect": "NO_SCHEDULE"}], {"team": "web", "aws:made": "by"}
    like = eks.pool("web")
    assert like is not None
    aws.fleet.seconds = HOURS
    operation = eks.create_like(like, PoolSpec(name="web2", size=3))
    (sent,) = aws.requests("CreateNodegroup")
    body = sent.json
    assert body.pop("clientRequestToken")
    assert body == {
        "nodegroupName": "web2",
        "scalingConfig": {"minSize": 1, "maxSize": 5, "desiredSize": 3},
        "subnets": list(aws.moto.subnets.values()),
        "nodeRole": one.node_role,
        "instanceTypes": ["t3.medium"],
        "amiType": one.ami_type,
        "capacityType": "ON_DEMAND",
        "diskSize": 20,
        "remoteAccess": one.remote_access,
        "labels": {"team": "web"},
        "taints": one.taints,
        "tags": {"team": "web"},
        "updateConfig": {"maxUnavailable": 2},
        "nodeRepairConfig": {"enabled": True},
    }
    assert (operation.pool, operation.target) == ("web2", 3)
    assert read_pool(eks, "web2").state == "changing"
    aws.finish_all()
    assert wait_for_end(eks, operation).state == "done"
    assert (read_pool(eks, "web2").target, read_pool(eks, "web2").actual) == (3, 3)


def test_a_copy_of_an_older_pool_gets_the_version_of_the_cluster(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    one = aws.moto.nodegroup("web")
    one.version, one.release_version = "1.30", "1.30.4-20240917"
    assert wait_for_end(eks, eks.create_like(read_pool(eks), PoolSpec(name="web2", size=1))).state == "done"
    assert (read_pool(eks).version, read_pool(eks, "web2").version) == ("1.30", VERSION)


@pytest.mark.parametrize("setting", [{"machine": "m5.large"}, {"version": VERSION}, {"image": "AL2_x86_64"}])
def test_refuses_a_setting_that_the_launch_template_determines(
    aws: EksServer, eks: Cloud, setting: dict[str, Any]
) -> None:
    aws.add_pool("web", 1)
    one = aws.moto.nodegroup("web")
    one.launch_template, one.ami_type, one.instance_types = {"id": "lt-1", "version": "7"}, "CUSTOM", None
    with pytest.raises(NotOfferedError, match=f"--{min(setting)}"):
        eks.check_copy(read_pool(eks), PoolSpec(name="web2", size=1, **setting))


def test_a_creation_reports_failed_launches_while_it_runs(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    aws.fleet.seconds = 3600
    aws.faults.sold_out = 1
    operation = eks.create_like(read_pool(eks), PoolSpec(name="new", size=2))
    aws.fleet.pools["new"].machines[0].due = 0
    progress = eks.poll(operation)
    assert (progress.state, progress.cause) == ("running", "sold-out")
    assert [each.code for each in progress.troubles] == ["InsufficientInstanceCapacity"]


def test_omits_the_fields_that_a_launch_template_sets(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    one = aws.moto.nodegroup("web")
    one.launch_template, one.ami_type = {"id": "lt-1", "name": "nodes", "version": "7"}, "CUSTOM"
    eks.create_like(read_pool(eks), PoolSpec(name="web2", size=0, autoscaling=Autoscaling(on=False, min=0, max=4)))
    body = aws.requests("CreateNodegroup")[0].json
    assert body["launchTemplate"] == {"id": "lt-1", "version": "7"}
    assert not {"diskSize", "remoteAccess", "version", "releaseVersion"} & set(body)
    assert body["scalingConfig"] == {"minSize": 0, "maxSize": 4, "desiredSize": 0}


def test_a_name_that_is_taken_is_a_conflict(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    with pytest.raises(ConflictError, match="already exists"):
        eks.create_like(read_pool(eks), PoolSpec(name="web", size=1))


def test_a_pool_whose_machines_do_not_start_has_failed(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    aws.faults.sold_out = 2
    progress = wait_for_end(eks, eks.create_like(read_pool(eks), PoolSpec(name="web2", size=2)))
    assert (progress.state, progress.cause, progress.message) == ("failed", "sold-out", "EKS: CREATE_FAILED")
    assert read_pool(eks, "web2").state == "failed"


def test_a_pool_is_deleted_with_its_machines(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 2)
    aws.fleet.seconds = HOURS
    operation = eks.delete(read_pool(eks))
    assert read_pool(eks).state == "deleting"
    eks.delete(read_pool(eks))
    assert len(aws.requests("DeleteNodegroup")) == 1
    assert eks.poll(operation).state == "running"
    aws.finish_all()
    assert wait_for_end(eks, operation).state == "done"
    assert eks.pool("web") is None


def test_deleting_a_missing_pool_succeeds(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 0)
    pool = read_pool(eks)
    wait_for_end(eks, eks.delete(pool))
    assert wait_for_end(eks, eks.delete(pool)).state == "done"
    assert eks.instances(pool) == ()


def test_masters_are_not_offered(eks: Cloud) -> None:
    assert "add-masters" not in eks.offers


# Permissions


def test_a_permission_is_denied_if_one_pool_lacks_it(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 0)
    aws.add_pool("db", 0)
    arn = aws.moto.nodegroup("web").arn
    aws.faults.denied.add(f"eks:DeleteNodegroup {arn}")
    (denied,) = [each for each in eks.permissions(eks.pools()) if not each.granted]
    assert (denied.name, denied.granted) == ("eks:DeleteNodegroup", False)
    assert arn in denied.reason


def test_a_permission_with_a_condition_is_not_tested(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 0)
    aws.conditional.add("autoscaling:SuspendProcesses")
    (unknown,) = [each for each in eks.permissions(eks.pools()) if not each.granted]
    assert (unknown.name, unknown.granted) == ("autoscaling:SuspendProcesses", None)
    assert "aws:ResourceTag/team" in unknown.reason


def test_resuming_rebalancing_of_a_deleted_group_succeeds(aws: EksServer, eks: Any) -> None:
    eks.set_rebalancing("eks-deleted", on=True)
    assert len(aws.requests("ResumeProcesses")) == 1


# The server itself


@pytest.mark.parametrize(
    ("headers", "body", "status"),
    [
        ({}, {}, 403),
        ({"Authorization": "AWS4-HMAC-SHA256 nonsense"}, {}, 403),
    ],
)
def test_the_server_refuses_unsigned_requests(
    aws: EksServer, headers: dict[str, str], body: dict[str, Any], status: int
) -> None:
    url = f"{aws.url}/clusters/prod/node-groups/web/update-config"
    assert httpx.post(url, headers=headers, json=body, trust_env=False).status_code == status


def test_the_server_validates_parameters_by_the_specification(aws: EksServer) -> None:
    aws.add_pool("web", 1)
    from botocore.session import Session  # noqa: PLC0415 - heavy: only where the server is

    client: Any = Session().create_client("eks", "eu-central-1", endpoint_url=aws.url, config=_unchecked())
    with pytest.raises(Exception, match="valid min value: 1"):
        client.update_nodegroup_config(clusterName="prod", nodegroupName="web", scalingConfig={"maxSize": 0})


def _unchecked() -> Any:
    from botocore.config import Config  # noqa: PLC0415 - as above

    return Config(parameter_validation=False, retries={"total_max_attempts": 1})


def test_the_server_records_requests_unchanged(aws: EksServer, eks: Cloud) -> None:
    aws.add_pool("web", 1)
    eks.set_size(read_pool(eks), 1)
    (sent,) = aws.requests(UPDATE)
    assert sent.path == "/clusters/prod/node-groups/web/update-config"
    assert json.loads(sent.body) == sent.json
