"""Compare commands with those of another checkout, in turns on one lab without applications."""

from __future__ import annotations

import argparse
import os
from dataclasses import replace
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

from benchmarks import quiet
from benchmarks.bed import Bed
from benchmarks.crowd import Crowd, fence
from benchmarks.samples import MIN_ROUNDS, Recorder, Results, Sample
from scaler.errors import LabError, ScalerError
from scaler.lab import lab
from tests.components import with_versions

if TYPE_CHECKING:
    from benchmarks.program import Scaler

_LAB = "bench"
_CHANGES = ("add-node", "remove-node")
_READING = ("--help", "inventory check", "runs list", "status", "add-node n2 --plan")
THIS, OTHER = "this", "other"


def measure(recorder: Recorder, rounds: int, bed: Bed, checkout: Path, crowd: int) -> None:
    """Add and remove a second worker with each program, on a freshly installed host, beside ``crowd`` other Nodes."""
    programs = {THIS: bed.scaler, OTHER: replace(bed.scaler, checkout=checkout)}
    staying, host = bed.workers
    # These joins fill the caches of both programs. This one's adds variables that an older one would refuse.
    variables = {}
    for variant in (OTHER, THIS):
        bed.standby()
        bed.use([staying])
        programs[variant].change("add-node", staying.name)
        variables[variant] = bed.variables_file.read_bytes()
    if crowd:
        Crowd(_LAB).resize(crowd)
    for variant in recorder.turns(rounds, list(programs)):
        bed.variables_file.write_bytes(variables[variant])
        bed.reset([host])
        bed.use([host])
        with fence():
            quiet.wait_until_idle()
            for line in _READING:
                recorder.add(line, variant, _time_reading(programs[variant], line))
            for command in _CHANGES:
                quiet.wait_until_idle()
                recorder.add(command, variant, programs[variant].change(command, host.name).sample)
    recorder.finish()


def _time_reading(program: Scaler, line: str) -> Sample:
    """Return the time of a command that changes nothing; raises LabError if it fails."""
    done, sample = program.timed(*line.split(), *(() if line == "--help" else ("--cluster", program.inventory)))
    # status logs in to some workers, and reports those of the crowd.
    if done.status and "is unhealthy" not in done.err:
        raise LabError(f"scaler {line} failed: {done.out}{done.err}")
    return sample


def summarize(results: Results, command: str) -> str:
    """Return the median seconds of both programs, and their ratio."""
    this = median(results.values(command, THIS))
    other = median(results.values(command, OTHER))
    return f"{command}: {this:.2f} s here, {other:.2f} s with the other program: {this / other:.2f} times as long"


def main() -> None:
    """Create a lab with the versions of the gate, measure, and remove the lab."""
    options = argparse.ArgumentParser(prog="python -m benchmarks.compare", description=__doc__)
    options.add_argument("checkout", type=Path, help="its code runs with the Python and the packages of this one")
    options.add_argument("--rounds", type=int, default=MIN_ROUNDS, help=f"measurements of each case ({MIN_ROUNDS})")
    options.add_argument("--crowd", type=int, default=0, help="further Nodes and hosts, which have no machine (0)")
    given = options.parse_args()
    if not (given.checkout / "scaler/cli/main.py").is_file():
        options.error(f"{given.checkout} is no checkout of scaler")
    if given.rounds < 1:
        options.error("--rounds must be at least 1")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    recorder = Recorder("compare")
    if disturbance := quiet.find_disturbance(None, wait=False):
        print(f"the machine is not quiet: {disturbance}")
    try:
        checkout = given.checkout.resolve()
        bed = Bed(
            _LAB,
            2,
            *with_versions(("--set", "pod_cidr_node_mask=29") if given.crowd else ()),
            create=True,
            installer=checkout,
        )
        measure(recorder, given.rounds, bed, checkout, given.crowd)
    except ScalerError as e:
        raise SystemExit(f"{e.message}\n{e.hint}".strip()) from e
    finally:
        lab.down(_LAB)
    for command in (*_READING, *_CHANGES):
        print(summarize(recorder.results, command))
    print(f"the seconds of each step are in {recorder.path}")


if __name__ == "__main__":
    main()
