"""The part "adopted": from one master to three, on a cluster like kubeasz's and on one that scaler built."""

from __future__ import annotations

import shutil
from functools import partial
from typing import TYPE_CHECKING

from benchmarks import masters
from benchmarks.program import Scaler
from benchmarks.samples import ADOPTED, OWN, WORK
from scaler.lab import lab
from scaler.lab.layout import Lab

if TYPE_CHECKING:
    from benchmarks.samples import Recorder

LAB = "bench-ad"
HOME = WORK / "adopted"
# In a layout, the last worker stays empty.
_UP = ("lab", "up", "--name", LAB, "--loadbalancers", "2", "--vip", "--workers", "2")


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
    recorder.results.kubernetes = scaler.run(*_UP, "--masters", "3").data["versions"]["kubernetes"]
    scaler.change("init")
    scaler.change("add-node", "n1")
    grow = partial(masters.change, scaler, "add-master", "m2", "m3")
    recorder.add("add-master", OWN, masters.during_writes(scaler, OWN, grow))


def _grow_adopted(recorder: Recorder) -> None:
    for count in ("1", "3"):
        Scaler(LAB).run(*_UP, "--layout", "kubeasz", "--masters", count)
    hosts = {host.name: host for host in lab.find_hosts(LAB)}
    scaler = adopt()
    new = [f"{name}={hosts[name].address}" for name in ("m2", "m3")]
    grow = partial(masters.change, scaler, "add-master", *new)
    vip = hosts["lb1"].subnet[-2]
    recorder.add("add-master", ADOPTED, masters.during_writes(scaler, ADOPTED, grow, f"{vip}:8443"))


def adopt() -> Scaler:
    """Adopt the lab's cluster of kubeasz, with an empty cache of its own; return scaler for it."""
    shutil.rmtree(HOME, ignore_errors=True)
    HOME.mkdir(parents=True)
    variables = {"SCALER_INVENTORIES": str(HOME), "SCALER_CACHE_DIR": str(HOME / "cache")}
    scaler = Scaler(LAB, cluster=str(HOME / LAB), variables=variables)
    scaler.forget()
    first = next(host for host in lab.find_hosts(LAB) if host.name == "m1")
    inventory = HOME / "kubeasz-hosts"
    inventory.write_text(first.exec(["cat", "/etc/kubeasz/clusters/lab/hosts"]).out)
    login = ("--key", str(Lab(LAB).client_key), "--known-hosts", str(Lab(LAB).known_hosts))
    scaler.run("adopt", str(first.address), "--name", LAB, "--installer-inventory", str(inventory), *login)
    return scaler
