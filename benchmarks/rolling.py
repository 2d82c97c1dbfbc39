"""What reboot, upgrade and apply cost on a small and on a large simulated cluster."""

from __future__ import annotations

import gc
import os
import tempfile
import time
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from benchmarks.samples import Sample
from tests.fakes.controllers import Controllers
from tests.fakes.large_cluster import COMMANDS, LargeCluster, Meter
from tests.unit.cli.commands import invoke_cli

if TYPE_CHECKING:
    from benchmarks.samples import Recorder

SIZES = (50, 500)
_WARM_UP_WORKERS = 5


def measure(recorder: Recorder, rounds: int) -> None:
    """Measure each command at both sizes."""
    for command in COMMANDS:
        # Otherwise the first sample includes the imports, and makes the ratio look better.
        measure_command(command, _WARM_UP_WORKERS)
        for workers in recorder.turns(rounds, SIZES):
            recorder.add(command, workers, measure_command(command, workers))


def measure_command(command: str, workers: int) -> Sample:
    """Run ``command`` on a new cluster; the seconds are the processor time without that of the fakes."""
    with tempfile.TemporaryDirectory() as directory, pytest.MonkeyPatch.context() as monkeypatch:
        # No Ansible runs here, so the processes of this machine are left alone.
        monkeypatch.setattr("scaler.clients.ansible.orphans.kill_orphans", list)
        cluster = LargeCluster(Path(directory), workers)
        Controllers(Path(directory), monkeypatch, cluster.session)
        arguments = cluster.prepare(command)
        meter = Meter(cluster, monkeypatch)
        gc.collect()
        load = os.getloadavg()[0]
        began = time.process_time()
        result = invoke_cli(*arguments, "--yes")
        seconds = time.process_time() - began - meter.fake_seconds
    if result.exit_code != 0 or len(cluster.kube.evicted) < workers:
        raise RuntimeError(f"{command} did not change {workers} workers:\n{result.output}")
    figures = {"bytes": meter.bytes.total(), "journal_bytes": meter.bytes["Secret"], "fake_seconds": meter.fake_seconds}
    return Sample(seconds=seconds, load=load, figures=figures)
