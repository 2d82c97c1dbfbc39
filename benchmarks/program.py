"""Run scaler as its user does, as a process of its own."""

from __future__ import annotations

import json
import os
import shutil
import sys
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from benchmarks import journals
from benchmarks.samples import ROOT, WORK, Sample
from scaler.clients.local.process import run
from scaler.errors import LabError
from scaler.lab.layout import Lab

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from scaler.clients.local.process import Completed

# What the command "scaler" consists of.
_MAIN = "from scaler.cli.main import main; main()"


class Outcome(NamedTuple):
    """What a command took, the data of its JSON output, and the events of its run, if it had one."""

    sample: Sample
    data: dict[str, Any]
    events: list[journals.Event]


@dataclass(frozen=True)
class Scaler:
    """The program of a checkout, for one lab. Its journals stay after the benchmark, until the next one."""

    lab: str
    # For a cluster that was adopted: its inventory, and variables of the environment.
    cluster: str = ""
    variables: Mapping[str, str] = field(default_factory=dict)
    prefix: tuple[str, ...] = ()
    checkout: Path = ROOT
    # An installed scaler, which runs in place of the checkout's.
    program: Path | None = None

    @property
    def inventory(self) -> str:
        """Return the value for --cluster."""
        return self.cluster or str(Lab(self.lab).inventory)

    @property
    def state(self) -> Path:
        """Return its state directory."""
        return WORK / "state" / self.lab

    def forget(self) -> None:
        """Delete its journals, of which an unfinished one would block the next change."""
        if self.state.exists():
            shutil.rmtree(self.state)

    def timed(self, *argv: str) -> tuple[Completed, Sample]:
        """Run a command, whatever it prints."""
        env = {"SCALER_STATE_DIR": str(self.state), **self.variables}
        if self.program:
            command = [*self.prefix, str(self.program), *argv]
        else:
            command = [*self.prefix, sys.executable, "-c", _MAIN, *argv]
            env["PYTHONPATH"] = str(self.checkout)
        load, began = os.getloadavg()[0], time.monotonic()
        # The first lab of a machine may have to build Kubernetes.
        done = run(command, timeout=5400, check=False, env=env, cwd=self.checkout)
        return done, Sample(seconds=time.monotonic() - began, load=load)

    def run(self, *argv: str, succeeds: bool = True) -> Outcome:
        """Run a command; raises LabError if it prints no data, or fails although it ``succeeds``."""
        began = time.time()
        done, sample = self.timed(*argv, "--output", "json")
        data = json.loads(done.out).get("data") if done.out else None
        if data is None or (succeeds and done.status):
            raise LabError(
                f"scaler {' '.join(argv)} ended with status {done.status}: {done.out}{done.err}",
                hint=f"its journals are in {self.state}",
            )
        events = [event for path in self.state.glob(f"*/runs/{data.get('run')}.jsonl") for event in journals.read(path)]
        sample.steps = journals.step_seconds(events)
        for _, first_step in journals.step_spans(events).get(journals.PLANNING, ()):
            sample.steps[journals.PLANNING] = round(first_step - began, 2)
        return Outcome(sample, data, events)

    def change(self, *argv: str) -> Outcome:
        """Run a command that changes the lab's cluster."""
        return self.run(*argv, "--cluster", self.inventory, "--yes")


def compile_sources() -> None:
    """Write the bytecode that an installed scaler has, so that no measured command compiles it."""
    run([sys.executable, "-m", "compileall", "-q", str(ROOT / "scaler")], timeout=300)
