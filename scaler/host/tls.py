"""Connect to a TLS server of the cluster, and accept the certificates that Kubernetes accepts.

OpenSSL decides at first, and each certificate is reported on standard error. scaler then verifies it by Go's rules.
Unless both accept it, scaler runs the script again with the result in VERDICTS.
"""

import hashlib
import json
import socket
import ssl
import sys
import time
from typing import Any, Dict, List

from scaler.host.common import (
    CERTIFICATE,
    CommonNameError,
    output,
    read_text,
    tls_context,
)
from scaler.host.timeouts import scaled

# Set by clients.ssh.host_script. Maps the digest of certificate, server name and CAs to the reason why the certificate
# is refused ("why") and the "remedy", or to {} if it is valid.
VERDICTS: Dict[str, Dict[str, str]] = {}


class RefusedCertificateError(OSError):
    """Go's rules refuse the server's certificate."""

    def __init__(self, why: str, remedy: str) -> None:
        super().__init__("%s; remedy: %s" % (why, remedy))
        self.why = why
        self.remedy = remedy


def connect(
    address: str,
    port: int,
    seconds: float,
    *,
    name: str = "",
    ca: str = "",
    ca_file: str = "",
    certificate: str = "",
    key: str = "",
) -> ssl.SSLSocket:
    """Connect to a server whose certificate is from the CA and is valid for ``name``, by default for ``address``."""
    name, context = name or address, tls_context(ca or None, ca_file or None)
    if certificate:
        context.load_cert_chain(certificate, key)
    refusal = ""
    try:
        connection = handshake(context, address, port, name, seconds)
    except (ssl.SSLError, ssl.CertificateError, CommonNameError) as e:
        # Python 3.6 has no class for a refused certificate, except for a wrong name.
        if not isinstance(e, (ssl.CertificateError, CommonNameError)) and e.reason != "CERTIFICATE_VERIFY_FAILED":
            raise
        refusal = str(e)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = handshake(context, address, port, name, seconds)
    leaf = ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True) or b"")
    cas = CERTIFICATE.findall(ca + read_text(ca_file))
    digest = hashlib.sha256(json.dumps([leaf, name, cas]).encode()).hexdigest()
    if VERDICTS.get(digest):
        connection.close()
        raise RefusedCertificateError(**VERDICTS[digest])
    if digest in VERDICTS:
        return connection
    sent = close_and_read_chain(connection, name, seconds) if refusal else sent_chain(connection)
    report(digest=digest, chain=[leaf, *sent[1:]], cas=cas, name=name, time=time.time(), accepted=not refusal)
    if refusal:
        raise OSError(refusal)
    return connection


def report(**fields: Any) -> None:
    sys.stderr.write("scaler-verify: %s\n" % json.dumps(fields))
    sys.stderr.flush()


def handshake(context: ssl.SSLContext, address: str, port: int, name: str, seconds: float) -> ssl.SSLSocket:
    with socket.create_connection((address, port), timeout=scaled(seconds)) as raw:
        return context.wrap_socket(raw, server_hostname=name)


def sent_chain(connection: Any) -> List[str]:
    """Return the server's certificate chain; empty before Python 3.10."""
    if not hasattr(connection._sslobj, "get_unverified_chain"):
        return []
    return [each.public_bytes() for each in connection._sslobj.get_unverified_chain() or ()]


def close_and_read_chain(connection: Any, name: str, seconds: float) -> List[str]:
    """Close ``connection``, and return the server's certificate chain; before Python 3.10, openssl reads the chain."""
    with connection:
        chain = sent_chain(connection)
        if chain:
            return chain
        server = ("[%s]:%d" if connection.family == socket.AF_INET6 else "%s:%d") % connection.getpeername()[:2]
    return CERTIFICATE.findall(
        output("openssl", "s_client", "-showcerts", "-connect", server, "-servername", name, seconds=seconds)
    )
