"""Decide for each API server whether this machine reaches it directly or through SSH.

A way counts once a TLS handshake on it shows the cluster's certificate: another machine may have the same private
address here. The command then keeps that way, so a server that fails later is not looked for on the other one.
"""

from __future__ import annotations

import os
import socket
import ssl
from functools import partial
from typing import TYPE_CHECKING, get_args

from scaler.errors import InputError
from scaler.gateways import dns
from scaler.gateways.kube.errors import NoAnswerError, SilentServerError, TunnelError, TunnelForbiddenError
from scaler.gateways.timeouts import Exact, limit_text
from scaler.gateways.tunnel.forwarding import Tunnel
from scaler.gateways.tunnel.origins import SiteHosts, is_own_address
from scaler.gateways.tunnel.race import HEAD_START_SECONDS, Race, error_of, has_succeeded
from scaler.gateways.tunnel.relay import as_socket
from scaler.model.endpoints import join_host_port
from scaler.model.inventory import ApiTunnel

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from concurrent.futures import Future
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host

    # Makes a TLS handshake with the server that has this address; raises OSError unless it is the cluster's.
    Handshake = Callable[[socket.socket, str], None]

VARIABLE = "SCALER_API_TUNNEL"
# How long DNS, and a direct handshake, are waited for before SSH is tried too.
_GRACE_SECONDS = 1.5


class TunnelChoice:
    """The ``tunnel`` of one cluster, and the servers for which it is used."""

    def __init__(self, known_hosts: Path) -> None:
        self.tunnel = Tunnel(known_hosts)
        self._mode = "never"
        self._api_server_port = 0
        self._direct: set[tuple[str, int]] = set()
        self._tunnelled: set[tuple[str, int]] = set()

    def use(self, cluster: Cluster) -> None:
        """Take the hosts and settings of ``cluster``."""
        settings = cluster.settings
        hosts = SiteHosts(cluster.masters, cluster.loadbalancers, (*cluster.workers, *cluster.etcd))
        self.use_hosts(hosts, settings.api_server_port, settings.api_tunnel)
        self.tunnel.reconnect_seconds = settings.reconnect_seconds

    def use_hosts(self, hosts: SiteHosts, api_server_port: int, mode: ApiTunnel) -> None:
        """Like ``use``, without an inventory; raises InputError if the environment has a wrong mode."""
        self._mode = os.environ.get(VARIABLE) or mode
        if self._mode not in get_args(ApiTunnel):
            raise InputError(f"{VARIABLE}={self._mode}: not one of {', '.join(get_args(ApiTunnel))}")
        self.tunnel.hosts = hosts
        self._api_server_port = api_server_port

    def add_masters(self, joining: Iterable[Host]) -> None:
        """Also forward from masters that are not in the inventory yet: they may replace all others."""
        hosts = self.tunnel.hosts
        names = {master.name for master in hosts.masters}
        new_masters = [host for host in joining if host.name not in names]
        self.tunnel.hosts = hosts._replace(masters=(*hosts.masters, *new_masters))

    def close(self) -> None:
        """Close the tunnel."""
        self.tunnel.close()

    def lookup(self, name: str) -> list[str]:
        """Return the addresses of ``name`` in the site; none while the tunnel is not in use."""
        return self.tunnel.lookup(name) if self.tunnel.has_worked else []

    def needs_tunnel(
        self, server: tuple[str, int], handshake: Handshake, seconds: float, second_address: Callable[[str], str]
    ) -> bool:
        """Return whether to reach ``server`` through SSH; raises SilentServerError if it answers on neither way.

        ``second_address`` returns another address of a host, if it has one, at which it is also tried directly.
        """
        if self._mode != "auto":
            return self._mode == "always"
        if server in self._direct or server in self._tunnelled:
            return server not in self._direct
        probes = _Probes(handshake, seconds, second_address, self._direct)
        address = server[0]
        resolves = probes.resolves(address)
        # A machine that reaches the masters is inside their network. Through SSH, it would overlook a closed firewall
        # or a VIP that only its holder reaches.
        may_be_inside = resolves and not is_own_address(address) and not self.tunnel.hosts.is_proxied()
        masters = [(master.address, self._api_server_port) for master in self.tunnel.hosts.masters]

        def is_direct() -> bool:
            return server in self._direct or (may_be_inside and not self._direct.isdisjoint(masters))

        direct = [] if is_direct() else probes.try_directly([server])
        if may_be_inside and not is_direct():
            probes.try_directly([master for master in masters if master != server])
        if not is_direct():
            tunnelled = probes.race.start(partial(probes.try_tunnel, self.tunnel, server))
            probes.race.wait(lambda: is_direct() or tunnelled.done())
            if has_succeeded(tunnelled) and isinstance(error_of(direct[0]), ConnectionError | ssl.SSLEOFError):
                # The server may have started in between.
                probes.try_directly([server])
            if not _has_connected(tunnelled):
                probes.race.wait(lambda: is_direct() or all(attempt.done() for attempt in direct))
            if not is_direct() and not has_succeeded(tunnelled):
                return self._without_trusted_way(server, seconds, direct, tunnelled)
        (self._direct if is_direct() else self._tunnelled).add(server)
        return server not in self._direct

    def _without_trusted_way(
        self, server: tuple[str, int], seconds: float, direct: Sequence[Future[None]], tunnelled: Future[None]
    ) -> bool:
        """Return the way on which a request shows what is wrong with the server's TLS, or raise the reasons."""
        direct_errors = [error_of(attempt) for attempt in direct]
        speaks_tls = any(isinstance(error, ssl.SSLError) for error in direct_errors)
        try:
            tunnelled.result()
        except OSError:
            return self.tunnel.hosts.is_proxied() or not speaks_tls
        except SilentServerError as e:
            tunnel_error = e
        direct_error = _direct_error(join_host_port(*server), direct_errors[-1], seconds)
        why = f"{direct_error.why}; {tunnel_error.why}"
        if not isinstance(tunnel_error, TunnelError):
            error = type(tunnel_error)(why)
            error.hint = tunnel_error.hint
            raise error from tunnel_error
        is_refused = any(isinstance(error, ConnectionError) for error in direct_errors)
        has_direct_route = speaks_tls or is_refused or bool(self._direct)
        is_direct_site = isinstance(tunnel_error, TunnelForbiddenError) and has_direct_route
        if self._tunnelled or (self.tunnel.hosts.is_proxied() and not is_direct_site):
            raise type(tunnel_error)(why, tunnel_error.hint) from tunnel_error
        # Nothing shows that this machine depends on SSH for the API, so the direct result counts.
        if speaks_tls:
            return False
        error = type(direct_error)(f"{direct_error.why}; no SSH tunnel either: {tunnel_error.why}")
        error.hint += f"; if only SSH leads there, {tunnel_error.hint}"
        raise error from tunnel_error


class _Probes:
    """Handshakes on both ways. Each server that is verified directly is added to ``direct``, however late."""

    def __init__(
        self, handshake: Handshake, seconds: float, second_address: Callable[[str], str], direct: set[tuple[str, int]]
    ) -> None:
        self.race = Race()
        self._handshake = handshake
        self._seconds = seconds
        self._second_address = second_address
        self._direct = direct

    def resolves(self, address: str) -> bool:
        """Return whether ``address`` is an IP address, or resolves soon on this machine."""
        lookup = self.race.start(partial(dns.lookup, address))
        self.race.wait(lookup.done, _GRACE_SECONDS)
        return has_succeeded(lookup)

    def try_directly(self, servers: Iterable[tuple[str, int]]) -> list[Future[None]]:
        """Start a handshake at each address of ``servers``, and give them a head start."""
        connections = []
        attempts = []
        for address, port in servers:
            for candidate in filter(None, (address, self._second_address(address))):
                connection = self.race.start(partial(socket.create_connection, (candidate, port), self._seconds))
                connections.append(connection)
                attempts.append(self.race.start(partial(self._verify, connection, (address, port))))

        def is_decided() -> bool:
            return any(map(has_succeeded, attempts)) or all(attempt.done() for attempt in attempts)

        self.race.wait(is_decided, HEAD_START_SECONDS)
        if any(map(has_succeeded, connections)):
            self.race.wait(is_decided, _GRACE_SECONDS)
        return attempts

    def try_tunnel(self, tunnel: Tunnel, server: tuple[str, int]) -> None:
        """Raise SilentServerError if there is no connection, and OSError if its handshake fails."""
        with as_socket(tunnel.connect(*server, self._seconds).channel) as connection:
            connection.settimeout(self._seconds)
            self._handshake(connection, server[0])

    def _verify(self, connecting: Future[socket.socket], server: tuple[str, int]) -> None:
        with connecting.result() as connection:
            self._handshake(connection, server[0])
        self._direct.add(server)


def _has_connected(tunnelled: Future[None]) -> bool:
    return has_succeeded(tunnelled) or isinstance(error_of(tunnelled), OSError)


def _direct_error(server: str, error: BaseException | None, seconds: float) -> SilentServerError:
    if isinstance(error, TimeoutError):
        return NoAnswerError(f"no answer from {server} within {limit_text(Exact(seconds))}")
    if isinstance(error, ssl.SSLCertVerificationError):
        return SilentServerError(f"{server}: a server with an untrusted certificate answers this machine")
    return SilentServerError(f"{server}: {getattr(error, 'strerror', None) or error}")
