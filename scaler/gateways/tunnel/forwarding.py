"""Open TCP connections from inside a site, and tell a server that is down from a tunnel that is down."""

from __future__ import annotations

import math
import threading
import time
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, NamedTuple, cast

from scaler.errors import ScalerError, UnreachableError
from scaler.gateways.clock import SystemClock, retry
from scaler.gateways.kube.errors import NoAnswerError, SilentServerError, TunnelError, TunnelForbiddenError
from scaler.gateways.ssh import ForwardingProhibitedError, LoginError, ParamikoSsh, TargetUnreachableError, is_away
from scaler.gateways.timeouts import Exact
from scaler.gateways.tunnel.origins import Origin, SiteHosts, is_own_address
from scaler.gateways.tunnel.race import HEAD_START_SECONDS, Race, error_of, has_succeeded
from scaler.model.names import is_address

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future
    from pathlib import Path

    import paramiko

    from scaler.gateways.ssh.transport import SshTransport

# How long the login to a host is tried alone.
_LOGIN_HEAD_START_SECONDS = 1.5
# A refused login is not repeated for this long: many of them get this machine banned.
_REFUSAL_SECONDS = 30.0
_ANSWER_SECONDS = 4.0
# So many hosts must fail to reach a server, since one of them may be cut off itself.
_WITNESSES = 2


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
        self._ssh = ParamikoSsh(known_hosts)
        self._closed = threading.Event()
        # The name of the origin that has last reached each server, and any server.
        self._origin_of: dict[tuple[str, int], str] = {}
        self._last_origin = ""
        self._down_since = math.inf
        # The origins whose last login has failed.
        self._not_logged_in: set[str] = set()
        self._refusals: dict[str, tuple[float, ScalerError]] = {}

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
        for host in (*self.hosts.others[:_WITNESSES], *self.hosts.masters):
            try:
                lines = self._ssh.run(host, ["getent", "ahosts", "--", name], timeout=20).out.splitlines()
            except UnreachableError as e:
                errors.append(e)
                continue
            answers = {line.partition(" ")[0] for line in lines}
            return sorted(answer for answer in answers if is_address(answer) and not is_own_address(answer))
        raise TunnelError(f"no host resolves {name}: {_join(errors)}")

    def close(self) -> None:
        """Close all connections."""
        self._closed.set()
        self._ssh.close()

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

        search = _Search(self._log_in, forward, proven)
        for origin in sorted(self.hosts.origins_for(address), key=rank):
            if search.needs(origin):
                search.start(origin, wait_for_login=origin.name not in self._not_logged_in)
        forwarded = search.finish(self._last_origin)
        self._origin_of[address, port] = self._last_origin = forwarded.origin
        self._down_since = math.inf
        return forwarded

    def _log_in(self, origin: Origin) -> None:
        refusal = self._refusals.get(origin.name)
        if refusal and time.monotonic() < refusal[0]:
            raise refusal[1]
        try:
            if not self._closed.is_set():
                self._ssh.connect(origin.host, to_jump=origin.is_jump)
        except ScalerError as e:
            self._not_logged_in.add(origin.name)
            # A host that boots refuses logins for a moment.
            may_be_booting = origin.host.name in self._ssh.answered and not origin.is_jump
            if not is_away(e) or (isinstance(e, LoginError) and not may_be_booting):
                self._refusals[origin.name] = (time.monotonic() + _REFUSAL_SECONDS, e)
            raise
        self._not_logged_in.discard(origin.name)
        if self._closed.is_set():
            # The login may have outlasted the command.
            self._ssh.close()
            raise UnreachableError("the command has ended")


class _Attempt(NamedTuple):
    origin: Origin
    login: Future[None]
    channel: Future[paramiko.Channel]

    @property
    def finds_no_server(self) -> bool:
        return isinstance(error_of(self.channel), TargetUnreachableError)

    @property
    def is_connecting(self) -> bool:
        return has_succeeded(self.login) and not self.channel.done()


class _Search:
    """The attempts at one connection; ``proven`` names the origin that has reached this server before.

    If any other jump host does not reach the server, that means nothing: a firewall may allow it only port 22.
    """

    def __init__(
        self, log_in: Callable[[Origin], None], forward: Callable[[Origin], paramiko.Channel], proven: str
    ) -> None:
        self._log_in = log_in
        self._forward = forward
        self._proven = proven
        self._race = Race()
        self._attempts: list[_Attempt] = []

    def needs(self, origin: Origin) -> bool:
        """Return whether an attempt from ``origin`` can still change the result."""
        if self._is_decided():
            return False
        for attempt in self._attempts:
            if attempt.origin.name == origin.jump_name and error_of(attempt.login):
                return False
            is_other_host = not (attempt.origin.is_jump or attempt.origin.may_be_target)
            if origin.may_be_target and is_other_host and attempt.finds_no_server:
                return False
            # It is not known yet whether the server is silent, or that host.
            if origin.may_be_target and is_other_host and attempt.is_connecting:
                self._wait_for(attempt.channel)
                return self.needs(origin)
        return True

    def start(self, origin: Origin, *, wait_for_login: bool) -> None:
        """Start an attempt, and give it a head start."""
        login = self._race.start(partial(self._log_in, origin))

        def forward() -> paramiko.Channel:
            login.result()
            return self._forward(origin)

        channel = self._race.start(forward)
        self._attempts.append(_Attempt(origin, login, channel))
        if origin.is_jump:
            # Its hosts need this login too.
            self._wait_for(channel if origin.name == self._proven else login)
        elif wait_for_login:
            self._wait_for(login, _LOGIN_HEAD_START_SECONDS)
        self._wait_for(channel, HEAD_START_SECONDS)

    def finish(self, last_origin: str) -> Forwarded:
        """Return the first connection and close the others, or raise the reason why there is none."""
        self._race.wait(lambda: self._is_decided() or not self._has_hope())
        winner = next((attempt for attempt in self._attempts if has_succeeded(attempt.channel)), None)
        for attempt in self._attempts:
            if attempt is not winner:
                attempt.channel.add_done_callback(_close)
        if winner is None:
            raise self._failure(last_origin)
        return Forwarded(winner.channel.result(), winner.origin.name)

    def _wait_for(self, step: Future[None] | Future[paramiko.Channel], seconds: float | None = None) -> None:
        self._race.wait(lambda: step.done() or self._is_decided(), seconds)

    def _witnesses(self) -> list[_Attempt]:
        """Return the attempts which show that the server is down."""
        failed = [attempt for attempt in self._attempts if attempt.finds_no_server]
        return [attempt for attempt in failed if not attempt.origin.is_jump or attempt.origin.name == self._proven]

    def _is_decided(self) -> bool:
        if any(has_succeeded(attempt.channel) for attempt in self._attempts):
            return True
        witnesses = self._witnesses()
        return len(witnesses) >= _WITNESSES or any(attempt.origin.is_jump for attempt in witnesses)

    def _has_hope(self) -> bool:
        """Return whether an attempt is worth waiting for; after a witness, only that of a host which answers SSH."""
        if self._witnesses():
            return any(attempt.is_connecting and not attempt.origin.is_jump for attempt in self._attempts)
        return not all(attempt.channel.done() for attempt in self._attempts)

    def _failure(self, last_origin: str) -> SilentServerError:
        witnesses = self._witnesses()
        errors = _errors_of(witnesses or self._attempts)
        why = _join(errors)
        unreached = [error for error in errors if isinstance(error, TargetUnreachableError)]
        prohibited = [error for error in errors if isinstance(error, ForwardingProhibitedError)]
        # If only a jump host has tried, that counts unless it has needed the hosts before.
        trusts_jump = not last_origin or any(
            attempt.finds_no_server and attempt.origin.name == last_origin for attempt in self._attempts
        )
        if witnesses or (unreached and trusts_jump):
            is_certain = witnesses and not any(_is_timeout(error) for error in unreached)
            failure = (SilentServerError if is_certain else NoAnswerError)(f"through SSH, {why}")
            if prohibited:
                failure.hint += f"; or let a master forward: {prohibited[-1].hint}"
            return failure
        if prohibited and len(prohibited) == len(errors):
            return TunnelForbiddenError(why, f"let one of them forward: {prohibited[0].hint}")
        return TunnelError(why, next((error.hint for error in errors if error not in prohibited), ""))


def _errors_of(attempts: Sequence[_Attempt]) -> list[ScalerError]:
    errors = []
    for attempt in attempts:
        try:
            attempt.channel.result()
        except ScalerError as e:
            errors.append(e)
    return errors


def _is_timeout(error: BaseException | None) -> bool:
    return error is not None and (isinstance(error, TimeoutError) or _is_timeout(error.__cause__))


def _join(errors: Sequence[ScalerError]) -> str:
    return "; ".join(dict.fromkeys(error.message for error in errors))


def _close(channel: Future[paramiko.Channel]) -> None:
    if has_succeeded(channel):
        channel.result().close()
