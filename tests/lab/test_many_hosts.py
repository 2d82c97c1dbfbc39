"""One add-node of many hosts behind a jump host, up to the start of their kubelets, which are stand-ins.

SCALER_TEST_HOSTS is their number, SCALER_TEST_BINARY_KB the size of each binary. With -s, pytest shows the figures.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlencode

import pytest
from ruamel.yaml import YAML

from scaler.clients.clock import SystemClock, wait_while
from scaler.errors import AbortedError
from scaler.install.binaries import worker_binaries
from scaler.session.session import read_cluster
from tests.lab.conftest import SCALER
from tests.lab.sshd_hosts import SshdHost, behind_a_jump_host

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

NAMES = [f"w{number:03}" for number in range(1, int(os.environ.get("SCALER_TEST_HOSTS", "200")) + 1)]
BINARY_BYTES = int(os.environ.get("SCALER_TEST_BINARY_KB", "64")) << 10
OPEN_FILES = 1024
STARTED = "run/kubelet-started"
KUBELET = f"""#!/bin/sh
[ "$1" != --version ] || exec echo Kubernetes v{{version}}
exec cp /etc/systemd/system/kubelet.service /{STARTED}
"""


@dataclass
class Peak:
    """The most that the processes in a UTS namespace have used; ssh's shared connections leave the process tree."""

    by_program: dict[str, list[int]] = field(default_factory=dict)
    open_files: int = 0

    @property
    def memory(self) -> int:
        return sum(map(sum, self.by_program.values()))

    def measure(self, namespace: Path) -> None:
        now = Peak()
        for process in Path("/proc").glob("[0-9]*"):
            # It may end at any time.
            with suppress(OSError, IndexError):
                if (process / "ns/uts").readlink() == namespace:
                    pss = int((process / "smaps_rollup").read_text().split("\nPss:")[1].split()[0]) << 10
                    now.by_program.setdefault((process / "comm").read_text().strip(), []).append(pss)
                    self.open_files = max(self.open_files, len(list((process / "fd").iterdir())))
        if now.memory > self.memory:
            self.by_program = now.by_program

    def __str__(self) -> str:
        parts = ", ".join(f"{len(each)} {name}: {sum(each) // 10**6} MB" for name, each in self.by_program.items())
        return f"at most {self.memory // 10**6} MB ({parts}) and {self.open_files} open files in one process"


@pytest.fixture
def hosts(cluster: Cluster, tmp_path: Path) -> Iterator[list[SshdHost]]:
    try:
        with behind_a_jump_host(cluster.where, tmp_path / "hosts", NAMES) as started:
            yield started
    finally:
        # One request for all objects of a kind: kubectl itself sends only a few in a second.
        for path, query in (
            ("nodes", {"labelSelector": f"kubernetes.io/hostname in ({','.join(NAMES)})"}),
            ("namespaces/kube-system/secrets", {"fieldSelector": "type=bootstrap.kubernetes.io/token"}),
        ):
            cluster.kubectl("delete", "--raw", f"/api/v1/{path}?{urlencode(query)}")
        shutil.rmtree(tmp_path / "hosts")


def inventory_with(cluster: Cluster, directory: Path, jump: SshdHost, new: Sequence[SshdHost]) -> Path:
    """Return a copy of the cluster's inventory with the ``new`` hosts on standby, and stand-ins for the binaries."""
    settings, yaml = read_cluster(cluster.where.name).settings, YAML()
    copy = Path(shutil.copytree(cluster.where.inventory, directory / "inventory"))
    store, known_hosts, digests = directory / "store", directory / "known_hosts", []
    for binary in worker_binaries(settings):
        content = KUBELET.format(version=binary.version).encode() + os.urandom(BINARY_BYTES)
        (store / binary.path).parent.mkdir(parents=True, exist_ok=True)
        (store / binary.path).write_bytes(content)
        (store / binary.path).chmod(0o755)
        digests.append(f"{hashlib.sha256(content).hexdigest()}  {binary.path}\n")
    (copy / settings.binaries_manifest.name).write_text("".join(digests))
    known_hosts.write_text(settings.known_hosts.read_text() + "".join(h.known_hosts_line for h in (jump, *new)))
    variables = copy / "group_vars/all.yml"
    yaml.dump({**yaml.load(variables), "binaries": str(store), "known_hosts": str(known_hosts)}, variables)
    groups = yaml.load(copy / "hosts.yml")
    groups["all"]["children"]["standby"]["hosts"] = {
        host.spec.name: {"ansible_host": str(host.spec.address), "ssh_jump": f"{jump.spec.address}:22"} for host in new
    }
    yaml.dump(groups, copy / "hosts.yml")
    return copy


def add_until_the_kubelets_start(inventory: Path, new: Sequence[SshdHost], output: Path) -> tuple[int, Peak]:
    """Run add-node, and interrupt it when the first kubelet starts: it then ends after that step."""
    limited = ["unshare", "--uts", "prlimit", f"--nofile={OPEN_FILES}"]
    argv = [*limited, SCALER, "add-node", *NAMES, "--cluster", str(inventory), "--yes"]
    directories = {name: str(output.with_name(name)) for name in ("SCALER_STATE_DIR", "SCALER_CACHE_DIR")}
    peak, interrupted = Peak(), False
    with output.open("wb") as file:
        scaler = subprocess.Popen(argv, stdout=file, stderr=file, env=os.environ | directories)

    def running() -> bool:
        nonlocal interrupted
        with suppress(FileNotFoundError):
            namespace = Path(f"/proc/{scaler.pid}/ns/uts").readlink()
            if namespace != Path("/proc/self/ns/uts").readlink():
                peak.measure(namespace)
        if not interrupted and any((host.files / STARTED).exists() for host in new):
            interrupted = True
            scaler.send_signal(signal.SIGINT)
        return scaler.poll() is None

    wait_while(SystemClock(), running, timeout=1800, every=0.5)
    scaler.kill()
    return scaler.wait(), peak


def test_many_hosts_stay_within_the_limits_of_this_machine_and_of_a_jump_host(
    cluster: Cluster, hosts: list[SshdHost], tmp_path: Path
) -> None:
    jump, *new = hosts
    code, peak = add_until_the_kubelets_start(inventory_with(cluster, tmp_path, jump, new), new, tmp_path / "output")
    output, log = (tmp_path / "output").read_text(), jump.log.read_text()
    sys.stdout.write(f"\n{output}\n{len(new)} hosts: {peak}; the jump host's log:\n{log[-2000:]}")

    assert code == AbortedError.exit_code
    for host in new:
        assert f"={host.spec.name} " in (host.files / STARTED).read_text()
    assert "ssh" in peak.by_program
    assert peak.memory < 10**9
    assert peak.open_files < OPEN_FILES / 2
    assert "MaxStartups" not in log
    assert 0 < log.count("Accepted publickey") < 10
    assert len(output.splitlines()) <= 50
    assert max(map(len, output.replace(str(tmp_path), "").splitlines())) <= 200
