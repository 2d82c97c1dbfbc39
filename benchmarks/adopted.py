"""The part "adopted": from one master to three, on a cluster like kubeasz's and on one that scaler built."""

from __future__ import annotations

import shutil
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from benchmarks import masters
from benchmarks.program import Scaler
from benchmarks.samples import ADOPTED, OWN, WORK
from scaler.lab import lab
from scaler.lab.layout import Lab

if TYPE_CHECKING:
    from pathlib import Path

    from benchmarks.samples import Recorder, Sample

LAB = "bench-ad"
HOME = WORK / "adopted"
# In a layout, the last worker stays empty.
_SHAPE = ("--loadbalancers", "2", "--vip", "--workers", "2")


def measure(recorder: Recorder, rounds: int) -> None:
    """Grow a new cluster of each kind in each round; both have a worker, and two load balancers with a VIP."""
    try:
        for variant in recorder.turns(rounds, [OWN, ADOPTED]):
            lab.down(LAB)
            Scaler(LAB).forget()
            if variant == OWN:
                _grow_own(recorder)
            else:
                _grow_adopted(recorder)
    finally:
        lab.down(LAB)


def _grow_own(recorder: Recorder) -> None:
    scaler = Scaler(LAB)
    up = scaler.run("lab", "up", "--name", LAB, *_SHAPE, "--masters", "3")
    recorder.results.kubernetes = up.data["versions"]["kubernetes"]
    scaler.change("init")
    scaler.change("add-node", "n1")
    grow = partial(masters.change, scaler, "add-master", "m2", "m3")
    recorder.add("add-master", OWN, masters.during_writes(scaler, OWN, grow))


def _grow_adopted(recorder: Recorder) -> None:
    build(LAB)
    recorder.add("add-master", ADOPTED, add_masters(adopt(), ADOPTED))


def build(name: str) -> None:
    """Create the lab ``name`` with a cluster of kubeasz with one master; m2, m3 and n2 stay empty."""
    for count in ("1", "3"):
        Scaler(name).run("lab", "up", "--name", name, *_SHAPE, "--layout", "kubeasz", "--masters", count)


def add_masters(scaler: Scaler, title: str) -> Sample:
    """Add m2 and m3 to the adopted cluster, while a client writes through the VIP."""
    hosts = {host.name: host for host in lab.find_hosts(scaler.lab)}
    new = [f"{name}={hosts[name].address}" for name in ("m2", "m3")]
    grow = partial(masters.change, scaler, "add-master", *new)
    vip = hosts["lb1"].subnet[-2]
    return masters.during_writes(scaler, title, grow, f"{vip}:8443")


def adopt() -> Scaler:
    """Adopt the lab's cluster of kubeasz, with an empty cache of its own; return scaler for it."""
    return adopt_with(Scaler(LAB), HOME, cache=HOME / "cache")


def adopt_with(program: Scaler, home: Path, *, cache: Path) -> Scaler:
    """Let ``program`` adopt its lab's cluster of kubeasz into an emptied ``home``; return it for that cluster."""
    name = program.lab
    shutil.rmtree(home, ignore_errors=True)
    home.mkdir(parents=True)
    variables = {"SCALER_INVENTORIES": str(home), "SCALER_CACHE_DIR": str(cache)}
    scaler = replace(program, cluster=str(home / name), variables=variables)
    scaler.forget()
    first = next(host for host in lab.find_hosts(name) if host.name == "m1")
    inventory = home / "kubeasz-hosts"
    inventory.write_text(first.exec(["cat", "/etc/kubeasz/clusters/lab/hosts"]).out)
    login = ("--key", str(Lab(name).client_key), "--known-hosts", str(Lab(name).known_hosts))
    scaler.run("adopt", str(first.address), "--name", name, "--installer-inventory", str(inventory), *login)
    return scaler
