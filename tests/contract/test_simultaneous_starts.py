"""Two controllers, each a process with its own state directory, start at the same moment on a real API server."""

from __future__ import annotations

import multiprocessing
import os
from itertools import groupby
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from scaler.clients.clock import SystemClock
from scaler.clients.kube import Kube, journals, nodes
from scaler.engine import history
from scaler.engine.context import RunContext
from scaler.engine.runner import Runner
from scaler.errors import LockedError
from scaler.model.plans.plan import RecordedIdentity
from tests.fakes import context

if TYPE_CHECKING:
    from multiprocessing.synchronize import Barrier
    from pathlib import Path

    from scaler.engine.events import Event
    from scaler.model.plans.plan import AnyPlan
    from tests.servers.kubernetes import ApiServer

pytestmark = pytest.mark.cloud


class Controller(Runner):
    """Runs plans that need only the API, and appends their events to a file that all controllers share."""

    def __init__(self, kubeconfig: Path, log: Path) -> None:
        settings = SimpleNamespace(lease_seconds=60, admin_kubeconfig=kubeconfig)
        self.cluster = SimpleNamespace(name="prod", settings=settings)
        self.clock, self._kube, self._log = SystemClock(), Kube.connect(kubeconfig), log

    @property
    def kube(self) -> Kube:
        return self._kube

    def context(self, plan: AnyPlan, run: str = "") -> RunContext:
        return RunContext(run=run, plan=plan, kube=self._kube, clock=self.clock)

    def on_event(self, event: Event) -> None:
        with self._log.open("a") as file:
            file.write(f"{event.run} {event.kind}\n")


def compete(name: str, kubeconfig: Path, directory: Path, barrier: Barrier, rounds: int) -> None:
    os.environ["SCALER_STATE_DIR"] = str(directory / name)
    seen = {node.name: RecordedIdentity(uid=node.metadata.uid) for node in nodes(Kube.connect(kubeconfig))}
    plan = context.plan(context.hosts("n1"), "nodes_cordoned", "nodes_cordoned", adds_to="", identities=seen)
    for number in range(rounds):
        controller = Controller(kubeconfig, directory / f"{number}.log")
        barrier.wait()
        controller.begin_planning()
        barrier.wait()
        try:
            controller.run(plan, [controller])
        except LockedError:
            (directory / f"{number}-{name}.refused").touch()


@pytest.mark.parametrize("rounds", [3, 100])
def test_one_runs_and_the_other_is_refused(
    api_server: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, rounds: int
) -> None:
    api_server.nodes.clear()
    api_server.nodes.add("n1", "test://n1", {})
    processes = multiprocessing.get_context("spawn")
    barrier = processes.Barrier(2, timeout=120)
    both = [
        processes.Process(target=compete, args=(name, api_server.kubeconfig, tmp_path, barrier, rounds))
        for name in "ab"
    ]
    for process in both:
        process.start()
    for process in both:
        process.join()
    assert [process.exitcode for process in both] == [0, 0]
    ran = []
    for number in range(rounds):
        events = [line.split() for line in (tmp_path / f"{number}.log").read_text().splitlines()]
        (run,) = [name for name, _ in groupby(name for name, _ in events)]
        assert (events[-1][1], len(list(tmp_path.glob(f"{number}-*.refused")))) == ("run-ended", 1)
        ran.append(run)
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "third"))
    third = Controller(api_server.kubeconfig, tmp_path / "third.log")
    assert [(run.name, run.status) for run in third.all_runs()] == [(name, "done") for name in ran[-50:]]
    assert not any(each.needed for each in journals.list_stored(third.kube).values())
    assert history.unfinished(history.runs("prod")) == []
    api_server.nodes.clear()
