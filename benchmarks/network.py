"""The part "network": the same commands over a slow link and without one, on an own and on an adopted cluster."""

from __future__ import annotations

import shutil
from contextlib import nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING

from benchmarks import journals
from benchmarks.adopted import HOME, adopt
from benchmarks.adopted import LAB as ADOPTED
from benchmarks.bed import Bed
from benchmarks.link import slow_link
from benchmarks.program import Scaler
from benchmarks.quiet import wait_until_idle
from benchmarks.samples import DIRECT, SLOW
from scaler.clients.ansible.payload import compress
from scaler.clients.local.store import Store
from scaler.install.binaries import worker_binaries
from scaler.lab import lab

if TYPE_CHECKING:
    from benchmarks.samples import Recorder, Sample

LAB = "bench"
MANY = 8
_STATUS_RUNS = 3


def measure(recorder: Recorder, rounds: int) -> None:
    """Measure workers beside a running one, then the first workers and status."""
    try:
        bed = Bed(LAB, MANY, create=True)
        recorder.results.kubernetes = bed.cluster.settings.kubernetes_version
        _beside_a_worker(recorder, rounds, bed)
        _first_workers(recorder, rounds, bed)
    finally:
        lab.down(ADOPTED)
        lab.down(LAB)


def _first_workers(recorder: Recorder, rounds: int, bed: Bed) -> None:
    """Add workers to a cluster that has none, so that their files have to come from this machine."""

    def add(count: int, variant: str) -> Sample:
        bed.standby()
        bed.use(bed.workers[:count])
        return _timed(bed.scaler, variant, "add-node", *(host.name for host in bed.workers[:count]), "--yes")

    store = Store(bed.cluster.settings)
    files = {store.digest(each): store.path(each) for each in worker_binaries(bed.cluster.settings)}
    one_worker = sum(path.stat().st_size for path in compress(files, host_has_zstd=True))
    for variant in recorder.turns(rounds, [SLOW]):
        sample = add(MANY, variant)
        sample.figures["one_worker"] = one_worker
        recorder.add(f"{MANY} workers", variant, sample)
    for variant in recorder.turns(rounds, (DIRECT, SLOW)):
        recorder.add("4 workers", variant, add(4, variant))
        if variant == SLOW:
            for each in (SLOW, DIRECT) * _STATUS_RUNS:
                recorder.add("status", each, _timed(bed.scaler, each, "status"))


def _beside_a_worker(recorder: Recorder, rounds: int, bed: Bed) -> None:
    """Add one worker to each of two clusters that have one, and then four to the own cluster."""
    first, *others = bed.workers
    bed.use([first])
    bed.scaler.change("add-node", first.name)
    inventory = bed.cluster.hosts_file.read_bytes()

    def add(count: int, variant: str) -> Sample:
        bed.use(others[:count])
        sample = _timed(bed.scaler, variant, "add-node", *(host.name for host in others[:count]), "--yes")
        bed.reset(others)
        bed.cluster.hosts_file.write_bytes(inventory)
        return sample

    adopted, new = _adopt()
    for case, variant in recorder.turns(rounds, [(case, v) for v in (DIRECT, SLOW) for case in ("adopted", "own")]):
        if case == "own":
            recorder.add(case, variant, add(1, variant))
        else:
            # As for the first worker after the adoption.
            shutil.rmtree(HOME / "cache" / "copied", ignore_errors=True)
            recorder.add(case, variant, _timed(adopted, variant, "add-node", new, "--name", "n2", "--yes"))
            adopted.change("remove-node", "n2")
    lab.down(ADOPTED)
    for variant in recorder.turns(rounds, (DIRECT, SLOW)):
        recorder.add("4 more workers", variant, add(4, variant))


def _adopt() -> tuple[Scaler, str]:
    """Adopt a cluster with one worker, with a cache of its own; return scaler for it, and the empty host's address."""
    lab.down(ADOPTED)
    Scaler(ADOPTED).run("lab", "up", "--name", ADOPTED, "--layout", "kubeasz", "--workers", "2")
    addresses = {host.name: str(host.address) for host in lab.find_hosts(ADOPTED)}
    return adopt(), addresses["n2"]


def _timed(scaler: Scaler, variant: str, *argv: str) -> Sample:
    """Run a command; over the slow link, count its bytes and round trips, also for each step."""
    with slow_link(scaler.lab) if variant == SLOW else nullcontext() as link:
        wait_until_idle()
        scaler = replace(scaler, prefix=link.prefix) if link else scaler
        sample, _, events = scaler.run(*argv, "--cluster", scaler.inventory)
    if link:
        sample.figures |= link.traffic()
        sample.traffic = {step: link.traffic(spans) for step, spans in journals.step_spans(events).items()}
    return sample
