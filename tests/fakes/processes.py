"""Processes that overlap in simulated time, as those of timers do.

They are threads, of which only one runs: until it sleeps or waits. The clock then advances to the next one that is due.
The test itself is one of them, and so is each thread of scaler's pools and of a Lease. So their order is reproducible.
"""

from __future__ import annotations

import copy
import itertools
import math
import os
import sys
import threading
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from scaler.cli.output import hints
from scaler.clients import dns, parallel, pins
from scaler.clients.clock import SystemClock
from scaler.engine import lease

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    import pytest

    from tests.fakes.clock import FakeClock

Attribute = tuple[object, str]
# Above Linux's highest ID, so that no real process is meant.
_FIRST_PID = 5_000_000
_PER_PROCESS: list[Attribute] = [
    (os.environ, "_data"),
    (sys, "stdout"),
    (sys, "stderr"),
    (pins, "_commands"),
    (hints, "_running_command_contexts"),
    (dns, "_SITE_RESOLVERS"),
]


@dataclass
class _Process:
    pid: int
    parent: int
    state: list[object] = field(default_factory=list)


class Task(Future[Any]):
    """A thread of a simulated process; ``result`` lets time pass until it has ended."""

    def __init__(self, processes: Processes, process: _Process) -> None:
        super().__init__()
        self._processes = processes
        self.process = process
        self.turn = threading.Semaphore(0)
        self.thread = threading.current_thread()
        self.is_ready: Callable[[], bool] = lambda: True
        self.wakes_at = math.inf

    def result(self, timeout: float | None = None) -> Any:
        self._processes.wait_for(self.done, timeout)
        return super().result(0)


class Processes:
    """Takes over the ``clock``. A process inherits the attributes in ``private``, and changes them only for itself."""

    def __init__(self, clock: FakeClock, monkeypatch: pytest.MonkeyPatch, private: Sequence[Attribute] = ()) -> None:
        self._clock = clock
        self._advance = clock.sleep
        self._attributes = [*_PER_PROCESS, *private]
        self._pids = itertools.count(_FIRST_PID)
        self._running = Task(self, _Process(os.getpid(), os.getppid()))
        self._waiting: list[Task] = []
        monkeypatch.setattr(clock, "sleep", self.sleep)
        monkeypatch.setattr(SystemClock, "sleep", self.sleep)
        monkeypatch.setattr(os, "getpid", partial(self._getpid, os.getpid))
        monkeypatch.setattr(os, "getppid", lambda: self._running.process.parent)
        monkeypatch.setattr(os, "kill", partial(self._kill, os.kill))
        self._simulate_pools(monkeypatch)
        self._simulate_renewals(monkeypatch)

    def start(self, work: Callable[[], object]) -> Task:
        """Start a process; it begins when the caller sleeps or waits."""
        state = [copy.copy(value) if isinstance(value, list | dict) else value for value in self._state()]
        return self._start_thread(work, _Process(next(self._pids), os.getpid(), state))

    def sleep(self, seconds: float) -> None:
        if self._has_turn():
            self.wait_for(lambda: False, seconds)
        else:
            self._advance(seconds)

    def wait_for(self, condition: Callable[[], bool], seconds: float | None = None) -> bool:
        """Let the others run until ``condition`` holds, for at most ``seconds``; return whether it holds."""
        if condition():
            return True
        assert self._has_turn(), "this thread is not simulated"
        task = self._running
        task.is_ready = condition
        task.wakes_at = math.inf if seconds is None else self._clock.monotonic() + seconds
        self._waiting.append(task)
        self._pass_turn()
        task.turn.acquire()
        assert seconds is not None or condition(), "all processes wait for each other"
        return condition()

    def _has_turn(self) -> bool:
        return threading.current_thread() is self._running.thread

    def _start_thread(self, work: Callable[[], object], process: _Process) -> Task:
        task = Task(self, process)

        def run() -> None:
            task.turn.acquire()
            try:
                task.set_result(work())
            except BaseException as e:  # noqa: BLE001 - result() raises it
                task.set_exception(e)
            self._pass_turn()

        task.thread = threading.Thread(target=run, daemon=True)
        self._waiting.append(task)
        task.thread.start()
        return task

    def _pass_turn(self) -> None:
        task = next((each for each in self._waiting if each.is_ready()), None)
        if task is None:
            task = min(self._waiting, key=lambda each: each.wakes_at)
            if self._clock.monotonic() < task.wakes_at < math.inf:
                self._advance(task.wakes_at - self._clock.monotonic())
        self._waiting.remove(task)
        if task.process is not self._running.process:
            self._running.process.state = self._state()
            for (owner, name), value in zip(self._attributes, task.process.state, strict=True):
                setattr(owner, name, value)
        self._running = task
        task.turn.release()

    def _state(self) -> list[object]:
        return [getattr(owner, name) for owner, name in self._attributes]

    def _getpid(self, real_getpid: Callable[[], int]) -> int:
        # Libraries take another ID for a fork: filelock would close all its files.
        is_own_code = sys._getframe(1).f_globals.get("__name__", "").startswith(("scaler.", "tests."))
        return self._running.process.pid if is_own_code else real_getpid()

    def _kill(self, real_kill: Callable[[int, int], None], pid: int, signal: int) -> None:
        if pid >= _FIRST_PID and any(task.process.pid == pid for task in (self._running, *self._waiting)):
            assert signal == 0, "signals are not simulated"
        else:
            real_kill(pid, signal)

    def _simulate_pools(self, monkeypatch: pytest.MonkeyPatch) -> None:
        real_submit = parallel.Threads.submit

        def submit(pool: Any, work: Callable[..., object], *arguments: object, **named: object) -> Future[Any]:
            if not self._has_turn():
                return real_submit(pool, work, *arguments, **named)
            earlier = [thread.task for thread in pool._threads]
            task = self._start_thread(partial(work, *arguments, **named), self._running.process)
            task.is_ready = lambda: sum(not each.done() for each in earlier) < pool._at_once
            pool._threads.append(SimpleNamespace(task=task, join=partial(self.wait_for, task.done)))
            return task

        def wait(tasks: Collection[Task], timeout: float) -> tuple[set[Task], None]:
            self.wait_for(lambda: all(task.done() for task in tasks), timeout)
            return {task for task in tasks if task.done()}, None

        monkeypatch.setattr(parallel.Threads, "submit", submit)
        monkeypatch.setattr(parallel, "wait", wait)

    def _simulate_renewals(self, monkeypatch: pytest.MonkeyPatch) -> None:
        def event() -> object:
            flag = threading.Event()
            return SimpleNamespace(set=flag.set, is_set=flag.is_set, wait=partial(self.wait_for, flag.is_set))

        def thread(target: Callable[[], None], **_: object) -> object:
            return SimpleNamespace(start=lambda: self._start_thread(target, self._running.process))

        monkeypatch.setattr(lease, "threading", SimpleNamespace(Lock=threading.Lock, Event=event, Thread=thread))
