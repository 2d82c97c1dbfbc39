"""Open TCP connections from inside a site, and wait for a tunnel that was cut."""

from __future__ import annotations

import math
import threading
import time
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, NamedTuple, cast

from scaler.clients.clock import SystemClock, retry
from scaler.clients.kube.errors import TunnelError, TunnelForbiddenError
from scaler.clients.ssh.errors import jump_fault
from scaler.clients.timeouts import Exact, scaled
from scaler.clients.tunnel.origins import Origin, SiteHosts, is_own_address
from scaler.clients.tunnel.search import Search, join_messages
from scaler.errors import ScalerError, UnreachableError
from scaler.model.names import is_address
lazy from scaler.clients.ssh import LoginError, ParamikoSsh, is_away

if TYPE_CHECKING:
    from pathlib import Path

    import paramiko

    from scaler.clients.ssh.transport import SshTransport

# A refused login is not repeated for this long: many of them get this machine banned.
_REFUSAL_SECONDS = 30.0
# A login that fails faster than this is cheap to repeat, and sshd may only have been busy (MaxStartups).
_SLOW_SECONDS = 2.0
_ANSWER_SECONDS = 4.0
# So many hosts are queried for a name before the masters.
_RESOLVERS = 2


class Forwarded(NamedTuple):
    """A connection, and the name of the machine that has opened it."""

    channel: paramiko.Channel
    origin: str

    def is_cut(self) -> bool:
        """Probe the SSH connection, and close it if it is silent."""
        transport = cast("SshTransport", self.channel.get_transport())
        if not transport.answers(_ANSWER_SECONDS):
            transport.close()
        return not transport.is_active()


class Tunnel:
    """Forwards from the ``hosts`` or their jump hosts, and logs in only when a connection is needed.

    Its SSH connections are its own: requests do not wait behind a copy of binaries, or end with a command's timeout.
    """

    def __init__(self, known_hosts: Path) -> None:
        self.hosts = SiteHosts()
        self.reconnect_seconds = 60.0
        self._known_hosts = known_hosts
        self._client: ParamikoSsh | None = None
        self._creating = threading.Lock()
        self._closed = threading.Event()
        # The name of the origin that has last reached each server, and any server.
        self._origin_of: dict[tuple[str, int], str] = {}
        self._last_origin = ""
        self._down_since = math.inf
        # The origins whose last login has failed.
        self._not_logged_in: set[str] = set()
        self._refusals: dict[str, tuple[float, ScalerError]] = {}
        # Until the tunnel has worked, a silent jump host or ProxyCommand is waited for only once.
        self._slow_failures: dict[str, tuple[float, ScalerError]] = {}

    @property
    def _ssh(self) -> ParamikoSsh:
        """The client, which is created at its first use, since paramiko is slow to import."""
        with self._creating:
            self._client = self._client or ParamikoSsh(self._known_hosts)
            return self._client

    @property
    def has_worked(self) -> bool:
        """Whether a connection was forwarded."""
        return bool(self._last_origin)

    def connect(self, address: str, port: int, seconds: float) -> Forwarded:
        """Return a connection to a server, which has ``seconds`` to accept it. A lost tunnel is waited for.

        Raises TunnelError if nothing forwards, and another SilentServerError if the server is not reached.
        """
        attempt = partial(self._connect, address, port, Exact(seconds))
        failures = count()
        return retry(SystemClock(), attempt, when=lambda error: self._may_come_back(error, next(failures)))

    def lookup(self, name: str) -> list[str]:
        """Return the addresses of ``name`` in the site; raises TunnelError if no host answers."""
        errors = []
        # Masters come last: some installers give the endpoint's name each master's own address there.
        for host in (*self.hosts.others[:_RESOLVERS], *self.hosts.masters):
            jump = Origin(host, is_jump=True)
            try:
                if jump.name:
                    self._log_in(jump)
                lines = self._ssh.run(host, ["getent", "ahosts", "--", name], timeout=20).out.splitlines()
            except UnreachableError as e:
                errors.append(e)
                continue
            answers = {line.partition(" ")[0] for line in lines}
            return sorted(answer for answer in answers if is_address(answer) and not is_own_address(answer))
        raise TunnelError(f"no host resolves {name}: {join_messages(errors)}")

    def forget_slow_failures(self) -> None:
        """Try silent jump hosts and ProxyCommands again at the next connection."""
        self._slow_failures = {}

    def close(self) -> None:
        """Close all connections."""
        self._closed.set()
        if self._client:
            self._client.close()

    def _may_come_back(self, error: ScalerError, earlier_failures: int) -> bool:
        """Return whether to try again; all requests together wait ``reconnect_seconds`` for one outage."""
        if not isinstance(error, TunnelError) or isinstance(error, TunnelForbiddenError):
            self._down_since = math.inf
            return False
        now = time.monotonic()
        self._down_since = min(self._down_since, now)
        if self._closed.is_set() or not (self.has_worked and self.reconnect_seconds):
            return False
        # The first attempt may have shared a login that began while the host was still booting.
        return not earlier_failures or now < self._down_since + self.reconnect_seconds

    def _connect(self, address: str, port: int, seconds: float) -> Forwarded:
        proven = self._origin_of.get((address, port), "")

        def rank(origin: Origin) -> tuple[bool, ...]:
            return origin.name != proven, origin.may_be_target, origin.name != self._last_origin

        def forward(origin: Origin) -> paramiko.Channel:
            return self._ssh.forward(origin.host, address, port, from_jump=origin.is_jump, seconds=seconds)

        search = Search(self._log_in, forward, proven)
        tried = []
        for origin in sorted(self.hosts.origins_for(address), key=rank):
            if search.needs(origin):
                tried.append(origin)
                search.start(origin, wait_for_login=origin.name not in self._not_logged_in)
        try:
            forwarded = Forwarded(*search.finish(self._last_origin))
        except TunnelError as e:
            e.is_final |= not self.has_worked and all(map(self._recent_failure, tried))
            raise
        self._origin_of[address, port] = self._last_origin = forwarded.origin
        self._down_since = math.inf
        return forwarded

    def _recent_failure(self, origin: Origin) -> ScalerError | None:
        """Return the error of a login that is not to be repeated yet."""
        failures = [self._refusals.get(origin.name)]
        if not self.has_worked:
            failures.append(self._slow_failures.get(origin.name))
        return next((error for until, error in filter(None, failures) if time.monotonic() < until), None)

    def _log_in(self, origin: Origin) -> None:
        if failure := self._recent_failure(origin):
            raise failure
        began = time.monotonic()
        try:
            if not self._closed.is_set():
                self._ssh.connect(origin.host, to_jump=origin.is_jump)
        except ScalerError as e:
            self._not_logged_in.add(origin.name)
            # A host that boots refuses logins for a moment.
            may_be_booting = origin.host.name in self._ssh.answered and not origin.is_jump
            is_slow = time.monotonic() - began >= scaled(_SLOW_SECONDS)
            may_be_proxy = jump_fault(e) or (not origin.jump_name and self.hosts.is_proxied())
            until = time.monotonic() + scaled(_REFUSAL_SECONDS)
            if not is_away(e) or (isinstance(e, LoginError) and not may_be_booting):
                self._refusals[origin.name] = (until, e)
            elif is_slow and may_be_proxy:
                self._slow_failures[origin.name] = (until, e)
            raise
        self._not_logged_in.discard(origin.name)
        if self._closed.is_set():
            # The login may have outlasted the command.
            self._ssh.close()
            raise UnreachableError("the command has ended")
