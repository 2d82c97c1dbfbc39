"""The part "floors": commands beside the programs that do their bare work, on a master without a lab."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
import time
from contextlib import closing
from functools import partial
from typing import TYPE_CHECKING

from benchmarks import loopback
from benchmarks.program import Scaler
from benchmarks.samples import FLOOR, SCALER, Sample
from scaler.clients.ssh import ParamikoSsh, host_script, large_files
from scaler.control_plane.etcd import snapshot_files
from scaler.host.change.etcd.restore import SOURCE
from scaler.host.read.etcd.directories import work
from tests.components import chosen_versions

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from benchmarks.loopback import LoopbackMaster
    from benchmarks.samples import Recorder

_QUICK_PER_ROUND = 5
_SLOW_SECONDS = 1800


def measure(recorder: Recorder, rounds: int, megabytes: int) -> None:
    """Measure the quick commands, then fill etcd with ``megabytes`` and measure those that handle its data."""
    recorder.results.kubernetes = chosen_versions()["kubernetes"]
    with loopback.running() as master:
        _measure_quick_commands(recorder, rounds, master)
        master.fill(megabytes)
        _measure_data(recorder, rounds, master)


def _measure_quick_commands(recorder: Recorder, rounds: int, master: LoopbackMaster) -> None:
    inventory = str(master.inventory)
    get = ["get", "namespace", "default"]
    list_hosts = [sys.executable, "-m", "ansible.cli.inventory", "--list", "-i", f"{inventory}/hosts.yml"]
    cases = {
        "kubectl": {
            FLOOR: partial(_run, [*master.kubectl, f"--cache-dir={master.directory}/kubectl", *get]),
            SCALER: partial(_scaler, "kubectl", "--cluster", inventory, "--", *get),
        },
        "job next": {FLOOR: partial(_run, list_hosts), SCALER: partial(_scaler, "job", "next", "--cluster", inventory)},
    }
    for case, variants in cases.items():
        # The first start fills the caches.
        for command in variants.values():
            command()
        for variant in recorder.turns(rounds, list(variants) * _QUICK_PER_ROUND):
            recorder.add(case, variant, _timed(master, variants[variant]), quiet=True)


def _measure_data(recorder: Recorder, rounds: int, master: LoopbackMaster) -> None:
    snapshot, scratch = master.directory / "snapshot.db", master.directory / "scratch"
    _run([*master.etcdctl, "snapshot", "save", str(snapshot)])
    take = ("snapshot", "--cluster", str(master.inventory), "--directory", str(scratch))
    cases: Mapping[str, Mapping[str, Callable[[], None]]] = {
        "snapshot": {FLOOR: partial(_save_by_hand, master, scratch), SCALER: partial(_scaler, *take)},
        "restore": {
            FLOOR: partial(_restore_by_hand, master, snapshot, scratch),
            SCALER: partial(_stage_data, master, snapshot, scratch),
        },
    }
    for case, variants in cases.items():
        for variant in recorder.turns(rounds, list(variants)):
            scratch.mkdir()
            sample = _timed(master, variants[variant])
            sample.figures["database"] = snapshot.stat().st_size
            recorder.add(case, variant, sample)
            shutil.rmtree(scratch)


def _save_by_hand(master: LoopbackMaster, scratch: Path) -> None:
    """Save, copy and flush a snapshot in one SSH session, and verify nothing."""
    remote = shlex.quote(f"{scratch}/remote.db")
    line = f"{shlex.join(master.etcdctl)} snapshot save {remote} >&2 && cat {remote} && rm {remote}"
    with (scratch / "copy.db").open("wb") as copy:
        subprocess.run(master.ssh(line), stdout=copy, stderr=subprocess.DEVNULL, check=True)
        os.fsync(copy.fileno())


def _restore_by_hand(master: LoopbackMaster, snapshot: Path, scratch: Path) -> None:
    """Copy a snapshot, and restore it into a new directory."""
    remote = f"{scratch}/remote.db"
    restore = [str(master.etcd_programs / "etcdutl"), "snapshot", "restore", remote, f"--data-dir={scratch}/restored"]
    line = f"cat > {shlex.quote(remote)} && {shlex.join(restore)}"
    with snapshot.open("rb") as file:
        subprocess.run(master.ssh(line), stdin=file, capture_output=True, check=True)


def _stage_data(master: LoopbackMaster, path: Path, scratch: Path) -> None:
    """Do what restore does with a snapshot before it stops etcd. Its other steps need systemd, and so a lab."""
    place = {"etcd": str(master.etcd_programs / "etcd"), "user": "root", "data": str(scratch), "wal": ""}
    with closing(ParamikoSsh(master.directory / "known_hosts")) as ssh:

        def call(function: str, **request: object) -> None:
            operation, request["place"] = f"etcd.restore.{function}", place
            host_script.must_change(ssh, master.host, operation, request, failed=function, timeout=_SLOW_SECONDS)

        snapshot = snapshot_files.verify(path)
        call("begin")
        target = large_files.RemoteFile(master.host, work(place, SOURCE))
        large_files.send(ssh, path, target, snapshot.sha256, lambda _: None)
        call("prove", from_file=True)
        call("stage", options=[], revision=2 * snapshot.data.revision, record={}, bumps=True)


def _scaler(*argv: str) -> None:
    done, _ = Scaler("floors").timed(*argv)
    if done.status:
        raise RuntimeError(f"scaler {shlex.join(argv)} ended with status {done.status}: {done.err}")


def _run(argv: list[str]) -> None:
    subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, check=True)


def _timed(master: LoopbackMaster, command: Callable[[], None]) -> Sample:
    load, used, began = os.getloadavg()[0], master.processor_seconds(), time.monotonic()
    command()
    seconds = time.monotonic() - began
    return Sample(seconds=seconds, load=load, figures={"processor": master.processor_seconds() - used})
