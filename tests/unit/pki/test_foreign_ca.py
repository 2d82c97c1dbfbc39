"""CAs that scaler did not make: without key usage, as openssl makes them, or with another kind of key identifier."""

from __future__ import annotations

import base64
import hashlib
import json
import ssl
import threading
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.x509.oid import NameOID

from scaler import assets
from scaler.gateways.local.process import run
from scaler.gateways.parallel import Threads
from scaler.gateways.ssh import host_script, https
from scaler.model.inventory import Connection, Host
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, Pair, issue, new_key, pem
from tests.fakes.ssh import ThisMachine
from tests.pythons import HOST_PYTHON
from tests.servers.autoscaler import free_port

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

NOW = datetime.now(UTC)
# What ssl.create_default_context does by itself from Python 3.13 on.
STRICT = """
import ssl
lenient = ssl.create_default_context
def strict(*arguments, **named):
    context = lenient(*arguments, **named)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context
ssl.create_default_context = strict
"""
STRICT_HOST = ThisMachine(first=STRICT)
HERE = Host(name="here", connection=Connection.model_construct(address="127.0.0.1", python=HOST_PYTHON))


def foreign_ca(identifier: bytes | None = None) -> Pair:
    """Make a CA as ``openssl req -x509`` does, which says nothing of what its key may be used for."""
    key = new_key()
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "somebody's CA")])
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
    builder = builder.not_valid_before(NOW - timedelta(days=1)).not_valid_after(NOW + timedelta(days=365))
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    if identifier is not None:
        builder = builder.add_extension(x509.SubjectKeyIdentifier(identifier), critical=False)
    return Pair(builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM), pem(key))


@pytest.mark.parametrize("identifier", [None, hashlib.sha256(b"a key, hashed as Go 1.25 does").digest()[:20]])
def test_openssl_takes_a_certificate_of_a_ca_that_names_its_key_in_its_own_way(
    tmp_path: Path, identifier: bytes | None
) -> None:
    ca = foreign_ca(identifier)
    (tmp_path / "ca.crt").write_bytes(ca.certificate)
    (tmp_path / "server.crt").write_bytes(issue(ca, CertificateSubject("m2"), [SERVER], NOW).certificate)
    assert run(["openssl", "verify", "-CAfile", "ca.crt", "server.crt"], cwd=tmp_path).out == "server.crt: OK\n"


class Pki:
    """A foreign CA's files, as they are on a host."""

    def __init__(self, directory: Path) -> None:
        ca = foreign_ca()
        self.directory, self.ca = directory, ca.certificate.decode()
        pair = issue(ca, CertificateSubject("peer", addresses=("127.0.0.1",)), [SERVER, CLIENT], NOW)
        (directory / "ca.crt").write_bytes(ca.certificate)
        (directory / "peer.crt").write_bytes(pair.certificate)
        (directory / "peer.key").write_bytes(pair.key)
        self.pair = pair


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    return Pki(tmp_path)


class Health(BaseHTTPRequestHandler):
    """A server that is well."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 - the library's name
        """Say nothing."""


@contextmanager
def serving(pki: Pki) -> Iterator[int]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Health) as server:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pki.directory / "peer.crt", pki.directory / "peer.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


def test_a_host_reaches_the_api_through_a_certificate_of_such_a_ca(pki: Pki) -> None:
    with serving(pki) as port:
        result = host_script.run(STRICT_HOST, HERE, "probe.reach", {"endpoint": f"127.0.0.1:{port}", "ca": pki.ca})
    assert json.loads(result.out)["error"] == ""


def test_members_of_etcd_with_certificates_of_such_a_ca_reach_each_other(pki: Pki) -> None:
    port = free_port()
    names = {"ca_file": "ca.crt", "certificate": "peer.crt", "key": "peer.key"}
    files = {key: f"{pki.directory}/{name}" for key, name in names.items()}
    request = https.Request(address="127.0.0.1", port=port, path="/new", **files)
    with Threads(1) as pool:
        listener = pool.submit(https.listen, STRICT_HOST, HERE, [port], files=files, path="/new", clients=1, seconds=20)
        while not listener.done() and (error := https.send(STRICT_HOST, HERE, [request])[0].error):
            assert "refused" in error  # it does not listen yet
    assert listener.result() == [("127.0.0.1", port)]


def test_routes_to_pods_are_read_from_an_api_server_with_such_a_ca(pki: Pki) -> None:
    script = (assets.TEMPLATES / "routed" / "pod-routes.py").read_text(encoding="utf-8")
    found: dict[str, Any] = {"__name__": "pod_routes"}
    exec(STRICT + script.rstrip().removesuffix("main()"), found)  # noqa: S102 - our own file
    data = {
        "certificate-authority-data": pki.ca.encode(),
        "client-certificate-data": pki.pair.certificate,
        "client-key-data": pki.pair.key,
    }
    with serving(pki) as port:
        lines = [
            f"server: https://127.0.0.1:{port}",
            *(f"{k}: {base64.b64encode(v).decode()}" for k, v in data.items()),
        ]
        kubeconfig = pki.directory / "kubeconfig"
        kubeconfig.write_text("\n".join(lines))
        connection = found["connect"](str(kubeconfig))
        connection.request("GET", "/")
        assert connection.getresponse().status == 200
        connection.close()
