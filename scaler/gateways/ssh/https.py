"""Send HTTPS requests from a host of the cluster, with the names and certificates that its components use."""

from __future__ import annotations

import json
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from scaler.errors import ScalerError
from scaler.gateways.ssh import host_script
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host


class Request(Value):
    """One request: GET ``path`` at ``address``; the server's certificate must be from ``ca`` (PEM) and have ``name``.

    Instead of ``ca``, ``ca_file`` can name a file on the host. Without both, the certificate is not verified. Without
    ``name``, the certificate must have the address. ``certificate`` and ``key`` are files on the host that sends the
    request, for the client.
    """

    address: str
    port: int
    path: str = "/readyz"
    name: str = ""
    ca: str = ""
    ca_file: str = ""
    certificate: str = ""
    key: str = ""


class Answer(Value):
    """The response to a request: the HTTP status, and the error, which is empty for status 200."""

    status: int = 0
    error: str = ""

    @property
    def anonymous_error(self) -> str:
        """The error of a request without credentials, which a healthy API server may refuse."""
        return "" if self.status in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN} else self.error


def send(ssh: Ssh, host: Host, asks: Sequence[Request], *, seconds: float = 5.0) -> list[Answer]:
    """Send all requests in ``asks`` from ``host``, one after another, each with a timeout of ``seconds``."""
    return [Answer.model_validate(item) for item in _run(ssh, host, {"asks": _dumped(asks), "seconds": seconds})]


def listen(
    ssh: Ssh, host: Host, ports: Sequence[int], *, files: Mapping[str, str], path: str, clients: int, seconds: float
) -> list[tuple[str, int]]:
    """Answer TLS on ``ports`` of ``host`` with ``files`` as in a Request; return the clients of each port.

    Only clients count that have a certificate of the same CA and request ``path``. It ends when each port had requests
    from ``clients`` of them, or after ``seconds``. It waits for a port that is in use, also for ``seconds`` at most.
    """
    data = {
        "listen": list(ports),
        **files,
        "address": host.address,
        "path": path,
        "clients": clients * len(ports),
        "seconds": seconds,
    }
    return [(str(peer), int(port)) for peer, port in _run(ssh, host, data)]


def _dumped(asks: Sequence[Request]) -> list[dict[str, Any]]:
    return [each.model_dump() for each in asks]


def _run(ssh: Ssh, host: Host, data: dict[str, Any]) -> list[Any]:
    script = host_script.script("https")
    # The script is an argument, so that standard input is free for the data.
    result = ssh.run(host, [host.connection.python, "-c", script], stdin=json.dumps(data), timeout=120)
    if result.status != 0:
        why = (result.err.strip().splitlines() or ["no output"])[-1]
        raise ScalerError(f"{host.name}: it could not connect to others over HTTPS: {why}")
    answer: list[Any] = json.loads(result.out)
    return answer
