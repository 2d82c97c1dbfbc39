"""The part "bastion": the same commands directly, and from a machine that reaches only port 22 of a bastion."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from benchmarks.quiet import wait_until_idle
from benchmarks.samples import BASTION, DIRECT, WORK
from tests.lab.bastion import bastion_on

if TYPE_CHECKING:
    from benchmarks.bed import Bed
    from benchmarks.program import Scaler
    from benchmarks.samples import Recorder


def measure(recorder: Recorder, rounds: int, bed: Bed) -> None:
    """Add the first of the two workers of ``bed``; the second is the bastion."""
    worker, bastion_host = bed.workers
    recorder.results.kubernetes = bed.cluster.settings.kubernetes_version

    def run_commands(scaler: Scaler, variant: str) -> None:
        bed.use([worker])
        wait_until_idle()
        recorder.add("add-node", variant, scaler.change("add-node", worker.name).sample)
        wait_until_idle()
        recorder.add("status", variant, scaler.run("status", "--cluster", scaler.inventory).sample)
        bed.standby()

    bed.standby()
    with bastion_on(bastion_host, WORK) as bastion:
        for variant in recorder.turns(rounds, (BASTION, DIRECT)):
            if variant == DIRECT:
                run_commands(bed.scaler, variant)
            else:
                with bastion.in_inventory():
                    run_commands(replace(bed.scaler, prefix=bastion.prefix), variant)
