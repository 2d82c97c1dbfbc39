"""The operations that read a host's destinations and query its name servers, on this machine's loopback."""

from __future__ import annotations

import json
import random
import socket
import subprocess
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

from scaler.host.read.network import name_servers
from scaler.nodes.join import destinations
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine
from tests.lab.site.api.name_server import answer
from tests.pythons import HOST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

NAME, ADDRESS = "db.corp.test", "10.0.9.1"
# An alias and its IPv6 address, with compressed names.
ALIASED = bytes.fromhex(
    "0007 8180 0001 0002 0000 0000 0161 0474657374 00 001c 0001"
    "c00c 0005 0001 0000003c 0004 0162 c00e"
    "c024 001c 0001 0000003c 0010 fd000000000000000000000000000001"
)


@pytest.fixture
def port() -> Iterator[int]:
    """Run a name server that knows NAME, and loses its first query."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))

        def serve() -> None:
            with suppress(OSError):
                server.recv(512)
                while True:
                    query, client = server.recvfrom(512)
                    server.sendto(answer(query, ADDRESS, [NAME]), client)

        threading.Thread(target=serve, daemon=True).start()
        yield server.getsockname()[1]


def test_a_denied_name_has_no_records_and_a_silent_server_no_names(port: int) -> None:
    found = name_servers.query(["127.0.0.1", "127.0.0.2"], [NAME, "other.test"], 1.5, port)
    assert found["records"] == {"127.0.0.1": {NAME: [ADDRESS], "other.test": []}, "127.0.0.2": {}}


def test_an_alias_is_followed() -> None:
    assert name_servers.parse_response(ALIASED) == (7, 0, ["fd00::1"])


def test_a_damaged_response_raises_only_a_value_error() -> None:
    chance = random.Random(1)  # noqa: S311 - seeded
    for _ in range(3000):
        damaged = bytearray(ALIASED[: chance.randint(1, 2 * len(ALIASED))])
        damaged[chance.randrange(len(damaged))] = chance.randrange(256)
        with suppress(ValueError):
            name_servers.parse_response(bytes(damaged))


def start(program: str, *arguments: str, **environment: str) -> subprocess.Popen[bytes]:
    argv = [program, "-c", "import sys; print(flush=True); sys.stdin.read()", *arguments]
    pipe = subprocess.PIPE
    process = subprocess.Popen(argv, executable=HOST_PYTHON, stdin=pipe, stdout=pipe, env=environment)
    assert process.stdout
    process.stdout.readline()
    return process


def test_reads_the_servers_of_running_components_without_their_logins(tmp_path: Path) -> None:
    files = {
        "audit": "clusters:\n# - cluster: {server: https://old.test}\n- cluster: {server: https://audit.test/a}\n"
        "users: [user: {token: hunter2}]",
        "authorization": f"authorizers: [webhook: {{connectionInfo: {{kubeConfigFile: {tmp_path}/policy}}}}]",
        "policy": json.dumps({"clusters": [{"cluster": {"server": "https://me:hunter2@policy.test:8443"}}]}),
        "authentication": "jwt: [issuer: {url: 'https://sso.test'}]",
        "kubelet": f"resolvConf: '{tmp_path}/resolv'",
        "resolv": "search corp.test\nnameserver 10.0.9.53\n",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    flags = [f"--{name}-config={tmp_path}/{name}" for name in ("authentication", "authorization")]
    flags.append(f"--audit-webhook-config-file={tmp_path}/audit")
    with (
        start("kube-apiserver", *flags, HTTPS_PROXY="http://me:hunter2@proxy.test", KEY="hunter2") as server,
        start("kubelet", "--config", f"{tmp_path}/kubelet") as kubelet,
    ):
        machine = ThisMachine([server.pid, kubelet.pid])
        found = destinations.read_running(machine, host("m1", 1))
    assert found.api_server.webhooks == ("https://audit.test", "https://policy.test:8443")
    assert found.api_server.issuers == ["https://sso.test"]
    assert found.proxies == {"kube-apiserver": {"HTTPS_PROXY": "http://proxy.test"}}
    assert (found.name_servers[found.resolv_conf], "corp.test" in found.search) == (("10.0.9.53",), True)
    assert "hunter2" not in machine.output


def test_reads_the_name_servers_of_a_new_host(tmp_path: Path) -> None:
    (tmp_path / "resolv").write_text("nameserver 10.0.9.54\n")
    found = destinations.read_new(ThisMachine(), host("n1", 2), [f"{tmp_path}/resolv"])
    assert found.name_servers[f"{tmp_path}/resolv"] == ("10.0.9.54",)
