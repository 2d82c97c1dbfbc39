from __future__ import annotations

import threading
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

from scaler.autoscaler import node_groups, worker
from scaler.autoscaler.model import NodeReference
from scaler.autoscaler.state_file import StateFile
from scaler.engine.journal import STATE_VARIABLE
from scaler.engine.lock import locked
from scaler.model.findings import Finding
from tests.fakes.fleet import Fleet
from tests.unit.autoscaler.server import Server
from tests.unit.jobs.results import with_findings

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from scaler.autoscaler.model import GroupSnapshot


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[Fleet], Server]]:
    monkeypatch.setenv(STATE_VARIABLE, str(tmp_path))
    monkeypatch.setattr(worker, "_IDLE_SECONDS", 0.1)
    monkeypatch.setattr(worker, "_BUSY_SECONDS", 0.1)
    monkeypatch.setattr(worker, "_GATHER_SECONDS", 0.2)
    monkeypatch.setattr(node_groups, "_RETRY_AFTER", timedelta(seconds=0.5))
    servers: list[Server] = []

    def started(fleet: Fleet) -> Server:
        servers.append(Server(fleet))
        return servers[-1]

    yield started
    for server in servers:
        server.worker.stop()
        if any(thread.is_alive() for thread in server.worker._threads):
            assert server.worker.join(20)


def test_requests_run_add_node_and_remove_node(start: Callable[[Fleet], Server]) -> None:
    server = start(Fleet()).starts()
    server.groups.increase("web", 2)
    server.worker.wake()
    server.run_begins()
    common = ["--cluster", "inventories/prod", "--yes", "--output", "json"]
    assert server.processes.started == [["add-node", "web-2", "web-3", "--keep-going", *common]]
    server.run_ends()
    server.becomes(server.is_idle)
    assert server.fleet.working == {"web-1", "web-2", "web-3"}
    server.groups.delete("web", [NodeReference(name="web-2"), NodeReference(name="web-3")])
    server.worker.wake()
    server.run_begins()
    how = [
        "--keep-binaries",
        "--max-unavailable",
        "2",
        "--timeout=60",
        "--allow-volume-loss",
    ]
    assert server.processes.started[1] == ["remove-node", "web-2", "web-3", *how, *common]
    server.run_ends()
    server.becomes(server.is_idle)
    assert server.fleet.working == {"web-1"}
    assert server.ran == [("add-node", 0), ("remove-node", 0)]


def test_a_run_with_an_unmet_finding_is_logged_and_fails_no_host(
    start: Callable[[Fleet], Server], monkeypatch: pytest.MonkeyPatch
) -> None:
    fleet = Fleet()
    hook = Finding.unmet("hook-failed", "hook lb failed", subject="web-2")
    key = Finding.action("key-left", "has a key", fix="delete it", subject="web-2")
    results = iter([with_findings(hook, key)])
    # The first snapshot after the run does not show the new node yet.
    monkeypatch.setattr(fleet, "run", lambda verb, hosts: next(results, None) or Fleet.run(fleet, verb, hosts))
    server = start(fleet).starts()
    server.groups.increase("web", 1)
    for _ in range(2):
        server.worker.wake()
        server.run_begins()
        assert not server.groups.state.troubles
        server.run_ends()
    server.becomes(server.is_idle)
    assert "web-2" in fleet.working
    assert {f"not done: {hook}", f"later: {key}"} <= set(server.output)


def test_consecutive_requests_are_one_batch(start: Callable[[Fleet], Server]) -> None:
    server = start(Fleet()).starts()
    for group in ("web", "batch"):
        server.groups.increase(group, 1)
        server.worker.wake()
    server.run_begins()
    assert server.processes.hosts(0) == ["web-2", "batch-1"]
    server.run_ends()
    server.becomes(server.is_idle)


def test_requests_during_a_run_are_one_batch_after_it(start: Callable[[Fleet], Server]) -> None:
    server = start(Fleet()).starts()
    server.groups.increase("web", 1)
    server.worker.wake()
    server.run_begins()
    server.groups.increase("web", 1)
    server.groups.increase("batch", 2)
    assert len(server.processes.started) == 1
    server.run_ends()
    server.run_begins()
    assert server.processes.hosts(1) == ["web-3", "batch-1", "batch-2"]
    server.run_ends()
    server.becomes(server.is_idle)


def test_no_run_starts_while_the_cluster_is_locked(start: Callable[[Fleet], Server]) -> None:
    server = start(Fleet())
    with locked("prod", "add-node by hand"):
        server.starts()
        server.groups.increase("web", 1)
        assert server.worker._work() > 0
        assert server.processes.started == []
        assert server.groups.state.batch is None
    server.worker.wake()
    server.run_begins()
    server.run_ends()
    server.becomes(server.is_idle)


def killed(server: Server) -> None:
    """Leave nothing of the server but what is on the disk: its threads never get any further."""
    server.worker._stopping.set()


@pytest.mark.parametrize("joined", [[], ["web-2"], ["web-2", "web-3"]])
def test_continues_after_a_kill_and_adds_nothing_twice(start: Callable[[Fleet], Server], joined: list[str]) -> None:
    fleet = Fleet()
    first = start(fleet).starts()
    first.groups.increase("web", 2)
    first.worker.wake()
    first.run_begins()
    killed(first)
    for host in joined:
        fleet.moved("add-node", host)
    second = start(fleet).starts()
    second.becomes(lambda: second.groups.state.batch is None)
    missing = [host for host in ("web-2", "web-3") if host not in joined]
    assert [request.host for request in second.groups.state.wishes] == missing
    with second.groups.locked() as (snapshot, state):
        assert len(snapshot.cluster.workers) + len(state.wishes) == 3
    if missing:
        # It rests for a moment, since what was killed with it may still be about to begin.
        second.run_begins()
        assert second.processes.hosts(0) == missing
        second.run_ends()
    second.becomes(second.is_idle)
    assert fleet.working == {"web-1", "web-2", "web-3"}
    # Where a real one is killed, nobody takes in the end of its run.
    first.processes.stopped.set()
    first.run_ends()


def test_waits_for_a_run_that_outlived_a_kill(start: Callable[[Fleet], Server]) -> None:
    fleet = Fleet()
    first = start(fleet).starts()
    first.groups.increase("web", 1)
    first.worker.wake()
    first.run_begins()
    killed(first)
    second = start(fleet)
    with locked("prod", "add-node web-2"):
        second.starts()
        assert second.worker._work() > 0
        assert second.groups.state.batch is not None
        fleet.moved("add-node", "web-2")
    second.worker.wake()
    second.becomes(second.is_idle)
    assert second.processes.started == []
    first.processes.stopped.set()
    first.run_ends()


def test_a_signal_stops_the_run_cleanly_and_the_next_start_continues(start: Callable[[Fleet], Server]) -> None:
    fleet = Fleet()
    first = start(fleet).starts()
    first.groups.increase("web", 1)
    first.worker.wake()
    first.run_begins()
    first.worker.stop()
    assert first.worker.join(20)
    assert first.ran == [("add-node", 10)]
    assert [request.host for request in StateFile("prod").state.wishes] == ["web-2"]
    second = start(fleet).starts()
    second.run_begins()
    second.run_ends()
    second.becomes(second.is_idle)
    assert fleet.working == {"web-1", "web-2"}


def test_the_result_of_a_run_is_processed_when_the_api_answers_again(
    start: Callable[[Fleet], Server],
) -> None:
    server = start(Fleet()).starts()
    server.groups.increase("web", 1)
    server.worker.wake()
    server.run_begins()
    server.down = "the API server does not answer"
    server.run_ends()
    server.becomes(lambda: any("does not answer" in line for line in server.output))
    assert server.groups.state.batch is not None
    server.down = ""
    server.becomes(server.is_idle)
    assert server.fleet.working == {"web-1", "web-2"}


def test_a_failed_host_has_the_error_of_the_run(start: Callable[[Fleet], Server]) -> None:
    fleet = Fleet()
    fleet.broken["web-2"] = "preflight: disk: 1 GB free"
    server = start(fleet).starts()
    server.groups.increase("web", 1)
    server.worker.wake()
    server.run_begins()
    server.run_ends()
    server.becomes(server.is_idle)
    assert [request.error for request in server.groups.state.wishes] == ["preflight: disk: 1 GB free"]


def test_a_machine_that_could_not_be_removed_is_untainted(start: Callable[[Fleet], Server]) -> None:
    fleet = Fleet(working=("web-1", "web-2", "web-3"))
    fleet.broken["web-2"] = "a pod does not end"
    server = start(fleet).starts()
    server.groups.delete("web", [NodeReference(name="web-2"), NodeReference(name="web-3")])
    server.worker.wake()
    server.run_begins()
    server.run_ends()
    server.becomes(server.is_idle)
    assert (server.untainted, fleet.working) == (["web-2"], {"web-1", "web-2"})


def test_a_thread_that_ends_is_noticed(start: Callable[[Fleet], Server], monkeypatch: pytest.MonkeyPatch) -> None:
    heard: list[Any] = []
    monkeypatch.setattr(threading, "excepthook", heard.append)
    server = start(Fleet())
    server.worker.inspect()

    def defect() -> GroupSnapshot:
        raise RuntimeError("a defect")

    server.worker._clients = server.worker._clients._replace(inspect=defect)
    server.worker.start()
    server.becomes(lambda: not server.worker.alive)
    assert heard
