"""The last snapshot of the cluster and the autoscaler's requests, which calls, polls and runs change one at a time."""

from __future__ import annotations

from contextlib import contextmanager
from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.autoscaler import node_groups
from scaler.errors import UnreachableError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.autoscaler.model import GroupSnapshot, NodeReference, RunResult, State
    from scaler.autoscaler.state_file import StateFile
    from scaler.clients.clock import Clock

# The cluster is polled every few seconds. A snapshot that is older than this is not used for changes.
STALE = timedelta(minutes=2)


class Groups:
    """The groups of one cluster: the last snapshot, and the state of the autoscaler's requests."""

    def __init__(self, state_file: StateFile, clock: Clock) -> None:
        self._file = state_file
        self._clock = clock
        self._snapshot: GroupSnapshot | None = None
        # The error of the last attempt to read the cluster, or an empty string.
        self.error = ""

    @contextmanager
    def locked(self) -> Iterator[tuple[GroupSnapshot, State]]:
        """Yield the snapshot and the state, and prevent changes until the end of the block."""
        with self._file.locked() as state:
            if self._snapshot is None:
                raise UnreachableError(self.why_stale())
            yield self._snapshot, state

    def update(self, snapshot: GroupSnapshot) -> None:
        """Replace the snapshot, and remove the requests that it shows to be complete."""
        with self._file.locked():
            self._file.change(lambda state: node_groups.settle(snapshot, state))
            self._snapshot = snapshot
            self.error = ""

    def why_stale(self) -> str:
        """Return why the snapshot cannot be used for changes, or an empty string if it can."""
        reason = f": {self.error}" if self.error else ""
        if self._snapshot is None:
            return f"the cluster has not been read yet{reason}"
        age = self._clock.now() - self._snapshot.at
        return f"the cluster has not been read for {age.total_seconds():.0f} s{reason}" if age > STALE else ""

    def increase(self, group: str, delta: int) -> None:
        """Request ``delta`` more machines for ``group``."""
        self._change(lambda snapshot, state: node_groups.increase(snapshot, state, group, delta, self._clock.now()))

    def decrease(self, group: str, delta: int) -> None:
        """Cancel requests of ``group`` for machines that have not joined."""
        self._change(lambda snapshot, state: node_groups.decrease(snapshot, state, group, delta))

    def delete(self, group: str, nodes: Sequence[NodeReference]) -> None:
        """Request the removal of machines from ``group``."""
        self._change(lambda snapshot, state: node_groups.delete(snapshot, state, group, nodes, self._clock.now()))

    @property
    def has_work(self) -> bool:
        """Return whether a run can begin."""
        with self.locked() as (snapshot, state):
            return node_groups.next_batch(snapshot, state, self._clock.now()) != state

    def begin(self) -> State:
        """Begin the next run if there is one, and return the state."""
        return self._change(lambda snapshot, state: node_groups.next_batch(snapshot, state, self._clock.now()))

    def not_removed(self, result: RunResult) -> tuple[str, ...]:
        """Return the machines that the ended run should have removed, and that stay."""
        with self.locked() as (snapshot, before):
            return node_groups.not_removed(before, node_groups.end_batch(snapshot, before, result, self._clock.now()))

    def finish(self, result: RunResult) -> State:
        """Process the result of the run. The snapshot must be newer than its end."""
        return self._change(lambda snapshot, state: node_groups.end_batch(snapshot, state, result, self._clock.now()))

    @property
    def state(self) -> State:
        """Return the current state."""
        return self._file.state

    def _change(self, transition: Callable[[GroupSnapshot, State], State]) -> State:
        with self.locked() as (snapshot, _):
            why = self.why_stale()
            if why:
                raise UnreachableError(why, hint="nothing was changed")
            return self._file.change(lambda state: transition(snapshot, state))
