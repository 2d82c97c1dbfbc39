"""Measure scaler on the lab's hosts, as root, and write the figures into docs/benchmarks.md."""

from __future__ import annotations

import argparse
import os
import sys
import time
import traceback
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks import (
    adopted,
    bastion,
    database,
    drain,
    floors,
    large,
    masters,
    network,
    quiet,
    report,
    rolling,
    shrink,
    start,
    workers,
)
from benchmarks.bed import Bed
from benchmarks.program import compile_sources
from benchmarks.samples import MIN_ROUNDS, ROOT, WORK, Recorder, Results
from scaler.errors import ScalerError
from scaler.lab import lab

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

PAGE = ROOT / "docs" / "benchmarks.md"
PARTS = (
    "start",
    "workers",
    "drain",
    "large",
    "rolling",
    "shrink",
    "masters",
    "adopted",
    "network",
    "bastion",
    "database",
    "floors",
)
_LAB = "bench"


def parse(argv: list[str]) -> argparse.Namespace:
    """Return the options; wrong ones end the program before it makes a lab."""
    options = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    add = options.add_argument
    add("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)} (all)")
    add("--rounds", type=int, default=MIN_ROUNDS, help=f"measurements of each case ({MIN_ROUNDS}); fewer are a trial")
    add("--trial", action="store_true", help="measure also on a busy machine, and leave the page as it is")
    add("--publish", type=Path, nargs="+", metavar="FILE", help=f"measure nothing: publish samples saved in {WORK}")
    add("--workers", type=int, nargs="+", default=[1, 4, 8], metavar="N", help="workers: how many at once (1 4 8)")
    add("--plain", type=int, nargs="+", metavar="N", help="workers: run the slow plain playbook only for these (all)")
    add("--nodes", type=int, default=5000, help="large: Nodes of the large cluster (5000)")
    add("--megabytes", type=int, nargs="+", default=[250, 2000], metavar="N", help="database: 1 or 2 sizes (250 2000)")
    add("--floor-megabytes", type=int, default=1000, metavar="N", help="floors: the size of the database (1000)")
    add("--lab", help="workers, drain, large, bastion: use this lab with one master; its first workers are reinstalled")
    add("--keep", action="store_true", help=f"leave the labs {_LAB}, {masters.LAB} and {database.LAB} up")
    given = options.parse_args(argv)
    if unknown := [part for part in given.parts if part not in PARTS]:
        options.error(f"there is no part {', '.join(unknown)}; the parts: {', '.join(PARTS)}")
    if min(given.rounds, *given.workers) < 1 or given.nodes <= large.FEW:
        options.error(f"--rounds and --workers must be at least 1, --nodes more than {large.FEW}")
    smallest, *larger = given.megabytes = sorted(set(given.megabytes))
    if len(larger) > 1 or smallest < database.MIN_MEGABYTES or max(given.megabytes) > database.MAX_MEGABYTES:
        options.error(f"--megabytes takes one or two sizes from {database.MIN_MEGABYTES} to {database.MAX_MEGABYTES}")
    given.plain = given.plain or given.workers
    if not set(given.plain) <= set(given.workers):
        options.error("--plain takes only numbers that --workers has")
    given.parts = given.parts or PARTS
    return given


def run_part(name: str, measure: Callable[[Recorder], None], given: argparse.Namespace) -> bool:
    """Measure and report one part; return whether it succeeded. The other parts run in any case."""

    def say(message: str) -> None:
        print(f"part {name} {message}", file=sys.stderr)

    if given.rounds < MIN_ROUNDS:
        say(f"will not be published: that takes {MIN_ROUNDS} rounds")
    publishes = given.rounds >= MIN_ROUNDS and not given.trial
    disturbance = quiet.find_disturbance(given.lab, wait=publishes)
    if disturbance and publishes:
        say(f"is SKIPPED: {disturbance}; to measure without publishing: {sys.executable} -m benchmarks {name} --trial")
        return False
    if disturbance:
        say(f"cannot be published: {disturbance}")
    recorder = Recorder(name, WORK)
    recorder.results.disturbance = disturbance
    say(f"saves its samples in {recorder.path}")
    began = time.monotonic()
    succeeded = True
    try:
        measure(recorder)
        recorder.finish()
        if publishes:
            report.publish(PAGE, recorder.results)
    except Exception:  # noqa: BLE001 - it is printed, and decides the exit code
        traceback.print_exc()
        succeeded = False
    if recorder.results.samples:
        print(f"\n{report.markdown(recorder.results)}", flush=True)
    say(f"{'took' if succeeded else 'FAILED after'} {time.monotonic() - began:.0f} s")
    return succeeded


@contextmanager
def _open_bed(given: argparse.Namespace, count: int, *options: str, stays: bool) -> Iterator[Bed]:
    bed = None
    try:
        bed = Bed(given.lab or _LAB, count, *options, create=not given.lab)
        yield bed
    finally:
        if not stays:
            lab.down(_LAB)
        elif bed:
            bed.standby()


def run_parts(given: argparse.Namespace) -> bool:
    """Run the chosen parts, with one lab at a time; return whether all succeeded."""
    rounds = given.rounds
    stays = bool(given.lab or given.keep)

    def measure_workers(recorder: Recorder) -> None:
        with _open_bed(given, max(given.workers), stays=stays) as bed:
            workers.measure(recorder, rounds, bed, sorted(set(given.workers)), given.plain)

    def measure_drain(recorder: Recorder) -> None:
        with _open_bed(given, 2, stays=stays) as bed:
            drain.measure(recorder, rounds, bed)

    def measure_large(recorder: Recorder) -> None:
        # A new worker and its peer, and enough pod CIDRs.
        with _open_bed(given, 2, "--set", "pod_cidr_node_mask=29", stays=stays) as bed:
            large.measure(recorder, rounds, bed, given.nodes, restore=stays)

    def measure_bastion(recorder: Recorder) -> None:
        with _open_bed(given, 2, stays=stays) as bed:
            bastion.measure(recorder, rounds, bed)

    parts: dict[str, Callable[[Recorder], None]] = {
        "start": lambda recorder: start.measure(recorder, rounds),
        "workers": measure_workers,
        "drain": measure_drain,
        "large": measure_large,
        "rolling": lambda recorder: rolling.measure(recorder, rounds),
        "shrink": lambda recorder: shrink.measure(recorder, rounds),
        "masters": lambda recorder: masters.measure(recorder, rounds, keep=given.keep),
        "adopted": lambda recorder: adopted.measure(recorder, rounds),
        "network": lambda recorder: network.measure(recorder, rounds),
        "bastion": measure_bastion,
        "database": lambda recorder: database.measure(recorder, rounds, given.megabytes, keep=given.keep),
        "floors": lambda recorder: floors.measure(recorder, rounds, given.floor_megabytes),
    }
    # Without bytecode each command would compile its libraries again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    compile_sources()
    succeeded = [run_part(name, parts[name], given) for name in given.parts]
    return all(succeeded)


def main() -> None:
    """Run the benchmark, or publish saved samples."""
    given = parse(sys.argv[1:])
    try:
        for path in given.publish or ():
            report.publish(PAGE, Results.model_validate_json(path.read_bytes()))
        if not given.publish and not run_parts(given):
            raise SystemExit(1)
    except ScalerError as e:
        raise SystemExit(f"{e.message}\n{e.hint}".strip()) from e
    except OSError as e:
        raise SystemExit(str(e)) from e


if __name__ == "__main__":
    main()
