# ruff: noqa: PGH004
# ruff: noqa
# mypy: ignore-errors
"""kubectl for the callers that do not use the client yet."""

import re
from scaler.errors import ScalerError, UnreachableError
from scaler.gateways.clock import SystemClock
from scaler.gateways.kube.client import Kube
from scaler.gateways.kube.connection import Connection
from scaler.gateways.kube.errors import KubeError, SilentServerError, UnauthorizedError, _NO_ETCD, _WEBHOOK
from scaler.gateways.kube.kubeconfig import WITHOUT_PROXY
from scaler.gateways.local.process import run

_REASON = re.compile(r"server \((\w+)\)")
_UNREACHABLE = (
    "Unable to connect",
    "was refused",
    "connection refused",
    "i/o timeout",
    "no route to host",
    "TLS handshake timeout",
    "EOF",
    'on the server ("")',  # a load balancer that closed the connection without an answer
    "currently unable to handle the request",
    "was unable to return a response in the time allotted",
)


class Kubectl(Kube):
    def __init__(self, binary, kubeconfig, cache, server="", routes=None):
        super().__init__(Connection(kubeconfig, routes), SystemClock(), server=server)
        self._argv = [str(binary), f"--kubeconfig={kubeconfig}", f"--cache-dir={cache}", "--request-timeout=20s"]

    def call(self, argv, *, stdin="", timeout=30):
        url, name = self.connection.locate(self.server)
        done = run(
            [*self._argv, f"--server={url}", f"--tls-server-name={name}", *argv],
            stdin=stdin,
            timeout=timeout,
            env=WITHOUT_PROXY,
            check=False,
        )
        if done.status:
            raise refusal(argv, done.err.strip())
        return done.out


def refusal(argv, text: str) -> ScalerError:
    """Return the error for ``text``, the error output of kubectl."""
    if any(sign in text for sign in _NO_ETCD):
        return UnreachableError(
            f"the API server has no answer from etcd: {text}",
            hint="more than half of etcd's voting members must run and reach each other; see: scaler status",
        )
    message = f"kubectl {' '.join(argv[:2])}: {text}"
    if _WEBHOOK in text:
        # The API server has answered, but the webhook does not.
        return KubeError(message, hint="see whether the webhook's pods run, and its Service has endpoints")
    if any(sign in text for sign in _UNREACHABLE):
        return SilentServerError(text)
    if "Unauthorized" in _REASON.findall(text):
        return UnauthorizedError(message, hint="see whether the client certificate in admin_kubeconfig has expired")
    return KubeError(message)
