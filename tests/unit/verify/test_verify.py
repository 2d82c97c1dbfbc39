"""scaler verify as a use case: which nodes, what is deleted however it ends, and what it ends with."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
from datetime import timedelta
from typing import TYPE_CHECKING, Any, cast

import pytest
from typer.testing import CliRunner

from scaler.access import any_session
from scaler.cli.main import app
from scaler.cli.output import verify_view
from scaler.clients.kube import KubeError, nodes
from scaler.errors import InputError, ScalerError, UnreachableError
from scaler.model.network import Network
from scaler.nodes import networks
from scaler.session import session as sessions
from scaler.smoke_tests.namespace import HOLDER_ANNOTATION
from scaler.smoke_tests.results import NodeResult, Result
from scaler.verify import service as use_case
from scaler.verify.service import NamespaceHolder, Wanted
from tests.fakes.context import host
from tests.fakes.kube import Request, all_well
from tests.fakes.session import FakeSession, Opened, session
from tests.interface.shape import assert_keeps
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from typer.testing import Result as Invoked


JOIN = ("join", "pod-life")


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    fake = session(tmp_path, (), workers=(host("w1", 2), host("w2", 3)))
    fake.fakes.kube.add_node("w2", address="10.0.0.3", cidr="10.244.9.0/24")
    for node in ("m1", "w1"):
        fake.fakes.kube.of("Node")[node]["spec"]["podCIDR"] = "10.244.9.0/24"

    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_any", lambda _: fake.cluster)
    monkeypatch.setattr(any_session, "any_opened", lambda _: Opened(fake))
    return fake


def run_verify(live: FakeSession, *names: str, checks: Sequence[str] = JOIN, **more: Any) -> use_case.Verified:
    return use_case.verify(live, Wanted(names, checks, **more), lambda _: None)


def namespaces(live: FakeSession) -> set[str]:
    return set(live.fakes.kube.of("Namespace")) - {"default", "kube-system"}


def creates_pod(request: Request) -> bool:
    return request[:2] == ("create", "Pod")


def invoke_cli(*argv: str) -> Invoked:
    return CliRunner().invoke(app, ["verify", *argv, "--cluster", "prod"])


def test_without_names_all_workers_are_verified_with_a_master_and_cleaned_up(live: FakeSession) -> None:
    done = run_verify(live)
    assert [(result.node, result.peers, result.failed) for result in done.results] == [
        ("w1", ("m1",), ()),
        ("w2", ("m1",), ()),
    ]
    assert (use_case.error(done), done.left, namespaces(live)) == (None, "", set())


@pytest.mark.usefixtures("live")
def test_the_json_has_all_keys() -> None:
    assert_keeps("verify", json.loads(invoke_cli("w1", "--output", "json").stdout))


def test_another_worker_is_preferred_to_a_master_as_peer(live: FakeSession) -> None:
    assert run_verify(live, "w1").results[0].peers == ("w2",)
    assert run_verify(live, "w1", peers=["m1"]).results[0].peers == ("m1",)


def test_names_and_peers_that_are_no_ready_nodes_are_refused(live: FakeSession) -> None:
    with pytest.raises(InputError, match="Node w9"):
        run_verify(live, "w9")
    live.fakes.kube.add_node("w2", ready=False)
    with pytest.raises(InputError, match=r"w2 .*not Ready"):
        run_verify(live, "w1", peers=["w2"])
    with pytest.raises(InputError, match="no check is left"):
        run_verify(live, "w1", checks=["volumes"], skip=["pod"])
    assert namespaces(live) == set()


def test_a_node_that_is_not_ready_fails_and_the_others_are_verified(live: FakeSession) -> None:
    live.fakes.kube.add_node("w1", ready=False, why="runtime is down")
    done = run_verify(live)
    assert [(result.node, bool(result.failed)) for result in done.results] == [("w1", True), ("w2", False)]
    error = use_case.error(done)
    assert error is not None
    assert error.exit_code == 4
    assert error.message == naming("w1: pod-life:", "not Ready", "runtime is down")


def test_many_nodes_are_verified_in_batches(live: FakeSession, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(use_case, "BATCH", 1)
    done = run_verify(live)
    assert {result.node: result.failed for result in done.results} == {"w1": (), "w2": ()}
    assert namespaces(live) == set()


def test_the_namespace_is_deleted_after_an_error(live: FakeSession) -> None:
    live.fakes.kube.refuse = lambda request: "denied" if creates_pod(request) else None
    with pytest.raises(ScalerError, match="denied"):
        run_verify(live)
    assert namespaces(live) == set()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_the_namespace_is_deleted_after_a_signal_despite_a_second_one(
    live: FakeSession, number: signal.Signals
) -> None:
    sent: list[str] = []

    def interrupt(request: Request) -> None:
        if creates_pod(request) or (sent and request.verb == "delete"):
            sent.append(request.verb)
            os.kill(os.getpid(), number)

    live.fakes.kube.refuse = interrupt
    with pytest.raises(KeyboardInterrupt):
        run_verify(live)
    assert sent[:2] == ["create", "delete"]
    assert namespaces(live) == set()


def test_the_namespace_is_deleted_before_its_pods_which_controllers_would_replace(live: FakeSession) -> None:
    kube, pods = live.fakes.kube, list[str]()

    def record(request: Request) -> None:
        if request[:2] == ("delete", "Namespace"):
            pods.extend(name for kind, where, name in kube.objects if (kind, where) == ("Pod", request.name))

    kube.refuse = record
    run_verify(live)
    assert pods


def test_a_failed_cleanup_is_an_error(live: FakeSession) -> None:
    live.fakes.kube.refuse = lambda request: "not now" if request[:2] == ("delete", "Namespace") else None
    done = run_verify(live)
    assert "not now" in done.left
    assert not any(kind == "Pod" and where.startswith("scaler-verify") for kind, where, _ in live.fakes.kube.objects)
    error = use_case.error(done)
    assert error is not None
    assert error.message == naming("deleted", "not now")


def left(live: FakeSession, name: str, **changes: Any) -> None:
    """Add the namespace of another verification."""
    until = live.clock.now() + timedelta(minutes=5)
    holder = NamespaceHolder(**{"host": socket.gethostname(), "pid": os.getpid(), "until": until, **changes})
    live.fakes.kube.add("Namespace", name)
    metadata = live.fakes.kube.of("Namespace")[name]["metadata"]
    metadata.update(labels={"app": "scaler-verify"}, annotations={HOLDER_ANNOTATION: holder.model_dump_json()})


def test_namespaces_of_killed_runs_are_deleted_and_those_in_use_are_not(live: FakeSession) -> None:
    with subprocess.Popen(["true"]) as ended:
        dead = ended.pid
    now = live.clock.now()
    left(live, "scaler-verify-killed", pid=dead)
    left(live, "scaler-verify-at-work")
    left(live, "scaler-verify-elsewhere", host="other", pid=dead)
    left(live, "scaler-verify-over", host="other", pid=dead, until=now - timedelta(seconds=1))
    run_verify(live)
    assert namespaces(live) == {"scaler-verify-at-work", "scaler-verify-elsewhere"}


def test_the_namespace_of_a_smoke_test_is_deleted_only_after_two_hours(live: FakeSession) -> None:
    for name, hours in (("scaler-verify-join", 1), ("scaler-verify-old", 3)):
        live.fakes.kube.add("Namespace", name)
        then = (live.clock.now() - timedelta(hours=hours)).isoformat()
        live.fakes.kube.of("Namespace")[name]["metadata"].update(
            labels={"app": "scaler-verify"}, creationTimestamp=then
        )
    run_verify(live)
    assert namespaces(live) == {"scaler-verify-join"}


def test_the_namespace_names_its_holder(live: FakeSession) -> None:
    run_verify(live)
    (space,) = [
        each
        for each in live.fakes.kube.ever
        if each["kind"] == "Namespace" and each["metadata"]["name"].startswith("scaler-verify")
    ]
    holder = NamespaceHolder.model_validate_json(space["metadata"]["annotations"][HOLDER_ANNOTATION])
    assert (holder.pid, holder.until > live.clock.now()) == (os.getpid(), True)


def test_an_unreachable_api_is_reported(live: FakeSession) -> None:
    live.fakes.kube.down = "connection refused"
    with pytest.raises(UnreachableError, match="connection refused"):
        run_verify(live)


def test_the_features_of_the_cluster_are_read_from_the_api(live: FakeSession) -> None:
    kube = live.fakes.kube
    facts = use_case._read_facts(live, "ns", {}, [])
    assert (facts.version, facts.dns, facts.storage_class, facts.policy_engine, facts.balancer) == ("1.20.2", *[""] * 4)
    kube.add("Service", "kube-dns", "kube-system", spec={"clusterIP": "10.96.0.10"})
    kube.add("Service", "front", "web", spec={"type": "LoadBalancer"})
    kube.add("DaemonSet", "calico-node", "kube-system")
    kube.add("StorageClass", "slow")
    kube.add("StorageClass", "fast")
    is_default = {"storageclass.kubernetes.io/is-default-class": "true"}
    kube.of("StorageClass")["fast"]["metadata"]["annotations"] = is_default
    kube.of("Node")["w2"]["status"]["runtimeHandlers"] = [
        {"name": "kata", "features": {}},
        {"name": "", "features": {"userNamespaces": True}},
    ]
    facts = use_case._read_facts(live, "ns", {}, ["example.org"])
    # A Service that waits for its load balancer is none.
    assert (facts.dns, facts.storage_class, facts.policy_engine, facts.balancer) == (
        "kube-dns",
        "fast",
        "calico-node",
        "",
    )
    assert (facts.user_namespaces, facts.outside) == (frozenset({"w2"}), ("example.org",))
    kube.of("Service")["front"]["status"] = {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}}
    assert use_case._read_facts(live, "ns", {}, []).balancer == "front"


def test_a_pods_address_is_its_nodes_or_out_of_the_networks_own_pools(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    there = {node.name: node for node in nodes(cast("Any", live.fakes.kube))}
    own = use_case._read_facts(live, "ns", there, []).pod_networks
    assert own == {name: (node.spec.pod_cidr,) for name, node in there.items()}
    calico = live.cluster.settings.model_copy(update={"cni": "calico"})
    live.cluster = live.cluster.model_copy(update={"settings": calico})
    monkeypatch.setattr(networks, "read_pod_network", lambda _: Network(cidrs=("10.8.0.0/16",)))
    assert use_case._read_facts(live, "ns", there, []).pod_networks == dict.fromkeys(there, ("10.8.0.0/16",))


@pytest.mark.usefixtures("live")
def test_the_envelope_has_every_check_of_every_node() -> None:
    done = invoke_cli("--checks", "join,pod-life", "--output", "json")
    envelope = json.loads(done.stdout)
    assert (done.exit_code, envelope["ok"], envelope["data"]["passed"]) == (0, True, ["w1", "w2"])
    first = envelope["data"]["nodes"][0]
    assert set(first) == {"node", "peers", "seconds", "stages", "checks"}
    assert {each["check"] for each in first["checks"]} == {
        "reaches-addresses",
        "exec-answers",
        "logs-answer",
        "pod-life",
        "reached-from-old-node",
        "reaches-old-node",
        "dns-answers",
        *(f"dual-stack-{name}" for name in ("address", "reached", "reaches", "service")),
        "service-answers",
    }
    assert set(first["checks"][0]) == {"check", "group", "outcome", "reason", "seconds"}


def test_a_failure_ends_with_4_and_its_reason(live: FakeSession) -> None:
    live.fakes.kube.pod_answers = lambda node, script: (
        all_well(node, script).replace("service-answers\t0\t", "service-answers\t1\tno bytes came")
        if node == "w2"
        else all_well(node, script)
    )
    done = invoke_cli("--checks", "join", "--output", "json")
    envelope = json.loads(done.stdout)
    assert (done.exit_code, envelope["data"]["failed"]) == (4, ["w2"])
    assert "w2: service-answers: no bytes came" in envelope["error"]["message"]


def test_an_unknown_check_exits_with_3_before_anything_is_created(live: FakeSession) -> None:
    done = invoke_cli("--checks", "full-moon", "--output", "json")
    assert (done.exit_code, json.loads(done.stdout)["error"]["kind"]) == (3, "input")
    assert not [each for each in live.fakes.kube.ever if each["kind"] == "Pod"]


def test_the_text_output_shows_passed_failed_and_inapplicable_checks(capsys: pytest.CaptureFixture[str]) -> None:
    results = (
        Result(check="volumes", group="pod", outcome="passed", seconds=0.2),
        Result(check="full-mtu", group="network", outcome="failed", reason="a packet was lost", seconds=5.1),
        Result(check="dns-service", group="dns", outcome="not there", reason="no DNS Service in this cluster"),
    )
    result = NodeResult(node="n1", peers=("m1",), seconds=41, stages={"stored": 0.1, "ready": 2.5}, checks=results)
    verify_view.show(use_case.Verified("r", "busybox", results=[result]))
    output = capsys.readouterr().out
    assert "n1: 1 passed, 1 failed, 1 not there (41 s, with m1)" in output
    assert "stored 0.1 s, ready 2.5 s" in output
    assert "✗ full-mtu" in output
    assert "a packet was lost" in output
    assert "not there: no DNS Service in this cluster" in output


def test_a_refused_exec_fails_the_node_and_not_the_command(live: FakeSession) -> None:
    def refused(node: str, script: str) -> str:
        if node == "w1":
            raise KubeError("Forbidden")
        return all_well(node, script)

    live.fakes.kube.pod_answers = refused
    done = run_verify(live)
    assert [result.node for result in done.failed] == ["w1"]


def test_an_invalid_domain_name_is_not_put_into_a_script(live: FakeSession) -> None:
    with pytest.raises(InputError, match="it's"):
        use_case.verify(live, Wanted(outside=["it's"]), lambda _: None)


@pytest.mark.parametrize(
    ("options", "is_created"),
    [
        ("", False),
        ("--checks services", False),
        ("--checks load-balancer", True),
        ("--checks join --with-load-balancer", True),
    ],
)
def test_a_load_balancer_is_created_only_on_request(live: FakeSession, options: str, *, is_created: bool) -> None:
    status = {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]}}
    live.fakes.kube.add("Service", "front", "default", spec={"type": "LoadBalancer", "ports": []}, status=status)
    invoke_cli("w1", *options.split())
    services = [each for each in live.fakes.kube.ever if each["kind"] == "Service"]
    created = [each["spec"].get("type") for each in services if each["metadata"]["name"] != "front"]
    assert created
    assert ("LoadBalancer" in created) is is_created
