"""The connections and kubeconfigs of a host, as the kernel, real processes and real files show them."""

from __future__ import annotations

import json
import os
import random
import socket
import subprocess
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.control_plane.api_clients import probes as api_clients
from tests.fakes.ssh import ThisMachine
from tests.pythons import HOST_PYTHON
from tests.unit.examples import M1

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.clients.ssh import SshResult
    from scaler.control_plane.api_clients.model import HostClients
    from scaler.model.inventory import Host

SECRET = "c2VjcmV0"
# The script sees only the names of a test.
ISOLATE = """
import socket, threading
def getaddrinfo(name, port):
    if name == "hangs.example":
        threading.Event().wait()
    if name != "first.example":
        raise socket.gaierror(name)
    return [(0, 0, 0, "", ("127.0.0.5", 0))]
socket.getaddrinfo = getaddrinfo
"""


class Machine(ThisMachine):
    """This machine, with the processes that a test starts."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack, self._pids = stack, list[int]()
        super().__init__(self._pids, {"SECONDS = 6.0": "SECONDS = 2.0"}, ISOLATE)

    def start(self, name: str, *words: str, first: str = "", **more: Any) -> None:
        script = f"import socket, sys\n{first}\nprint(flush=True); sys.stdin.read()"
        started = subprocess.Popen(
            [name, "-c", script, *words], executable=HOST_PYTHON, stdin=subprocess.PIPE, stdout=subprocess.PIPE, **more
        )
        assert self._stack.enter_context(started).stdout
        assert started.stdout
        assert started.stdout.readline()
        self._pids.append(started.pid)

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        result = super().run(host, argv, stdin=stdin, timeout=timeout)
        assert SECRET not in result.out + result.err
        return result

    def read(self, port: int = 6443) -> HostClients:
        return api_clients.inspect(self, M1, ["127.0.0.1"], port)

    def files(self) -> dict[str, tuple[str, ...]]:
        return {path.rpartition("/")[2]: file.servers for file in self.read().kubeconfigs for path in file.paths}


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Machine]:
    (tmp_path / "place").mkdir()
    monkeypatch.setattr(api_clients, "PLACES", [str(tmp_path / "pl*")])
    with ExitStack() as stack:
        yield Machine(stack)


def config(*servers: str) -> dict[str, Any]:
    clusters = [{"name": "c", "cluster": {"server": server, "tls-server-name": "other"}} for server in servers]
    return {"clusters": clusters, "users": [{"name": "u", "user": {"token": SECRET}}]}


def write(path: Path, *servers: str) -> Path:
    path.write_text(yaml.safe_dump(config(*servers)))
    return path


def test_both_ends_of_a_connection_are_reported_with_the_clients_name(machine: Machine) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        connect = f"c = socket.create_connection(('127.0.0.1', {port}), source_address=('127.0.0.2', 0))"
        machine.start("/opt/bin/kube-apiserver", "--secure-port", str(port))
        machine.start("/opt/bin/inventory-agent", f"--token={SECRET}", first=connect)
        machine.start("nginx: worker process", first=connect)
        machine.start("idle")
        seen = machine.read(port)
    assert (seen.api_port, seen.incoming) == (port, (("127.0.0.1", "127.0.0.2"),))
    assert [each.program.name for each in seen.outgoing] == ["inventory-agent", "nginx"]


def test_kubeconfigs_are_found_however_a_process_names_them(machine: Machine, tmp_path: Path) -> None:
    paths = {name: write(tmp_path / name, "https://m1:6443") for name in ("a", "b", "c", "d", "e", "f", "boot")}
    (tmp_path / "settings.yaml").write_text(f'clientConnection:\n  kubeconfig: "{paths["f"]}"\n')
    machine.start("flag", f"--kubeconfig={paths['a']}", "--bootstrap-kubeconfig", str(paths["boot"]))
    machine.start("word", "-k", str(paths["b"]))
    machine.start("relative", "--config=c", cwd=tmp_path)
    machine.start("variable", env={"KUBECONFIG": f"{paths['d']}:{paths['e']}", "TOKEN": SECRET})
    machine.start("indirect", f"--config={tmp_path}/settings.yaml")
    found = {file.paths[0][-1]: file.programs[0].name for file in machine.read().kubeconfigs}
    assert found == {"a": "flag", "b": "word", "c": "relative", "d": "variable", "e": "variable", "f": "indirect"}


def test_a_path_or_a_server_that_is_found_twice_is_reported_once(machine: Machine, tmp_path: Path) -> None:
    path = write(tmp_path / "twice", "https://m1:6443", "https://m2:6443", "https://m1:6443")
    for name in ("first", "second"):
        machine.start(name, f"--kubeconfig={path}")
    (file,) = machine.read().kubeconfigs
    assert (file.paths, file.servers) == ((str(path),), ("https://m1:6443", "https://m2:6443"))
    assert [program.name for program in file.programs] == ["first", "second"]


def test_only_scheme_host_and_port_of_kubeconfigs_are_reported(machine: Machine, tmp_path: Path) -> None:
    place = tmp_path / "place"
    write(place / "password", f"https://admin:{SECRET}@m1:6443/{SECRET}?token={SECRET}")
    write(place / "no-scheme", "m1:6443")
    (place / "comment").write_text("clusters:\n- cluster:\n    # server: https://old\n    server: https://new # m1\n")
    (place / "other").write_text("server: https://registry\n")
    (place / "binary").write_bytes(b"\0clusters: server: https://m1")
    (place / "link").symlink_to(place / "no-scheme")
    (place / "dangling").symlink_to(place / "missing")
    os.mkfifo(place / "pipe")
    m1 = ("https://m1:6443",)
    assert machine.files() == {"password": m1, "no-scheme": m1, "link": m1, "comment": ("https://new",)}


def test_every_server_is_found_in_any_style_of_yaml_and_json(machine: Machine, tmp_path: Path) -> None:
    chance, wanted = random.Random(1), {}  # noqa: S311 - seeded
    for number in range(200):
        hosts = chance.choices(["10.0.0.1", "M1.Example.", "[fd00::1]", "a-b_c"], k=chance.randint(1, 3))
        servers = tuple(f"https://{host}{chance.choice(['', ':6443'])}" for host in hosts)
        style: dict[str, Any] = {
            "default_flow_style": chance.random() < 0.5,
            "default_style": chance.choice([None, '"', "'"]),
        }
        text = json.dumps(config(*servers)) if chance.random() < 0.2 else yaml.safe_dump(config(*servers), **style)
        data = text.replace("\n", chance.choice(["\n", "\r\n"])).encode(chance.choice(["utf-8", "utf-8-sig"]))
        (tmp_path / "place" / str(number)).write_bytes(data)
        wanted[str(number)] = tuple(dict.fromkeys(servers))
    assert machine.files() == wanted


@pytest.mark.long
def test_names_are_resolved_on_the_host_and_one_that_hangs_loses_no_other_result(
    machine: Machine, tmp_path: Path
) -> None:
    write(tmp_path / "place" / "config", "https://hangs.example", "https://First.example:6443")
    seen = machine.read()
    assert (seen.resolved["first.example"], seen.complete, len(seen.kubeconfigs)) == (("127.0.0.5",), False, 1)
