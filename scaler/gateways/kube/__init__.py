"""Use the Kubernetes API through kubectl, with JSON as input and output.

kubectl is used because it has the logic of drain, apply and exec. It has the cluster's version, so the two always
match.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Protocol
from urllib.parse import urlsplit

from tenacity import retry, retry_if_exception_type, stop_after_attempt, wait_fixed

from scaler import assets
from scaler.errors import InputError, PreflightError, ScalerError, UnreachableError
from scaler.gateways.kube import forward
from scaler.gateways.kube import kubeconfig as kubeconfigs
from scaler.gateways.local.process import NotStartedError, ProcessError, run
from scaler.gateways.parallel import Threads
from scaler.model.endpoints import join_host_port
from scaler.model.state import ClusterState, Csr, Node

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from pathlib import Path

    from scaler.gateways.routes import Routes

# kubectl would otherwise send requests for a cluster's network through the operator's proxy.
WITHOUT_PROXY = dict.fromkeys(("HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "KUBECONFIG"), "")
JsonObject = dict[str, Any]
_FORWARD_SECONDS = 20.0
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
# Errors of an API server while its etcd has no leader (etcd's api/v3rpc/rpctypes/error.go). It is unknown then whether
# a write was done, so they are not refusals.
_NO_ETCD = ("etcdserver: request timed out", "etcdserver: no leader", "etcdserver: leader changed")
_WEBHOOK = "failed calling webhook"
# The reason of an API error, which kubectl prints in parentheses.
_REASON = re.compile(r"server \((\w+)\)")


class KubeError(ScalerError):
    """The API server refused a request."""

    kind = "kube"


class UnauthorizedError(KubeError):
    """The API server rejects the credentials: they have expired, or belong to another cluster."""


class ExpiredError(UnauthorizedError):
    """The administrator's client certificate has expired."""

    kind = PreflightError.kind
    exit_code = PreflightError.exit_code


class SilentServerError(UnreachableError):
    """The API server does not answer; ``why`` is the error message of kubectl."""

    def __init__(self, why: str) -> None:
        super().__init__(f"the API server does not answer: {why}", hint="check the load balancer and the masters")
        self.why = why


class Kube(Protocol):
    """The interface to the API for steps."""

    def at(self, server: str) -> Kube:
        """Return a client for the API server at HOST:PORT, without a load balancer."""

    def call(self, argv: Sequence[str], *, stdin: str = "", timeout: float = 30) -> str:
        """Run kubectl with ``argv``; return its standard output."""

    def get(self, kind: str, names: Iterable[str] = (), *, namespace: str = "") -> list[JsonObject]:
        """Return objects of ``kind``, all or those named; a missing one is left out."""

    def create(self, objects: Iterable[JsonObject], *, apply: bool = False) -> None:
        """Create (or apply) ``objects`` with one call of kubectl."""

    def delete(self, kind: str, names: Iterable[str], *, namespace: str = "", wait: bool = False) -> None:
        """Delete objects; a missing one is no error."""

    def fetch_forwarded(self, namespace: str, pod: str, port: int, path: str) -> bytes:
        """Return the response of an HTTP server in a pod, through kubectl port-forward."""


class Kubectl:
    """kubectl with one kubeconfig, against one server, at the address that ``routes`` choose for it."""

    def __init__(
        self, binary: Path, kubeconfig: Path, cache: Path, server: str = "", routes: Routes | None = None
    ) -> None:
        self._made_of = (binary, kubeconfig, cache)
        self._server, self._routes = server, routes

    @property
    def _argv(self) -> list[str]:
        binary, kubeconfig, cache = self._made_of
        argv = [str(binary), f"--kubeconfig={kubeconfig}", f"--cache-dir={cache}", "--request-timeout=20s"]
        return [*argv, *self._server_options()] if self._server or self._routes else argv

    def _server_options(self) -> list[str]:
        own = kubeconfigs.Kubeconfig("", "")
        with suppress(InputError):
            own = kubeconfigs.read(self._made_of[1])
        url, name = urlsplit(f"https://{self._server}" if self._server else own.server), own.server_name
        host, port = url.hostname or "", url.port or 443
        if self._routes and (address := self._routes.to(host, port)) != host:
            # The certificate has the address in the cluster.
            url, name = url._replace(netloc=join_host_port(address, port)), name or host
        elif not self._server:
            return []
        # With --server, kubectl ignores the name in the kubeconfig.
        return [f"--server={url.geturl()}", *([f"--tls-server-name={name}"] if name else [])]

    def at(self, server: str) -> Kubectl:
        """Return a client for the API server at HOST:PORT, without a load balancer."""
        return Kubectl(*self._made_of, server=server, routes=self._routes)

    def call(self, argv: Sequence[str], *, stdin: str = "", timeout: float = 30) -> str:
        """Run kubectl with ``argv``; raises UnreachableError or KubeError with the server's message."""
        try:
            return run([*self._argv, *argv], stdin=stdin, timeout=timeout, env=WITHOUT_PROXY).out
        except NotStartedError:
            raise
        except ProcessError as e:
            if e.completed is None:
                raise SilentServerError(f"no end of kubectl {' '.join(argv[:2])} after {timeout:g} s") from e
            error = refusal(argv, e.completed.err.strip() or e.message)
            if isinstance(error, KubeError) and (why := kubeconfigs.expired(self._made_of[1])):
                raise ExpiredError(why, hint=f"renew it: {assets.page('how-to/renew-certificates.md')}") from e
            raise error from e

    def get(self, kind: str, names: Iterable[str] = (), *, namespace: str = "") -> list[JsonObject]:
        """Return objects of ``kind``, all or those named; a missing one is left out."""
        where = ["-n", namespace] if namespace else []
        out = self._read(["get", kind, *names, *where, "--ignore-not-found", "-o", "json"])
        if not out.strip():
            return []
        parsed: JsonObject = json.loads(out)
        return list(parsed["items"]) if parsed["kind"].endswith("List") else [parsed]

    @retry(
        # Reads can be repeated, so a failover of the load balancer does not cause a rollback of a join.
        retry=retry_if_exception_type(UnreachableError),
        stop=stop_after_attempt(4),
        wait=wait_fixed(1),
        reraise=True,
    )
    def _read(self, argv: Sequence[str]) -> str:
        return self.call(argv)

    def create(self, objects: Iterable[JsonObject], *, apply: bool = False) -> None:
        """Create (or apply) ``objects`` with one call of kubectl."""
        document = json.dumps({"apiVersion": "v1", "kind": "List", "items": list(objects)})
        # The server validates the objects; kubectl's own validation would first download the whole OpenAPI schema.
        verb = ["apply"] if apply else ["create", "--validate=false"]
        self.call([*verb, "-f", "-", "-o", "name"], stdin=document)

    def delete(self, kind: str, names: Iterable[str], *, namespace: str = "", wait: bool = False) -> None:
        """Delete objects; a missing one is no error."""
        named = list(names)
        if named:
            where = ["-n", namespace] if namespace else []
            self.call(["delete", kind, *named, *where, "--ignore-not-found", f"--wait={str(wait).lower()}"])

    def fetch_forwarded(self, namespace: str, pod: str, port: int, path: str) -> bytes:
        """Return the response of an HTTP server in a pod, through kubectl port-forward."""
        argv = [*self._argv, "port-forward", "-n", namespace, f"pod/{pod}", f":{port}", "--address=127.0.0.1"]
        return forward.fetch(argv, path, timeout=_FORWARD_SECONDS, env=WITHOUT_PROXY)


def refusal(argv: Sequence[str], text: str) -> ScalerError:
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


def nodes(kube: Kube, names: Iterable[str] = ()) -> list[Node]:
    """Return Nodes, all or those named."""
    return [Node.model_validate(item) for item in kube.get("nodes", names)]


def labelled(kube: Kube, label: str, value: str) -> list[Node]:
    """Return the Nodes whose ``label`` has this ``value``."""
    parsed = json.loads(kube.call(["get", "nodes", "-l", f"{label}={value}", "-o", "json"]))
    return [Node.model_validate(each) for each in parsed["items"]]


def csrs(kube: Kube) -> list[Csr]:
    """Return every CertificateSigningRequest."""
    return [Csr.model_validate(item) for item in kube.get("certificatesigningrequests.v1.certificates.k8s.io")]


def inspect(kube: Kube) -> ClusterState:
    """Read the Nodes and the server's version, from which a plan is made."""
    with Threads(1) as pool:
        all_nodes = pool.submit(nodes, kube)
        version = json.loads(kube.call(["version", "-o", "json"]))["serverVersion"]["gitVersion"]
        return ClusterState(server_version=version.removeprefix("v"), nodes=tuple(all_nodes.result()))
