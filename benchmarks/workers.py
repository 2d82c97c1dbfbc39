"""The part "workers": raw ssh, scaler and a plain playbook add workers to the same hosts."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.contenders import collect, floor, plain, with_scaler
from benchmarks.quiet import wait_until_idle

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benchmarks.bed import Bed
    from benchmarks.samples import Recorder


def measure(recorder: Recorder, rounds: int, bed: Bed, counts: Sequence[int], plain_counts: Sequence[int]) -> None:
    """Add each of ``counts`` workers at once, in each way; the plain playbook adds only ``plain_counts``."""
    recorder.results.kubernetes = bed.cluster.settings.kubernetes_version
    cases = []
    # A machine that is too small for the most workers fails early.
    for count in sorted(counts, reverse=True):
        cases += [("ssh", count), ("scaler", count)]
        if count in plain_counts:
            cases.append(("plain", count))
    with tempfile.TemporaryDirectory(prefix="scaler-bench-") as directory:
        assets = collect(bed, Path(directory))
        for case, count in recorder.turns(rounds, cases):
            hosts = bed.workers[:count]
            bed.standby()
            wait_until_idle()
            if case == "ssh":
                recorder.add(case, count, floor(bed, hosts, assets.bundle))
            elif case == "plain":
                recorder.add(case, count, plain(bed, hosts, assets.proxy))
            else:
                recorder.add(case, count, with_scaler(bed, hosts))
                wait_until_idle()
                recorder.add("again", count, with_scaler(bed, hosts))
