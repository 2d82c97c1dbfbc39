"""Run the conformance tests of Kubernetes that have not passed on this commit, and print the table of their groups."""

from __future__ import annotations

import argparse
import signal
import sys
from functools import partial
from typing import TYPE_CHECKING

from filelock import FileLock, Timeout

from scaler.clients.local.places import cache_dir
from scaler.errors import ScalerError
from scaler.lab import lab
from scripts.conformance import cluster, images, outcomes, programs, selection, suite
from scripts.long import results

if TYPE_CHECKING:
    from pathlib import Path

_print = partial(print, flush=True)


def main() -> int:
    """Return 0 if all selected tests have passed."""
    parser = argparse.ArgumentParser(prog="make conformance", description=__doc__)
    parser.add_argument("group", nargs="*", help="a group of tests, like network")
    parser.add_argument("--focus", default="", help="only tests with this text in their names")
    parser.add_argument("--since", default="HEAD", help="also count results of this commit and of later ones")
    parser.add_argument("--again", action="store_true", help="also run what has passed")
    parser.add_argument("--jobs", type=int, default=8, help="tests at a time; 0 prints the table")
    parser.add_argument("--keep", action="store_true", help="keep the lab, and use one that an earlier run has kept")
    options = parser.parse_args()
    try:
        directories = results.directories_since(options.since, "conformance")
        tests = selection.select(selection.all_tests(programs.source()), options.group, options.focus)
    except LookupError as error:
        parser.error(str(error))
    waiting = [test for test in tests if options.again or not results.latest(directories, test).done]
    succeeded = True
    if waiting and options.jobs > 0:
        try:
            with FileLock(cache_dir() / "conformance" / "lock", blocking=False):
                succeeded = _run(waiting, directories[0], options.jobs, keep=options.keep)
        except Timeout:
            parser.error("another run is using the lab; wait until it has ended")
        except KeyboardInterrupt:
            succeeded = False
    latest = {test: results.latest(directories, test) for test in tests}
    _print(f"\n{outcomes.summary(latest)}")
    return 0 if succeeded and all(result.done for result in latest.values()) else 1


def _run(tests: list[str], directory: Path, jobs: int, *, keep: bool) -> bool:
    lab.require_tools()
    built = programs.ensure(_print)
    try:
        if not (keep and cluster.REUSABLE.exists()):
            cluster.build(images.ensure(built, _print), _print)
        # If the suite dies, no earlier success may count.
        for test in tests:
            results.save(directory, test, results.Result())
        return suite.run(tests, built, directory, jobs, _print)
    finally:
        if keep:
            _print(f"The lab stays up. Remove it with: scaler lab down --name {cluster.LAB.name}")
        else:
            lab.down(cluster.LAB.name)


def _interrupt_once(*_: object) -> None:
    """Stop the run. A second signal, such as one that make passes on, must not lose the results or leave the lab."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _interrupt_once)
    try:
        sys.exit(main())
    except ScalerError as failure:
        sys.exit(f"error: {failure.message}\n{failure.hint}")
