"""Run the long tests that have not passed on this commit, and print the table of all selected parts."""

from __future__ import annotations

import argparse
import json
import os
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from queue import SimpleQueue
from tempfile import NamedTemporaryFile

from scripts.long import parts, results, selection, table
from scripts.long.changes import Changes
from scripts.long.selection import LongTest, PartTests

# The gate's own flows run here too, because it has older components.
_MARKERS = "long or sampled or gate"
_PYTEST = (sys.executable, "-m", "pytest", "--rootdir=.", "-m", _MARKERS, "-p", "scripts.long.plugin")


def main() -> int:
    """Return 0 if all selected parts have passed, or are unchanged."""
    week = datetime.now(UTC).isocalendar().week
    parser = argparse.ArgumentParser(prog="make long", description=__doc__)
    parser.add_argument("part", nargs="*", help="a part, or one file of it: verify is test_verify.py")
    parser.add_argument("--since", default="", help="run only the parts that the changes since this commit concern")
    parser.add_argument("--again", action="store_true", help="also run what has passed")
    parser.add_argument("--jobs", type=int, choices=(0, 1, 2), default=2, help="parts at a time; 0 prints the table")
    parser.add_argument("--all", action="store_true", help="run every layout and version of each scenario")
    parser.add_argument("--turn", type=int, default=week, help="selects the variants; by default the week's number")
    parser.add_argument("--fill-store", metavar="COMMAND", help="runs first, if a waiting test needs the store")
    options = parser.parse_args()
    try:
        all_parts = parts.find(Path("tests"))
        selected = parts.select(all_parts, options.part)
        changes = Changes(options.since, all_parts)
        every = _collect(selected)
    except LookupError as error:
        parser.error(str(error))
    tests = every if options.all else selection.in_turn(every, options.turn, changes.directories)
    if not (options.all or options.part):
        tests = [test for test in tests if parts.name_of(test.file) not in parts.ON_REQUEST]
    by_part = [
        PartTests(part.name, own, changes.directories_of(part.name), changes.is_unchanged(part.name))
        for part in selected
        if (own := [test for test in tests if test.file in part.files])
    ]
    if options.jobs:
        waiting = [part._replace(tests=part.to_run(again=options.again)) for part in by_part]
        with suppress(KeyboardInterrupt):
            if options.fill_store and any(test.needs_store for part in waiting for test in part.tests):
                _fill_store(options.fill_store)
            _run_all(_only(waiting, alone=False), options.jobs)
            _run_all(_only(waiting, alone=True), 1)
    _print(table.render(by_part))
    if left_out := len(every) - len(tests):
        _print(f"TURN={options.turn} leaves out {left_out} tests of other variants or on virtual machines: see ALL=1.")
    return int(any(part.to_run() for part in by_part))


def _fill_store(command: str) -> None:
    if status := subprocess.run(shlex.split(command), check=False).returncode:
        sys.exit(status)


def _collect(selected: list[parts.Part]) -> list[LongTest]:
    files = [str(file) for part in selected for file in part.files]
    with NamedTemporaryFile() as listing:
        argv = [*_PYTEST, "--collect-only", "-qq", f"--listing={listing.name}", *files]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        if done.returncode:
            raise LookupError(f"pytest cannot collect the tests:\n{done.stdout}{done.stderr}")
        return [LongTest(*fields) for fields in json.load(listing)]


def _only(waiting: list[PartTests], *, alone: bool) -> list[PartTests]:
    """Return the parts with only those of their tests that run ``alone``, or only the others."""
    narrowed = [part._replace(tests=[test for test in part.tests if test.alone == alone]) for part in waiting]
    return [part for part in narrowed if part.tests]


def _run_all(waiting: list[PartTests], jobs: int) -> None:
    labs: SimpleQueue[str] = SimpleQueue()
    for number in range(1, jobs + 1):
        labs.put(f"{os.environ.get('SCALER_TEST_LAB', 'long')}{number}")

    def run(part: PartTests) -> None:
        lab = labs.get()
        try:
            _run(part.name, part.tests, lab, part.directories)
        finally:
            labs.put(lab)

    # After Ctrl-C, the pool starts no further part, and waits until the running ones have removed their labs.
    with ThreadPoolExecutor(jobs) as pool:
        list(pool.map(run, waiting))


def _run(part: str, tests: list[LongTest], lab: str, directories: list[Path]) -> None:
    directory = directories[0]
    directory.mkdir(parents=True, exist_ok=True)
    name = f"{part}-alone" if tests[0].alone else part
    log, listing = directory / f"{name}.log", directory / f"{name}.tests"
    listing.write_text(json.dumps([test.nodeid for test in tests]))
    # If pytest dies, no earlier success may count.
    for test in tests:
        if results.latest(directories, test.nodeid).done:
            results.save(directory, test.nodeid, results.Result())
    _print(f"{name}: started, log in {log}")
    argv = [*_PYTEST, "-v", "--durations=15", f"--listing={listing}", *sorted({str(test.file) for test in tests})]
    with log.open("w") as output:
        environment = {**os.environ, "SCALER_TEST_LAB": lab}
        subprocess.run(argv, stdout=output, stderr=subprocess.STDOUT, env=environment, check=False)
    _print(f"{name}: {table.outcome(tests, [directory])}")


def _print(text: str) -> None:
    print(f"{text}\n", end="", flush=True)  # noqa: T201 - one write, since two parts print at once


if __name__ == "__main__":
    sys.exit(main())
