"""The part "database": the commands that handle all of etcd's data, with a small database and with a large one."""

from __future__ import annotations

import json
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from benchmarks import filler_script
from benchmarks.program import Scaler
from benchmarks.quiet import wait_until_idle
from scaler.errors import LabError
from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.tools import wait_until
from scaler.model.inventory import EtcdClient
from tests.lab.masters import ETCDCTL

if TYPE_CHECKING:
    from collections.abc import Sequence

    from benchmarks.samples import Recorder
    from scaler.lab.machine import LabMachine

LAB = "bench-db"
# scaler does not defragment a much smaller database, and adds no member to a much larger one.
MIN_MEGABYTES, MAX_MEGABYTES = 120, 6000
# With a short log, a learner gets the database, as in a cluster that has run for a while.
_ETCD_CONFIG = {"quota-backend-bytes": 8 << 30, "snapshot-count": 1000}
_SLOW_SECONDS = 1800
# Runs a command, and writes the peak resident memory of its largest process to a file, in KiB.
_WITH_PEAK_MEMORY = """
import pathlib, resource, subprocess, sys
status = subprocess.call(sys.argv[2:])
pathlib.Path(sys.argv[1]).write_text(str(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss))
sys.exit(status)
"""


def measure(recorder: Recorder, rounds: int, sizes: Sequence[int], *, keep: bool) -> None:
    """Measure on a new cluster for each of ``sizes``, which are megabytes."""
    try:
        # A disk that is too small fails early.
        for megabytes in recorder.turns(rounds, sorted(sizes, reverse=True)):
            _create_cluster(recorder)
            _measure_commands(recorder, megabytes)
    finally:
        if not keep:
            lab.down(LAB)
            for snapshot in Scaler(LAB).state.glob("*/snapshots/*"):
                snapshot.unlink()


def _create_cluster(recorder: Recorder) -> None:
    scaler = Scaler(LAB)
    lab.down(LAB)
    scaler.forget()
    up = scaler.run("lab", "up", "--name", LAB, "--masters", "3", "--workers", "0")
    recorder.results.kubernetes = up.data["versions"]["kubernetes"]
    with (Lab(LAB).inventory / "group_vars" / "all.yml").open("a") as variables:
        variables.write(f"etcd_config: {json.dumps(_ETCD_CONFIG)}\n")
    scaler.change("init")


def _measure_commands(recorder: Recorder, megabytes: int) -> None:
    members = [host for host in lab.find_hosts(LAB) if host.name in {"m1", "m2", "m3"}]
    first = next(host for host in members if host.name == "m1")

    def run(command: str, *options: str) -> dict[str, Any]:
        wait_until_idle()
        with tempfile.NamedTemporaryFile() as peak:
            scaler = Scaler(LAB, prefix=(sys.executable, "-c", _WITH_PEAK_MEMORY, peak.name))
            sample, data, _ = scaler.run(command, *options, "--cluster", scaler.inventory)
            sample.figures |= {"memory": int(peak.read()) << 10, "database": size_bytes}
        recorder.add(command, megabytes, sample)
        return data

    script = Path(filler_script.__file__).read_text(encoding="utf-8")
    client = EtcdClient()
    arguments = [str(megabytes), client.ca, client.certificate, client.key]
    first.exec(["python3", "-", *arguments], stdin=script, timeout=_SLOW_SECONDS)
    size_bytes = _status(first)["dbSize"]
    keys = _count_keys(first)
    snapshot = run("snapshot")["snapshot"]
    run("add-master", "m2", "m3", "--yes")
    _delete_half(members)
    defragmented = run("defrag", "--yes")["defragmented"]
    if len(defragmented) != len(members):
        raise LabError(f"defrag has defragmented only {defragmented}")
    run("restore", f"--snapshot={snapshot}", "--yes")
    for member in members:
        if (restored := _count_keys(member)) != keys:
            raise LabError(f"{member.name} has {restored} of {keys} keys after the restore")


def _delete_half(members: Sequence[LabMachine]) -> None:
    """Leave more than half of each member's database unused."""
    first = members[0]
    # One request for all keys would take longer than etcd allows.
    for digits in range(10, 100):
        _etcdctl(first, "del", "--prefix", f"{filler_script.DELETED}{digits}")
    # A compaction keeps what was deleted in its own revision.
    _etcdctl(first, "put", "/filler-deleted", "true")
    _etcdctl(first, "compact", "--physical", str(_status(first)["header"]["revision"]))

    def is_compacted() -> bool:
        return all(status["dbSizeInUse"] < 0.54 * status["dbSize"] for status in map(_status, members))

    wait_until(is_compacted, "the members have compacted their data", timeout=300)


def _etcdctl(member: LabMachine, *argv: str) -> str:
    command = [*ETCDCTL, f"--command-timeout={_SLOW_SECONDS}s", *argv, "-w", "json"]
    return member.exec(command, timeout=_SLOW_SECONDS).out


def _status(member: LabMachine) -> dict[str, Any]:
    return dict(json.loads(_etcdctl(member, "endpoint", "status"))[0]["Status"])


def _count_keys(member: LabMachine) -> int:
    return int(json.loads(_etcdctl(member, "get", "--prefix", "/filler/", "--limit=1", "--keys-only")).get("count", 0))
