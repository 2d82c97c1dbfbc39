"""Process the autoscaler's requests: one run at a time, for all pending hosts, and continued after a restart."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, NamedTuple

from scaler.autoscaler.model import RunResult
from scaler.autoscaler.node_groups import INTERRUPTED
from scaler.clients.local.scaler_process import CommandResult, Envelope
from scaler.engine import lock
from scaler.errors import ScalerError
from scaler.model.findings import FindingKind
from scaler.workers.scale.standby import FAILED_JOINS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.autoscaler.groups import Groups
    from scaler.autoscaler.model import Batch, GroupSnapshot
    from scaler.clients.clock import Clock
    from scaler.clients.local.scaler_process import ChildProcess
    from scaler.model.drain import Drain

_IDLE_SECONDS = 10.0
_BUSY_SECONDS = 2.0
# The autoscaler requests changes group by group, in separate calls. Wait for all of them, so that they share one run.
_GATHER_SECONDS = 1.0


class WorkerClients(NamedTuple):
    """Functions that read the cluster, remove the autoscaler's taint from Nodes that stay, and start runs; a clock."""

    inspect: Callable[[], GroupSnapshot]
    untaint: Callable[[Sequence[str]], None]
    start: Callable[[Sequence[str]], ChildProcess]
    clock: Clock


class RequestWorker:
    """Two threads beside the server's calls: one polls the cluster, the other one runs the requests.

    ``argument`` is the cluster as in the option --cluster, ``cluster`` its own name. ``count_run`` is called after each
    run with its verb, its exit code and its duration in seconds.
    """

    def __init__(
        self,
        argument: str,
        cluster: str,
        groups: Groups,
        clients: WorkerClients,
        drain: Drain,
        *,
        say: Callable[[str], None],
        count_run: Callable[[str, int, float], None] = lambda *_: None,
        allow_untested: bool = False,
    ) -> None:
        self._argument = argument
        self._cluster = cluster
        self._groups = groups
        self._clients = clients
        self._drain = drain
        self._join_options = ["--keep-going", *(["--allow-untested"] if allow_untested else [])]
        self._say = say
        self._count_run = count_run
        self._reading = threading.Lock()
        self._stopping = threading.Event()
        self._poll_wanted, self._work_wanted = threading.Event(), threading.Event()
        self._child: ChildProcess | None = None
        self._starting = threading.Lock()
        self._threads = [
            threading.Thread(target=self._forever, args=(act, wanted), name=title, daemon=True)
            for title, act, wanted in (
                ("poll", self._poll, self._poll_wanted),
                ("work", self._work, self._work_wanted),
            )
        ]

    def start(self) -> None:
        """Start both threads."""
        for thread in self._threads:
            thread.start()

    def wake(self) -> None:
        """Let both threads check now whether there is something to do."""
        self._poll_wanted.set()
        self._work_wanted.set()

    @property
    def alive(self) -> bool:
        """Return whether both threads are running."""
        return all(thread.is_alive() for thread in self._threads)

    def stop(self) -> None:
        """Start no more runs.

        The current one stops cleanly at the first call, and at once at the second, as with Ctrl-C.
        """
        self._stopping.set()
        with self._starting:
            child = self._child
        if child is not None:
            child.stop()
        self.wake()

    def join(self, timeout: float | None = None) -> bool:
        """Wait until both threads have ended, at most ``timeout`` seconds for each. Return whether they have."""
        for thread in filter(threading.Thread.is_alive, self._threads):
            thread.join(timeout)
        return not any(thread.is_alive() for thread in self._threads)

    def inspect(self) -> None:
        """Take a new snapshot now, or raise the error that prevents it. Only one snapshot is taken at a time."""
        with self._reading:
            try:
                self._groups.update(self._clients.inspect())
            except ScalerError as e:
                self._groups.error = e.message
                raise

    def _forever(self, act: Callable[[], float], wanted: threading.Event) -> None:
        while not self._stopping.is_set():
            try:
                seconds = act()
            except ScalerError as e:
                self._say(f"{e.message}; retrying")
                seconds = _IDLE_SECONDS
            wanted.wait(seconds)
            wanted.clear()

    def _poll(self) -> float:
        before = self._groups.error
        try:
            self.inspect()
        except ScalerError as e:
            # Report the same error once, not every few seconds.
            if e.message != before:
                raise
        # A request may have waited for this snapshot.
        self._work_wanted.set()
        return _IDLE_SECONDS

    def _work(self) -> float:
        """Do one run if there is one to do. Return the seconds until the next check."""
        if lock.inspect(self._cluster) is not None or self._groups.why_stale():
            return _BUSY_SECONDS
        if self._groups.state.batch is not None:
            # The server was killed during this run. The process of the run has ended too, since the lock is free.
            self._say(f"{_command(self._groups.state.batch)} was interrupted; reading the hosts' state")
            self._finish(RunResult(exit_code=INTERRUPTED, message="the server was killed during the run"))
        if self._groups.has_work and self._stopping.wait(_GATHER_SECONDS):
            return 0
        batch = self._groups.begin().batch
        if batch is None:
            return _IDLE_SECONDS
        self._run(batch)
        return 0

    def _run(self, batch: Batch) -> None:
        self._say(f"{_command(batch)} started")
        began = self._clients.clock.monotonic()
        with self._starting:
            if self._stopping.is_set():
                return
            self._child = self._clients.start(self._argv(batch))
        result = self._child.wait()
        with self._starting:
            self._child = None
        seconds = self._clients.clock.monotonic() - began
        end = result_of(result)
        ended = f"{_command(batch)} ended with exit code {result.exit_code} after {seconds:.0f} s"
        self._say(f"{ended} {end.message}".strip())
        if result.has_failed and result.error.hint:
            self._say(f"next: {result.error.hint}")
        for each in result.findings:
            if each.kind is not FindingKind.note:
                self._say(f"{each.kind.label}: {each}")
        self._count_run(batch.verb, result.exit_code, seconds)
        self._finish(end)

    def _finish(self, end: RunResult) -> None:
        """Take a snapshot after a run, then process the result.

        Until both have succeeded, the run counts as in progress.
        """
        while True:
            try:
                self.inspect()
                self._clients.untaint(self._groups.not_removed(end))
                self._groups.finish(end)
            except ScalerError as e:
                self._say(f"{e.message}; retrying")
                # On the disk the run is still in progress, so the next start continues here.
                if self._stopping.wait(_BUSY_SECONDS):
                    return
            else:
                return

    def _argv(self, batch: Batch) -> list[str]:
        common = ["--cluster", self._argument, "--yes", "--output", "json"]
        if batch.verb == "add-node":
            return ["add-node", *batch.hosts, *self._join_options, *common]
        all_at_once = ["--max-unavailable", str(len(batch.hosts))]
        return ["remove-node", *batch.hosts, "--keep-binaries", *all_at_once, *self._drain.arguments(), *common]


def result_of(result: CommandResult) -> RunResult:
    """Return how a run ended for the hosts of its batch."""
    if not result.has_failed:
        # Unmet findings make no host fail.
        result = CommandResult(0, Envelope(exit_code=0, data=result.data))
    failed = {str(host): str(why) for host, why in (result.data.get("failed") or {}).items()}
    measures = result.data.get("measures") or {}
    return RunResult(
        exit_code=result.exit_code,
        failed=failed,
        unusable=measures.get("unusable", ()),
        failed_joins=measures.get(FAILED_JOINS, ()),
        kind=result.error.kind,
        message=result.error.message,
    )


def _command(batch: Batch) -> str:
    return f"{batch.verb} {' '.join(batch.hosts)}"
