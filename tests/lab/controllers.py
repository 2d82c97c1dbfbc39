"""The machines that run scaler for one cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.clock import SystemClock, wait_while

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.conftest import Cluster

# A new controller waits twice as long before it may take over.
LEASE_SECONDS = 15


class Controller(NamedTuple):
    """A machine that runs scaler: the cluster with its state directory, and its copy of the inventory."""

    cluster: Cluster
    inventory: Path

    @property
    def option(self) -> tuple[str, str]:
        return "--cluster", str(self.inventory)


def unlock(controller: Controller) -> None:
    """Release the Lease of a killed run, once it has expired."""

    def refusal() -> str:
        done = controller.cluster.scaler("unlock", "--i-checked", *controller.option)
        return done.err if done.status else ""

    assert not wait_while(SystemClock(), refusal, timeout=8 * LEASE_SECONDS, every=2)
