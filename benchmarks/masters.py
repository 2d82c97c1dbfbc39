"""The part "masters": from one master to three and then without the first, while a client writes."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

from benchmarks import journals
from benchmarks.bed import reinstall, wait_until_idle
from benchmarks.program import Scaler, check_out, compile_sources
from benchmarks.samples import CURRENT, RELEASE
from scaler.errors import LabError
from scaler.lab import lab
from scaler.lab.layout import Lab
from tests.lab.writing import FULL, writing

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from benchmarks.samples import Recorder, Sample

LAB = "bench-ha"
_SHAPE = ("--masters", "3", "--loadbalancers", "2", "--vip", "--workers", "0")


def measure(recorder: Recorder, rounds: int, *, release: bool, keep: bool) -> None:
    """Let the current code, and with ``release`` the older one, each create a cluster and change it."""
    programs = {CURRENT: Scaler(LAB)}
    if release:
        programs[RELEASE] = Scaler(LAB, check_out(RELEASE))
        compile_sources(programs[RELEASE].source)
    for variant in clusters(recorder, rounds, programs, keep=keep):
        scaler = programs[variant]
        recorder.add("add-master", variant, _during_writes(scaler, "add-master", "m2", "m3"))
        recorder.add("remove-master", variant, _during_writes(scaler, "remove-master", "m1", "--allow-even"))


def clusters(recorder: Recorder, rounds: int, programs: Mapping[str, Scaler], *, keep: bool = False) -> Iterator[str]:
    """Yield each variant in turn, once its program has created a cluster with one master on fresh hosts."""
    where = Lab(LAB)
    empty = where.root / "empty-inventory"
    lab.down(LAB)
    try:
        up = Scaler(LAB).run("lab", "up", "--name", LAB, *_SHAPE)
        recorder.results.kubernetes = up.data["versions"]["kubernetes"]
        shutil.copytree(where.inventory, empty)
        for turn, variant in enumerate(recorder.turns(rounds, list(programs))):
            if turn:
                reinstall(lab.find_hosts(LAB))
                shutil.rmtree(where.inventory)
                shutil.copytree(empty, where.inventory)
            programs[variant].forget()
            programs[variant].change("init")
            yield variant
    finally:
        if not keep:
            lab.down(LAB)


def _during_writes(scaler: Scaler, verb: str, *argv: str) -> Sample:
    wait_until_idle()
    with writing(Lab(scaler.lab), f"bench-{verb}", pace=FULL) as written:
        sample, _, events = scaler.change(verb, *argv)
    if not written.figures:
        raise LabError(f"{verb} took {sample.seconds:.1f} s, but the writer ended without its figures; see above")
    sample.figures |= {name: written.figures[name] for name in ("written", "gap")}
    sample.figures |= {name: len(written.figures[name]) for name in ("lost", "failures", "retried")}
    if (seconds := journals.two_member_seconds(events)) is not None:
        sample.figures["two_members"] = seconds
    return sample
