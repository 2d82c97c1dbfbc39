"""Server lines change in a real HAProxy and a real nginx, under traffic."""

from __future__ import annotations

import re
import socket
import tempfile
import threading
from collections import Counter
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.clients.clock import SystemClock, wait_while
from scaler.drain.traffic import backends
from scaler.errors import StepError
from scaler.model.inventory import Connection, Host
from scaler.model.worker_backends import WorkerBackend
from tests.fakes.context import Fakes
from tests.messages import naming, texts
from tests.servers.balancers import ADDRESSES, HAPROXIES, RealBalancer

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.engine.host_context import StepContext

WORKERS = tuple(Host(name=name, connection=Connection(address=address)) for name, address in ADDRESSES.items())


@pytest.fixture
def balancer() -> Iterator[RealBalancer]:
    # The path of a socket must be short.
    with tempfile.TemporaryDirectory() as directory, RealBalancer(Path(directory)) as found:
        yield found


def start(balancer: RealBalancer, program: str, level: str = "admin") -> StepContext:
    fakes = Fakes(balancer.directory, WORKERS)
    for host in WORKERS:
        fakes.kube.add_node(host.name, address=host.address)
    context = fakes.context
    entry = WorkerBackend(section="ingress", drain_seconds=0)
    update = {
        "settings": context.cluster.settings.model_copy(update={"worker_backends": (entry,)}),
        "workers": WORKERS,
        "loadbalancers": (Host(name="lb1", connection=Connection(address="127.0.0.1")),),
    }
    context.cluster = context.cluster.model_copy(update=update)
    context.ssh = cast("Any", balancer.start(program, level))
    context.clock = SystemClock()
    return context


@contextmanager
def traffic(balancer: RealBalancer) -> Iterator[Counter[str]]:
    responses = Counter[str]()
    end = threading.Event()

    def send() -> None:
        while not end.wait(0.01):
            responses[balancer.request()] += 1

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield responses
    finally:
        end.set()
        thread.join()


def assert_serves(balancer: RealBalancer, *names: str) -> None:
    assert not wait_while(SystemClock(), lambda: balancer.served() ^ set(names), timeout=15, every=0.1)


@pytest.mark.long
@pytest.mark.parametrize(("program", "level"), [*product(HAPROXIES, ["admin", "user"]), ("nginx", "")])
def test_no_request_fails_and_no_download_is_cut(balancer: RealBalancer, program: str, level: str) -> None:
    context = start(balancer, program, level)
    before = balancer.file.read_text()
    downloads = [balancer.open("/download") for _ in range(2)]
    with traffic(balancer) as responses:
        assert list(backends.disable(context, ["w2", "w1"])) == ["w1"]
        assert_serves(balancer, "w1")
        backends.enable(context, ["w3"])
        assert_serves(balancer, "w1", "w3")
        backends.wait_for_connections(context)
        backends.enable(context, ["w2", "w3"])
        assert_serves(balancer, "w1", "w2", "w3")
        backends.disable(context, ["w3"])
        backends.delete(context, ["w3"])
        assert_serves(balancer, "w1", "w2")
        backends.wait_for_connections(context)
    balancer.end_of_downloads.set()
    assert {download.read() for download in downloads} == {b"w1", b"w2"}
    assert set(responses) <= set(ADDRESSES)
    assert texts(context.findings) == [naming("w2", "drain_seconds")]
    assert balancer.file.read_text() == before


@pytest.mark.long
@pytest.mark.parametrize("haproxy", HAPROXIES)
@pytest.mark.parametrize("state", ["maint", "drain", "sick"])
def test_a_reload_sends_nothing_to_servers_that_are_disabled_or_fail_their_check(
    balancer: RealBalancer, haproxy: str, state: str
) -> None:
    context = start(balancer, haproxy)
    balancer.sick = {"w2", "w3"} if state == "sick" else set()
    balancer.admin(f"set server ingress/w2 state {state};set server other/a state drain;set server other/b weight 7")
    assert_serves(balancer, "w1")
    with traffic(balancer) as responses:
        backends.enable(context, ["w3"])
        backends.disable(context, ["w2"])
        backends.enable(context, ["w2"])
    assert set(responses) == {"w1", "w3"} - balancer.sick
    assert "disabled" not in balancer.file.read_text()
    assert balancer.admin("get weight other/b").startswith("7")
    assert "DRAIN" in balancer.admin("show stat other 4 1")
    balancer.sick.clear()
    assert_serves(balancer, "w1", "w3", *["w2"] * (state == "sick"))


@pytest.mark.long
def test_only_a_new_line_reloads_an_haproxy_with_an_admin_socket(balancer: RealBalancer) -> None:
    context = start(balancer, "haproxy")
    balancer.admin("set maxconn global 77")
    for change in (backends.disable, backends.enable, backends.disable, backends.delete):
        change(context, ["w2"])
    assert "Maxconn: 77" in balancer.admin("show info")
    assert "w2" not in balancer.admin("show stat")


@pytest.mark.long
@pytest.mark.parametrize(("program", "level"), [*product(HAPROXIES, ["admin", "user"]), ("nginx", "")])
def test_a4_a_valid_file_that_cannot_be_loaded_is_restored(balancer: RealBalancer, program: str, level: str) -> None:
    context = start(balancer, program, level)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        text = balancer.file.read_text().replace("{ listen", f"{{ listen {address}; listen")
        text = text.replace("bind ", f"bind {address},")
        balancer.file.write_text(text)
        with pytest.raises(StepError, match="lb1") as raised:
            backends.enable(context, ["w3"])
    assert balancer.file.read_text() == text
    # HAProxy 2.0.0 and 2.4.0 may exit, and cannot start while the address is in use.
    assert balancer.served() == ({"failed"} if "is down" in raised.value.message else {"w1", "w2"})


@pytest.mark.long
def test_a4_an_haproxy_that_has_exited_starts_without_the_new_line(balancer: RealBalancer) -> None:
    context = start(balancer, "haproxy")
    systemctl = balancer.directory / "systemctl"
    with_exec_reload = systemctl.read_text().replace("show)", 'show) [ "$3" = CanReload ] && echo yes;')
    systemctl.write_text(with_exec_reload.replace("kill -USR2", "kill -TERM"))
    with pytest.raises(StepError, match="lb1"):
        backends.enable(context, ["w3"])
    assert balancer.served() == {"w1", "w2"}
    assert "w3" not in balancer.admin("show stat")


@pytest.mark.long
@pytest.mark.parametrize("haproxy", HAPROXIES)
def test_a8_a_line_with_a_guid_can_be_copied(balancer: RealBalancer, haproxy: str) -> None:
    context = start(balancer, haproxy)
    if re.search(r"(?m)^Version: [12]\.", balancer.admin("show info")):
        pytest.skip("guid needs HAProxy 3.0")
    balancer.file.write_text(balancer.file.read_text().replace("# rack 2", "guid rack-2"))
    backends.enable(context, ["w3"])
    assert_serves(balancer, "w1", "w2", "w3")
