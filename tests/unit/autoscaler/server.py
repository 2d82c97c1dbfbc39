"""The autoscaler's server without gRPC, and what the Cluster Autoscaler sends it."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from scaler.autoscaler.externalgrpc.messages import message
from scaler.autoscaler.groups import Groups
from scaler.autoscaler.state_file import StateFile
from scaler.autoscaler.worker import RequestWorker, WorkerClients
from scaler.clients.clock import SystemClock, wait_while
from scaler.errors import UnreachableError
from scaler.model.drain import Drain
from tests.fakes.fleet import FakeProcesses, Fleet

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.autoscaler.model import GroupSnapshot

MARK = {"key": "ToBeDeletedByClusterAutoscaler", "value": "1772366400", "effect": "NoSchedule"}


def node(name: str, **more: Any) -> Any:
    return message("ExternalGrpcNode")(**{"name": name, "providerID": f"scaler://prod/{name}", **more})


class Server:
    """One life of the server: its groups out of what is on the disk, and its worker."""

    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.output: list[str] = []
        self.ran: list[tuple[str, int]] = []
        self.down = ""
        self.processes = FakeProcesses(fleet)
        self.groups = Groups(StateFile("prod"), SystemClock())
        self.untainted: list[str] = []
        clients = WorkerClients(self.inspect, self.untainted.extend, self.processes.start, SystemClock())
        self.worker = RequestWorker(
            "inventories/prod",
            "prod",
            self.groups,
            clients,
            Drain(timeout=60, allow_volume_loss=True),
            say=self.output.append,
            count_run=lambda verb, code, _: self.ran.append((verb, code)),
        )

    def inspect(self) -> GroupSnapshot:
        if self.down:
            raise UnreachableError(self.down)
        self.fleet.now = datetime.now(UTC)
        return self.fleet.inspect()

    def starts(self) -> Server:
        self.worker.inspect()
        self.worker.start()
        return self

    def run_begins(self) -> None:
        assert self.processes.begun.acquire(timeout=20)

    def run_ends(self) -> None:
        self.processes.go.release()

    def becomes(self, holds: Callable[[], bool]) -> None:
        assert not wait_while(SystemClock(), lambda: not holds(), timeout=20, every=0.01), (
            self.groups.state,
            self.output,
        )

    def is_idle(self) -> bool:
        return self.groups.state.batch is None and not [w for w in self.groups.state.wishes if not w.error]
