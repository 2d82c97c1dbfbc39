"""Compare add-node and remove-node with those of another checkout, in turns on one lab without applications."""

from __future__ import annotations

import argparse
import os
from dataclasses import replace
from pathlib import Path
from statistics import median

from benchmarks import quiet
from benchmarks.bed import Bed
from benchmarks.samples import MIN_ROUNDS, Recorder, Results
from scaler.errors import ScalerError
from scaler.lab import lab
from tests.components import with_versions

_LAB = "bench"
_COMMANDS = ("add-node", "remove-node")
_THIS, _OTHER = "this", "other"


def measure(recorder: Recorder, rounds: int, bed: Bed, checkout: Path) -> None:
    """Add and remove a second worker with each program, always on a freshly installed host."""
    programs = {_THIS: bed.scaler, _OTHER: replace(bed.scaler, checkout=checkout)}
    staying, host = bed.workers
    # These joins fill the caches of both programs. This one's adds variables that an older one would refuse.
    variables = {}
    for variant in (_OTHER, _THIS):
        bed.standby()
        bed.use([staying])
        programs[variant].change("add-node", staying.name)
        variables[variant] = bed.variables_file.read_bytes()
    for variant in recorder.turns(rounds, list(programs)):
        bed.variables_file.write_bytes(variables[variant])
        bed.reset([host])
        bed.use([host])
        for command in _COMMANDS:
            quiet.wait_until_idle()
            recorder.add(command, variant, programs[variant].change(command, host.name).sample)
    recorder.finish()


def summarize(results: Results, command: str) -> str:
    """Return the median seconds of both programs, and their ratio."""
    this = median(results.values(command, _THIS))
    other = median(results.values(command, _OTHER))
    return f"{command}: {this:.1f} s here, {other:.1f} s with the other checkout: {this / other:.2f} times as long"


def main() -> None:
    """Create a lab with the versions of the gate, measure, and remove the lab."""
    options = argparse.ArgumentParser(prog="python -m benchmarks.compare", description=__doc__)
    options.add_argument("checkout", type=Path, help="its code runs with the Python and the packages of this one")
    options.add_argument("--rounds", type=int, default=MIN_ROUNDS, help=f"measurements of each case ({MIN_ROUNDS})")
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
        bed = Bed(_LAB, 2, *with_versions(()), create=True, installer=checkout)
        measure(recorder, given.rounds, bed, checkout)
    except ScalerError as e:
        raise SystemExit(f"{e.message}\n{e.hint}".strip()) from e
    finally:
        lab.down(_LAB)
    for command in _COMMANDS:
        print(summarize(recorder.results, command))
    print(f"the seconds of each step are in {recorder.path}")


if __name__ == "__main__":
    main()
