"""What the contract cannot ask of a real server: its failures, and broken streams."""

from __future__ import annotations

import json
from typing import Any

import pytest

from scaler.clients.kube import (
    CommandError,
    KubeError,
    NoAnswerError,
    NotReadyError,
    SilentServerError,
    UnauthorizedError,
    WebhookError,
    inspect,
    resources,
)
from scaler.clients.kube.errors import EtcdFullError, from_response
from scaler.clients.kube.streams import Channels
from scaler.errors import UnreachableError
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube, Status
from tests.fakes.kube_server import Frames


@pytest.fixture
def kube() -> FakeKube:
    return FakeKube(FakeClock(), version="1.20.15")


def channels(*messages: tuple[int, bytes]) -> Channels:
    stream: Any = Frames(messages)
    return Channels(stream, "stream", 5)


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        (Status(503, "ServiceUnavailable", "the server is currently unable to handle the request"), SilentServerError),
        (Status(504, "Timeout", "the server was unable to return a response in the time allotted"), NoAnswerError),
        (Status(500, "", "etcdserver: no leader"), UnreachableError),
        (Status(500, "", "etcdserver: request timed out"), UnreachableError),
        (Status(500, "", "etcdserver: leader changed"), UnreachableError),
        (Status(500, "InternalError", 'failed calling webhook "x.io": connection refused'), WebhookError),
        (Status(500, "InternalError", "etcdserver: mvcc: database space exceeded"), EtcdFullError),
        (Status(401, "Unauthorized", "Unauthorized"), UnauthorizedError),
    ],
)
def test_a_status_becomes_its_error_with_the_servers_message(kube: FakeKube, status: Status, expected: Any) -> None:
    kube.refuse = lambda _: status
    with pytest.raises(expected, match=status.message) as failed:
        kube.get(resources.NODES)
    assert type(failed.value) is expected


@pytest.mark.parametrize("body", ["<html>Bad Gateway</html>", "", "[]", "7"])
def test_the_page_of_a_load_balancer_is_no_refusal(body: str) -> None:
    assert isinstance(from_response("get", 502, body), SilentServerError)


def test_a_silent_kubelet_is_not_a_silent_api_server(kube: FakeKube) -> None:
    kube.add_node("w1")
    kube.kubelet_fails = lambda _: "no route to host"
    with pytest.raises(KubeError, match="no route to host"):
        kube.probe_kubelet("w1")


def test_a_server_that_is_not_ready_names_its_failed_checks(kube: FakeKube) -> None:
    kube.failed_checks = lambda server: ["etcd", "shutdown"] if server else []
    kube.must_be_ready()
    with pytest.raises(NotReadyError) as failed:
        kube.at("m1:6443").must_be_ready()
    assert failed.value.failed == ("etcd", "shutdown")


def test_no_name_never_means_all_objects(kube: FakeKube) -> None:
    kube.delete(resources.NODES, [], wait=True)
    with pytest.raises(KubeError):
        kube.delete(resources.NODES, [""])
    assert kube.requests == []


def test_a_deletion_propagates_and_its_wait_ends(kube: FakeKube) -> None:
    kube.add_node("w1")["metadata"]["finalizers"] = ["example.test/hold"]
    with pytest.raises(NoAnswerError, match="w1"):
        kube.delete(resources.NODES, ["w1"], wait=True)
    assert kube.requests[0].body["propagationPolicy"] == "Background"


def test_a_failed_command_has_its_status_and_standard_error() -> None:
    status = json.dumps({"status": "Failure", "details": {"causes": [{"reason": "ExitCode", "message": "3"}]}})
    with pytest.raises(CommandError, match="why") as failed:
        channels((1, b"out"), (2, b"why"), (3, status.encode())).read_output()
    assert failed.value.status_of_command == 3


def test_output_without_a_status_is_no_success() -> None:
    with pytest.raises(SilentServerError):
        channels((1, b"half")).read_output()


def test_a_forwarded_response_may_come_in_pieces() -> None:
    pieces = (b"P\0HTTP/1.1 200 OK\r\nContent-", b"Length: 2\r\n\r\no", b"k")
    assert channels((1, b"P\0"), *((0, piece) for piece in pieces)).fetch("/") == b"ok"


@pytest.mark.parametrize(("error", "cause"), [(b"connection refused", "connection refused"), (b"", "nothing answers")])
def test_a_closed_port_is_reported(error: bytes, cause: str) -> None:
    with pytest.raises(KubeError, match=cause):
        channels((0, b"P\0"), (1, b"P\0"), (1, error)).fetch("/")


def test_inspect_reads_version_and_nodes(kube: FakeKube) -> None:
    kube.add_node("n1", address="10.0.0.11", cidr="10.244.1.0/24")
    kube.add_node("n2", ready=False, why="cni plugin not initialized")
    state = inspect(kube)
    assert state.server_version == "1.20.15"
    first, second = state.nodes
    assert (first.internal_ip, first.spec.pod_cidr, first.ready) == ("10.0.0.11", "10.244.1.0/24", True)
    assert (second.ready, second.why_not_ready) == (False, "cni plugin not initialized")


@pytest.mark.parametrize(("limit", "pages"), [(3, 1), (500, 1), (501, 2), (9000, 2)])
def test_a_list_with_a_limit_reads_only_the_pages_that_it_needs(kube: FakeKube, limit: int, pages: int) -> None:
    for number in range(600):
        kube.add_node(f"w{number}")
    assert len(kube.get(resources.NODES, limit=limit)) == min(limit, 600)
    assert len(kube.requests) == pages


@pytest.mark.parametrize("managed", [False, True])
def test_suggests_defrag_only_for_a_self_managed_cluster(kube: FakeKube, *, managed: bool) -> None:
    kube.managed = managed
    kube.refuse = lambda _: Status(500, "InternalError", "etcdserver: mvcc: database space exceeded")
    with pytest.raises(EtcdFullError) as failed:
        kube.within(5).get(resources.NODES)
    assert ("scaler defrag" in failed.value.hint) is not managed
