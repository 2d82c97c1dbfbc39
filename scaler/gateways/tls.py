"""Read the certificate of a TLS server."""

from __future__ import annotations

import ssl

from scaler.errors import UnreachableError
from scaler.gateways.timeouts import limit_text, scaled

SECONDS = 5.0


def fetch_certificate(address: str, port: int) -> str:
    """Return a server's certificate in PEM from its TLS handshake, without verification."""
    try:
        return ssl.get_server_certificate((address, port), timeout=scaled(SECONDS))
    except (OSError, ValueError) as e:
        why = f"timed out after {limit_text(SECONDS)}" if isinstance(e, TimeoutError) else e or type(e).__name__
        raise UnreachableError(f"{address}:{port} shows no certificate: {why}") from e
