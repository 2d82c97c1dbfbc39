"""One managed cluster for the tests of all clouds: a cloud's server, a real API server, and the command line."""

from __future__ import annotations

import contextlib
import importlib
import io
import json
import os
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast
from unittest.mock import patch

import pytest
from typer.main import get_command

from scaler.cli.main import app
from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.parallel import Threads
from tests.interface.shape import assert_keeps

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from tests.servers.base import FakePool, Provider
    from tests.servers.kubernetes import ApiServer

ROOT = Path(__file__).parents[2]
# Built once: that takes longer than most commands.
COMMAND_LINE = get_command(app)

# Commands whose output is compared with that of an earlier release.
KEPT = {
    "status": "cloud-status",
    "pool list": "cloud-pool-list",
    "pool show": "cloud-pool-show",
    "scale": "cloud-change",
}
# The three zones of each cloud whose API reports the zone of a machine.
ZONES = {
    "aks": ("1", "2", "3"),
    "eks": ("eu-central-1a", "eu-central-1b", "eu-central-1c"),
    "gke": ("europe-west3-a", "europe-west3-b", "europe-west3-c"),
}


def run_here(argv: list[str]) -> tuple[object, str]:
    """Run a command in this process; return its exit code and its standard output."""
    with contextlib.redirect_stdout(io.StringIO()) as output, pytest.raises(SystemExit) as raised:
        COMMAND_LINE.main(argv, prog_name="scaler")
    return raised.value.code, output.getvalue()


@dataclass
class Rig:
    """One cloud, one cluster, and the command line for it."""

    provider: Provider
    api: ApiServer
    home: Path
    environment: dict[str, str]
    wait_seconds: int = 60
    kubeconfig: Path | None = None
    pools: dict[str, FakePool] = field(default_factory=dict)

    def write_inventory(self) -> None:
        variables = {
            "cluster_name": "prod",
            "admin_kubeconfig": str(self.kubeconfig or self.api.kubeconfig),
            "kubectl": "no-such-program",
            "wait_seconds": self.wait_seconds,
            **self.provider.variables(),
        }
        directory = self.home / "inventories" / "prod" / "group_vars"
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "all.yml").write_text(
            "".join(f"{name}: {json.dumps(value)}\n" for name, value in variables.items())
        )

    def run(self, *argv: str, exit_code: int = 0) -> dict[str, Any]:
        """Run a command that exits with ``exit_code``, and return its envelope.

        It runs in this process, which has imported the cloud's SDK already.
        """
        with contextlib.chdir(self.home), patch.dict(os.environ, self.environment, clear=True):
            if credentials := sys.modules.get("alibabacloud_credentials.utils.auth_util"):
                # This SDK reads the environment only when it is imported.
                importlib.reload(credentials)
            code, output = run_here(_json(argv))
        assert code == exit_code, output
        envelope = cast("dict[str, Any]", json.loads(output.splitlines()[-1]))
        if not exit_code and (known := KEPT.get(envelope["command"])):
            assert_keeps(known, envelope)
        return envelope

    @contextlib.contextmanager
    def process(self, *argv: str) -> Iterator[subprocess.Popen[str]]:
        """Run a command as a process of its own, as a user does, and kill it in the end."""
        program = [sys.executable, "-c", "from scaler.cli.main import main; main()", *_json(argv)]
        environment = {**self.environment, "PYTHONPATH": str(ROOT)}
        with subprocess.Popen(program, env=environment, cwd=self.home, stdout=subprocess.PIPE, text=True) as process:
            try:
                yield process
            finally:
                process.kill()

    def time_out_a_run(self) -> None:
        """Request 5 nodes in a run that times out before the cloud has started them."""
        self.provider.fleet.seconds = 3600
        self.wait_seconds = 1
        self.write_inventory()
        self.run("scale", "--pool", "web", "--to", "5", "--yes", exit_code=21)
        self.wait_seconds = 60
        self.write_inventory()

    def until(self, condition: Callable[[], object]) -> None:
        assert not wait_while(SystemClock(), lambda: not condition(), timeout=60, every=0.02)

    def resume(self) -> dict[str, Any]:
        """Resume the last run; the cloud finishes its work only after the run has begun to wait for it."""
        # More requests than it takes to plan.
        waiting = len(self.provider.requests()) + 40

        def finish() -> None:
            self.until(lambda: len(self.provider.requests()) > waiting)
            self.provider.fleet.finish_all()

        with Threads(1) as pool:
            pool.submit(finish)
            return self.run("runs", "resume", "--yes")

    def sizes(self) -> list[int]:
        """Return the sizes that were requested, in order, also by requests that were refused."""
        return [self.provider.requested_size(request) for request in self.provider.requests(*self.provider.sizes)]

    def terminated(self) -> list[str]:
        """Return the IDs of the machines that were removed by name, in order."""
        return [
            name
            for request in self.provider.requests(*self.provider.removals)
            for name in self.provider.removed(request)
        ]

    def ready(self, pool: FakePool) -> set[str]:
        return self.api.nodes.names(f"{pool.label}={pool.value}")


def _json(argv: tuple[str, ...]) -> list[str]:
    return [*argv, "--cluster", "prod", "--output", "json"]
