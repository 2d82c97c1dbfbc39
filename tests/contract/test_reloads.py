"""The real HAProxy and nginx keep their main process after a failed reload; only systemd is a stand-in."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.gateways.ssh import host_script
from scaler.gateways.timeouts import set_factor
from tests.servers.balancers import RealBalancer
from tests.unit.host.sandbox import HOST

if TYPE_CHECKING:
    from collections.abc import Iterator


@pytest.fixture
def balancer() -> Iterator[RealBalancer]:
    # The path of a socket must be short.
    with tempfile.TemporaryDirectory() as directory, RealBalancer(Path(directory)) as found:
        yield found


@pytest.mark.long
@pytest.mark.parametrize(
    ("program", "good", "bad"),
    [
        ("haproxy", "maxconn 100", "maxconn 100\n    ulimit-n 2147483647"),
        ("nginx", "listen 127.0.0.1:", "listen 127.0.0.11:"),
        # The new workers start, and exit at once.
        ("nginx", "events {}", "events { worker_connections 9000000000000000; }"),
    ],
)
def test_a_reload_counts_only_with_a_new_worker(balancer: RealBalancer, program: str, good: str, bad: str) -> None:
    ssh: Any = balancer.start(program, "admin")
    (pid,) = ssh.pids
    signal = "USR2" if program == "haproxy" else "HUP"
    with (balancer.directory / "systemctl").open("a") as script:
        script.write(f'case "$1" in reload*) kill -{signal} {pid};; esac\n')
    text = balancer.file.read_text()

    def reload_fails() -> bool:
        result = host_script.must_change(ssh, HOST, "units.reload_or_start", {"unit": "lb.service"}, failed="failed")
        return bool(json.loads(result.out)["error"])

    def failed_unit() -> object:
        return json.loads(host_script.run(ssh, HOST, "balancer.read_failed_reload", {}).out)["unit"]

    assert not reload_fails()
    balancer.file.write_text(text.replace(good, bad))
    set_factor(0.1)
    assert reload_fails()
    set_factor(1)
    assert failed_unit() == ("lb.service" if program == "haproxy" else "")
    balancer.file.write_text(text)
    assert (reload_fails(), failed_unit()) == (False, "")
    assert balancer.served() == {"w1", "w2"}
