"""Send HTTPS requests from a host of the cluster, with the names and certificates that its components use."""

from __future__ import annotations

from datetime import datetime
from http import HTTPStatus
from typing import TYPE_CHECKING

from scaler.clients import trust
from scaler.clients.ssh import host_script
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host


class Request(Value):
    """One request: GET ``path`` at ``address``; the server's certificate must be from ``ca`` (PEM) and have ``name``.

    Instead of ``ca``, ``ca_file`` can name a file on the host. Without both, the certificate is not verified. Without
    ``name``, the certificate must have the address. ``certificate`` and ``key`` are files on the host that sends the
    request, for the client. ``plain_http`` is for an etcd without TLS.
    """

    address: str
    port: int
    path: str = "/readyz"
    name: str = ""
    ca: str = ""
    ca_file: str = ""
    certificate: str = ""
    key: str = ""
    plain_http: bool = False


class HttpResponse(Value):
    """The response to a request: the HTTP status, and the error, which is empty for status 200."""

    status: int = 0
    error: str = ""
    # OpenSSL refused the server's certificate, and the controller verified it.
    pinned: bool = False

    @property
    def anonymous_error(self) -> str:
        """The error of a request without credentials, which a healthy API server may refuse."""
        return "" if self.status in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN} else self.error


class _Responses(Value):
    responses: list[HttpResponse]


class _Clients(Value):
    clients: list[tuple[str, int]]


class _Certificates(Value):
    certificates: list[str]
    time: datetime


def send(ssh: Ssh, host: Host, requests: Sequence[Request], *, seconds: float = 5.0) -> list[HttpResponse]:
    """Send ``requests`` from ``host``, one after another, each with a timeout of ``seconds``."""
    request = {"requests": [each.model_dump() for each in requests], "seconds": seconds}
    failed = "it could not connect to others over HTTPS"
    return host_script.read(ssh, host, "https.send", request, _Responses, failed=failed, timeout=120).responses


def client_certificates(ssh: Ssh, host: Host, clients: Sequence[Host], files: Mapping[str, str]) -> list[str]:
    """Return the certificates of ``clients`` that etcd on ``host`` would accept; all hosts have ``files``."""

    def read(where: Host, path: str) -> _Certificates:
        failed = f"{path} cannot be read"
        return host_script.read(ssh, where, "tls.read_certificates", {"path": path}, _Certificates, failed=failed)

    cas = read(host, files["ca_file"])
    chains = (read(each, files["certificate"]).certificates for each in clients)
    return [chain[0] for chain in chains if not trust.find_fault(chain, cas.certificates, None, cas.time)]


def listen(
    ssh: Ssh,
    host: Host,
    ports: Sequence[int],
    *,
    files: Mapping[str, str],
    path: str,
    clients: int,
    seconds: float,
    pinned: Sequence[str] = (),
) -> list[tuple[str, int]]:
    """Answer TLS on ``ports`` of ``host`` with ``files`` as in a Request; return the clients of each port.

    Only clients count that have a certificate of the same CA and request ``path``. It ends when each port had requests
    from ``clients`` of them, or after ``seconds``. It waits for a port that is in use, also for ``seconds`` at most.
    The certificates ``pinned`` count as issued by the CA.
    """
    request = {
        "ports": list(ports),
        "files": dict(files),
        "address": host.address,
        "path": path,
        "pinned": list(pinned),
        "clients": clients * len(ports),
        "seconds": seconds,
    }
    failed = "it could not listen for HTTPS"
    return host_script.read(ssh, host, "https.listen", request, _Clients, failed=failed, timeout=120).clients
