from __future__ import annotations

import re
lazy from collections.abc import Callable

import pytest

from scaler.clients.timeouts import Exact, set_factor
from scaler.model.verify_pods import VerifyPods
from scaler.smoke_tests.checks import ApiCheck, CheckContext, ClusterFeatures
from scaler.smoke_tests.manifests import JsonObject, PodPlace, container, server_probes
from scaler.smoke_tests.namespace import ScratchNamespace
from scaler.smoke_tests.parts import SIGTERM_EXIT_CODE, terminated_by_kubelet
from scaler.smoke_tests.verification import Verification
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube


def waits(context: CheckContext) -> str:
    return "" if context.until(lambda: False, 40) else "nothing happened"


WAITS = ApiCheck("waits", "pod", waits)


def begun(clock: FakeClock, check: ApiCheck, seconds: float) -> tuple[FakeKube, Verification]:
    """Return a cluster with the node n1, and a verification of ``check`` that has begun there."""
    kube = FakeKube(clock)
    kube.add_node("n1")
    where = ScratchNamespace(kube, clock, "r", VerifyPods())
    verification = Verification(where, ClusterFeatures(), [check], image="busybox", seconds=seconds)
    verification.begin("")
    return kube, verification


@pytest.mark.parametrize(
    ("starts", "seconds", "limit"), [(False, 180, 600), (False, Exact(90), 90), (True, 180, 400), (True, Exact(90), 90)]
)
def test_waits_are_scaled_up_to_the_users_own_timeout(*, starts: bool, seconds: float, limit: int) -> None:
    set_factor(10)
    clock = FakeClock()
    kube, verification = begun(clock, WAITS, seconds)
    kube.pod_starts = lambda _: starts
    (result,) = verification.verify(["n1"], [], lambda _: None)
    assert f"{limit} s (timeout_factor=10)" in result.failed[0].reason
    assert clock.monotonic() == pytest.approx(limit, abs=2)


def runs_after_waiting(context: CheckContext) -> str:
    waits(context)
    return context.run("main", "true")


@pytest.mark.parametrize(
    ("inspect", "seconds", "mentions"), [(waits, 180, 0), (waits, 30, 1), (runs_after_waiting, 30, 1)]
)
def test_a_check_that_is_cut_short_names_the_timeout_of_the_verification(
    inspect: Callable[[CheckContext], str], seconds: float, mentions: int
) -> None:
    _, verification = begun(FakeClock(), ApiCheck("waits", "pod", inspect), seconds)
    (result,) = verification.verify(["n1"], [], lambda _: None)
    assert result.failed[0].reason.count("the verification timed out: raise timeout_factor") == mentions


def processes_per_second(factor: int, seconds: float) -> float:
    """Return how many processes the exec probes and the polling loops of the test pods start on one node."""
    set_factor(factor)
    probes = ApiCheck("probes", "pod", lambda _: "", needs=("ready", "probed"))
    kube, verification = begun(FakeClock(), probes, seconds)
    pods: list[JsonObject] = []
    verification.verify(["n1"], [], lambda _: pods.extend(kube.of("Pod").values()))
    periods: list[float] = []
    for one in (each for pod in pods for each in pod["spec"]["containers"]):
        periods += [probe["periodSeconds"] for key, probe in one.items() if "Probe" in key and "exec" in probe]
        periods += map(float, re.findall(r"do sleep ([\d.]+); done", one["command"][-1]))
    return sum(1 / each for each in periods)


@pytest.mark.parametrize(
    ("factor", "seconds", "slowdown"),
    [(10, 180, 10), (100, 180, 10), (10, Exact(360), 2), (10, Exact(90), 1), (1, Exact(1800), 1)],
)
def test_the_test_pods_start_fewer_processes_on_a_slow_node(factor: int, seconds: float, slowdown: int) -> None:
    assert 0 < processes_per_second(factor, seconds) == pytest.approx(processes_per_second(1, 180) / slowdown)


def test_an_exec_probe_from_the_inventory_keeps_its_period() -> None:
    site = VerifyPods(container={"livenessProbe": {"exec": {"command": ["true"]}}})
    place = PodPlace("verify", "n1", 0, "busybox", site=site, slowdown=10)
    assert "periodSeconds" not in container(place, "main", "true", **server_probes())["livenessProbe"]


def test_a_restart_counts_after_the_previous_container_is_garbage_collected() -> None:
    containers = {
        "terminated": (1, {"terminated": {"exitCode": SIGTERM_EXIT_CODE, "reason": "Error"}}),
        "collected": (1, {}),
        "unknown": (1, {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}}),
        "crashed": (1, {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}),
        "running": (0, {}),
    }
    statuses = [{"name": name, "restartCount": count, "lastState": last} for name, (count, last) in containers.items()]
    assert terminated_by_kubelet({"status": {"containerStatuses": statuses}}) == {"terminated", "collected", "unknown"}
