"""What status advises."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.app.status import collect
from scaler.model.status import RunSeen
from scaler.plan.health import problems
from tests.fakes.control_plane import FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.status import Status

JOINING, LEAVING = "scaler.dev/joining-in-run", "scaler.dev/leaving-in-run"


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


def with_cordoned(plane: FakeControlPlane, name: str, annotations: dict[str, str]) -> Status:
    node = plane.fakes.kube.objects["Node", "", name]
    node.setdefault("spec", {})["unschedulable"] = True
    node["metadata"]["annotations"] = annotations
    return collect(plane.session())


def advice(status: Status, about: str = "is cordoned") -> str:
    [found] = [problem.next for problem in problems(status) if about in problem.message]
    return found


@pytest.mark.parametrize(
    ("masters", "name", "command"),
    [(1, "m1", "scaler init"), (3, "m2", "scaler add-master m2"), (1, "w1", "scaler add-node w1")],
)
def test_a_node_that_has_not_passed_its_smoke_tests_stays_cordoned(
    tmp_path: Path, masters: int, name: str, command: str
) -> None:
    status = with_cordoned(FakeControlPlane(tmp_path, masters=masters), name, {JOINING: "r1"})
    assert (
        advice(status) == f"leave it cordoned, it has not passed the smoke tests of run r1; finish the join: {command}"
    )


@pytest.mark.parametrize(("running", "then"), [(False, "scaler runs resume r1"), (True, "wait until it ends")])
def test_a_node_of_an_unfinished_run_stays_cordoned(tmp_path: Path, then: str, *, running: bool) -> None:
    run = RunSeen(run="r1", hosts=("w1",), running=running, next="scaler runs resume r1")
    status = with_cordoned(FakeControlPlane(tmp_path), "w1", {LEAVING: "r1"}).model_copy(update={"runs": (run,)})
    assert advice(status) == f"leave it cordoned, run r1 has not finished with it; {then}"


@pytest.mark.parametrize(
    ("annotations", "start"), [({}, "if it needs no more maintenance"), ({LEAVING: "r1"}, "run r1 cordoned it")]
)
def test_another_node_may_be_uncordoned(tmp_path: Path, annotations: dict[str, str], start: str) -> None:
    found = advice(with_cordoned(FakeControlPlane(tmp_path), "w1", annotations))
    assert found.startswith(start)
    assert found.endswith(": scaler kubectl -- uncordon w1")


@pytest.mark.parametrize("masters", [1, 3])
def test_init_is_suggested_for_dns_only_where_it_can_run(tmp_path: Path, masters: int) -> None:
    found = advice(collect(FakeControlPlane(tmp_path, masters=masters).session()), "DNS: no Service")
    assert found.endswith("set coredns_image in the inventory, then run: scaler init") is (masters == 1)
