"""The CA of another installer, and a server with its certificate."""

from __future__ import annotations

import ssl
import threading
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.x509.oid import NameOID

from scaler.model.inventory import Connection, Host
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, Pair, issue, new_key, pem
from tests.fakes.ssh import ThisMachine
from tests.pythons import HOST_PYTHON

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
