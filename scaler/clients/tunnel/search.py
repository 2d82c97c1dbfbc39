"""Try the origins of one connection, and tell a server that is down from a tunnel that is down.

The first connection wins. An origin that logs in but does not reach the server is a witness that the server is down.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube.errors import NoAnswerError, SilentServerError, TunnelError, TunnelForbiddenError
from scaler.clients.ssh import ForwardingProhibitedError, TargetUnreachableError
from scaler.clients.ssh.errors import distinct_causes
from scaler.clients.tunnel.race import HEAD_START_SECONDS, Race, error_of, has_succeeded
from scaler.errors import ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future

    import paramiko

    from scaler.clients.tunnel.origins import Origin


# How long the login to a host is tried alone.
_LOGIN_HEAD_START_SECONDS = 1.5
# So many hosts must fail to reach a server, since one of them may be cut off itself.
_WITNESSES = 2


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


class Search:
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
        if any(attempt.origin.name == origin.jump_name and error_of(attempt.login) for attempt in self._attempts):
            return False
        if origin.may_be_target and self._is_down_for_another_host():
            return False
        return not self._is_decided()

    def _is_down_for_another_host(self) -> bool:
        """Return whether a host other than the server's own fails to reach it; waits for those that are connecting."""
        others = [attempt for attempt in self._attempts if not (attempt.origin.is_jump or attempt.origin.may_be_target)]

        def is_down() -> bool:
            return any(attempt.finds_no_server for attempt in others)

        self._race.wait(lambda: is_down() or self._is_decided() or not any(attempt.is_connecting for attempt in others))
        return is_down()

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

    def finish(self, last_origin: str) -> tuple[paramiko.Channel, str]:
        """Return the first connection and its origin's name, and close the others; or raise why there is none."""
        self._race.wait(lambda: self._is_decided() or not self._has_hope())
        winner = next((attempt for attempt in self._attempts if has_succeeded(attempt.channel)), None)
        for attempt in self._attempts:
            if attempt is not winner:
                attempt.channel.add_done_callback(_close)
        if winner is None:
            raise self._failure(last_origin)
        return winner.channel.result(), winner.origin.name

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

    def _attempts_to_report(self) -> list[_Attempt]:
        """Leave out that a jump host forbids the API's port if it also forbids SSH, as the SSH ports are enough."""
        on_hosts = [attempt for attempt in self._attempts if not attempt.origin.is_jump]
        forbidding_ssh = {attempt.origin.jump_name for attempt in on_hosts if _is_prohibited(attempt.login)}
        return [
            attempt
            for attempt in self._attempts
            if not (attempt.origin.name in forbidding_ssh and _is_prohibited(attempt.channel))
        ]

    def _failure(self, last_origin: str) -> SilentServerError:
        witnesses = self._witnesses()
        errors = distinct_causes(_errors_of(witnesses or self._attempts_to_report()))
        why = join_messages(errors)
        unreached = [error for error in errors if isinstance(error, TargetUnreachableError)]
        prohibited = [error for error in errors if isinstance(error, ForwardingProhibitedError)]
        # If only a jump host has tried, that counts unless it has needed the hosts before.
        trusts_jump = not last_origin or any(
            attempt.finds_no_server and attempt.origin.name == last_origin for attempt in self._attempts
        )
        if witnesses or (unreached and trusts_jump):
            is_certain = witnesses and not any(_is_timeout(error) for error in unreached)
            kind = SilentServerError if is_certain else NoAnswerError
            failure = kind(f"through SSH, {why}")
            if prohibited:
                failure.hint += f"; or let a master forward: {prohibited[-1].hint}"
            return failure
        if prohibited and len(prohibited) == len(errors):
            hint = prohibited[0].hint
            return TunnelForbiddenError(why, f"let one of them forward: {hint}" if len(prohibited) > 1 else hint)
        return TunnelError(why, next((error.hint for error in errors if error not in prohibited), ""))


def _errors_of(attempts: Sequence[_Attempt]) -> list[ScalerError]:
    errors = []
    for attempt in attempts:
        try:
            attempt.channel.result()
        except ScalerError as e:
            errors.append(e)
    return errors


def _is_prohibited(step: Future[None] | Future[paramiko.Channel]) -> bool:
    return isinstance(error_of(step), ForwardingProhibitedError)


def _is_timeout(error: BaseException | None) -> bool:
    return error is not None and (isinstance(error, TimeoutError) or _is_timeout(error.__cause__))


def join_messages(errors: Sequence[ScalerError]) -> str:
    """Return the distinct messages of ``errors`` in one line."""
    return "; ".join(cause.message for cause in distinct_causes(errors))


def _close(channel: Future[paramiko.Channel]) -> None:
    if has_succeeded(channel):
        channel.result().close()
