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

from benchmarks import bastion, database, large, masters, network, report, start, workers
from benchmarks.bed import Bed
from benchmarks.program import compile_sources
from benchmarks.samples import ROOT, WORK, Recorder, Results
from scaler.errors import ScalerError
from scaler.lab import lab

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

PAGE = ROOT / "docs" / "benchmarks.md"
PARTS = ("start", "workers", "large", "masters", "network", "bastion", "database")
_LAB = "bench"


def parse(argv: list[str]) -> argparse.Namespace:
    """Return the options; wrong ones end the program before it makes a lab."""
    options = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    add = options.add_argument
    add("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)} (all)")
    add("--rounds", type=int, default=3, help="measurements of each case (3)")
    add("--trial", action="store_true", help="print and save the figures, but leave the page as it is")
    add("--publish", type=Path, nargs="+", metavar="FILE", help=f"measure nothing: publish samples saved in {WORK}")
    add("--workers", type=int, nargs="+", default=[1, 4], metavar="N", help="workers: how many at once (1 4)")
    add("--nodes", type=int, default=5000, help="large: Nodes of the large cluster (5000)")
    add("--megabytes", type=int, nargs=2, default=[250, 2000], metavar="N", help="database: its two sizes (250 2000)")
    add("--lab", help="workers, large, bastion: use this lab, which has one master; its first workers are reinstalled")
    add("--keep", action="store_true", help=f"leave the labs {_LAB}, {masters.LAB} and {database.LAB} up")
    given = options.parse_args(argv)
    if unknown := [part for part in given.parts if part not in PARTS]:
        options.error(f"there is no part {', '.join(unknown)}; the parts: {', '.join(PARTS)}")
    if min(given.rounds, *given.workers) < 1 or given.nodes <= large.FEW:
        options.error(f"--rounds and --workers must be at least 1, --nodes more than {large.FEW}")
    if not database.MIN_MEGABYTES <= given.megabytes[0] < given.megabytes[1] <= database.MAX_MEGABYTES:
        options.error(f"--megabytes takes two rising sizes from {database.MIN_MEGABYTES} to {database.MAX_MEGABYTES}")
    given.parts = given.parts or PARTS
    return given


def run_part(name: str, measure: Callable[[Recorder], None], *, trial: bool) -> bool:
    """Measure and report one part; return whether it succeeded. The other parts run in any case."""
    recorder, began, succeeded = Recorder(name), time.monotonic(), True
    print(f"part {name}: samples go to {recorder.path}", file=sys.stderr)
    try:
        measure(recorder)
    except Exception:  # noqa: BLE001 - it is printed, and decides the exit code
        traceback.print_exc()
        succeeded = False
    if recorder.results.samples:
        print(f"\n{report.markdown(recorder.results)}")
    if succeeded and not trial:
        report.publish(PAGE, recorder.results)
    print(f"part {name} {'took' if succeeded else 'FAILED after'} {time.monotonic() - began:.0f} s", file=sys.stderr)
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
    succeeded = []

    def run(name: str, measure: Callable[[Recorder], None]) -> None:
        if name in given.parts:
            succeeded.append(run_part(name, measure, trial=given.trial))

    # Without bytecode each command would compile its libraries again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    compile_sources()
    rounds, stays = given.rounds, bool(given.lab or given.keep)
    run("start", lambda recorder: start.measure(recorder, rounds))
    if "workers" in given.parts:
        with _open_bed(given, max(given.workers), stays=stays) as bed:
            run("workers", lambda recorder: workers.measure(recorder, rounds, bed, sorted(set(given.workers))))
    if "large" in given.parts:
        # A new worker and its peer, and enough pod CIDRs.
        with _open_bed(given, 2, "--set", "pod_cidr_node_mask=29", stays=stays) as bed:
            run("large", lambda recorder: large.measure(recorder, rounds, bed, given.nodes, restore=stays))
    run("masters", lambda recorder: masters.measure(recorder, rounds, keep=given.keep))
    run("network", lambda recorder: network.measure(recorder, rounds))
    if "bastion" in given.parts:
        with _open_bed(given, 2, stays=stays) as bed:
            run("bastion", lambda recorder: bastion.measure(recorder, rounds, bed))
    run("database", lambda recorder: database.measure(recorder, rounds, given.megabytes, keep=given.keep))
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
