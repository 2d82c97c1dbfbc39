"""Save and restore a fake cluster by the command line."""

from __future__ import annotations

import json
import threading
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import lease
from scaler.engine import lock
from scaler.engine.journal import Journal
from scaler.model.findings import Finding, FindingKind, later_of
from tests.fakes.control_plane import CONTROLLERS
from tests.unit.cli.commands import run_json, unfinished
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from scaler.engine.events import Event
    from tests.fakes.restore import RestorableCluster

ON_MASTERS = {"on_masters": True}


def run(*argv: object, code: int = 0) -> dict[str, Any]:
    """Run a command, and return its error, or else its data."""
    result = run_json(*map(str, argv), "--yes")
    assert result["exit_code"] == code, json.dumps(result.get("error"))
    return dict(result["error"] if code else result["data"])


def work_left(*argv: object, code: int = 0) -> dict[str, str]:
    """Run a restore that ends with ``code``; return the advice by subject, except that on each member's old data."""
    result = run_json("restore", *map(str, argv), "--yes")
    assert result["exit_code"] == code, json.dumps(result.get("error"))
    findings = [Finding(**each | {"kind": FindingKind(each["kind"])}) for each in result["findings"]]
    return later_of(each for each in findings if each.cause != "old-etcd-data")


def save(cluster: RestorableCluster) -> str:
    return str(cluster.save(cluster.directory / "snapshot.db"))


def hold_lease(cluster: RestorableCluster) -> None:
    """Let a run of another machine hold the Lease."""
    now = cluster.fakes.clock.now()
    holder = lock.this_process("add-node w9", now, "20260301-010000-aaaa").model_copy(update={"host": "laptop"})
    lease.write(cluster.kube, holder, 60, now, lease.read(cluster.kube).version)


def assert_serves(cluster: RestorableCluster, masters: list[str], members: list[str] | None = None) -> None:
    members, groups = members or masters, cluster.groups()
    assert (cluster.harm, unfinished(), lease.inspect(cluster.kube)) == ([], [], None)
    assert (groups["masters"], groups["etcd"]) == (masters, members)
    assert [(each.name, each.runs) for each in cluster.etcd.all] == [(name, True) for name in members]
    assert cluster.lists() == {name: sorted(cluster.host(each).address for each in members) for name in masters}
    assert all(cluster.machines[name].units >= set(CONTROLLERS) for name in masters)
    assert not cluster.off & {*cluster.kube.of("Node"), *groups["loadbalancers"]}
    assert {tuple(cluster.balancers[name].servers) for name in groups["loadbalancers"]} == {tuple(masters)}
    assert not list(cluster.directory.glob("hosts/*/etcd/*/*.db"))


def kill_at(moment: int | str, cluster: RestorableCluster, argv: list[str]) -> str:
    """Kill the command at a journal event or a change of a host, by name or number; return that event, or nothing."""
    events, killed, write = list[str](), list[str](), Journal.on_event
    others = set(threading.enumerate())

    def tick(event: str) -> None:
        events.append(event)
        if killed or moment in {event, len(events)}:
            killed.append(event)
            # A killed process releases no Lease.
            cluster.kube.down = "killed"
            raise KilledError

    def on_event(journal: Journal, event: Event) -> None:
        write(journal, event)
        if event.kind in {"run-started", "step-intent", "step-done"}:
            tick(f"{event.kind} {event.step}")

    def end_other_threads(*_: object) -> None:
        if killed:
            raise KilledError

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(cluster.fakes.ssh, "programs", [end_other_threads, *cluster.fakes.ssh.programs])
        patched.setattr(Journal, "on_event", on_event)
        patched.setattr(cluster, "heard", [tick])
        try:
            run(*argv)
        except KilledError:
            for thread in set(threading.enumerate()) - others:
                thread.join(5)
            cluster.kube.down = ""
            cluster.fakes.clock.sleep(1)
            return killed[0]
    return ""
