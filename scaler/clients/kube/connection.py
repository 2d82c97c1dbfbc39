"""Connect to the API server of a kubeconfig: TLS, credentials, credential plugins and proxies.

Only reads of objects and uploads of journals share connections. A probe on an old connection would not test a load
balancer's present backends, and the sender of another write must know whether it was repeated.
"""

from __future__ import annotations

import base64
import ipaddress
import json
import shlex
import ssl
import threading
import time
import urllib.request
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import datetime
from functools import cache, lru_cache
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, NamedTuple

import httpx2 as httpx

from scaler.clients import pins
from scaler.clients.kube import kubeconfig, pool
from scaler.clients.kube.errors import ExpiredError, NoAnswerError, PluginError, SilentServerError, TunnelError
from scaler.clients.kube.kubeconfig_export import Exported, export
from scaler.clients.kube.transport import ApiTransport, ClientTls
from scaler.clients.local import terminal
from scaler.clients.local.process import NotStartedError, TimedOutError, last_words, run, run_in_terminal
from scaler.clients.timeouts import Exact, limit_text, scaled
from scaler.errors import InputError
from scaler.model.endpoints import is_loopback
lazy from scaler.clients.tunnel.backend import TunnelBackend
lazy from scaler.clients.tunnel.proxy import serve_proxy

if TYPE_CHECKING:
    import socket
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.clients.routes import Routes
    from scaler.clients.tunnel.forwarding import Tunnel

PLUGIN_SECONDS = 60.0
_LOGIN_SECONDS = 900.0
# A plugin that has failed is not run again for as long as it took, and at most this long.
_RETRY_SECONDS = 5.0
_CONNECT_SECONDS = 10.0
# A read on a connection that was used before goes to a new one if the server is silent for this long.
_STALE_SECONDS = 1.5
# The files that a kubeconfig refers to are read again this often, since tokens and certificates are rotated.
_REREAD_SECONDS = 60
_EXPIRY_MARGIN_SECONDS = 10


class Credentials(NamedTuple):
    """A bearer token, or a client certificate with its key in PEM; ``expires`` is a Unix time."""

    token: str = ""
    key_pair: bytes = b""
    expires: float = float("inf")


class Plugin:
    """A credential plugin. All threads share its credentials until they expire or are rejected."""

    def __init__(self, path: Path, spec: dict[str, Any], cluster: dict[str, Any]) -> None:
        self._path, self._spec, self._cluster = path, spec, cluster
        self._guard = threading.Lock()
        self._credentials = Credentials(expires=0)
        self._failure: PluginError | None = None
        self._retry_at = 0.0

    def credentials(self, rejected: Credentials | None) -> Credentials:
        """Return valid credentials, other than ``rejected`` if the plugin has any."""
        with self._guard:
            if self._credentials is rejected or self._credentials.expires < time.time() + _EXPIRY_MARGIN_SECONDS:
                self._renew()
            return self._credentials

    def _renew(self) -> None:
        started = time.monotonic()
        if self._failure and started < self._retry_at:
            raise PluginError(self._failure.message, hint=self._failure.hint)
        try:
            self._credentials = self._run()
        except PluginError as e:
            # Otherwise each waiting request would prompt again, or wait for the same timeout.
            self._failure = e
            self._retry_at = time.monotonic() + min(time.monotonic() - started, _RETRY_SECONDS)
            raise

    def _hint(self) -> str:
        # A plugin for OpenID Connect has the same name as Azure's.
        if "kubelogin" in str(self._spec.get("command")) and "--oidc-" not in str(self._spec.get("args")):
            convert = shlex.join(["kubelogin", "convert-kubeconfig", "-l", "azurecli", "--kubeconfig", str(self._path)])
            return f"log in again; for a login without a prompt: az login && {convert}"
        login = shlex.join(["kubectl", "--kubeconfig", str(self._path), "get", "nodes"])
        return f"log in to the cluster's provider again, and test it in a terminal: {login}"

    def _run(self) -> Credentials:
        spec, command = self._spec, str(self._spec.get("command"))
        attended = terminal.shows_prompts()
        seconds = _LOGIN_SECONDS if attended else PLUGIN_SECONDS
        interactive = terminal.takes_answers() and spec.get("interactiveMode") != "Never"
        request: dict[str, Any] = {"interactive": interactive}
        if spec.get("provideClusterInfo"):
            extensions = {each["name"]: each["extension"] for each in self._cluster.get("extensions") or ()}
            request["cluster"] = {**self._cluster, "config": extensions.get("client.authentication.k8s.io/exec")}
        info = {"apiVersion": spec.get("apiVersion"), "kind": "ExecCredential", "spec": request}
        failed, hint = f"the credential plugin {command} failed", self._hint()
        try:
            env = {each["name"]: str(each["value"]) for each in spec.get("env") or ()}
            env["KUBERNETES_EXEC_INFO"] = json.dumps(info)
            argv = [command, *map(str, spec.get("args") or ())]
            if attended:
                done = run_in_terminal(argv, timeout=seconds, env=env, stdin=interactive)
            else:
                done = run(argv, timeout=seconds, env=env, check=False)
            if done.status:
                # Never its standard output, which may have credentials.
                raise PluginError(f"{failed}: {done.err.strip() or f'exit status {done.status}'}", hint=hint)
            status = json.loads(done.out)["status"]
            credentials = Credentials(token=status.get("token") or "")
            if status.get("clientCertificateData") or not credentials.token:
                key_pair = f"{status['clientCertificateData']}\n{status['clientKeyData']}"
                credentials = credentials._replace(key_pair=key_pair.encode())
            if expires := status.get("expirationTimestamp"):
                credentials = credentials._replace(expires=datetime.fromisoformat(expires).timestamp())
        except NotStartedError as e:
            hint = spec.get("installHint") or "install it, or correct the kubeconfig"
            raise PluginError(f"the credential plugin {command} cannot be run on this machine", hint=hint) from e
        except TimedOutError as e:
            prompt = f"; it printed: {last_words(e.err)}" if e.err.strip() else ""
            raise PluginError(f"{failed}: no answer within {limit_text(seconds)}{prompt}", hint=hint) from e
        except (AttributeError, KeyError, TypeError, ValueError) as e:
            raise PluginError(f"{failed}: it printed no ExecCredential with credentials", hint=hint) from e
        return credentials


class ApiConnection:
    """The way to the API server of the kubeconfig ``path``, whose first context is read again when it changes.

    ``routes`` choose a host's address, or the SSH tunnel. HTTPS_PROXY and NO_PROXY count only with ``proxy_variables``.
    """

    def __init__(self, path: Path, routes: Routes | None = None, *, proxy_variables: bool = False) -> None:
        self.path, self._routes, self._proxy_variables = path, routes, proxy_variables
        self._pin = pins.find(path) or pins.Pin()
        self._cached: _CachedContext | None = None

    def locate(self, server: str) -> tuple[httpx.URL, str]:
        """Return the URL of ``server`` (HOST:PORT, or the kubeconfig's), and the name that its certificate has."""
        url, name, _ = self._locate(self._context(), server, scaled(_CONNECT_SECONDS))
        return url, name

    def tunnel_to(self, server: str, seconds: float = _CONNECT_SECONDS) -> Tunnel | None:
        """Return the SSH tunnel if ``server`` needs it; raises SilentServerError if no way leads there."""
        return None if self._routes is None else self._locate(self._context(), server, scaled(seconds))[2]

    @contextmanager
    def proxy_for_kubectl(self, server: str) -> Iterator[str]:
        """Yield the ``proxy-url`` with which other programs reach ``server``; empty if they need no tunnel."""
        tunnel = self.tunnel_to(server)
        with ExitStack() as stack:
            yield stack.enter_context(serve_proxy(tunnel)) if tunnel else ""

    def _locate(self, context: Exported, server: str, seconds: float) -> tuple[httpx.URL, str, Tunnel | None]:
        address = server or str(context.cluster.get("server") or "")
        try:
            url = httpx.URL(address if "://" in address else f"https://{address}")
        except httpx.InvalidURL as e:
            raise InputError(f"{self.path}: the server {address!r} is not a URL") from e
        fixed_name = context.cluster.get("tls-server-name")
        name = fixed_name or url.host
        port = url.port or 443
        if self._routes is None:
            return url, name, None
        if self._routes.choice and url.scheme == "https" and not context.cluster.get("proxy-url"):
            # Without a credential plugin: that of scaler kubectl may need the terminal.
            tls, _ = self._tls(context.model_copy(update={"user": {}}) if context.plugin else context, None)

            def handshake(connection: socket.socket, host: str) -> None:
                tls.identify(connection, fixed_name or host)

            if tunnel := self._routes.tunnel_to(url.host, port, handshake, seconds):
                return url, name, tunnel
        return url.copy_with(host=self._routes.to(url.host, port)), name, None

    @contextmanager
    def open(
        self, server: str, request: httpx.Request, timeout: float, *, reuse: bool = False
    ) -> Iterator[httpx.Response]:
        """Send ``request``, whose URL is a path, and yield the response before its body is read.

        With ``reuse``, it may go over the connection of an earlier request, and may be sent twice.
        """
        context = self._context()
        connect_seconds = min(timeout, scaled(_CONNECT_SECONDS))
        url, name, tunnel = self._locate(context, server, connect_seconds)
        request.url = url.copy_with(raw_path=url.raw_path.rstrip(b"/") + request.url.raw_path)
        request.headers["Host"] = url.netloc.decode()
        timeouts = httpx.Timeout(timeout, connect=connect_seconds)
        request.extensions = {"timeout": timeouts.as_dict(), "sni_hostname": name}
        network = TunnelBackend(tunnel) if tunnel else None
        with _explaining(request, network), ExitStack() as stack:
            try:
                response = stack.enter_context(self._send(context, request, network, reuse=reuse))
            except httpx.RequestError as e:
                if not (_can_be_repeated(request, e) and network and network.last and network.last.is_cut()):
                    raise
                response = stack.enter_context(self._send(context, request, network, reuse=reuse))
            yield response

    @contextmanager
    def _send(
        self, context: Exported, request: httpx.Request, network: TunnelBackend | None, *, reuse: bool
    ) -> Iterator[httpx.Response]:
        user, rejected = context.user, None
        if user.get("as"):
            groups = [("Impersonate-Group", group) for group in user.get("as-groups") or ()]
            request.headers.update([("Impersonate-User", user["as"]), *groups])
        while True:
            tls, credentials = self._tls(context, rejected)
            url = request.url
            proxy = self._proxy(context, url)
            route = _Route(url.scheme, url.netloc, request.extensions["sni_hostname"], tls, proxy, network)
            if credentials.token and request.url.scheme == "https":
                request.headers["Authorization"] = f"Bearer {credentials.token}"
            with (_send_shared if reuse else _send_alone)(route, request) as response:
                if response.status_code == HTTPStatus.UNAUTHORIZED and context.plugin and rejected is None:
                    # The server has done nothing, so even a write is safe to repeat.
                    rejected = credentials
                    continue
                denied = response.status_code in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN}
                if denied and (why := kubeconfig.expiry_message(self.path)):
                    raise ExpiredError(why, hint="renew it; on a self-managed cluster: scaler certs renew")
                yield response
                return

    def _tls(self, context: Exported, rejected: Credentials | None) -> tuple[ClientTls, Credentials]:
        with self._checking_kubeconfig():
            credentials = _credentials(self.path, context, rejected)
            ca = base64.b64decode(context.cluster.get("certificate-authority-data") or "")
            verify = not context.cluster.get("insecure-skip-tls-verify")
            return _tls(ca, credentials.key_pair, verify=verify), credentials

    def _proxy(self, context: Exported, url: httpx.URL) -> str | None:
        with self._checking_kubeconfig():
            proxy = context.cluster.get("proxy-url") or (_proxy_for(url) if self._proxy_variables else None)
            if proxy:
                httpx.Proxy(proxy)
            return proxy

    @contextmanager
    def _checking_kubeconfig(self) -> Iterator[None]:
        try:
            yield
        except (ssl.SSLError, ValueError, httpx.InvalidURL) as e:
            raise InputError(f"{self.path}: its CA, client certificate, key or proxy cannot be used: {e}") from e

    def _context(self) -> Exported:
        """Return the context with its files; it is read again each minute, and if the kubeconfig changes."""
        document = kubeconfig.document(self.path, self._pin)
        period = int(time.monotonic() / _REREAD_SECONDS)
        cached = self._cached
        if cached is None or cached.document != document or cached.period != period:
            cached = _CachedContext(export(self.path, "scaler", self._pin), document, period)
            self._cached = cached
        return cached.context


class _CachedContext(NamedTuple):
    """A context, the kubeconfig that it is from, and the number of the period of ``_REREAD_SECONDS`` at its reading."""

    context: Exported
    document: object
    period: int


class _Route(NamedTuple):
    """All that a connection is made with."""

    scheme: str
    address: bytes
    server_name: str
    tls: ClientTls
    proxy: str | None
    network: TunnelBackend | None

    def transport(self) -> httpx.BaseTransport:
        return ApiTransport(self.address.decode(), self.tls, self.proxy, self.network)


@contextmanager
def _explaining(request: httpx.Request, network: TunnelBackend | None) -> Iterator[None]:
    """Turn the errors of httpx into scaler's, which name the server and the way to it."""
    try:
        yield
    except httpx.RequestError as e:
        address = request.url.netloc.decode()
        if network and network.last:
            address += f" (through SSH on {network.last.origin})"
            if network.last.is_cut():
                raise TunnelError(f"{address}: SSH was lost during the request") from e
        if isinstance(e, httpx.TimeoutException):
            seconds = request.extensions["timeout"]["connect" if isinstance(e, httpx.ConnectTimeout) else "read"]
            raise NoAnswerError(f"no answer from {address} within {limit_text(Exact(seconds))}") from e
        cause = f"the proxy answered {e}" if isinstance(e, httpx.ProxyError) else str(e).split("] ", 1)[-1]
        raise SilentServerError(f"{address}: {cause or 'the connection was closed'}") from e


def _can_be_repeated(request: httpx.Request, error: httpx.RequestError) -> bool:
    """Return whether ``request`` was not sent, or changes nothing; an upgrade may run a command in a pod."""
    is_read = request.method == "GET" and "Upgrade" not in request.headers
    return is_read or isinstance(error, httpx.ConnectError | httpx.ConnectTimeout)


@contextmanager
def _send_alone(route: _Route, request: httpx.Request) -> Iterator[httpx.Response]:
    with route.transport() as transport:
        yield transport.handle_request(request)


@contextmanager
def _send_shared(route: _Route, request: httpx.Request) -> Iterator[httpx.Response]:
    """Yield the whole response from an idle connection; if that fails in any way, from a new one."""
    if idle := pool.take(route):
        timeouts = request.extensions["timeout"]
        short = {phase: min(seconds, _STALE_SECONDS) for phase, seconds in timeouts.items()}
        request.extensions["timeout"] = short
        try:
            response = _exchange(idle, request)
        except httpx.RequestError, NoAnswerError:
            response = None
        request.extensions["timeout"] = timeouts
        if response is not None and _is_serving(response):
            yield response
            return
    yield _exchange(pool.PooledConnection(route, route.transport()), request)


def _exchange(connection: pool.PooledConnection, request: httpx.Request) -> httpx.Response:
    """Return the whole response; the connection stays open only if its server serves."""
    keep = False
    try:
        with closing(connection.transport.handle_request(request)) as response:
            response.read()
        keep = _is_serving(response)
        return response
    finally:
        (connection.release if keep else connection.transport.close)()


def _is_serving(response: httpx.Response) -> bool:
    """Return whether the response is not that of a server which shuts down, or has lost etcd."""
    return not response.is_server_error and response.status_code != HTTPStatus.TOO_MANY_REQUESTS


def _credentials(path: Path, context: Exported, rejected: Credentials | None) -> Credentials:
    user = context.user
    provider = (user.get("auth-provider") or {}).get("config") or {}
    token = str(user.get("token") or provider.get("id-token") or provider.get("access-token") or "").strip()
    pems = [base64.b64decode(user.get(f"client-{part}-data") or "") for part in ("certificate", "key")]
    if context.plugin and not token and not any(pems):
        with _PLUGINS_GUARD:
            plugin = _plugin(path, json.dumps([user["exec"], context.cluster], default=str))
        return plugin.credentials(rejected)
    return Credentials(token, b"\n".join(pems).strip())


_PLUGINS_GUARD = threading.Lock()


@cache
def _plugin(path: Path, spec_and_cluster: str) -> Plugin:
    return Plugin(path, *json.loads(spec_and_cluster))


_tls = lru_cache(maxsize=16)(ClientTls)


def _proxy_for(url: httpx.URL) -> str | None:
    """Return the proxy that the environment sets for ``url``; NO_PROXY may have networks, as for kubectl."""
    proxies = urllib.request.getproxies_environment()
    proxy = proxies.get(url.scheme)
    if not proxy or is_loopback(url.host):
        return None
    for entry in (each.strip().lower() for each in proxies.get("no", "").split(",")):
        name = entry.removesuffix(f":{url.port or 443}").lstrip("*.").strip("[]")
        if entry == "*" or (name and f".{url.host}".endswith(f".{name}")):
            return None
        with suppress(ValueError):
            if ipaddress.ip_address(url.host) in ipaddress.ip_network(entry, strict=False):
                return None
    return proxy if "://" in proxy else f"http://{proxy}"
