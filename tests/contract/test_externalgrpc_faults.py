"""What comes between an autoscaler and its provider: each other, cut connections, kills, a cluster that is not seen."""

from __future__ import annotations

import json
import os
import socket
import threading
from contextlib import chdir, contextmanager, suppress
from typing import TYPE_CHECKING
from unittest.mock import patch

import grpc
import pytest

from scaler.clients.parallel import Threads
from tests.clients.externalgrpc import Autoscaler, KubeNode
from tests.servers.autoscaled import POOLS, Served
from tests.servers.autoscaler import free_port
from tests.servers.rig import run_here

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from tests.servers.kubernetes import ApiServer

pytestmark = pytest.mark.cloud
Code = grpc.StatusCode
MANY = {"web": {**POOLS["web"], "max": 9}, "batch": {"min": 0}}
STANDBY = {**{f"s{n}": "web" for n in range(1, 9)}, **{f"b{n}": "batch" for n in range(1, 4)}}


@pytest.fixture
def served(api_server: ApiServer, tmp_path: Path) -> Iterator[Served]:
    with Served(api_server, tmp_path, pools=MANY, standby=STANDBY) as server:
        yield server
    assert not server.overlaps()


def status_of(call: Callable[..., object], *args: object) -> grpc.StatusCode:
    """Return how a call ended."""
    try:
        call(*args)
    except grpc.RpcError as e:
        code: grpc.StatusCode = e.code()
        return code
    return Code.OK


def ids(autoscaler: Autoscaler, group: str = "web") -> list[str]:
    return sorted(one.id for one in autoscaler.instances(group) if one.state != "deleting")


def all_running(autoscaler: Autoscaler, count: int, group: str = "web") -> Callable[[], bool]:
    return lambda: [one.state for one in autoscaler.instances(group)] == ["running"] * count


def answers(autoscaler: Autoscaler) -> Callable[[], bool]:
    return lambda: status_of(autoscaler.refresh) is Code.OK


def test_concurrent_increases_never_exceed_max_or_share_a_host(served: Served) -> None:
    served.hold()
    clients = [served.autoscaler() for _ in range(12)]
    ready = threading.Barrier(len(clients))
    sizes: list[int] = []
    over = threading.Event()

    def increase(client: Autoscaler) -> grpc.StatusCode:
        client.target("web")
        ready.wait(timeout=60)
        return status_of(client.increase, "web", 1)

    def watch() -> None:
        with served.autoscaler() as watcher:
            while not over.is_set():
                sizes.append(watcher.target("web"))

    with Threads(len(clients) + 1) as pool:
        watching = pool.submit(watch)
        codes = list(pool.map(increase, clients))
        over.set()
        watching.result()
    assert codes.count(Code.OK) == 8
    assert codes.count(Code.OUT_OF_RANGE) == 4
    assert sizes == sorted(sizes)
    assert max(sizes) <= 9
    with served.autoscaler() as autoscaler:
        assert autoscaler.target("web") == 9
        assert len(set(ids(autoscaler))) == 9
        served.release()
        served.until(all_running(autoscaler, 9))
    assert sorted(served.given()) == [f"s{n}" for n in range(1, 9)]
    for client in clients:
        client.channel.close()


def test_concurrent_increases_and_deletions_in_two_groups_are_consistent(served: Served) -> None:
    with served.autoscaler() as autoscaler:
        autoscaler.increase("web", 4)
        autoscaler.increase("batch", 2)
        served.until(all_running(autoscaler, 5))
        served.until(all_running(autoscaler, 2, "batch"))
        web = [one for one in served.nodes() if one.name.startswith("s")]
        batch = [one for one in served.nodes() if one.name.startswith("b")]

        def change(number: int) -> grpc.StatusCode:
            with served.autoscaler() as one:
                todo: list[Callable[[], None]] = [
                    lambda: one.increase("web", 2),
                    lambda: one.delete("web", web[:2]),
                    lambda: one.delete("web", web[1:3]),
                    lambda: one.delete("batch", batch),
                    lambda: one.increase("batch", 1),
                ]
                return status_of(todo[number])

        with Threads(5) as pool:
            codes = list(pool.map(change, range(5)))
        assert codes[0] is Code.OK
        assert codes[1] is Code.OK or codes[2] is Code.OK
        served.until(lambda: all(one.state == "running" for one in autoscaler.instances("web")))
        served.until(lambda: all(one.state == "running" for one in autoscaler.instances("batch")))
        for group, prefix in (("web", ("w", "s")), ("batch", ("b",))):
            there = {name for name in served.group("workers") if name.startswith(prefix)}
            assert {one.rpartition("/")[2] for one in ids(autoscaler, group)} == there
            assert autoscaler.target(group) == len(there)
    gone = {one.name for one in web[:3] if one.name not in served.group("workers")}
    assert len(gone) >= 2


class Wire:
    """A wire to the server that can be cut once it has carried something from it."""

    def __init__(self, port: int) -> None:
        self._there, self.port = port, free_port()
        self._listener = socket.create_server(("127.0.0.1", self.port))
        self._pairs: list[tuple[socket.socket, socket.socket]] = []
        self.cut_on_answer = False
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            try:
                here, _ = self._listener.accept()
            except OSError:
                return
            pair = here, socket.create_connection(("127.0.0.1", self._there))
            self._pairs.append(pair)
            threading.Thread(target=self._carry, args=pair, daemon=True).start()
            threading.Thread(target=self._carry, args=pair[::-1], kwargs={"answers": True}, daemon=True).start()

    def _carry(self, source: socket.socket, target: socket.socket, *, answers: bool = False) -> None:
        try:
            while data := source.recv(65536):
                if answers and self.cut_on_answer:
                    break
                target.sendall(data)
        except OSError:
            pass
        self._close(source, target)

    @staticmethod
    def _close(*pair: socket.socket) -> None:
        for one in pair:
            try:
                one.shutdown(socket.SHUT_RDWR)
            except OSError:
                continue

    def close(self) -> None:
        with suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        for pair in self._pairs:
            self._close(*pair)


@contextmanager
def wire(port: int) -> Iterator[Wire]:
    connection = Wire(port)
    try:
        yield connection
    finally:
        connection.close()


def test_a_call_with_a_lost_response_is_applied_at_most_once(served: Served) -> None:
    served.hold()
    with wire(served.port) as cable, served.autoscaler(port=cable.port) as far, served.autoscaler() as near:
        assert far.target("web") == 1
        cable.cut_on_answer = True
        assert status_of(far.increase, "web", 2) is Code.UNAVAILABLE
        cable.cut_on_answer = False
        served.until(answers(far))
        assert far.target("web") == near.target("web") == len(ids(near))
        assert near.target("web") in {1, 3}
        # The autoscaler reads the size and asks for what is missing.
        if missing := 3 - far.target("web"):
            far.increase("web", missing)
        served.release()
        served.until(all_running(near, 3))
    assert len(served.given()) == len(set(served.given())) == 2


def test_the_server_continues_after_a_cancelled_call(served: Served) -> None:
    served.hold()
    with served.autoscaler() as near:
        for _ in range(3):
            far = served.autoscaler()
            call = far.calls.begin("NodeGroupIncreaseSize", id="web", delta=1)
            call.cancel()
            far.channel.close()
        served.until(answers(near))
        size = near.target("web")
        assert 1 <= size <= 4
        served.release()
        served.until(all_running(near, near.target("web")))
        assert len(set(served.given())) == len(served.given()) == near.target("web") - 1


def test_an_increase_continues_after_a_kill(served: Served) -> None:
    served.hold()
    with served.autoscaler() as autoscaler:
        autoscaler.increase("web", 2)
        served.until(served.runs)
        autoscaler.increase("web", 1)
        before = ids(autoscaler)
        served.kill()
        assert status_of(autoscaler.refresh) is Code.UNAVAILABLE
        served.start()
        served.until(answers(autoscaler))
        assert autoscaler.target("web") == 4
        assert ids(autoscaler) == before
        served.release()
        served.until(all_running(autoscaler, 4))
        assert ids(autoscaler) == before
    assert set(served.given()) == {name.rpartition("/")[2] for name in before} - {"w1"}
    assert served.group("workers") == {name.rpartition("/")[2] for name in before}


def test_a_deletion_continues_after_a_kill(served: Served) -> None:
    with served.autoscaler() as autoscaler:
        autoscaler.increase("web", 2)
        served.until(all_running(autoscaler, 3))
        served.until(served.all_known)
        served.hold()
        gone = [one for one in served.nodes() if one.name.startswith("s")]
        autoscaler.delete("web", gone)
        served.until(lambda: len(served.runs()) > 1)
        served.kill()
        served.start()
        served.until(answers(autoscaler))
        assert autoscaler.target("web") == 1
        served.release()
        served.until(all_running(autoscaler, 1))
    assert {one.name for one in gone} < served.group("standby")
    assert served.group("workers") == {"w1"}


def test_accepted_requests_survive_a_kill(served: Served) -> None:
    served.hold()
    agreed = threading.Semaphore(0)

    def increase(client: Autoscaler) -> grpc.StatusCode:
        code = status_of(client.increase, "web", 1)
        if code is Code.OK:
            agreed.release()
        return code

    clients = [served.autoscaler() for _ in range(8)]
    with Threads(len(clients)) as pool:
        calls = [pool.submit(increase, client) for client in clients]
        for _ in range(2):
            assert agreed.acquire(timeout=30)
        served.kill()
        yes = [call.result() for call in calls].count(Code.OK)
    for client in clients:
        client.channel.close()
    served.start()
    with served.autoscaler() as autoscaler:
        size = autoscaler.target("web")
        assert 1 + yes <= size <= 1 + len(clients)
        assert len(set(ids(autoscaler))) == size
        served.release()
        served.until(all_running(autoscaler, size))
    assert len(served.group("workers")) == size


def test_stops_cleanly_on_sigterm_and_continues_at_the_next_start(served: Served) -> None:
    served.hold()
    with served.autoscaler() as autoscaler:
        autoscaler.increase("web", 1)
        served.until(served.runs)
        assert served.stop() == 0
        served.release()
        served.start()
        served.until(answers(autoscaler))
        assert autoscaler.target("web") == 2
        served.until(all_running(autoscaler, 2))


def refusal_of(served: Served, *options: str) -> tuple[object, str]:
    """Return the exit code and the error's kind of a server that does not start."""
    argv = served.command("--listen", f"127.0.0.1:{free_port()}", *options, "--output", "json")[len(served.program) :]
    with chdir(served.home), patch.dict(os.environ, served.environment):
        code, output = run_here(argv)
    return code, json.loads(output)["error"]["kind"]


def test_one_cluster_has_one_server(served: Served) -> None:
    assert refusal_of(served, *served.secured) == (6, "locked")


@pytest.mark.parametrize(
    "options",
    [
        [],
        ["--insecure-loopback", "--listen", "0.0.0.0:{port}"],
        ["--cert", "server.crt", "--key", "server.key"],
        ["--cert", "ca.crt", "--key", "server.key", "--client-ca", "ca.crt"],
        ["--cert", "nothing.crt", "--key", "server.key", "--client-ca", "ca.crt"],
        ["--cert", "server.crt", "--key", "server.key", "--client-ca", "server.key"],
    ],
    ids=["nothing", "everywhere", "no-ca", "not-the-keys", "missing", "no-certificate"],
)
def test_does_not_start_without_valid_certificates(api_server: ApiServer, tmp_path: Path, options: list[str]) -> None:
    argv = [option.format(port=free_port()) for option in options]
    assert refusal_of(Served(api_server, tmp_path), *argv) == (3, "input")


def test_starts_without_certificates_on_loopback(api_server: ApiServer, tmp_path: Path) -> None:
    server = Served(api_server, tmp_path)
    server.start(["--insecure-loopback"])
    with server.in_plain_text() as autoscaler:
        assert autoscaler.inspect(server.nodes()).targets["web"] == 1
    assert server.stop() == 0


def test_calls_are_unavailable_until_the_cluster_was_read(api_server: ApiServer, tmp_path: Path) -> None:
    nowhere = tmp_path / "nowhere.kubeconfig"
    text = api_server.kubeconfig.read_text()
    nowhere.write_text(text.replace(api_server.url, f"https://127.0.0.1:{free_port()}"))
    server = Served(api_server, tmp_path, kubeconfig=nowhere)
    server.spawn()
    with server.autoscaler() as autoscaler:
        server.until(server.alive)
        assert not server.ready()
        for call in (autoscaler.groups, lambda: autoscaler.increase("web", 1), lambda: autoscaler.instances("web")):
            assert status_of(call) is Code.UNAVAILABLE
        nowhere.write_text(text)
        server.until(server.ready)
        assert autoscaler.inspect(server.nodes()).targets["web"] == 1
    assert server.stop() == 0
    assert not server.runs()


def test_concurrent_deletions_remove_a_machine_once(served: Served) -> None:
    with served.autoscaler() as autoscaler:
        autoscaler.increase("web", 2)
        served.until(all_running(autoscaler, 3))
        served.until(served.all_known)
        served.hold()
        one, other = [node for node in served.nodes() if node.name.startswith("s")]

        def delete(_: int) -> grpc.StatusCode:
            with served.autoscaler() as client:
                return status_of(client.delete, "web", [KubeNode(one.name, one.provider_id)])

        with Threads(6) as pool:
            codes = list(pool.map(delete, range(6)))
        assert Code.OK in codes
        assert autoscaler.target("web") == 2
        served.release()
        served.until(all_running(autoscaler, 2))
    assert served.group("workers") == {"w1", other.name}
    assert [run["hosts"] for run in served.runs() if run["verb"] == "remove-node"] == [[one.name]]
