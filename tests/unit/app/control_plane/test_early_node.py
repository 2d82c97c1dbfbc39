"""A master's node that joins before its etcd member."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.app.control_plane import add
from scaler.app.runs import resume, rollback
from scaler.engine import history
from scaler.errors import AbortedError
from tests.fakes.control_plane import APISERVER, FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Event, Observer
    from scaler.engine.run import Outcome


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return FakeControlPlane(tmp_path, "m2", "m3")


def add_masters(cluster: FakeControlPlane, *observers: Observer) -> Outcome:
    session = cluster.session()
    return session.run(add.plan_masters(session, cluster.new, allow_even=False, progress=lambda _: None), observers)


def assert_masters(cluster: FakeControlPlane, *names: str) -> None:
    assert [member.name for member in cluster.etcd.all] == [*names]
    assert [name for name, machine in cluster.machines.items() if APISERVER in machine.units] == [*names]
    assert set(cluster.fakes.kube.of("Node")) - {"w1"} == {"m1", *cluster.fakes.playbooks.hosts} == set(names)


class AbortAfterSmokeTests:
    def on_event(self, event: Event) -> None:
        if (event.kind, event.step) == ("step-done", "join_verified"):
            raise KeyboardInterrupt


def test_a_failed_smoke_test_is_rolled_back_before_etcd_changes(cluster: FakeControlPlane) -> None:
    cluster.fakes.kube.pod_starts = lambda node: node != "m3"
    outcome = add_masters(cluster)
    assert (set(outcome.failed), outcome.left, [*outcome.seconds][-1]) == ({"m3"}, {}, "join_verified")
    assert_masters(cluster, "m1")


@pytest.mark.parametrize("then", ["resume", "rollback"])
def test_a_run_that_ends_before_the_learner_is_resumed_or_rolled_back(cluster: FakeControlPlane, then: str) -> None:
    with pytest.raises(AbortedError):
        add_masters(cluster, AbortAfterSmokeTests())
    session, runs = cluster.session(), history.runs(cluster.context.cluster.name)
    if then == "resume":
        assert session.run(resume.plan_resume(session, runs[0], runs, progress=lambda _: None), []).failed == {}
        assert_masters(cluster, "m1", "m2", "m3")
    else:
        rollback.roll_back(session, rollback.prepare(session, runs[0], runs, progress=lambda _: None), [])
        assert_masters(cluster, "m1")
