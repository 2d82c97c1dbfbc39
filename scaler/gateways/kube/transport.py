"""TLS to an API server. OpenSSL verifies its certificate; if OpenSSL refuses, a second handshake applies Go's rules."""

from __future__ import annotations

import re
import ssl
import tempfile
from datetime import UTC, datetime
from functools import cached_property
from typing import Any

import httpx2 as httpx

from scaler.errors import UnreachableError
from scaler.gateways import trust
from scaler.gateways.kube.errors import SilentServerError

_CERTIFICATE = re.compile("-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")


class UntrustedServerError(SilentServerError):
    """The API server's certificate is refused, so no request was sent."""

    def __init__(self, address: str, fault: trust.CertificateFault) -> None:
        self.why = f"{address}: {fault.message}"
        UnreachableError.__init__(self, f"the API server is not trusted: {self.why}", hint=fault.remedy)


class ClientTls:
    """The TLS contexts for a CA and a client certificate; without ``ca``, the system's CAs are trusted."""

    def __init__(self, ca: bytes, key_pair: bytes, *, verify: bool) -> None:
        # Python's ssl takes only ASCII; anything else is in comments.
        self._ca, self._key_pair = ca.decode("ascii", "ignore"), key_pair
        self.by_openssl = self._context(verify=verify)
        # The servers whose last certificate passed only Go's rules. They are spared the first handshake.
        self.needs_go: set[str] = set()

    @cached_property
    def by_go(self) -> ssl.SSLContext:
        """The context whose handshakes end with ``trust.find_fault``, and fail if it finds one."""
        context = self._context(verify=False)
        loaded = map(ssl.DER_cert_to_PEM_cert, context.get_ca_certs(binary_form=True))
        cas = _CERTIFICATE.findall(self._ca) or list(loaded)

        class Verified:
            def do_handshake(self: Any, *args: bool) -> None:
                super().do_handshake(*args)  # type: ignore[misc]
                # The method is public only from Python 3.13 on.
                chain = [each.public_bytes() for each in self._sslobj.get_unverified_chain() or ()]
                if fault := trust.find_fault(chain, cas, self.server_hostname or "", datetime.now(UTC)):
                    raise ssl.SSLCertVerificationError(fault)

        context.sslsocket_class = type("VerifiedSocket", (Verified, ssl.SSLSocket), {})
        # For TLS inside the TLS of an HTTPS proxy.
        context.sslobject_class = type("VerifiedObject", (Verified, ssl.SSLObject), {})
        return context

    def _context(self, *, verify: bool) -> ssl.SSLContext:
        context = ssl.create_default_context(cadata=self._ca or None)
        # As Go does: accept CAs without the extensions that RFC 5280 demands, and an intermediate CA without its root.
        context.verify_flags = context.verify_flags & ~ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
        # httpcore sets this for each connection. OpenSSL then frees the previous value, which another thread may be
        # copying into its handshake.
        context.set_alpn_protocols(["http/1.1"])
        context.set_alpn_protocols = lambda _: None  # type: ignore[method-assign, assignment]
        if not verify:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if self._key_pair:
            # ssl reads keys only from files. This one has mode 0600.
            with tempfile.NamedTemporaryFile(buffering=0) as file:
                file.write(self._key_pair + b"\n")
                context.load_cert_chain(file.name, password="")
        return context


class ApiTransport(httpx.BaseTransport):
    """A connection to ``address``. A refused handshake has sent no request, so even a write may try the other rules."""

    def __init__(self, address: str, tls: ClientTls, proxy: str | None) -> None:
        self._address, self._tls, self._proxy = address, tls, proxy
        self._use(go=address in tls.needs_go)

    def _use(self, *, go: bool) -> None:
        self._go, context = go, self._tls.by_go if go else self._tls.by_openssl
        self._transport = httpx.HTTPTransport(verify=context, proxy=self._proxy, trust_env=False)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        """Send ``request``; raises UntrustedServerError if both OpenSSL and Go's rules refuse the server."""
        fault = None
        for last in (False, True):
            try:
                response = self._transport.handle_request(request)
                break
            except httpx.ConnectError as e:
                if (refusal := _refusal(e)) is None:
                    raise
                fault = next((each for each in refusal.args if isinstance(each, trust.CertificateFault)), fault)
                if last and fault:
                    raise UntrustedServerError(self._address, fault) from e
                if last:
                    raise httpx.ProxyError(f"with a certificate that is refused: {refusal.verify_message}") from e
                self.close()
                self._use(go=not self._go)
        (self._tls.needs_go.add if self._go else self._tls.needs_go.discard)(self._address)
        return response

    def close(self) -> None:
        """Close the connection."""
        self._transport.close()


def _refusal(error: BaseException | None) -> ssl.SSLCertVerificationError | None:
    """Return the refusal of a certificate, if that is the cause of ``error``."""
    while error and not isinstance(error, OSError):
        error = error.__cause__ or error.__context__
    return error if isinstance(error, ssl.SSLCertVerificationError) else None
