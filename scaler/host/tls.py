"""Connect to a TLS server of the cluster, and accept the certificates that Kubernetes accepts.

A certificate that OpenSSL refuses is reported on standard error, and the connection fails. scaler then verifies the
certificate by Go's rules, and runs the script again with the result in VERDICTS.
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

# Set by gateways.ssh.host_script. Maps the digest of certificate, server name and CAs to the reason why the certificate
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
    try:
        return handshake(context, address, port, name, seconds)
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
    if VERDICTS.get(digest) == {}:
        return connection
    if digest not in VERDICTS:
        chain = [leaf, *close_and_read_chain(connection, name, seconds)[1:]]
        report = {"digest": digest, "chain": chain, "cas": cas, "name": name, "time": time.time()}
        sys.stderr.write("scaler-verify: %s\n" % json.dumps(report))
        sys.stderr.flush()
    connection.close()
    if digest in VERDICTS:
        raise RefusedCertificateError(**VERDICTS[digest])
    raise OSError(refusal)


def handshake(context: ssl.SSLContext, address: str, port: int, name: str, seconds: float) -> ssl.SSLSocket:
    with socket.create_connection((address, port), timeout=scaled(seconds)) as raw:
        return context.wrap_socket(raw, server_hostname=name)


def close_and_read_chain(connection: Any, name: str, seconds: float) -> List[str]:
    """Close ``connection``, and return the server's certificate chain; before Python 3.10, openssl reads the chain."""
    with connection:
        if hasattr(connection._sslobj, "get_unverified_chain"):
            return [each.public_bytes() for each in connection._sslobj.get_unverified_chain() or ()]
        server = ("[%s]:%d" if connection.family == socket.AF_INET6 else "%s:%d") % connection.getpeername()[:2]
    return CERTIFICATE.findall(
        output("openssl", "s_client", "-showcerts", "-connect", server, "-servername", name, seconds=seconds)
    )
