"""TLS to an API server, whose certificate is verified by Go's rules at the end of each handshake.

If ``trust`` cannot decide about a certificate, OpenSSL does in a second handshake.
"""

from __future__ import annotations

import os
import re
import ssl
import tempfile
from contextlib import suppress
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import httpx2 as httpx

from scaler.clients import trust
from scaler.clients.kube.errors import SilentServerError
from scaler.clients.tls import web_context
from scaler.errors import UnreachableError

if TYPE_CHECKING:
    import socket

    from httpcore2 import NetworkBackend

_CERTIFICATE = re.compile("-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")


class UntrustedServerError(SilentServerError):
    """The API server's certificate is refused, so no request was sent."""

    def __init__(self, address: str, fault: trust.CertificateFault) -> None:
        self.fault = fault
        self.why = f"{address}: {fault.message}"
        UnreachableError.__init__(self, f"the API server is not trusted: {self.why}", hint=fault.remedy)


class ClientTls:
    """The TLS context for a CA and a client certificate; without ``ca``, the system's CAs are trusted."""

    def __init__(self, ca: bytes, key_pair: bytes, *, verify: bool) -> None:
        # Python's ssl takes only ASCII; anything else is in comments.
        self._ca = ca.decode("ascii", "ignore") if ca else None
        self._key_pair = key_pair
        self.context = self._new_context()
        self.context.check_hostname = False
        self.context.verify_mode = ssl.CERT_NONE
        self._cas: list[str] = []
        if verify:
            self._cas = _system_cas() if self._ca is None else _CERTIFICATE.findall(self._ca)
            _verify_handshakes(self.context, self._cas)

    @cached_property
    def with_openssl(self) -> ssl.SSLContext:
        """The context in which OpenSSL verifies too, so that ``trust`` may leave a certificate undecided."""
        context = self._new_context()
        context.hostname_checks_common_name = False
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        if self._ca is None:
            context.load_default_certs()
        _verify_handshakes(context, self._cas)
        return context

    def identify(self, connection: socket.socket, name: str) -> None:
        """Shake hands and close; raises OSError unless the peer may be the server ``name``. Requests verify again."""
        try:
            self.context.wrap_socket(connection, server_hostname=name).close()
        except ssl.SSLCertVerificationError as e:
            if not e.args[0].undecided:
                raise

    def _new_context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if self._ca is not None:
            # This refuses a damaged CA, and lets OpenSSL complete the chain of the client certificate.
            context.load_verify_locations(cadata=self._ca)
        # httpcore sets this for each connection. OpenSSL then frees the previous value, which another thread may be
        # copying into its handshake.
        context.set_alpn_protocols(["http/1.1"])
        context.set_alpn_protocols = lambda _: None  # type: ignore[method-assign, assignment]
        if self._key_pair:
            # ssl reads keys only from files. This one has mode 0600.
            with tempfile.NamedTemporaryFile(buffering=0) as file:
                file.write(self._key_pair + b"\n")
                context.load_cert_chain(file.name, password="")
        return context


def _verify_handshakes(context: ssl.SSLContext, cas: list[str]) -> None:
    """Let each handshake of ``context`` end with ``trust.find_fault``, and fail if that finds one."""

    class Verified:
        def do_handshake(self: Any, *args: bool) -> None:
            try:
                super().do_handshake(*args)  # type: ignore[misc]
            except ssl.SSLCertVerificationError as e:
                remedy = "check the address, the CA and the server's certificate"
                raise ssl.SSLCertVerificationError(
                    trust.CertificateFault(e.verify_message, remedy, undecided=True)
                ) from e
            chain = [ssl.DER_cert_to_PEM_cert(certificate) for certificate in self.get_unverified_chain() or ()]
            fault = trust.find_fault(chain, cas, self.server_hostname or "", datetime.now(UTC))
            has_passed_openssl = context.verify_mode == ssl.CERT_REQUIRED
            if fault and not (fault.undecided and has_passed_openssl):
                raise ssl.SSLCertVerificationError(fault)

    context.sslsocket_class = type("VerifiedSocket", (Verified, ssl.SSLSocket), {})
    # For TLS inside the TLS of an HTTPS proxy.
    context.sslobject_class = type("VerifiedObject", (Verified, ssl.SSLObject), {})


def _system_cas() -> list[str]:
    """Return the CAs in the system's file and directories, or in SSL_CERT_FILE and SSL_CERT_DIR."""
    defaults = ssl.get_default_verify_paths()
    files = [Path(defaults.cafile)] if defaults.cafile else []
    directories = os.environ.get(defaults.openssl_capath_env, defaults.openssl_capath)
    for directory in filter(None, directories.split(os.pathsep)):
        with suppress(OSError):
            files += Path(directory).iterdir()
    cas: set[str] = set()
    for file in files:
        with suppress(OSError):
            cas.update(_CERTIFICATE.findall(file.read_text("ascii", "ignore")))
    return sorted(cas)


class ApiTransport(httpx.BaseTransport):
    """A connection to ``address``."""

    def __init__(self, address: str, tls: ClientTls, proxy: str | None, network: NetworkBackend | None = None) -> None:
        self._address = address
        self._tls = tls
        self._network = network
        self._proxy = httpx.Proxy(proxy) if proxy else None
        if self._proxy and self._proxy.url.scheme == "https":
            self._proxy.ssl_context = web_context()
        self._use(tls.context)

    def _use(self, context: ssl.SSLContext) -> None:
        self._context = context
        self._transport = httpx.HTTPTransport(verify=context, proxy=self._proxy, trust_env=False)
        if self._network:
            self._transport._pool._network_backend = self._network  # noqa: SLF001 - httpx does not pass this option on

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        """Send ``request``; raises UntrustedServerError if the server's certificate is refused."""
        try:
            return self._send(request)
        except UntrustedServerError as e:
            if not e.fault.undecided:
                raise
        # A refused handshake has sent no request, so even a write may try the other context.
        self.close()
        self._use(self._tls.with_openssl if self._context is self._tls.context else self._tls.context)
        try:
            return self._send(request)
        except UntrustedServerError:
            # The next request then reports the same cause.
            self._use(self._tls.context)
            raise

    def _send(self, request: httpx.Request) -> httpx.Response:
        try:
            return self._transport.handle_request(request)
        except httpx.ConnectError as e:
            refusal = _refusal(e)
            if refusal is None:
                raise
            if isinstance(refusal.args[0], trust.CertificateFault):
                raise UntrustedServerError(self._address, refusal.args[0]) from e
            raise httpx.ProxyError(f"with a certificate that is refused: {refusal.verify_message}") from e

    def close(self) -> None:
        """Close the connection."""
        self._transport.close()


def _refusal(error: BaseException | None) -> ssl.SSLCertVerificationError | None:
    """Return the refusal of a certificate, if that is the cause of ``error``."""
    while error and not isinstance(error, OSError):
        error = error.__cause__ or error.__context__
    return error if isinstance(error, ssl.SSLCertVerificationError) else None
