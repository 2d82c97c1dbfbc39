"""Read the certificate of a TLS server."""

from __future__ import annotations

import ssl

import httpx2 as httpx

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


def web_context() -> ssl.SSLContext:
    """Return a context that trusts the system's CAs, and accepts no common name as the name of a server."""
    context = httpx.create_ssl_context()
    context.hostname_checks_common_name = False
    return context
