from __future__ import annotations

import os
import signal
import socket
import threading
import urllib.request
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest

from scaler.autoscaler import certificates, node_groups, server
from scaler.autoscaler.server import Endpoint, ServerOptions
from scaler.autoscaler.state_file import StateFile
from scaler.engine.journal import STATE_VARIABLE
from scaler.errors import InputError
from tests.fakes.fleet import FakeProcesses, Fleet
from tests.unit import examples

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.autoscaler.model import GroupSnapshot

NO_FILES: dict[str, Path | None] = {"--cert": None, "--key": None, "--client-ca": None}
LOOPBACK = Endpoint("127.0.0.1", 0)


@pytest.mark.parametrize(
    ("text", "expected"),
    [("127.0.0.1:8086", "127.0.0.1:8086"), ("[::1]:8086", "[::1]:8086"), ("ca.example:1", "ca.example:1")],
)
def test_an_endpoint_is_an_address_and_a_port(text: str, expected: str) -> None:
    assert str(server.parse_endpoint(text, "--listen")) == expected


@pytest.mark.parametrize("text", ["127.0.0.1", "8086", ":8086", "127.0.0.1:http", "127.0.0.1:70000", ""])
def test_an_invalid_endpoint_is_refused(text: str) -> None:
    with pytest.raises(InputError, match="--listen"):
        server.parse_endpoint(text, "--listen")


def test_certificates_are_required() -> None:
    with pytest.raises(InputError, match="--cert, --key, --client-ca missing"):
        server.certificates(NO_FILES, LOOPBACK, insecure_loopback=False)


@pytest.mark.parametrize("host", ["0.0.0.0", "10.0.0.5", "::", "localhost"])
def test_insecure_is_for_an_address_of_loopback_only(host: str) -> None:
    with pytest.raises(InputError, match=r"--insecure-loopback .*:8086"):
        server.certificates(NO_FILES, Endpoint(host, 8086), insecure_loopback=True)
    assert server.certificates(NO_FILES, Endpoint("::1", 8086), insecure_loopback=True) is None


def test_certificates_and_insecure_exclude_each_other(tmp_path: Path) -> None:
    with pytest.raises(InputError, match=r"--insecure-loopback .*certificates"):
        server.certificates({**NO_FILES, "--cert": tmp_path}, LOOPBACK, insecure_loopback=True)


def test_a_missing_certificate_is_reported_before_the_start(tmp_path: Path) -> None:
    given = {"--cert": tmp_path / "no.crt", "--key": tmp_path / "no.key", "--client-ca": tmp_path / "no.ca"}
    with pytest.raises(InputError, match=r"no\.crt"):
        server.certificates(dict(given), LOOPBACK, insecure_loopback=False)


def test_a_cluster_without_pools_is_not_served() -> None:
    with pytest.raises(InputError, match="no pools"):
        server.serve("prod", examples.cluster(), ServerOptions(LOOPBACK, None), lambda _: None)


class FakePoller:
    """Polls a fleet in place of a cluster."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet

    def __call__(self, *_: object) -> FakePoller:
        return self

    def untaint(self, hosts: Sequence[str]) -> None:
        """Do nothing: no test of this file lets a removal fail."""

    def inspect(self) -> GroupSnapshot:
        self._fleet.now = datetime.now(UTC)
        return self._fleet.inspect()


def test_the_server_notifies_systemd_serves_its_pages_and_stops_cleanly(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fleet = Fleet()
    processes = FakeProcesses(fleet)
    monkeypatch.setenv(STATE_VARIABLE, str(tmp_path))
    monkeypatch.setenv(server.NOTIFY_VARIABLE, str(tmp_path / "notify"))
    monkeypatch.setattr(server, "Poller", FakePoller(fleet))
    monkeypatch.setattr(server, "ScalerProcess", processes.start)
    output: list[str] = []
    pages: dict[str, str] = {}

    def outside(client: socket.socket) -> None:
        """Act as systemd and a monitor: wait until the server is ready, read its pages, and stop it."""
        assert client.recv(200).startswith(b"READY=1")
        where = next(line.split()[-1] for line in output if line.startswith("metrics at")).removesuffix("/metrics")
        for page in ("/metrics", "/healthz", "/readyz"):
            with urllib.request.urlopen(f"{where}{page}", timeout=5) as response:  # noqa: S310 - where is our own
                pages[page] = response.read().decode()
        os.kill(os.getpid(), signal.SIGTERM)

    before = signal.getsignal(signal.SIGTERM)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as client:
        client.bind(str(tmp_path / "notify"))
        thread = threading.Thread(target=outside, args=(client,))
        thread.start()
        how = ServerOptions(LOOPBACK, None, metrics=LOOPBACK)
        server.serve("prod", fleet.inspect().cluster, how, output.append)
        thread.join()
        assert client.recv(200).startswith(b"STOPPING=1")
    assert output[-1] == "stopped"
    assert signal.getsignal(signal.SIGTERM) is before
    assert pages["/healthz"] == pages["/readyz"] == "ok\n"
    assert 'scaler_autoscaler_group_target{group="web"} 1.0\n' in pages["/metrics"]
    assert 'scaler_autoscaler_group_standby{group="batch"} 3.0\n' in pages["/metrics"]


def test_an_address_in_use_is_reported_and_no_run_starts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fleet = Fleet()
    monkeypatch.setenv(STATE_VARIABLE, str(tmp_path))
    monkeypatch.setattr(server, "Poller", FakePoller(fleet))
    processes = FakeProcesses(fleet)
    monkeypatch.setattr(server, "ScalerProcess", processes.start)
    StateFile("prod").change(lambda state: node_groups.increase(fleet.inspect(), state, "web", 1, fleet.now))
    with socket.create_server(("127.0.0.1", 0)) as taken:
        how = ServerOptions(Endpoint("127.0.0.1", taken.getsockname()[1]), None)
        with pytest.raises(InputError, match=str(how.listen)):
            server.serve("prod", fleet.inspect().cluster, how, lambda _: None)
    assert processes.started == []


def test_new_certificates_use_the_existing_ca(tmp_path: Path) -> None:
    first = certificates.create_certificates(tmp_path, ["127.0.0.1", "ca.example"], datetime.now(UTC))
    assert [path.name for path in first] == [
        "ca.crt",
        "ca.key",
        "server.crt",
        "server.key",
        "client.crt",
        "client.key",
    ]
    before = (tmp_path / "ca.crt").read_bytes()
    again = certificates.create_certificates(tmp_path, ["127.0.0.1"], datetime.now(UTC))
    assert len(again) == 4
    assert (tmp_path / "ca.crt").read_bytes() == before
    assert {path.stat().st_mode & 0o777 for path in tmp_path.glob("*.key")} == {0o600}


def test_a_ca_without_its_key_is_refused(tmp_path: Path) -> None:
    (tmp_path / "ca.crt").touch()
    with pytest.raises(InputError, match=r"ca\.crt.*ca\.key"):
        certificates.create_certificates(tmp_path, ["127.0.0.1"], datetime.now(UTC))
