"""The real HAProxy and nginx get a file that they cannot load; only systemd is a stand-in."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.ssh import host_files, host_script
from scaler.clients.timeouts import set_factor
from scaler.errors import StepError
from tests.messages import naming
from tests.servers.balancers import HAPROXIES, RealBalancer
from tests.unit.host.sandbox import HOST

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.long
RELOAD = ("systemctl", "reload", "lb.service")


@pytest.fixture
def balancer() -> Iterator[RealBalancer]:
    # The path of a socket must be short.
    with tempfile.TemporaryDirectory() as directory, RealBalancer(Path(directory)) as found:
        yield found


@pytest.fixture
def taken() -> Iterator[str]:
    """An address that is in use."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


def failed_unit(ssh: Any) -> object:
    return json.loads(host_script.run(ssh, HOST, "balancer.read_failed_reload", {}).out)["unit"]


@pytest.mark.parametrize(
    ("program", "good", "bad"),
    [
        *((haproxy, "mode tcp", "nonsense") for haproxy in HAPROXIES),
        ("haproxy", "maxconn 100", "maxconn 100\n    ulimit-n 2147483647"),
        ("nginx", "listen 127.0.0.1:", "listen 127.0.0.11:"),
        # The new workers start, and exit at once.
        ("nginx", "events {}", "events { worker_connections 9000000000000000; }"),
    ],
)
def test_a4_status_reports_a_failed_reload_until_the_next_one(
    balancer: RealBalancer, program: str, good: str, bad: str
) -> None:
    ssh: Any = balancer.start(program, "admin")
    text = balancer.file.read_text()

    def reload_fails() -> bool:
        result = host_script.must_change(ssh, HOST, "units.reload_or_start", {"unit": "lb.service"}, failed="failed")
        return bool(json.loads(result.out)["error"])

    assert failed_unit(ssh) == ""
    assert (reload_fails(), failed_unit(ssh)) == (False, "")
    balancer.file.write_text(text.replace(good, bad))
    set_factor(0.1)
    assert reload_fails()
    set_factor(1)
    assert failed_unit(ssh) == ("" if program == "nginx" else "lb.service")
    balancer.file.write_text(text)
    assert (reload_fails(), failed_unit(ssh)) == (False, "")
    assert balancer.served() == {"w1", "w2"}


@pytest.mark.parametrize("haproxy", HAPROXIES)
@pytest.mark.parametrize(
    ("good", "bad", "cause"),
    [
        # From 3.1 on, a new worker tries this for two seconds. The master of 2.0.0 and of 2.4.0 exits.
        ("bind ", "bind {taken},", "cannot bind"),
        # Before 3.1, the old workers are stopping by then, and so the master exits.
        ("maxconn 100", "chroot {directory}/missing", "missing"),
    ],
)
def test_a4_haproxy_serves_its_previous_file_after_a_failed_reload(
    balancer: RealBalancer, taken: str, haproxy: str, good: str, bad: str, cause: str
) -> None:
    ssh: Any = balancer.start(haproxy, "admin")
    old = balancer.file.read_text()
    new = old.replace(good, bad.format(taken=taken, directory=balancer.directory)).replace(".12:", ".13:")
    with pytest.raises(StepError) as raised:
        host_files.replace(ssh, HOST, host_files.TextChange(str(balancer.file), old, new), reload=RELOAD, unit="lb")
    assert balancer.file.read_text() == old
    assert balancer.served() == {"w1", "w2"}
    assert raised.value.message == naming(cause)


@pytest.mark.parametrize("haproxy", HAPROXIES)
def test_a4_status_does_not_report_a_reload_that_still_runs(balancer: RealBalancer, haproxy: str) -> None:
    ssh: Any = balancer.start(haproxy, "admin")
    # HAProxy waits for the content of a pipe.
    pipe = balancer.directory / "pipe"
    os.mkfifo(pipe)
    balancer.file.write_text(balancer.file.read_text().replace("mode tcp", f"errorfile 503 {pipe}"))

    def is_unread() -> bool:
        with suppress(OSError):
            balancer.callback(os.close, os.open(pipe, os.O_WRONLY | os.O_NONBLOCK))
            return False
        # A master ignores the signal just after its start.
        subprocess.run([balancer.directory / "systemctl", "reload"], check=True)
        return True

    assert not wait_while(SystemClock(), is_unread, timeout=15, every=1)
    assert failed_unit(ssh) == ""


def test_a4_an_haproxy_that_starts_with_neither_file_is_reported_as_down(balancer: RealBalancer) -> None:
    ssh: Any = balancer.start("haproxy", "admin")
    old = balancer.file.read_text().replace("mode tcp", "nonsense")
    balancer.file.write_text(old)
    change = host_files.TextChange(str(balancer.file), old, f"{old}\n")
    with pytest.raises(StepError) as raised:
        host_files.replace(ssh, HOST, change, reload=("systemctl", "stop"), unit="lb.service")
    assert raised.value.message == naming("is down", "systemctl restart lb.service", "nonsense")
