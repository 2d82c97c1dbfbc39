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
from scaler.clients.clock import SystemClock
from scaler.errors import StepError
from scaler.install import settings_record
from tests.fakes.coredns import FakeCoreDns
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from tests.fakes.control_plane import Machine

NAME = "simulated"
JOBS = """
time_zone: UTC
jobs:
  morning: {schedule: "Mon..Fri 06:00", action: {do: scale, pool: web, at_least: 5}}
  evening: {schedule: "Mon..Fri 21:00", action: {do: scale, pool: web, to: 3}}
  renew: {schedule: monthly, action: {do: certs, renew: true}}
"""


class DemoCluster(WholeCluster):
    """One master and three workers, with kube-proxy and CoreDNS."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, masters=1, standby=("w4", "w5", "w6", "m2", "m3"), cluster_name=NAME)
        (directory / "jobs.yaml").write_text(JOBS)
        FakeCoreDns(self.kube, "w1", "w2")
        cluster = self.session().cluster
        digests = settings_record.digests(cluster, cluster.workers, master=False)
        digests |= settings_record.digests(cluster, cluster.masters, master=True)
        for name, digest in digests.items():
            self.kube.annotate([name], {settings_record.ANNOTATION: digest})

    def _running(self, machine: Machine) -> dict[str, Any]:
        found = super()._running(machine)
        found["components"]["kube-proxy"] = []
        found["components"].get("kube-apiserver", []).append("--enable-bootstrap-token-auth=true")
        return found | {"proxy_mode": "iptables"}


def main(reports: Path) -> None:
    """Grow and shrink the cluster, and write the report of each run into the directory ``reports``."""
    reports.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory() as temporary, pytest.MonkeyPatch.context() as patched:
        directory = Path(temporary) / NAME
        directory.mkdir()
        patched.setenv("SCALER_INVENTORIES", temporary)
        patched.setenv("SCALER_CACHE_DIR", str(directory / "cache"))
        cluster = DemoCluster(directory)
        opened(cluster, patched, directory)
        patched.setattr("scaler.jobs.service.read_without_drivers", lambda _: cluster.session().cluster)
        patched.setattr(SystemClock, "now", cluster.clock.now)

        _heading("Add two workers")
        _step("add-node", "w4", "w5", "--yes")
        _write_report(reports / "add-node.html")

        _heading("Go from one master to three. The impact means: let nobody restart m1 or m2 meanwhile")
        _step("add-master", "m2", "m3", "--yes")
        _write_report(reports / "add-master.html")

        _heading("Drain a worker and remove it")
        _step("remove-node", "w3", "--yes")
        _write_report(reports / "remove-node.html")

        _heading("Add a worker that is broken on purpose: scaler rolls it back, and you have nothing to fix")
        cluster.kube.pod_starts = lambda node: node != "w6"
        _step("add-node", "w6", "--yes", expected=StepError.exit_code)
        _write_report(reports / "rolled-back.html")

        _heading("Show the week of two jobs that grow and shrink a pool; a third one renews certificates")
        _step("job", "next")

        _heading("List what was done")
        _step("runs", "list")


def _heading(text: str) -> None:
    typer.secho(f"\n# {text}", bold=True)


def _write_report(path: Path) -> None:
    (latest,) = run_json("runs", "list", "--count=1")["data"]["runs"]
    _step("runs", "show", latest["run"], "--html", str(path))


def _step(*argv: str, expected: int = 0) -> None:
    words = [*argv, "--cluster", NAME]
    typer.echo(f"\n$ scaler {shlex.join(words)}")
    code = app(words, prog_name="scaler", standalone_mode=False) or 0
    if code != expected:
        sys.exit(f"the command ended with exit code {code}, not {expected}")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
