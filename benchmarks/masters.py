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
                    _record(recorder, "add-master", SLOW, partial(change, Scaler(LAB, prefix=link.prefix), *_ADD))
            else:
                _compare_with_floor(recorder)
    finally:
        if not keep:
            lab.down(LAB)


def _compare_with_floor(recorder: Recorder) -> None:
    """Let scaler add two masters; the floor removes them and adds them again; then scaler removes the first."""
    scaler = Scaler(LAB)
    with tempfile.TemporaryDirectory(prefix="scaler-bench-") as directory:
        raw = RawMasters(Lab(LAB), Path(directory))
        _record(recorder, "add-master", SCALER, partial(change, scaler, *_ADD))
        raw.collect()
        _record(recorder, "remove-master", FLOOR, raw.remove)
        raw.back_to_one()
        _record(recorder, "add-master", FLOOR, raw.add)
    scaler.run("status", "--cluster", scaler.inventory, "--wait", "3m")
    _record(recorder, "remove-master", SCALER, partial(change, scaler, "remove-master", "m1", "--allow-even"))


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


def change(scaler: Scaler, *argv: str) -> Sample:
    """Change the masters, and add the time with two voting members to the sample."""
    sample, _, events = scaler.change(*argv)
    if (seconds := journals.two_member_seconds(events)) is not None:
        sample.figures["two_members"] = seconds
    return sample


def _record(recorder: Recorder, case: str, variant: str, act: Callable[[], Sample]) -> None:
    recorder.add(case, variant, during_writes(Scaler(LAB), f"{variant}-{case}", act))


def during_writes(scaler: Scaler, title: str, act: Callable[[], Sample], endpoint: str = "") -> Sample:
    """Call ``act`` while a client writes through ``endpoint``, or that of the kubeconfig; add the client's figures."""
    wait_until_idle()
    with writing(Lab(scaler.lab), title, pace=FULL, endpoint=endpoint, inventory=Path(scaler.inventory)) as written:
        sample = act()
    if not written.figures:
        raise LabError(f"{title} took {sample.seconds:.1f} s, but the writer ended without its figures; see above")
    sample.figures |= {name: written.figures[name] for name in ("written", "gap")}
    sample.figures |= {name: len(written.figures[name]) for name in ("lost", "failures", "retried")}
    return sample
