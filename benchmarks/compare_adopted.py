"""Compare add-node and add-master with those of another scaler program, in turns on one cluster like kubeasz's."""

from __future__ import annotations

import argparse
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

from benchmarks import adopted, quiet
from benchmarks.compare import OTHER, THIS, summarize
from benchmarks.program import Scaler, compile_sources
from benchmarks.samples import MIN_ROUNDS, WORK, Recorder, Results
from scaler.clients.kube import Kube, resources
from scaler.clients.local.process import run
from scaler.errors import ScalerError
from scaler.lab import lab
from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.lab.machine import LabMachine

_COMMANDS = ("add-node", "add-master")
_LEADERS = ("kube-controller-manager", "kube-scheduler")
_BOOT_SECONDS = 120


class SavedCluster:
    """A lab's cluster with one master, which each program has adopted, and to which each turn returns."""

    def __init__(self, name: str, other_program: Path) -> None:
        self.hosts = lab.find_hosts(name)
        # Each has its own inventory, and a cache that stays for the next benchmark.
        self.programs = {
            variant: adopted.adopt_with(scaler, WORK / "compared" / variant, cache=WORK / "caches" / variant)
            for variant, scaler in {THIS: Scaler(name), OTHER: Scaler(name, program=other_program)}.items()
        }
        for scaler in self.programs.values():
            shutil.copytree(scaler.inventory, f"{scaler.inventory}.saved")
        _on_each(self.hosts, _save_disk)

    def restore(self, variant: str) -> Scaler:
        """Boot the hosts from their saved disks; return the program ``variant``, with its inventory as adopted."""
        scaler = self.programs[variant]
        scaler.forget()
        shutil.rmtree(scaler.inventory)
        shutil.copytree(f"{scaler.inventory}.saved", scaler.inventory)
        _on_each(self.hosts, _boot_saved_disk)
        _elect_leaders(Kube.connect(Path(scaler.inventory) / "admin.kubeconfig"))
        return scaler


def _on_each(hosts: Sequence[LabMachine], act: Callable[[LabMachine], None]) -> None:
    with ThreadPoolExecutor(len(hosts)) as pool:
        list(pool.map(act, hosts))


def _save_disk(host: LabMachine) -> None:
    host.kill()
    host.disk.detach()
    run(["cp", str(host.disk.image), f"{host.disk.image}.saved"], timeout=_BOOT_SECONDS)


def _boot_saved_disk(host: LabMachine) -> None:
    host.kill()
    host.disk.wipe()
    run(["cp", f"{host.disk.image}.saved", str(host.disk.image)], timeout=_BOOT_SECONDS)
    host.power_on()
    host.exec(["systemctl", "is-system-running", "--wait"], check=False, timeout=_BOOT_SECONDS)


def _elect_leaders(kube: Kube) -> None:
    """Let the controllers work without waiting for the Leases of their former processes to expire."""
    wait_until(lambda: not kube.why_not_ready(), "the API server is ready", timeout=_BOOT_SECONDS)
    kube.delete(resources.LEASES, _LEADERS, namespace="kube-system")

    def have_leaders() -> bool:
        return all(kube.find(resources.LEASES, name, namespace="kube-system") for name in _LEADERS)

    wait_until(have_leaders, "the controllers have leaders", timeout=_BOOT_SECONDS)


def measure(recorder: Recorder, variant: str, scaler: Scaler) -> None:
    """Add a worker, and then two masters while a client writes."""
    worker = next(host for host in lab.find_hosts(scaler.lab) if host.name == "n2")
    quiet.wait_until_idle()
    recorder.add("add-node", variant, scaler.change("add-node", f"n2={worker.address}").sample)
    recorder.add("add-master", variant, adopted.add_masters(scaler, variant))


def step_lines(results: Results, command: str) -> list[str]:
    """Return the median seconds of each step with both programs."""
    samples = [results.variants(command)[variant] for variant in (THIS, OTHER)]
    lines = []
    for step in dict.fromkeys(step for each in samples for sample in each for step in sample.steps):
        this, other = (median(sample.steps.get(step, 0) for sample in each) for each in samples)
        lines.append(f"  {step:<28}{this:6.1f}{other:6.1f}")
    return lines


def main() -> None:
    """Create the lab, measure, and remove the lab."""
    options = argparse.ArgumentParser(prog="python -m benchmarks.compare_adopted", description=__doc__)
    options.add_argument("program", type=Path, help="the other scaler, for example .venv/bin/scaler of a checkout")
    options.add_argument("--rounds", type=int, default=MIN_ROUNDS, help=f"measurements of each case ({MIN_ROUNDS})")
    options.add_argument("--lab", default=adopted.LAB, help=f"the name of the lab ({adopted.LAB})")
    given = options.parse_args()
    if not shutil.which(given.program):
        options.error(f"{given.program} is no program")
    if given.rounds < 1:
        options.error("--rounds must be at least 1")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    compile_sources()
    recorder = Recorder("compare-adopted")
    if disturbance := quiet.find_disturbance(None, wait=False):
        print(f"the machine is not quiet: {disturbance}")
    try:
        lab.down(given.lab)
        adopted.build(given.lab)
        cluster = SavedCluster(given.lab, given.program.absolute())
        for variant in recorder.turns(given.rounds, [THIS, OTHER]):
            measure(recorder, variant, cluster.restore(variant))
        recorder.finish()
    except ScalerError as e:
        raise SystemExit(f"{e.message}\n{e.hint}".strip()) from e
    finally:
        lab.down(given.lab)
    for command in _COMMANDS:
        print(summarize(recorder.results, command), *step_lines(recorder.results, command), sep="\n")
    print(f"the samples are in {recorder.path}")


if __name__ == "__main__":
    main()
