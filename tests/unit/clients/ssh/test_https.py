"""For real over loopback: the script runs as on a host, the certificates are scaler's own."""

from __future__ import annotations

import socket
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ssh import https
from scaler.errors import ScalerError
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, Pair, issue, new_ca
from tests.unit.clients.ssh.here import HERE, PATH, Here, free, put, reached, send

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

NOW = datetime.now(UTC)
CA, OTHER = new_ca("etcd-ca", NOW), new_ca("another", NOW)


class Answers(BaseHTTPRequestHandler):
    """/readyz is 200, /slow answers never, anything else is 404."""

    def do_GET(self) -> None:
        if self.path == "/slow":
            threading.Event().wait(3)
            return
        self.send_response(200 if self.path == "/readyz" else 404)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def peer(authority: Pair = CA, **more: tuple[str, ...]) -> Pair:
    names = {"dns": ("m1",), "addresses": ("127.0.0.1",), **more}
    return issue(authority, CertificateSubject("m1", **names), [SERVER, CLIENT], NOW)  # type: ignore[arg-type]


@pytest.fixture
def pki(tmp_path: Path) -> Path:
    (tmp_path / "ca.crt").write_bytes(CA.certificate)
    put(tmp_path, "peer", peer())
    put(tmp_path, "foreign", peer(OTHER))
    return tmp_path


@pytest.fixture
def port(pki: Path) -> Iterator[int]:
    """Serve HTTPS that asks each client for a certificate but takes one without, and return its port."""
    with served(pki, ssl.CERT_OPTIONAL) as server:
        yield server.server_port


class served:  # noqa: N801 - it is used as a verb
    """A server on loopback for as long as the block lasts."""

    def __init__(self, pki: Path, verify: ssl.VerifyMode) -> None:
        self._server = HTTPServer(("127.0.0.1", 0), Answers)
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(pki / "ca.crt"))
        tls.load_cert_chain(pki / "peer.crt", pki / "peer.key")
        tls.verify_mode = verify
        self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)

    def __enter__(self) -> HTTPServer:
        threading.Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()
        return self._server

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()


def to(port: int, path: str = "/readyz", **more: str) -> https.Request:
    return https.Request(address="127.0.0.1", port=port, path=path, ca=CA.certificate.decode(), **more)


def test_a_server_of_the_cluster_answers_by_its_address_and_by_its_name(port: int) -> None:
    assert send(to(port), to(port, name="m1")) == [https.HttpResponse(status=200), https.HttpResponse(status=200)]


def test_a_name_that_the_certificate_does_not_carry_is_the_reason(port: int) -> None:
    (answer,) = send(to(port, name="api.example.org"))
    assert "api.example.org" in answer.error
    assert answer.status == 0


def test_a_server_of_another_ca_is_not_trusted(port: int) -> None:
    (answer,) = send(https.Request(address="127.0.0.1", port=port, ca=OTHER.certificate.decode()))
    assert "certificate verify failed" in answer.error


def test_without_a_ca_the_certificate_is_not_verified(port: int) -> None:
    assert send(https.Request(address="127.0.0.1", port=port)) == [https.HttpResponse(status=200)]


def test_an_error_response_is_reported_with_its_status(port: int) -> None:
    assert send(to(port, "/healthz")) == [https.HttpResponse(status=404, error="HTTP 404")]


@pytest.mark.long
def test_a_refused_connection_differs_from_a_timeout(port: int) -> None:
    (closed,) = free(1)
    responses = send(to(closed), to(port, "/slow"), seconds=0.5)
    assert "refused" in responses[0].error
    assert "timed out" in responses[1].error


def test_a_server_that_wants_a_certificate_takes_the_clusters_and_no_other(pki: Path) -> None:
    with served(pki, ssl.CERT_REQUIRED) as server:
        files = {"ca_file": str(pki / "ca.crt")}
        mine = {"certificate": str(pki / "peer.crt"), "key": str(pki / "peer.key")}
        foreign = {"certificate": str(pki / "foreign.crt"), "key": str(pki / "foreign.key")}
        requests = [
            https.Request(address="127.0.0.1", port=server.server_port, **files, **own)
            for own in (mine, foreign, dict[str, str]())
        ]
        responses = send(*requests)
    assert responses[0] == https.HttpResponse(status=200)
    assert responses[1].error
    assert responses[2].error


def test_a_certificate_file_that_is_not_there_is_the_reason(port: int, pki: Path) -> None:
    (answer,) = send(to(port, certificate=str(pki / "no.crt"), key=str(pki / "no.key")))
    assert "No such file" in answer.error


def test_a_python_that_does_not_run_is_reported_with_its_host() -> None:
    host = HERE.model_copy(update={"connection": HERE.connection.model_copy(update={"python": "/usr/bin/false"})})
    with pytest.raises(ScalerError, match="here: it could not connect to others over HTTPS: no output"):
        https.send(Here(), host, [to(1)])


def listening(pki: Path, ports: Sequence[int], *, clients: int = 1, seconds: float = 10) -> list[tuple[str, int]]:
    return https.listen(
        Here(),
        HERE,
        ports,
        files={"ca_file": f"{pki}/ca.crt", "certificate": f"{pki}/peer.crt", "key": f"{pki}/peer.key"},
        path=PATH,
        clients=clients,
        seconds=seconds,
    )


def test_the_listener_on_etcds_ports_reports_the_clients_of_each(pki: Path) -> None:
    ports = free(2)
    with ThreadPoolExecutor(1) as pool:
        heard = pool.submit(listening, pki, ports)
        assert [reached(pki, port, "peer") for port in ports] == ["", ""]
        assert sorted(heard.result()) == sorted(("127.0.0.1", port) for port in ports)


def test_a_member_of_etcd_that_asks_meanwhile_is_answered_and_does_not_count(pki: Path) -> None:
    (port,) = free(1)
    with ThreadPoolExecutor(1) as pool:
        heard = pool.submit(listening, pki, [port])
        assert reached(pki, port, "peer", "/raft/probing") == ""
        assert reached(pki, port, "peer", "/version") == ""
        assert not heard.done()
        assert reached(pki, port, "peer") == ""
        assert heard.result() == [("127.0.0.1", port)]


@pytest.mark.long
def test_a_port_that_another_listener_still_has_is_waited_for(pki: Path) -> None:
    (port,) = free(1)
    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(listening, pki, [port], seconds=1)
        assert reached(pki, port, "foreign")
        second = pool.submit(listening, pki, [port])
        assert first.result() == []
        assert reached(pki, port, "peer") == ""
        assert second.result() == [("127.0.0.1", port)]


@pytest.mark.long
def test_a_client_of_another_ca_does_not_count(pki: Path) -> None:
    (port,) = free(1)
    with ThreadPoolExecutor(1) as pool:
        heard = pool.submit(listening, pki, [port], seconds=2)
        assert reached(pki, port, "foreign")
        assert heard.result() == []


def test_a_port_in_use_is_reported(pki: Path) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        with pytest.raises(ScalerError, match="Address already in use"):
            listening(pki, [taken.getsockname()[1]], seconds=0.1)
