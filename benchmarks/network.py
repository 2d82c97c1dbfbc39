"""The part "network": the same commands over a slow link and without one, on an own and on an adopted cluster."""

from __future__ import annotations

import shutil
from contextlib import nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING

from benchmarks import journals, masters
from benchmarks.bed import Bed, wait_until_idle
from benchmarks.link import slow_link
from benchmarks.program import Scaler, check_out, compile_sources
from benchmarks.samples import DIRECT, PREVIOUS, SLOW, WORK
from scaler.gateways.ansible.payload import compress
from scaler.gateways.local.store import Store
from scaler.install.binaries import worker_binaries
from scaler.lab import lab
from scaler.lab.layout import Lab

if TYPE_CHECKING:
    from benchmarks.samples import Recorder, Sample

LAB, ADOPTED = "bench", "bench-ad"
MANY = 8
_STATUS_RUNS = 3


def measure(recorder: Recorder, rounds: int) -> None:
    """Measure workers and status, then a worker of an adopted cluster, then masters."""
    try:
        bed = Bed(LAB, MANY, create=True)
        recorder.results.kubernetes = bed.cluster.settings.kubernetes_version
        _workers(recorder, rounds, bed)
        _adopted(recorder, rounds, bed)
    finally:
        lab.down(ADOPTED)
        lab.down(LAB)
    scaler = Scaler(masters.LAB)
    for variant in masters.clusters(recorder, rounds, dict.fromkeys((SLOW, DIRECT), scaler)):
        recorder.add("add-master", variant, _timed(scaler, variant, "add-master", "m2", "m3", "--yes"))


def _workers(recorder: Recorder, rounds: int, bed: Bed) -> None:
    """Add workers to a cluster that has none, so that their files have to come from this machine."""
    previous = Scaler(LAB, check_out(PREVIOUS))
    compile_sources(previous.source)
    previous.forget()

    def add(count: int, variant: str) -> Sample:
        bed.standby()
        bed.use(bed.workers[:count])
        scaler = previous if variant == PREVIOUS else bed.scaler
        return _timed(scaler, variant, "add-node", *(host.name for host in bed.workers[:count]), "--yes")

    store = Store(bed.cluster.settings)
    files = {store.digest(each): store.path(each) for each in worker_binaries(bed.cluster.settings)}
    one_worker = sum(path.stat().st_size for path in compress(files, host_has_zstd=True))
    sample = add(MANY, SLOW)
    sample.figures["one_worker"] = one_worker
    recorder.add(f"{MANY} workers", SLOW, sample)
    for count, variant in recorder.turns(rounds, [(1, PREVIOUS), (1, DIRECT), (4, PREVIOUS), (4, DIRECT), (4, SLOW)]):
        recorder.add(f"{count} workers", variant, add(count, variant))
        if variant == SLOW:
            for each in (SLOW, DIRECT) * _STATUS_RUNS:
                recorder.add("status", each, _timed(bed.scaler, each, "status"))


def _adopted(recorder: Recorder, rounds: int, bed: Bed) -> None:
    """Add a second worker to each of two clusters; this machine has no file of the adopted one."""
    bed.standby()
    first, second = bed.workers[:2]
    bed.use([first])
    bed.scaler.change("add-node", first.name)
    inventory = bed.cluster.hosts_file.read_bytes()
    home, where = WORK / "adopted", Lab(ADOPTED)
    shutil.rmtree(home, ignore_errors=True)
    lab.down(ADOPTED)
    Scaler(ADOPTED).run("lab", "up", "--name", ADOPTED, "--layout", "kubeasz", "--workers", "2")
    variables = {"SCALER_INVENTORIES": str(home), "SCALER_CACHE_DIR": str(home / "cache")}
    adopted = Scaler(ADOPTED, cluster=str(home / ADOPTED), variables=variables)
    adopted.forget()
    hosts = {host.name: host for host in lab.find_hosts(ADOPTED)}
    login = ("--key", str(where.client_key), "--known-hosts", str(where.known_hosts))
    home.mkdir(parents=True)
    adopted.run("adopt", str(hosts["m1"].address), "--name", ADOPTED, *login)
    shutil.copy(where.known_hosts, home / ADOPTED)
    new = (str(hosts["n2"].address), "--name", "n2")
    for case, variant in recorder.turns(rounds, [(case, v) for v in (DIRECT, SLOW) for case in ("own", "adopted")]):
        if case == "own":
            bed.use([second])
            recorder.add(case, variant, _timed(bed.scaler, variant, "add-node", second.name, "--yes"))
            bed.reset([second])
            bed.cluster.hosts_file.write_bytes(inventory)
        else:
            shutil.rmtree(home / "cache" / "copied", ignore_errors=True)
            recorder.add(case, variant, _timed(adopted, variant, "add-node", *new, "--yes"))
            recorder.add("remove-node", DIRECT, adopted.change("remove-node", "n2").sample)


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
