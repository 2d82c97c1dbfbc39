"""Decide for each API server whether this machine reaches it directly or through SSH.

A way counts once a TLS handshake on it shows the cluster's certificate: another machine may have the same private
address here. The command then keeps that way, so a server that fails later is not looked for on the other one.
"""

from __future__ import annotations

import os
import ssl
from contextlib import suppress
from typing import TYPE_CHECKING, get_args

from scaler.clients.kube.errors import NoAnswerError, SilentServerError, TunnelError, TunnelForbiddenError
from scaler.clients.timeouts import Exact, limit_text
from scaler.clients.tunnel.forwarding import Tunnel
from scaler.clients.tunnel.origins import SiteHosts, is_own_address
from scaler.clients.tunnel.probes import Handshake, Probes, Server
from scaler.clients.tunnel.race import error_of, has_succeeded
from scaler.errors import InputError
from scaler.model.endpoints import join_host_port
from scaler.model.inventory import ApiTunnel

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from concurrent.futures import Future
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host

VARIABLE = "SCALER_API_TUNNEL"


class TunnelChoice:
    """The ``tunnel`` of one cluster, and the servers for which it is used."""

    def __init__(self, known_hosts: Path) -> None:
        self.tunnel = Tunnel(known_hosts)
        self._mode = "never"
        self._api_server_port = 0
        self._direct: set[Server] = set()
        self._tunnelled: set[Server] = set()
        self._has_timed_out_directly = False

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

    def forget(self) -> None:
        """Choose the way to each server again."""
        self.tunnel.forget_slow_failures()
        self._direct = set()
        self._tunnelled = set()
        self._has_timed_out_directly = False

    def lookup(self, name: str) -> list[str]:
        """Return the addresses of ``name`` in the site; none if nothing shows that this machine is outside of it."""
        if self.tunnel.has_worked:
            return self.tunnel.lookup(name)
        if self._mode == "always" or (self._mode == "auto" and self.tunnel.hosts.is_proxied()):
            # A command that needs SSH reports that failure itself.
            with suppress(TunnelError):
                return self.tunnel.lookup(name)
        return []

    def needs_tunnel(
        self, server: Server, handshake: Handshake, seconds: float, second_address: Callable[[str], str]
    ) -> bool:
        """Return whether to reach ``server`` through SSH; raises SilentServerError if it answers on neither way.

        ``second_address`` returns another address of a host, if it has one, at which it is also tried directly.
        """
        if self._mode != "auto":
            return self._mode == "always"
        if server in self._direct or server in self._tunnelled:
            return server not in self._direct
        return self._probe(server, Probes(handshake, seconds, second_address, self._direct))

    def _probe(self, server: Server, probes: Probes) -> bool:
        """Try the direct way and then the tunnel beside it; return whether the tunnel has won."""
        neighbours = self._neighbours(server, probes)

        def is_direct() -> bool:
            return not self._direct.isdisjoint({server, *neighbours})

        direct = [] if is_direct() else probes.start_direct([server])
        if not self._is_outside():
            probes.wait_briefly(direct)
            if not is_direct():
                probes.wait_briefly(probes.start_direct(neighbours))
        if is_direct():
            self._direct.add(server)
            return False

        tunnelled = probes.start_tunnelled(self.tunnel, server)
        probes.race.wait(lambda: is_direct() or tunnelled.done())
        tunnel_error = error_of(tunnelled)
        if has_succeeded(tunnelled) and isinstance(error_of(direct[0]), ConnectionError | ssl.SSLEOFError):
            # The server may have started in between.
            probes.wait_briefly(probes.start_direct([server]))
        elif tunnel_error and self._is_outside():
            # SSH does not reach the server. It may still be one that only this machine reaches.
            probes.wait_briefly(direct)
        elif isinstance(tunnel_error, SilentServerError):
            probes.race.wait(lambda: is_direct() or all(attempt.done() for attempt in direct))

        if is_direct():
            self._direct.add(server)
            return False
        if has_succeeded(tunnelled):
            self._tunnelled.add(server)
            return True
        return self._without_trusted_way(server, probes.seconds, direct, tunnelled)

    def _masters(self) -> set[Server]:
        return {(master.address, self._api_server_port) for master in self.tunnel.hosts.masters}

    def _neighbours(self, server: Server, probes: Probes) -> set[Server]:
        """Return the other servers whose direct answer also decides for ``server``.

        A machine that reaches the masters is inside their network. Through SSH, it would overlook a closed firewall
        or a VIP that only its holder reaches.
        """
        address, _ = server
        if self.tunnel.hosts.is_proxied() or is_own_address(address) or not probes.resolves(address):
            return set()
        return self._masters() - {server}

    def _is_outside(self) -> bool:
        """Return whether earlier probes show that a direct connection is not worth waiting for."""
        if self._direct:
            return False
        if self.tunnel.hosts.is_proxied():
            return bool(self._tunnelled) or self._has_timed_out_directly
        return not self._tunnelled.isdisjoint(self._masters())

    def _without_trusted_way(
        self, server: Server, seconds: float, direct: Sequence[Future[None]], tunnelled: Future[None]
    ) -> bool:
        """Return the way on which a request shows what is wrong with the server's TLS, or raise the reasons."""
        direct_errors = [error_of(attempt) for attempt in direct]
        self._has_timed_out_directly |= isinstance(direct_errors[-1], TimeoutError)
        speaks_tls = any(isinstance(error, ssl.SSLError) for error in direct_errors)
        direct_error = _direct_error(join_host_port(*server), direct_errors[-1], seconds)
        try:
            tunnelled.result()
        except OSError:
            # The tunnel has a connection, but its handshake fails.
            return self.tunnel.hosts.is_proxied() or not speaks_tls
        except TunnelError as e:
            if self._depends_on_tunnel(e, direct_errors):
                outage = type(e)(f"{e.why.rstrip('.')}; without SSH: {direct_error.why}", e.hint)
                outage.is_final = e.is_final
                raise outage from e
            if not speaks_tls:
                failure = type(direct_error)(f"{direct_error.why}; no SSH tunnel either: {e.why}")
                failure.hint += f"; if only SSH leads there, {e.hint}"
                raise failure from e
        except SilentServerError as e:
            # The tunnel works, and the server is down.
            failure = type(e)(f"{direct_error.why}; {e.why}")
            failure.hint = e.hint
            raise failure from e
        return False

    def _depends_on_tunnel(self, tunnel_error: TunnelError, direct_errors: Sequence[BaseException | None]) -> bool:
        """Return whether the direct result says nothing about the server, as this machine needs SSH for the API."""
        if self._tunnelled:
            return True
        got_response = any(isinstance(error, ssl.SSLError | ConnectionError) for error in direct_errors)
        if isinstance(tunnel_error, TunnelForbiddenError) and (got_response or self._direct):
            return False
        return self.tunnel.hosts.is_proxied()


def _direct_error(server: str, error: BaseException | None, seconds: float) -> SilentServerError:
    if error is None:
        return NoAnswerError(f"no direct answer from {server}")
    if isinstance(error, TimeoutError):
        return NoAnswerError(f"no answer from {server} within {limit_text(Exact(seconds))}")
    if isinstance(error, ssl.SSLCertVerificationError):
        return SilentServerError(f"{server}: a server with an untrusted certificate answers this machine")
    return SilentServerError(f"{server}: {getattr(error, 'strerror', None) or error}")
