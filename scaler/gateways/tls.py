"""Read the certificate of a TLS server."""

from __future__ import annotations

import ssl

from scaler.errors import UnreachableError

SECONDS = 5.0


def fetch_certificate(address: str, port: int) -> str:
    """Return a server's certificate in PEM from its TLS handshake, without verification."""
    try:
        return ssl.get_server_certificate((address, port), timeout=SECONDS)
    except (OSError, ValueError) as e:
        raise UnreachableError(f"{address}:{port} shows no certificate: {e or type(e).__name__}") from e
