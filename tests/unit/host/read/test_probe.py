from __future__ import annotations

import base64
import hashlib
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any

import pytest
import trustme

from scaler.clients.ssh import host_script
from scaler.model.facts import HostFacts
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from pathlib import Path


def probe(**changes: Any) -> HostFacts:
    request = {
        "spaces": ["/etc", "/var/lib/kubelet/not/there"],
        "leftovers": [],
        "sysctls": ["kernel.ostype", "net.no.such"],
        "endpoints": [],
        "ca_file": "/no/ca.crt",
        "ca": base64.b64encode(b"").decode(),
        "files": ["/etc/passwd", "/no/such/file"],
        "modules": {},
        "programs": [],
        "units": [],
        "balancers": [],
        "services": {},
        "environments": {},
        "containerd": {"paths": [], "imports": []},
        "containerd_root": "/var/lib/containerd",
        "images": [],
        **changes,
    }
    return host_script.read(ThisMachine(), host("n1", 1), "probe.read", request, HostFacts, failed="no facts")


def test_a_link_that_leads_nowhere_is_named(tmp_path: Path) -> None:
    (tmp_path / "kubelet").symlink_to("/data/kubelet-not-there")
    (space,) = probe(spaces=[str(tmp_path / "kubelet")]).spaces
    assert space.dangling == f"{tmp_path}/kubelet -> /data/kubelet-not-there"


def test_the_probe_returns_valid_facts() -> None:
    seen = probe()
    assert seen.arch
    assert seen.cgroup in {1, 2}
    assert seen.sysctls["net.no.such"] == "absent"
    assert seen.files == ("/etc/passwd",)
    assert abs(seen.time - time.time()) < 60


def test_a_path_that_is_not_there_is_measured_where_it_would_be() -> None:
    spaces = {space.path: space for space in probe().spaces}
    assert spaces["/var/lib/kubelet/not/there"].free > 0


@pytest.mark.long
def test_leftovers_are_files_and_directories_with_something_in_them(tmp_path: Any) -> None:
    (tmp_path / "empty").mkdir()
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "file").touch()
    request = [str(tmp_path / name) for name in ("empty", "full", "full/file", "absent")]
    assert probe(leftovers=request).leftovers == tuple(request[1:3])


@pytest.mark.long
def test_a_ca_is_identified_by_the_digest_of_its_file(tmp_path: Any) -> None:
    placed = tmp_path / "ca.crt"
    placed.write_bytes(b"-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n")
    assert probe(ca_file=str(placed)).ca_digest == hashlib.sha256(placed.read_bytes()).hexdigest()
    assert not probe().ca_digest


def test_a_closed_port_is_reported_with_the_error() -> None:
    (reach,) = probe(endpoints=["127.0.0.1:1"]).reach
    assert reach.endpoint == "127.0.0.1:1"
    assert reach.error


def test_the_clock_is_compared_with_the_middle_of_the_question() -> None:
    seen = probe().model_copy(update={"time": 100.0})
    offset, uncertainty = seen.clock_offset(90.0, 94.0)
    assert (offset, uncertainty) == (8.0, 2.0)


def test_only_installed_programs_are_listed() -> None:
    assert probe(programs=["sh", "no-such-program"]).programs == ("sh",)


class Api(BaseHTTPRequestHandler):
    """An API server that tells everybody its version, or nobody."""

    status, body = 200, b"{}"

    def do_GET(self) -> None:
        self.send_response(self.status if self.path == "/version" else 404)
        self.end_headers()
        self.wfile.write(self.body)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 - the library's name
        """Say nothing."""


@pytest.mark.long
@pytest.mark.parametrize(
    ("status", "body", "version"),
    [
        (200, b'{"gitVersion": "v1.20.2"}', "1.20.2"),
        (401, b'{"code": 401}', ""),
        (200, b"<html>", ""),
        (200, b"[]", ""),
    ],
)
def test_the_version_of_a_reachable_api_server_is_read(status: int, body: bytes, version: str) -> None:
    authority = trustme.CA()
    pair = authority.issue_cert("127.0.0.1")
    handler = type("Handler", (Api,), {"status": status, "body": body})
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        pair.configure_cert(context)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        endpoint = f"127.0.0.1:{server.server_port}"
        (reach,) = probe(endpoints=[endpoint], ca=base64.b64encode(authority.cert_pem.bytes()).decode()).reach
        server.shutdown()
    assert (reach.endpoint, reach.error, reach.version) == (endpoint, "", version)
