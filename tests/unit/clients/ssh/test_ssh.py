from __future__ import annotations

import socket
from typing import TYPE_CHECKING, Any, cast

import paramiko
import pytest

from scaler.clients import ssh
from scaler.clients.ssh import (
    HostKeyError,
    LoginError,
    LostError,
    ParamikoSsh,
    RetryingSsh,
    SshResult,
    SudoError,
    fingerprint,
    on_each,
    run_with_retries,
)
from scaler.clients.ssh.hops import hop_of
from scaler.errors import ScalerError, UnreachableError
from tests.fakes.clock import FakeClock
from tests.fakes.context import host, hosts

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

KEY = paramiko.ECDSAKey.generate()
OTHER = paramiko.ECDSAKey.generate()
WELL = SshResult(0, "", "")


class Answers:
    """SSH that returns the given results in turn, and then repeats the last one."""

    def __init__(self, *answers: SshResult | ScalerError, answered: bool = True) -> None:
        self.answered: set[str] = {"n1"} if answered else set()
        self._answers = list(answers)
        self.calls = 0

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del host, argv, stdin, timeout
        self.calls += 1
        answer = self._answers.pop(0) if len(self._answers) > 1 else self._answers[0]
        if isinstance(answer, ScalerError):
            raise answer
        return answer


def run_command(answers: Answers, clock: FakeClock) -> SshResult:
    return run_with_retries(answers, clock, host("n1", 11), ["true"], timeout=10, retry_seconds=45)


def test_a_command_that_succeeds_runs_once() -> None:
    answers, clock = Answers(WELL), FakeClock()
    assert run_command(answers, clock) == WELL
    assert (answers.calls, clock.monotonic()) == (1, 0)


def test_a_host_that_is_away_for_a_while_is_waited_for() -> None:
    away = UnreachableError("n1: no answer")
    clock = FakeClock()
    assert run_command(Answers(away, away, away, WELL), clock) == WELL
    assert clock.monotonic() == 3


def test_a_host_that_stays_away_is_given_up_with_its_own_error() -> None:
    clock = FakeClock()
    with pytest.raises(UnreachableError, match="n1: no answer"):
        run_command(Answers(UnreachableError("n1: no answer")), clock)
    assert 45 <= clock.monotonic() < 47


@pytest.mark.parametrize("error", [HostKeyError("n1: the host's key changed"), SudoError("n1: no root")])
def test_a_changed_key_or_a_lost_sudo_is_not_waited_for(error: ScalerError) -> None:
    answers, clock = Answers(error), FakeClock()
    with pytest.raises(type(error)):
        run_command(answers, clock)
    assert (answers.calls, clock.monotonic()) == (1, 0)


def test_patience_begins_with_the_loss(monkeypatch: pytest.MonkeyPatch) -> None:
    answers, clock = Answers(LostError("n1: lost"), UnreachableError("n1: no answer"), WELL), FakeClock()
    run = answers.run

    def slow(*args: Any, **more: Any) -> SshResult:
        clock.sleep(100 if answers.calls == 0 else 0)
        return run(*args, **more)

    monkeypatch.setattr(answers, "run", slow)
    assert run_command(answers, clock) == WELL


def patient(answers: Answers, clock: FakeClock) -> RetryingSsh:
    return RetryingSsh(cast("Any", answers), clock, 60)


@pytest.mark.parametrize("error", [LostError("n1: lost while running cat"), UnreachableError("n1: no answer")])
def test_a_command_is_retried_on_a_host_that_answered_before(error: ScalerError) -> None:
    answers, clock = Answers(error, WELL), FakeClock()
    assert patient(answers, clock).run(host("n1", 11), ["cat", "x"]) == WELL
    assert (answers.calls, clock.monotonic()) == (2, 1)


def test_a_host_that_never_answered_is_refused_at_once() -> None:
    answers, clock = Answers(UnreachableError("n1: no answer"), answered=False), FakeClock()
    with pytest.raises(UnreachableError):
        patient(answers, clock).run(host("n1", 11), ["true"])
    assert (answers.calls, clock.monotonic()) == (1, 0)


def test_a_host_that_was_given_up_is_not_waited_for_again() -> None:
    answers, clock = Answers(UnreachableError("n1: no answer")), FakeClock()
    ssh = patient(answers, clock)
    for _ in range(2):
        with pytest.raises(UnreachableError):
            ssh.run(host("n1", 11), ["true"])
    assert 60 <= clock.monotonic() < 62


def test_a_command_that_fails_is_an_answer() -> None:
    assert run_command(Answers(SshResult(3, "", "no")), FakeClock()) == SshResult(3, "", "no")


def test_an_unknown_key_is_refused_with_its_fingerprint_and_how_to_trust_it(tmp_path: Path) -> None:
    hop = hop_of(host("n1", 11).connection)
    known = ssh.login._KnownKeys(tmp_path / "known_hosts", hop, ssh.login.HopNames("n1", "n1", "n1"))
    with pytest.raises(HostKeyError) as refused:
        known.missing_host_key(paramiko.SSHClient(), "10.0.0.11", KEY)
    assert fingerprint(KEY) in refused.value.message
    assert f"scaler trust n1 --fingerprint {fingerprint(KEY)}" in refused.value.hint
    assert not (tmp_path / "known_hosts").exists()


def test_a_fingerprint_is_written_as_ssh_keygen_writes_it() -> None:
    assert fingerprint(KEY) == KEY.fingerprint
    assert fingerprint(KEY).startswith("SHA256:")
    assert fingerprint(KEY) != fingerprint(OTHER)


class Failing(paramiko.SSHClient):
    """A client that cannot connect, for the given reason."""

    error: Exception

    def connect(self, *_: object, **__: object) -> None:
        raise self.error


@pytest.mark.parametrize(
    ("error", "kind", "phrase"),
    [
        (paramiko.BadHostKeyException("n1", KEY, OTHER), HostKeyError, "the host's key changed: it shows"),
        (paramiko.AuthenticationException("no"), LoginError, "the key is not accepted"),
        (ConnectionRefusedError(111, "Connection refused"), UnreachableError, "Connection refused"),
        (TimeoutError(), UnreachableError, "SSH does not answer: no answer"),
        (paramiko.SSHException("Error reading SSH protocol banner"), UnreachableError, "SSH protocol banner"),
        (EOFError(), UnreachableError, "SSH does not answer: the connection was closed"),
        (HostKeyError("n1: unknown host key"), HostKeyError, "unknown host key"),
    ],
)
def test_a_failed_connection_is_reported_with_its_reason(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception, kind: type[ScalerError], phrase: str
) -> None:
    Failing.error = error
    monkeypatch.setattr(ssh.login, "_new_client", lambda *_: Failing())
    with pytest.raises(UnreachableError, match="n1") as failed:
        ParamikoSsh(tmp_path / "known_hosts").run(host("n1", 11), ["true"])
    assert type(failed.value) is kind
    assert phrase in failed.value.message


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        (paramiko.BadHostKeyException("10.0.0.9", KEY, OTHER), HostKeyError),
        (paramiko.AuthenticationException("no"), LoginError),
        (ConnectionRefusedError(111, "Connection refused"), ssh.JumpHostError),
        (TimeoutError(), ssh.JumpHostError),
        (paramiko.SSHException("no banner"), ssh.JumpHostError),
        (EOFError(), ssh.JumpHostError),
    ],
)
def test_a_jump_host_that_fails_is_named_with_its_own_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception, kind: type[ScalerError]
) -> None:
    Failing.error = error
    monkeypatch.setattr(ssh.login, "_new_client", lambda *_: Failing())
    with pytest.raises(UnreachableError, match=r"^n1: its jump host \(root@10\.0\.0\.9:22\)") as failed:
        ParamikoSsh(tmp_path / "known_hosts").run(host("n1", 11, jump="10.0.0.9:22"), ["true"])
    assert type(failed.value) is kind


def test_the_jump_host_is_logged_in_to_with_the_hosts_own_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    logins: list[tuple[Any, Any]] = []

    class Jump(Failing):
        error = EOFError()

        def connect(self, *address: object, **login: Any) -> None:
            logins.append((address[0], login["auth_strategy"]._identities.files))
            super().connect()

    monkeypatch.setattr(ssh.login, "_new_client", lambda *_: Jump())
    key = tmp_path / "id_ops"
    with pytest.raises(UnreachableError):
        ParamikoSsh(tmp_path / "known_hosts").run(host("n1", 11, jump="10.0.0.9:22", key=key), ["true"])
    assert logins == [("10.0.0.9", (key,))]


@pytest.mark.parametrize(("answered", "seconds"), [(3, ssh.CONNECT_TIMEOUT), (50, ssh.BUSY_TIMEOUT)])
def test_a_login_among_many_gets_more_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, answered: int, seconds: float
) -> None:
    timeouts = set[object]()

    class Slow(Failing):
        error = TimeoutError()

        def connect(self, *_: object, **login: object) -> None:
            timeouts.update(value for name, value in login.items() if name.endswith("timeout"))
            super().connect()

    monkeypatch.setattr(ssh.login, "_new_client", lambda *_: Slow())
    gateway = ParamikoSsh(tmp_path / "known_hosts")
    gateway.answered.update(f"w{number}" for number in range(answered))
    with pytest.raises(UnreachableError):
        gateway.run(host("n1", 11), ["true"])
    assert timeouts == {seconds}


@pytest.fixture
def silent_port() -> Iterator[int]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


def test_a_port_that_speaks_no_ssh_shows_no_key(silent_port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ssh.login, "CONNECT_TIMEOUT", 0.2)
    with pytest.raises(UnreachableError, match="shows no SSH host key"):
        ssh.host_key("127.0.0.1", silent_port)


def test_a_host_that_shows_no_key_is_named(silent_port: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ssh.login, "CONNECT_TIMEOUT", 0.2)
    (n1,) = hosts("n1")
    connection = n1.connection.model_copy(update={"address": "127.0.0.1", "port": silent_port})
    with pytest.raises(UnreachableError, match=rf"^n1 \(127.0.0.1:{silent_port}\) shows no SSH host key"):
        ParamikoSsh(tmp_path / "known_hosts").host_key(n1.model_copy(update={"connection": connection}))


def test_a_host_whose_address_does_not_resolve_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    def unknown(*_: object) -> None:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)
    with pytest.raises(UnreachableError, match=r"^n1 \(localhost\) does not resolve"):
        ssh.host_key("localhost", 22, "n1")


def test_a_closed_port_shows_no_key(silent_port: int) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        closed = server.getsockname()[1]
    assert closed != silent_port
    with pytest.raises(UnreachableError, match="refused"):
        ssh.host_key("127.0.0.1", closed)


def test_work_is_done_for_every_host_and_an_error_is_its_hosts_own_result() -> None:
    error = UnreachableError("n2: no answer")

    def work(each: Host) -> str:
        if each.name == "n2":
            raise error
        return each.address

    assert on_each(hosts("n1", "n2", "n3"), work) == {"n1": "10.0.0.11", "n2": error, "n3": "10.0.0.13"}


def test_work_for_no_hosts_is_done() -> None:
    assert on_each([], lambda each: each.name) == {}


def test_an_internal_error_is_raised_and_is_no_result() -> None:
    def work(_: Host) -> str:
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        on_each(hosts("n1"), work)
