"""Run the parts that have not passed on this commit, and print the table of all selected parts."""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue

from scaler.gateways.local.places import cache_dir
from scripts.long import parts, results, table

_UNCOMMITTED = "modified"


def main() -> int:
    """Return 0 if all selected parts have passed."""
    parser = argparse.ArgumentParser(prog="make long", description=__doc__)
    parser.add_argument("part", nargs="*", help="a part, or one file of it: verify is test_verify.py")
    parser.add_argument("--since", default="HEAD", help="also count results of this commit and of later ones")
    parser.add_argument("--again", action="store_true", help="also run what has passed")
    parser.add_argument("--jobs", type=int, choices=(0, 1, 2), default=2, help="parts at a time; 0 prints the table")
    options = parser.parse_args()
    try:
        selected = parts.select(parts.find(Path("tests")), options.part)
        directories = _directories(options.since)
    except LookupError as error:
        parser.error(str(error))
    if options.jobs:
        waiting = [_without_passed(part, [] if options.again else directories) for part in selected]
        with suppress(KeyboardInterrupt):
            _run_all([part for part in waiting if part.files], directories, options.jobs)
    _print(table.render(selected, directories))
    return int(any(_without_passed(part, directories).files for part in selected))


def _directories(since: str) -> list[Path]:
    """Return the directories with the results that count; the first one gets the new results."""
    first = _git("rev-parse", "--verify", "--end-of-options", f"{since}^{{commit}}")
    if _git("merge-base", first, "HEAD") != first:
        raise LookupError(f"{since} is not an ancestor of this commit")
    commits = [*_git("rev-list", "--ancestry-path", f"{first}..HEAD").split(), first]
    directories = [cache_dir() / "long" / commit for commit in commits]
    if not _git("status", "--porcelain"):
        return directories
    _print("The checkout has uncommitted changes: results are not remembered.")
    scratch = Path("cache", "long", _UNCOMMITTED).absolute()
    for stale in scratch.glob("*.json"):
        stale.unlink()
    return [scratch]


def _git(*argv: str) -> str:
    done = subprocess.run(["git", *argv], capture_output=True, text=True, check=False)
    if done.returncode:
        raise LookupError(f"git {' '.join(argv)} failed: {done.stderr.strip()}")
    return done.stdout.strip()


def _without_passed(part: parts.Part, directories: list[Path]) -> parts.Part:
    left = [file for file in part.files if not (found := results.latest(directories, file)) or found[1].failed]
    return part._replace(files=tuple(left))


def _run_all(waiting: list[parts.Part], directories: list[Path], jobs: int) -> None:
    directories[0].mkdir(parents=True, exist_ok=True)
    labs: SimpleQueue[str] = SimpleQueue()
    for number in range(1, jobs + 1):
        labs.put(f"{os.environ.get('SCALER_TEST_LAB', 'long')}{number}")

    def run(part: parts.Part) -> None:
        lab = labs.get()
        try:
            _run(part, lab, directories[0])
        finally:
            labs.put(lab)

    # After Ctrl-C, the pool starts no further part, and waits until the running ones have removed their labs.
    for at_once, alone in ((jobs, False), (1, True)):
        with ThreadPoolExecutor(at_once) as pool:
            list(pool.map(run, [part for part in waiting if part.alone == alone]))


def _run(part: parts.Part, lab: str, directory: Path) -> None:
    log = directory / f"{part.name}.log"
    for file in part.files:
        results.path_of(directory, file).unlink(missing_ok=True)
    _print(f"{part.name}: started, log in {log}")
    argv = [sys.executable, "-m", "pytest", "-v", "-m", "long", "--durations=15", *map(str, part.files)]
    argv += ["-p", results.__name__, f"--long-results={directory}"]
    with log.open("w") as output:
        environment = {**os.environ, "SCALER_TEST_LAB": lab}
        subprocess.run(argv, stdout=output, stderr=subprocess.STDOUT, env=environment, check=False)
    _print(f"{part.name}: {table.outcome(part, [directory])}")


def _print(text: str) -> None:
    print(f"{text}\n", end="", flush=True)  # noqa: T201 - one write, since two parts print at once


if __name__ == "__main__":
    sys.exit(main())
