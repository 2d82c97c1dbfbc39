"""The part "masters": from one master to three and then to two, while a client writes."""

from __future__ import annotations

import shutil
import tempfile
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks import journals
from benchmarks.bed import reinstall
from benchmarks.link import slow_link
from benchmarks.program import Scaler
from benchmarks.quiet import wait_until_idle
from benchmarks.raw_masters import RawMasters
from benchmarks.samples import FLOOR, SCALER, SLOW
from scaler.errors import LabError
from scaler.lab import lab
from scaler.lab.layout import Lab
from tests.lab.writing import FULL, writing

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from benchmarks.samples import Recorder, Sample

LAB = "bench-ha"
_ADD = ("add-master", "m2", "m3")
_SHAPE = ("--masters", "3", "--loadbalancers", "2", "--vip", "--workers", "0")


def measure(recorder: Recorder, rounds: int, *, keep: bool) -> None:
    """Grow two new clusters in each round: one directly, and one over the slow link."""
    try:
        for variant in _new_clusters(recorder, rounds, [SCALER, SLOW]):
            if variant == SLOW:
                with slow_link(LAB) as link:
                    _during_writes(recorder, "add-master", SLOW, partial(_change, *_ADD, prefix=link.prefix))
            else:
                _compare_with_floor(recorder)
    finally:
        if not keep:
            lab.down(LAB)


def _compare_with_floor(recorder: Recorder) -> None:
    """Let scaler add two masters; the floor removes them and adds them again; then scaler removes the first."""
    with tempfile.TemporaryDirectory(prefix="scaler-bench-") as directory:
        raw = RawMasters(Lab(LAB), Path(directory))
        _during_writes(recorder, "add-master", SCALER, partial(_change, *_ADD))
        raw.collect()
        _during_writes(recorder, "remove-master", FLOOR, raw.remove)
        raw.back_to_one()
        _during_writes(recorder, "add-master", FLOOR, raw.add)
    scaler = Scaler(LAB)
    scaler.run("status", "--cluster", scaler.inventory, "--wait", "3m")
    _during_writes(recorder, "remove-master", SCALER, partial(_change, "remove-master", "m1", "--allow-even"))


def _new_clusters(recorder: Recorder, rounds: int, variants: Sequence[str]) -> Iterator[str]:
    """Yield each variant in turn, once scaler has created a cluster with one master on fresh hosts."""
    where, scaler = Lab(LAB), Scaler(LAB)
    empty = where.root / "empty-inventory"
    lab.down(LAB)
    up = scaler.run("lab", "up", "--name", LAB, *_SHAPE)
    recorder.results.kubernetes = up.data["versions"]["kubernetes"]
    shutil.copytree(where.inventory, empty)
    for turn, variant in enumerate(recorder.turns(rounds, variants)):
        if turn:
            reinstall(lab.find_hosts(LAB))
            shutil.rmtree(where.inventory)
            shutil.copytree(empty, where.inventory)
        scaler.forget()
        scaler.change("init")
        yield variant


def _change(*argv: str, prefix: tuple[str, ...] = ()) -> Sample:
    sample, _, events = Scaler(LAB, prefix=prefix).change(*argv)
    if (seconds := journals.two_member_seconds(events)) is not None:
        sample.figures["two_members"] = seconds
    return sample


def _during_writes(recorder: Recorder, case: str, variant: str, change: Callable[[], Sample]) -> None:
    wait_until_idle()
    with writing(Lab(LAB), f"{variant}-{case}", pace=FULL) as written:
        sample = change()
    if not written.figures:
        raise LabError(f"{case} took {sample.seconds:.1f} s, but the writer ended without its figures; see above")
    sample.figures |= {name: written.figures[name] for name in ("written", "gap")}
    sample.figures |= {name: len(written.figures[name]) for name in ("lost", "failures", "retried")}
    recorder.add(case, variant, sample)
