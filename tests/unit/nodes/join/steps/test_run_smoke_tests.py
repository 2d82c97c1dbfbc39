from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import KubeError, SilentServerError, nodes
from scaler.engine.context import UntestedError
from scaler.errors import ScalerError
from scaler.nodes.join.steps import readiness
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS as STEP
from scaler.smoke_tests.objects import verification_namespace
from tests.fakes.context import RUN, Fakes, hosts
from tests.fakes.kube import Request, all_well
from tests.fakes.leaving import fail_image_pulls
from tests.messages import naming, texts

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from tests.fakes.kube import JsonObject

SPACE = verification_namespace(RUN)


@pytest.fixture
def fakes(tmp_path: Path) -> Fakes:
    fakes = Fakes(tmp_path, hosts("n1", "n2"))
    for name in ("m1", "old1", "old2", "old3", "n1", "n2"):
        fakes.kube.add_node(name, unschedulable=name in {"n1", "n2"})
    return fakes


def pods(fakes: Fakes) -> list[JsonObject]:
    return [item for item in fakes.kube.ever if item["kind"] == "Pod"]


def namespaces(fakes: Fakes) -> set[str]:
    return set(fakes.kube.of("Namespace")) - {"default", "kube-system"}


def without(check: str) -> Callable[[str, str], str]:
    """Answer a script as where ``check`` does not hold on n2."""

    def answer(node: str, script: str) -> str:
        item = all_well(node, script)
        return item.replace(f"{check}\t0\t", f"{check}\t1\tno bytes came") if node == "n2" else item

    return answer


def test_hosts_pass_if_all_checks_pass_and_nothing_is_left(fakes: Fakes) -> None:
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert namespaces(fakes) == set()
    assert fakes.kube.of("Pod") == {}


@pytest.mark.parametrize(("losses", "failed"), [(1, []), (99, ["n2"])])
def test_the_tests_are_repeated_once_if_the_connection_to_the_api_is_lost(
    fakes: Fakes, losses: int, failed: list[str]
) -> None:
    calls = []

    def answer(node: str, script: str) -> str:
        calls.append(node)
        if node == "n2" and calls.count(node) <= losses:
            raise SilentServerError("Server disconnected without sending a response.")
        return all_well(node, script)

    fakes.kube.pod_answers = answer
    assert list(STEP.apply(fakes.context, fakes.hosts)) == failed
    assert (calls.count("n2"), namespaces(fakes)) == (2, set())


@pytest.mark.parametrize(("recovers", "failed"), [(True, []), (False, ["n2"])])
def test_a_node_fails_only_after_kube_proxy_has_caught_up_with_an_outage(
    fakes: Fakes, failed: list[str], *, recovers: bool
) -> None:
    outages = fakes.kube.outages
    outages.note_outage(20)

    def answer(node: str, script: str) -> str:
        is_current = recovers and not outages.catch_up_seconds()
        return all_well(node, script) if is_current else without("service-answers")(node, script)

    fakes.kube.pod_answers = answer
    assert list(STEP.apply(fakes.context, fakes.hosts)) == failed


def test_tests_that_pass_after_an_outage_do_not_wait_for_kube_proxy(fakes: Fakes) -> None:
    fakes.kube.outages.note_outage(20)
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.kube.outages.catch_up_seconds()


@pytest.mark.parametrize("kind", ["Namespace", "Service", "Pod"])
def test_nodes_stay_untested_if_the_api_stays_away_while_objects_are_created(fakes: Fakes, kind: str) -> None:
    def refuse(request: Request) -> str:
        if (request.verb, request.kind) == ("create", kind):
            raise SilentServerError("Server disconnected without sending a response.")
        return ""

    fakes.kube.refuse = refuse
    with pytest.raises(UntestedError, match=SilentServerError.summary):
        STEP.apply(fakes.context, fakes.hosts)
    assert namespaces(fakes) == set()


def report(fakes: Fakes, condition: Callable[[float], JsonObject]) -> None:
    """Give n2 the Ready condition that ``condition`` returns for each time."""

    def update() -> None:
        ready = {"type": "Ready", "status": "True", **condition(fakes.clock.monotonic())}
        fakes.kube.of("Node")["n2"]["status"]["conditions"] = [ready]

    fakes.kube.before_get.append(update)


def test_a_node_that_flaps_passes_only_when_it_stays_ready(fakes: Fakes) -> None:
    calm = 30.0
    report(fakes, lambda now: {"status": str(now >= calm or int(now) % 2 == 0)})
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.clock.monotonic() >= calm + readiness.STABLE_SECONDS


@pytest.mark.parametrize(
    "condition",
    [
        lambda now: {"status": str(int(now) % 2 == 0)},
        lambda now: {"lastTransitionTime": f"2026-03-01T02:{int(now) // 60:02}:{int(now) % 60:02}Z"},
    ],
    ids=["seen", "between two reads"],
)
def test_a_node_that_never_stops_flapping_fails(fakes: Fakes, condition: Callable[[float], JsonObject]) -> None:
    report(fakes, condition)
    assert set(STEP.apply(fakes.context, fakes.hosts)) == {"n2"}


def test_the_time_since_the_join_counts_for_staying_ready(fakes: Fakes) -> None:
    for node in nodes(fakes.kube, ["n1", "n2"]):
        readiness.record_readiness(fakes.context, node.name, node)
    fakes.clock.sleep(readiness.STABLE_SECONDS)
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.clock.monotonic() == readiness.STABLE_SECONDS


@pytest.mark.parametrize("cordoned", [0, 100])
def test_all_nodes_are_read_only_if_the_first_ones_are_no_peers(fakes: Fakes, cordoned: int) -> None:
    for name in ("old1", "old2", "old3"):
        del fakes.kube.objects["Node", "", name]
    for number in range(1200):
        fakes.kube.add_node(f"w{number:04}", unschedulable=number < cordoned)
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert {pod["spec"]["nodeName"] for pod in pods(fakes)} == {"n1", "n2", *(f"w{cordoned + n:04}" for n in range(3))}
    pages = [each for each in fakes.kube.requests if (each.verb, each.kind) == ("list", "Node")]
    assert (len(pages) > 1) == bool(cordoned)


def test_a_pod_runs_on_every_new_node_although_it_is_cordoned_and_on_three_old_ones(fakes: Fakes) -> None:
    STEP.apply(fakes.context, fakes.hosts)
    assert {pod["spec"]["nodeName"] for pod in pods(fakes)} == {"n1", "n2", "old1", "old2", "old3"}
    assert all(pod["spec"]["tolerations"] == [] for pod in pods(fakes))
    assert {pod["metadata"]["namespace"] for pod in pods(fakes)} == {SPACE}


@pytest.mark.parametrize("check", ["exec-answers", "service-answers", "reaches-old-node"])
def test_a_failed_check_is_named_for_its_host_alone(fakes: Fakes, check: str) -> None:
    fakes.kube.pod_answers = without(check)
    assert STEP.apply(fakes.context, fakes.hosts) == {"n2": f"{check}: no bytes came"}
    assert namespaces(fakes) == set()


def test_a_check_without_a_result_has_failed(fakes: Fakes) -> None:
    fakes.kube.pod_answers = lambda node, script: "" if node == "n2" else all_well(node, script)
    failures = STEP.apply(fakes.context, fakes.hosts)
    assert failures == {"n2": "exec-answers, reaches-old-node, service-answers: no result"}


def test_the_connection_from_an_existing_node_is_a_check_of_the_new_one(fakes: Fakes) -> None:
    fakes.kube.pod_answers = lambda node, script: (
        all_well(node, script).replace("\t0\t", "\t1\tnothing came")
        if "reached-from" in script and "the pod on n" in script
        else all_well(node, script)
    )
    failures = STEP.apply(fakes.context, fakes.hosts)
    assert failures == dict.fromkeys(["n1", "n2"], "reached-from-old-node: nothing came")


def test_a_log_that_does_not_answer_is_named(fakes: Fakes) -> None:
    fakes.kube.pod_log = lambda node: "" if node == "n1" else "scaler-verify-runs\n"
    assert STEP.apply(fakes.context, fakes.hosts) == {"n1": naming("logs-answer:", "empty")}


def test_a_refused_exec_is_reported_with_the_servers_message(fakes: Fakes) -> None:
    def refused(node: str, script: str) -> str:
        if node == "n1":
            raise KubeError("error: unable to upgrade connection: Forbidden")
        return all_well(node, script)

    fakes.kube.pod_answers = refused
    why = "error: unable to upgrade connection: Forbidden"
    assert STEP.apply(fakes.context, fakes.hosts) == {"n1": f"exec-answers, reaches-old-node, service-answers: {why}"}


def test_a_pod_that_does_not_start_fails_its_host_with_the_last_event(fakes: Fakes) -> None:
    fakes.kube.pod_starts = lambda node: node != "n2"
    fail_image_pulls(fakes)
    why = "the pod does not run after 60 s (timeout_factor=1): Failed: no such image"
    assert STEP.apply(fakes.context, fakes.hosts) == {"n2": f"exec-answers: {why}"}


def test_an_old_node_that_died_unnoticed_is_replaced_by_another(fakes: Fakes) -> None:
    fakes.kube.pod_starts = lambda node: node != "old1"
    queried: list[str] = []

    def answer(node: str, script: str) -> str:
        queried.append(node)
        return all_well(node, script)

    fakes.kube.pod_answers = answer
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert set(queried) == {"n1", "n2", "old2"}


def test_an_existing_node_that_is_not_ready_is_not_used(fakes: Fakes) -> None:
    fakes.kube.add_node("old1", ready=False)
    STEP.apply(fakes.context, fakes.hosts)
    assert "old1" not in {pod["spec"]["nodeName"] for pod in pods(fakes)}


def test_checks_are_left_for_later_without_an_existing_node_that_runs_pods(fakes: Fakes) -> None:
    fakes.kube.pod_starts = lambda node: node in {"n1", "n2"}
    fail_image_pulls(fakes)
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.context.untested.keys() == {"n1", "n2"}
    assert naming("old1", "no such image") in texts(fakes.context.findings)
    assert namespaces(fakes) == set()


def test_the_first_node_of_a_cluster_is_verified_alone(tmp_path: Path) -> None:
    fakes = Fakes(tmp_path, hosts("n1"))
    fakes.kube.add_node("n1")
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert {pod["spec"]["nodeName"] for pod in pods(fakes)} == {"n1"}


def test_pods_that_a_new_namespace_refuses_for_a_moment_are_created_again(fakes: Fakes) -> None:
    refusals = ["no service account default"] * 3
    fakes.kube.refuse = lambda request: refusals.pop() if request[:2] == ("create", "Pod") and refusals else None
    assert STEP.apply(fakes.context, fakes.hosts) == {}


def test_refused_pods_are_reported_with_the_reason_and_the_namespace_is_deleted(fakes: Fakes) -> None:
    fakes.kube.refuse = lambda request: "denied by policy" if request[:2] == ("create", "Pod") else None
    with pytest.raises(ScalerError, match=r"cannot be created: .*denied by policy"):
        STEP.apply(fakes.context, fakes.hosts)
    assert namespaces(fakes) == set()


def test_an_api_that_becomes_unreachable_is_reported(fakes: Fakes) -> None:
    def goes_away(request: Request) -> str | None:
        if request.kind == "Service" and request.verb in {"get", "list"}:
            fakes.kube.down = "connection refused"
        return None

    fakes.kube.refuse = goes_away
    with pytest.raises(UntestedError, match="connection refused"):
        STEP.apply(fakes.context, fakes.hosts)


def test_the_description_names_every_check(fakes: Fakes) -> None:
    (output,) = STEP.describe(fakes.context.plan, fakes.context.cluster.settings)
    for check in ("exec-answers", "service-answers", "reaches-old-node", "reached-from-old-node"):
        assert check in output


def test_a_failed_check_names_the_unit_that_keeps_exiting_and_its_last_error(fakes: Fakes) -> None:
    fakes.kube.pod_answers = without("service-answers")
    error = 'E0101 server.go:135] "Error running ProxyServer" err="open nf_conntrack_max: permission denied"'
    fakes.ssh.machines["n2"].crashing = {"kube-proxy.service": error}
    assert STEP.apply(fakes.context, fakes.hosts)["n2"].splitlines() == [
        "service-answers: no bytes came",
        "kube-proxy.service fails on n2",
        f"journalctl -u kube-proxy.service on n2: {error}",
    ]


def test_a_checks_own_output_does_not_count_as_a_lost_connection_to_the_api(fakes: Fakes) -> None:
    calls = []

    def answer(node: str, script: str) -> str:
        calls.append(node)
        return all_well(node, script).replace("exec-answers\t0\t", f"exec-answers\t1\t{SilentServerError.summary}")

    fakes.kube.pod_answers = answer
    assert list(STEP.apply(fakes.context, fakes.hosts)) == ["n1", "n2"]
    assert calls.count("n2") == 1
