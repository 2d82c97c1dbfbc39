"""``make demo`` where no lab can run: the real commands on the simulated cluster of the tests."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import pytest
import typer

from scaler.cli.main import app
from tests.fakes.coredns import FakeCoreDns
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from tests.fakes.control_plane import Machine

NAME = "simulated"


class DemoCluster(WholeCluster):
    """One master and three workers, with kube-proxy and CoreDNS."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, masters=1, standby=("w4", "w5", "m2", "m3"), cluster_name=NAME)
        (directory / "jobs.yaml").write_text("jobs: {renew: {schedule: weekly, action: {do: certs, renew: true}}}")
        FakeCoreDns(self.kube, "w1", "w2")

    def _running(self, machine: Machine) -> dict[str, Any]:
        found = super()._running(machine)
        found["components"]["kube-proxy"] = []
        found["components"].get("kube-apiserver", []).append("--enable-bootstrap-token-auth=true")
        return found | {"proxy_mode": "iptables"}


def main(reports: Path) -> None:
    """Add two workers and two masters, and write the report of each run into the directory ``reports``."""
    reports.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory() as temporary, pytest.MonkeyPatch.context() as patched:
        directory = Path(temporary)
        patched.setenv("SCALER_CACHE_DIR", str(directory / "cache"))
        opened(DemoCluster(directory), patched, directory)
        for command, *hosts in (("add-node", "w4", "w5"), ("add-master", "m2", "m3")):
            _step(command, *hosts, "--yes")
            (run,) = (each["run"] for each in run_json("runs", "list")["data"]["runs"] if each["change"] == command)
            _step("runs", "show", run, "--html", str(reports / f"{command}.html"))
        _step("runs", "list")


def _step(*argv: str) -> None:
    words = [*argv, "--cluster", NAME]
    typer.echo(f"\n$ scaler {shlex.join(words)}")
    if code := app(words, prog_name="scaler", standalone_mode=False):
        sys.exit(code)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
