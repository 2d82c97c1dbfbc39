from __future__ import annotations

import json
import subprocess
from typing import TYPE_CHECKING

import pytest

from scaler.clients.probes.running import read_flags
from scaler.clients.ssh import SshResult
from scaler.errors import ScalerError
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.model.inventory import Host


class FixedOutput:
    """A host whose Python returns a fixed result."""

    def __init__(self, result: SshResult) -> None:
        self._result = result

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del host, stdin, timeout
        assert argv[-1] == "running.commands"
        return self._result


@pytest.fixture
def running(tmp_path: Path) -> Iterator[int]:
    """Run a program that is called as an API server is, on this machine, and return its process' number."""
    program = tmp_path / "kube-apiserver"
    words = [
        "--etcd-servers=https://10.0.0.1:2379,https://10.0.0.2:2379",
        f"--client-ca-file={tmp_path}/ca.crt",
        "--allow-privileged",
        "--v",
        "2",
        "--feature-gates=A=true",
        "--feature-gates=B=true",
    ]
    process = subprocess.Popen([str(program), "-c", "read line", *words], executable="/bin/sh", stdin=subprocess.PIPE)
    yield process.pid
    process.communicate(b"\n")


def test_reads_the_flags_of_a_running_component(running: int) -> None:
    found = read_flags(ThisMachine([running]), host("m1", 1))
    flags = found.components["kube-apiserver"]
    assert flags["allow-privileged"] == "true"
    assert flags["v"] == "2"
    assert flags["feature-gates"] == "A=true,B=true"
    assert found.etcd_servers == ("https://10.0.0.1:2379", "https://10.0.0.2:2379")


def test_a_machine_without_a_control_plane_runs_nothing() -> None:
    assert read_flags(FixedOutput(SshResult(0, '{"components": {}}', "")), host("m1", 1)).etcd_servers == ()


@pytest.mark.parametrize(
    ("result", "message"),
    [
        (SshResult(127, "", "sh: 1: python3: not found\n"), "m1: its components could not be read: sh: 1: python3"),
        (SshResult(1, "", ""), "m1: its components could not be read: no output"),
        (SshResult(0, "Welcome!", ""), "m1: its components could not be read: unexpected output"),
        (SshResult(0, json.dumps({"components": []}), ""), "m1: its components could not be read: unexpected output"),
    ],
)
def test_the_error_of_a_failed_script_names_the_host(result: SshResult, message: str) -> None:
    with pytest.raises(ScalerError) as caught:
        read_flags(FixedOutput(result), host("m1", 1))
    assert caught.value.message.startswith(message)
