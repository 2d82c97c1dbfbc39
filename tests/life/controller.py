"""Run commands in this process, one action after the other, and strike at a chosen action."""

from __future__ import annotations

import json
import os
import shutil
import socket
from concurrent.futures import Future
from contextlib import nullcontext
from functools import cache
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, NamedTuple

from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.clock import SystemClock
from scaler.clients.kube import Kube, resources
from scaler.clients.parallel import Threads
from scaler.control_plane.steps import validate_apiserver
from scaler.engine import journal, lock
from scaler.engine.journal import Journal
from scaler.maintenance.endpoint.steps import finish
from scaler.model.plans import known_steps
from tests.fakes.controllers import PowerCutError
from tests.fakes.dns import Dns
from tests.life.advice import Result, command_line
from tests.named_hosts import _READS
from tests.unit.cli.commands import opened

if TYPE_CHECKING:
    from collections.abc import Callable

    import pytest

    from scaler.engine.events import Event
    from tests.life.world.cluster import LivingCluster


class Moment(NamedTuple):
    """A moment of a run: in a step, after some changes of hosts or objects, or else before its end is journaled.

    ``step`` is a name, or counts through the plan; with ``critical`` only through its points of no return.
    The command's first ``runs_before`` runs are left alone.
    """

    step: int | str
    changes: int
    critical: bool = False
    runs_before: int = 0

    def position_in(self, names: list[str]) -> int:
        if isinstance(self.step, str):
            return names.index(self.step)
        positions = [
            position for position, name in enumerate(names) if self.critical and known_steps.find(name).commits
        ]
        positions = positions or list(range(len(names)))
        return positions[self.step % len(positions)]


class Controller:
    """The machine that runs scaler. ``plans`` has those that the last command began to run, by run."""

    def __init__(self, cluster: LivingCluster, patched: pytest.MonkeyPatch) -> None:
        self._cluster, self._patched = cluster, patched
        self.name = ""
        self.plans: dict[str, dict[str, Any]] = {}
        self._is_killed = False
        self._moment: Moment | None = None
        self._strike: Callable[[str], None] = self.kill
        self._step, self._steps_ahead, self._changes = "", -1, 0
        opened(cluster, patched, cluster.directory)
        self.use("first")
        self._isolate()
        self._observe()

    def use(self, name: str) -> None:
        """Change to a machine with its own state directory, and pull the inventory there."""
        self.name = name
        self._patched.setenv("SCALER_STATE_DIR", str(self._cluster.directory / name))

    def strike_next(self, moment: Moment, strike: Callable[[str], None]) -> None:
        """Call ``strike`` with a description of the ``moment``, if the next command gets there."""
        self._moment, self._strike = moment, strike

    def kill(self, _when: str = "") -> None:
        self._is_killed = True
        raise PowerCutError

    def run(self, line: str) -> Result:
        self._cluster.clock.sleep(5)
        self.plans, self._steps_ahead = {}, -1
        if line.startswith("kubectl"):
            return self._kubectl(line)
        try:
            output = CliRunner().invoke(app, command_line(line, "prod"), catch_exceptions=False)
        except PowerCutError:
            return Result(line, {})
        finally:
            self._is_killed, self._moment = False, None
            for scratch in self._cluster.directory.glob("scratch-*"):
                shutil.rmtree(scratch)
        assert output.stdout.startswith("{"), f"scaler {line} does not run as printed: {output.output}"
        assert "internal error" not in output.stdout, output.stderr
        return Result(line, json.loads(output.stdout))

    def _kubectl(self, line: str) -> Result:
        kube = self._cluster.kube
        if kube.unreached(""):
            return Result(line, {"exit_code": 1})
        match line.partition(" -- ")[2].split():
            case ["uncordon", *names]:
                kube.uncordon(kube.of("Node").keys() & names)
            case ["delete", "node", *names]:
                kube.delete(resources.NODES, names)
            case ["-n", namespace, "delete", "pod", "--ignore-not-found", *names]:
                kube.delete(resources.PODS, names, namespace=namespace)
            case ["delete", "csr", *names]:
                kube.delete(resources.CSRS, names)
            case ["certificate", "approve", name]:
                request = kube.of("CertificateSigningRequest")[name]
                request["status"]["conditions"] = [{"type": "Approved", "status": "True"}]
                kube._approve(request)
            case _:
                raise AssertionError(f"the fake kubectl has no such command: {line}")
        return Result(line, {"exit_code": 0})

    def _isolate(self) -> None:
        """Let nothing depend on this machine's network, clock, disk or threads, so that a life can be repeated."""
        patched, clock = self._patched, self._cluster.clock
        patched.setattr(Threads, "submit", _run_at_once)
        patched.setattr(validate_apiserver, "extending_stable_period", nullcontext)
        patched.setattr(os, "fsync", lambda _: None)
        patched.setattr(socket, "getaddrinfo", Dns().getaddrinfo)
        patched.setattr(socket, "gethostname", lambda: self.name)
        patched.setattr(finish, "source_address", lambda _: "10.0.0.202")
        patched.setattr(lock, "orphans", SimpleNamespace(kill_orphans=list))
        # Each command parses all journals of the life.
        patched.setattr(journal, "_parse_event", cache(journal._parse_event))
        # Nothing happens between two polls, so a wait that fails need not poll hundreds of times.
        sleep = clock.sleep
        patched.setattr(clock, "sleep", lambda seconds: sleep(max(seconds, 2)))
        for name in ("now", "monotonic", "sleep"):
            patched.setattr(SystemClock, name, staticmethod(getattr(clock, name)))

    def _observe(self) -> None:
        fakes = self._cluster.fakes
        self._before(fakes.ssh, "run", lambda _, argv, **__: not _READS.fullmatch(" ".join(argv)))
        self._before(fakes.playbooks, "fail", lambda *_: True)
        self._before(self._cluster.etcd, "_change", lambda: True)
        self._before(Kube, "_open", lambda _, method, path, *__, **___: method != "GET" and "/secrets" not in path)
        write = Journal.on_event

        def on_event(own: Journal, event: Event) -> None:
            self._on_event(event)
            write(own, event)

        self._patched.setattr(Journal, "on_event", on_event)

    def _before(self, owner: object, name: str, is_change: Callable[..., bool]) -> None:
        act = getattr(owner, name)

        def counting(*arguments: Any, **options: Any) -> Any:
            if self._is_killed:
                raise PowerCutError
            if self._moment and self._steps_ahead == 0 and is_change(*arguments, **options):
                if self._changes == self._moment.changes:
                    self._strike_now()
                self._changes += 1
            return act(*arguments, **options)

        self._patched.setattr(owner, name, counting)

    def _on_event(self, event: Event) -> None:
        if self._is_killed:
            raise PowerCutError
        if event.kind == "run-started":
            self.plans[event.run] = event.data
            names = [spec["step"] for spec in event.data["steps"]]
            if self._moment and names and len(self.plans) > self._moment.runs_before:
                self._steps_ahead = self._moment.position_in(names) + 1
        elif event.kind in {"step-intent", "undo-intent"}:
            self._step, self._changes = event.step, 0
            self._steps_ahead -= 1
        elif event.kind == "step-done" and self._moment and self._steps_ahead == 0:
            self._strike_now()

    def _strike_now(self) -> None:
        self._moment = None
        self._strike(f"in step {self._step}, after {self._changes} changes")


def _run_at_once(_pool: Threads, work: Callable[..., Any], *arguments: Any, **options: Any) -> Future[Any]:
    future: Future[Any] = Future()
    try:
        future.set_result(work(*arguments, **options))
    except Exception as error:  # noqa: BLE001 - future.result() raises it
        future.set_exception(error)
    return future
