"""Read the certificate of a TLS server."""

from __future__ import annotations

import ssl
from typing import TYPE_CHECKING

import httpx2 as httpx

from scaler.clients.timeouts import limit_text, scaled
from scaler.errors import UnreachableError

if TYPE_CHECKING:
    import socket

SECONDS = 5.0


def fetch_certificate(address: str, port: int, connection: socket.socket | None = None) -> str:
    """Return a server's certificate in PEM from its TLS handshake, without verification; closes its ``connection``."""
    try:
        if connection is None:
            return ssl.get_server_certificate((address, port), timeout=scaled(SECONDS))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        connection.settimeout(scaled(SECONDS))
        with connection, context.wrap_socket(connection, server_hostname=address) as secured:
            return ssl.DER_cert_to_PEM_cert(secured.getpeercert(binary_form=True) or b"")
    except (OSError, ValueError) as e:
        why = f"timed out after {limit_text(SECONDS)}" if isinstance(e, TimeoutError) else e or type(e).__name__
        raise UnreachableError(f"{address}:{port} shows no certificate: {why}") from e


def web_context() -> ssl.SSLContext:
    """Return a context that trusts the system's CAs, and accepts no common name as the name of a server."""
    context = httpx.create_ssl_context()
    context.hostname_checks_common_name = False
    return context
