"""Run short commands on many hosts in parallel, with one SSH connection for each host and jump host.

Host keys come only from the inventory's known_hosts; an unknown or changed key is an error with its fingerprint.
"""

from __future__ import annotations

import hashlib
import logging
import os
import secrets
import shlex
import socket
import time
from contextlib import closing, contextmanager, suppress
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, TypeVar

import paramiko

from scaler.errors import IntegrityError, ScalerError, UnreachableError
from scaler.gateways.clock import retry
from scaler.gateways.parallel import run_each
from scaler.gateways.ssh.known_hosts import keys_of
from scaler.gateways.ssh.shared import SharedClients, begin_command, is_open, isolated
from scaler.gateways.ssh.stream import ChannelStream
from scaler.gateways.timeouts import HINT, Exact, limit_text, scaled, seconds_for
from scaler.model.endpoints import split_host_port
from scaler.model.inventory import DEFAULT_PYTHON

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Sequence
    from pathlib import Path

    from scaler.gateways.clock import Clock
    from scaler.gateways.meter import Meter
    from scaler.gateways.ssh.stream import Stream
    from scaler.model.inventory import Connection, Host

CONNECT_TIMEOUT = 8.0
SSH_PORT = 22
# Once this many hosts have answered, logins and new channels get more time: they share the processors of this machine,
# of a jump host, and often of a hypervisor.
MANY_HOSTS = 16
BUSY_TIMEOUT = 30.0
_DNS = "correct the name, or add it to DNS"
_KEY = "give a private key with --key or ansible_ssh_private_key_file; one with a passphrase through ssh-agent"
_SLOW = f"if the host is only slow, {HINT}"
BLOCK_BYTES = 1 << 18
# How many connections one command tries while other threads take their sessions.
_CONNECTIONS = 10
# The timeout of a copy that sends or receives no data.
_STREAM_SECONDS = 60.0
# PAM delays the response to a wrong password.
_SUDO_SECONDS = 20.0
# Read up to the line with the mark, which is $0, then run the command with the rest.
_SKIP = 'while IFS= read -r line && [ "$line" != "$0" ]; do :; done; exec "$@"'
# RHEL 8 has only platform-python, unless python3 was installed.
_FIND_PYTHON = (
    f'for p in {DEFAULT_PYTHON} /usr/libexec/platform-python; do [ -x $p ] && exec $p "$@"; done; exec python3 "$@"'
)
# Printed before each command: what comes earlier is from the login shell's own files.
_BEGIN = "scaler-output-begins"
T = TypeVar("T")
# The errors that paramiko raises have what it logs. Without a handler, its tracebacks would be mixed into the output.
logging.getLogger("paramiko").addHandler(logging.NullHandler())


class SshResult(NamedTuple):
    """The result of a command on a host."""

    status: int
    out: str
    err: str


class HostKeyError(UnreachableError):
    """The host's key is unknown or has changed."""

    kind = "host-key"


class LostError(UnreachableError):
    """The host was lost, and a command may have started there: check its effect before running it again."""

    kind = "lost"


class LoginError(UnreachableError):
    """The host answers, but does not accept the SSH key, or runs no command for the user."""

    kind = "login"


class SudoError(UnreachableError):
    """The user on the host cannot become root without a password."""

    kind = "sudo"


class Ssh(Protocol):
    """The interface to SSH for steps."""

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        """Run ``argv`` as root on ``host``."""


class StreamingSsh(Ssh, Protocol):
    """SSH that can also keep a command running."""

    def open(self, host: Host, argv: Sequence[str]) -> Stream:
        """Start ``argv`` as root on ``host``; raises UnreachableError if it does not start."""


class SshFiles(Ssh, Protocol):
    """SSH that can also copy files to this machine."""

    def fetch(self, host: Host, path: str, target: Path, meter: Meter | None = None) -> None:
        """Copy the file ``path`` of ``host`` to ``target`` on this machine (0600), atomically."""


class BlockSsh(Protocol):
    """SSH for data that does not fit in memory."""

    def read_blocks(self, host: Host, path: str) -> Generator[bytes, None, None]:
        """Yield the content of the file ``path`` of ``host``."""

    def feed(self, host: Host, argv: Sequence[str], blocks: Iterable[bytes], *, timeout: float) -> SshResult:
        """Run ``argv`` as root on ``host`` with ``blocks`` as its input; ``timeout`` applies after the last one."""


class KnowingSsh(StreamingSsh, SshFiles, BlockSsh, Protocol):
    """SSH with the names of the hosts that accepted a login."""

    answered: set[str]


def fingerprint(key: paramiko.PKey) -> str:
    """Return a key's fingerprint the way ssh-keygen prints it."""
    return key.fingerprint


def host_key(address: str, port: int, name: str = "") -> paramiko.PKey:
    """Return the SSH host key of the server at ``address``, without verification and without a login."""

    def named(where: str) -> str:
        return where if name in {"", address} else f"{name} ({where})"

    try:
        with socket.create_connection((address, port), timeout=scaled(CONNECT_TIMEOUT)) as raw:
            return _shown_key(raw)
    except socket.gaierror as e:
        raise UnreachableError(f"{named(address)} does not resolve on this machine: {e.strerror}", hint=_DNS) from e
    except (OSError, paramiko.SSHException, EOFError) as e:
        raise UnreachableError(f"{named(f'{address}:{port}')} shows no SSH host key: {_why(e)}") from e


def _why(error: Exception, seconds: float | None = None) -> str:
    if isinstance(error, TimeoutError):
        return f"no answer within {limit_text(seconds or CONNECT_TIMEOUT)}"
    if isinstance(error, paramiko.ssh_exception.NoValidConnectionsError):
        return ", ".join(dict.fromkeys(map(str, error.errors.values())))
    return str(error) or type(error).__name__


def _transport(raw: socket.socket | paramiko.Channel, **options: Any) -> paramiko.Transport:  # noqa: ANN401 - paramiko's
    """Return a transport whose own timeouts do not end a login before scaler's do."""
    if isinstance(raw, socket.socket):
        # A login or a command is several small packets: otherwise each waits for the acknowledgement of the one before.
        raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    transport = paramiko.Transport(raw, **options)
    transport.banner_timeout = transport.handshake_timeout = transport.clear_to_send_timeout = scaled(BUSY_TIMEOUT)
    # paramiko offers AES-GCM last, although it copies more than twice the data in the same processor time.
    offered = transport.get_security_options()
    offered.ciphers = sorted(offered.ciphers, key=lambda cipher: "-gcm@" not in cipher)
    return transport


def _shown_key(raw: socket.socket | paramiko.Channel) -> paramiko.PKey:
    transport = _transport(raw)
    try:
        transport.start_client(timeout=scaled(CONNECT_TIMEOUT))
        if transport.is_active() and not transport.initial_kex_done:
            raise TimeoutError
        return transport.get_remote_server_key()
    finally:
        transport.close()


class _NoChannelError(paramiko.SSHException):
    """The host did not open a channel, so no command was started."""


class _ChannelRefusedError(_NoChannelError):
    """The connection works, but the host allows no more channels on it (MaxSessions)."""


class _Client(paramiko.SSHClient):
    """A client with a separate error for commands that were not started."""

    seconds = CONNECT_TIMEOUT

    def exec_command(self, command: str, timeout: float | None = None) -> tuple[Any, Any, Any]:  # type: ignore[override]
        """Start ``command``; raises _NoChannelError if no channel opens within ``seconds``."""
        transport = self.get_transport()
        if transport is None:
            raise _NoChannelError("no connection")
        deadline = time.monotonic() + scaled(self.seconds)
        try:
            channel = isolated(transport.open_session(timeout=scaled(self.seconds)))
        except (paramiko.SSHException, EOFError, OSError) as e:
            # Not by the type of the error: paramiko keeps one for all threads.
            if time.monotonic() >= deadline:
                raise _NoChannelError(f"no answer within {limit_text(self.seconds)}") from e
            raise (_ChannelRefusedError if transport.is_active() else _NoChannelError)(_why(e)) from e
        channel.settimeout(timeout and scaled(timeout))
        begin_command(channel, command)
        return channel.makefile_stdin("wb", -1), channel.makefile("rb", -1), channel.makefile_stderr("r", -1)


class _Refuse(paramiko.MissingHostKeyPolicy):
    """Refuse the unknown key of the host called ``name``, which ``scaler trust`` finds as ``target``."""

    def __init__(self, name: str, target: str) -> None:
        self._name, self._target = name, target

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:  # noqa: ARG002
        where = hostname if hostname == self._name else f"{self._name} ({hostname})"
        raise HostKeyError(
            f"{where}: unknown host key {key.get_name()} {fingerprint(key)}",
            hint="compare it with the host's own (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub), then: "
            f"scaler trust {self._target} --fingerprint {fingerprint(key)}",
        )


def _send(writer: paramiko.channel.ChannelStdinFile, text: str) -> None:
    """Send the standard input of a command; if it has ended without reading it, its exit status is the result."""
    try:
        writer.write(text)
        writer.channel.shutdown_write()
    except TimeoutError:
        raise
    except OSError:
        pass


def _send_blocks(channel: paramiko.Channel, blocks: Iterable[bytes]) -> None:
    """Like ``_send``, for input of any size."""
    for block in blocks:
        try:
            channel.sendall(block)
        except OSError:
            if channel.closed:
                return
            raise
        if channel.exit_status_ready():
            break
    channel.shutdown_write()


class ParamikoSsh:
    """SSH by paramiko; connections stay open until ``close``. ``answered`` are the names of hosts with a login.

    ``listed`` are the names in the inventory; hints name any other host by its address.
    """

    def __init__(self, known_hosts: Path, listed: Collection[str] | None = None) -> None:
        self.answered: set[str] = set()
        self._listed = listed
        self._known_hosts = known_hosts
        self._clients, self._jumps = SharedClients(), SharedClients()

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        """Run ``argv`` as root on ``host``; ``timeout`` is the maximum number of seconds without output, scaled.

        Raises LostError if the connection was lost after the command may have started: only repeat a command that can
        run twice. Raises other kinds of UnreachableError, also for host keys, login and sudo, if it did not start.
        """
        line, before = _as_root(host.connection, argv)
        with self._running(host, argv[0], timeout):
            writer, reader, errors = self._start(host, line, timeout)
            _send(writer, before + stdin)
            return self._result(host, argv[0], reader, errors)

    def feed(self, host: Host, argv: Sequence[str], blocks: Iterable[bytes], *, timeout: float) -> SshResult:
        """Like ``run``, with ``blocks`` as the input; ``timeout`` applies after the last one.

        The command must print little before it has read them. Raises LostError if it stops reading.
        """
        line, before = _as_root(host.connection, argv)
        with self._running(host, argv[0], timeout):
            writer, reader, errors = self._start(host, line, _STREAM_SECONDS)
            # If the source of the blocks fails, this ends the command's input.
            with closing(writer.channel) as channel:
                with self._copying(host, "a file to it"):
                    _send_blocks(channel, chain([before.encode()], blocks))
                channel.settimeout(scaled(timeout))
                return self._result(host, argv[0], reader, errors)

    def read_blocks(self, host: Host, path: str) -> Generator[bytes, None, None]:
        """Yield the content of the file ``path`` of ``host``; raises LostError if the stream stalls or breaks."""
        line, before = _as_root(host.connection, ["cat", path])
        with self._copying(host, path):
            writer, reader, errors = self._start(host, line, _STREAM_SECONDS)
            with closing(reader.channel) as channel:
                _send(writer, before)
                _skip_greeting(reader)
                while block := reader.read(BLOCK_BYTES):
                    yield block
                reason = errors.read().decode(errors="replace").strip()
                status = channel.recv_exit_status()
            if status < 0:
                raise EOFError("the connection was closed")
        if status != 0:
            raise ScalerError(f"{host.name}: {path} cannot be read: {reason}")

    @contextmanager
    def _copying(self, host: Host, what: str) -> Iterator[None]:
        """Turn the errors of a stream into LostError, and close its connection."""
        try:
            yield
        except (paramiko.SSHException, OSError, EOFError) as e:
            self._forget(host)
            raise LostError(
                f"{host.name}: lost while copying {what}: {_why(e, _STREAM_SECONDS)}",
                hint=f"check its disk and its network; {_SLOW}",
            ) from e

    @contextmanager
    def _running(self, host: Host, program: str, timeout: float) -> Iterator[None]:
        """Turn the errors of a command's connection into scaler's, and close that connection."""
        try:
            yield
        except _NoChannelError as e:
            self._forget(host)
            raise UnreachableError(f"{host.name}: no command begins there: {e}") from e
        except TimeoutError as e:
            self._forget(host)
            why = f"{program} started, but timed out: no output for {limit_text(timeout)}"
            raise LostError(f"{host.name}: {why}", hint=f"check its load and its network; {_SLOW}") from e
        except (paramiko.SSHException, OSError, EOFError) as e:
            self._forget(host)
            raise LostError(f"{host.name}: lost while running {program}: {_why(e)}") from e

    def _result(
        self, host: Host, program: str, reader: paramiko.ChannelFile, errors: paramiko.ChannelFile
    ) -> SshResult:
        """Wait for the end of a command, and return its own output."""
        out = reader.read().decode(errors="replace")
        err = errors.read().decode(errors="replace")
        result = SshResult(reader.channel.recv_exit_status(), out, err)
        if result.status < 0:
            # The channel was closed without an exit status: the host or its sshd has stopped.
            self._forget(host)
            raise LostError(f"{host.name}: lost while running {program}")
        _, began, out = result.out.partition(f"{_BEGIN}\n")
        if not began:
            raise _no_shell(host, result)
        if host.connection.needs_sudo and result.status == 1 and "\nsudo:" in f"\n{result.err}":
            raise _no_root(host, result.err)
        return result._replace(out=out)

    def open(self, host: Host, argv: Sequence[str]) -> Stream:
        """Start ``argv`` as root on ``host``; raises UnreachableError if it does not start."""
        line, before = _as_root(host.connection, argv)
        try:
            writer, reader, _ = self._start(host, line, _STREAM_SECONDS)
        except (paramiko.SSHException, OSError, EOFError) as e:
            self._forget(host)
            raise UnreachableError(f"{host.name}: no command begins there: {_why(e)}") from e
        stream = ChannelStream(host.name, writer, reader, _BEGIN)
        stream.write(before.encode())
        return stream

    def fetch(self, host: Host, path: str, target: Path, meter: Meter | None = None) -> None:
        """Copy the file ``path`` of ``host`` to ``target`` on this machine (0600), atomically.

        Raises IntegrityError if the copy does not have the digest of ``sha256sum`` on the host.
        """
        size_bytes = int(self.run(host, ["stat", "-L", "-c", "%s", path]).out or 0)
        output = self.run(host, ["sha256sum", path], timeout=seconds_for(size_bytes, 600))
        if output.status != 0:
            raise ScalerError(f"{host.name}: {path} cannot be read: {output.err.strip()}")
        if meter:
            meter.expect(size_bytes)
        partial = target.with_name(f".{target.name}.partial")
        found = hashlib.sha256()
        try:
            descriptor = os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
            with os.fdopen(descriptor, "wb") as file, closing(self.read_blocks(host, path)) as blocks:
                for block in blocks:
                    found.update(block)
                    file.write(block)
                    if meter:
                        meter.add(len(block))
                file.flush()
                os.fsync(file.fileno())
            if found.hexdigest() != output.out.split()[0].lstrip("\\"):
                raise IntegrityError(f"{host.name}: {path} did not arrive whole", hint="run the same command again")
            partial.replace(target)
        except LostError as e:
            # Reading has changed nothing on the host.
            raise UnreachableError(e.message, hint=e.hint) from e
        except OSError as e:
            raise ScalerError(f"{target} cannot be written: {e.strerror or e}") from e
        finally:
            partial.unlink(missing_ok=True)

    def host_key(self, host: Host) -> paramiko.PKey:
        """Return the SSH host key of ``host``, without verification and without a login there."""
        channel = self._through(host)
        if channel is None:
            return host_key(host.connection.address, host.connection.port, host.name)
        try:
            return _shown_key(channel)
        except (OSError, paramiko.SSHException, EOFError) as e:
            raise UnreachableError(f"{host.name} shows no SSH host key: {_why(e)}") from e

    def close(self) -> None:
        """Close all connections."""
        self._clients.close()
        self._jumps.close()

    def _start(self, host: Host, line: str, timeout: float) -> tuple[Any, Any, Any]:
        try:
            return self._start_once(host, line, timeout)
        except _NoChannelError:
            # No command was started. The connection may be broken without an error: try once with a new one.
            self._forget(host)
            return self._start_once(host, line, timeout)

    def _start_once(self, host: Host, line: str, timeout: float) -> tuple[Any, Any, Any]:
        """Start ``line``; on a new connection if the present one is full, which stays open for its commands."""
        for _ in range(_CONNECTIONS):
            with suppress(_ChannelRefusedError):
                return self._client(host).exec_command(line, timeout=timeout)
            self._clients.retire(host.name)
        raise _NoChannelError("sshd refuses sessions; see MaxSessions")

    def _forget(self, host: Host) -> None:
        if client := self._clients.retire(host.name):
            client.close()
        # The connection to the jump host may be the broken one. If it is not, other hosts are still using it.
        self._jumps.retire(_jump_login(host.connection))

    def _client(self, host: Host) -> paramiko.SSHClient:
        return self._clients.get(host.name, lambda: self._connect(host))

    def _connect(self, host: Host) -> paramiko.SSHClient:
        connection = host.connection
        by_address = connection.address + (f" --port {connection.port}" if connection.port != SSH_PORT else "")
        target = host.name if self._listed is None or host.name in self._listed else by_address
        client = _new_client(self._known_hosts, connection.address, connection.port, host.name, target)
        where = f"{host.name} ({connection.user}@{connection.address}:{connection.port})"
        password = connection.password.get_secret_value() if connection.password else None
        client.seconds = BUSY_TIMEOUT if len(self.answered) >= MANY_HOSTS else CONNECT_TIMEOUT
        credential = "password" if password else "key"
        with _explained(client, where, target, credential), _timed(client, where, client.seconds):
            client.connect(
                connection.address,
                port=connection.port,
                username=connection.user,
                sock=self._through(host),
                password=password,
                **_login(connection, client.seconds),
            )
            _keep_alive(client)
            self.answered.add(host.name)
            _check_sudo_password(host, client)
        return client

    def _connect_to_jump(self, connection: Connection, where: str) -> paramiko.SSHClient:
        address, port = split_host_port(connection.jump or "")
        client = _new_client(self._known_hosts, address, port, address, address)
        with _explained(client, where, address), _timed(client, where, CONNECT_TIMEOUT):
            client.connect(address, port=port, username=connection.jump_user, **_login(connection, CONNECT_TIMEOUT))
            _keep_alive(client)
        return client

    def _through(self, host: Host, *, again: bool = True) -> paramiko.Channel | None:
        """Return a channel to ``host`` through its jump host, None if it has none; both accept the same key.

        All hosts share one connection there: MaxSessions does not count such channels. If it turns out to be lost, a
        new one is tried, unless ``again`` is false.
        """
        connection = host.connection
        if connection.jump is None:
            return None
        where = f"its jump host ({connection.jump_user}@{connection.jump})"
        try:
            jump = self._jumps.get(_jump_login(connection), lambda: self._connect_to_jump(connection, where))
        except ScalerError as e:
            raise type(e)(f"{host.name}: {e.message}", hint=e.hint) from e
        began = time.monotonic()
        try:
            return _channel_to(connection, jump)
        except (OSError, paramiko.SSHException, EOFError) as e:
            why = _why(e)
            if time.monotonic() - began >= scaled(CONNECT_TIMEOUT):
                why = f"no answer within {limit_text(CONNECT_TIMEOUT)}"
                # Without an answer it is unknown which of the two hosts was lost.
                self._jumps.retire(_jump_login(connection))
            elif again and not (isinstance(e, paramiko.SSHException) and is_open(jump)):
                jump.close()
                return self._through(host, again=False)
            raise UnreachableError(
                f"{host.name}: {where} does not reach {connection.address}:{connection.port}: {why}",
                hint="check the host's name or address there, its port and sshd",
            ) from e


def _channel_to(connection: Connection, jump: paramiko.SSHClient) -> paramiko.Channel:
    transport = jump.get_transport()
    if transport is None:
        raise EOFError("the connection is closed")
    target = connection.address, connection.port
    return isolated(transport.open_channel("direct-tcpip", target, ("127.0.0.1", 0), timeout=scaled(CONNECT_TIMEOUT)))


def _jump_login(connection: Connection) -> tuple[object, ...]:
    """Return what hosts have in common that share a connection to a jump host."""
    return connection.jump, connection.jump_user, connection.key


def _keep_alive(client: paramiko.SSHClient) -> None:
    if transport := client.get_transport():
        transport.set_keepalive(5)


def _as_root(connection: Connection, argv: Sequence[str]) -> tuple[str, str]:
    """Return the shell line that runs ``argv`` as root, and what its standard input has to begin with.

    sudo reads the password there, unless it needs none: so a shell skips everything up to a mark.
    """
    if argv[0] == connection.python:
        python = ["sh", "-c", _FIND_PYTHON, "python3"] if argv[0] == DEFAULT_PYTHON else [argv[0]]
        # Python 3.6 takes the encoding of paths and arguments from the locale.
        argv = ["env", "LC_ALL=C.UTF-8", *python, *argv[1:]]
    if not connection.needs_sudo:
        return f"echo {_BEGIN}; {shlex.join(argv)}", ""
    if connection.sudo_password is None:
        return f"echo {_BEGIN}; sudo -n -- {shlex.join(argv)}", ""
    mark = secrets.token_hex(8)
    line = shlex.join(["sudo", "-S", "-p", "", "--", "sh", "-c", _SKIP, mark, *argv])
    return f"echo {_BEGIN}; {line}", f"{connection.sudo_password.get_secret_value()}\n{mark}\n"


def _check_sudo_password(host: Host, client: paramiko.SSHClient) -> None:
    """Try the password for sudo, and only once: several attempts with a wrong one can lock the user."""
    password = host.connection.sudo_password
    if password is None or not host.connection.needs_sudo:
        return
    try:
        writer, reader, errors = client.exec_command("sudo -S -p '' -- true", timeout=_SUDO_SECONDS)
        _send(writer, f"{password.get_secret_value()}\n")
        err = errors.read().decode(errors="replace")
        status = reader.channel.recv_exit_status()
    except (TimeoutError, paramiko.SSHException, OSError, EOFError) as e:
        raise UnreachableError(f"{host.name}: sudo does not answer: {_why(e, _SUDO_SECONDS)}") from e
    if status != 0:
        raise _no_root(host, err)


def _skip_greeting(reader: paramiko.ChannelFile) -> None:
    seen = b""
    while not seen.endswith(f"{_BEGIN}\n".encode()) and (byte := reader.read(1)):
        seen = seen[-len(_BEGIN) :] + byte


def _no_shell(host: Host, result: SshResult) -> LoginError:
    user, output = host.connection.user, " ".join(f"{result.out} {result.err}".split())[-300:]
    chage = f"chage --lastday $(date +%F) --maxdays -1 {shlex.quote(user)}"
    expired = f"change the password, or let it never expire: {chage}"
    other = "check its shell, the shell's startup files and command= in authorized_keys; or set another ansible_user"
    return LoginError(
        f"{host.name}: {user} can log in, but no command runs: {output or f'exit status {result.status}'}",
        hint=expired if "password" in output.lower() else other,
    )


def _no_root(host: Host, errors: str) -> SudoError:
    user = host.connection.user
    return SudoError(
        f"{host.name}: {user} cannot become root: {' '.join(errors.split()) or 'sudo failed'}",
        hint=f"give {user} NOPASSWD in sudoers, without requiretty, or set ansible_become_password",
    )


def _login(connection: Connection, seconds: float) -> dict[str, Any]:
    """Return the keys and timeouts for the login of a client."""
    return {
        "key_filename": str(connection.key) if connection.key else None,
        "allow_agent": connection.key is None,
        "look_for_keys": connection.key is None,
        "transport_factory": _transport,
        **dict.fromkeys(("timeout", "banner_timeout", "auth_timeout"), scaled(seconds)),
    }


@contextmanager
def _timed(client: paramiko.SSHClient, where: str, seconds: float) -> Iterator[None]:
    """Raise an error with the limit if the login of ``client`` times out; paramiko reports that as other faults."""
    deadline = time.monotonic() + scaled(seconds)
    try:
        yield
    except (OSError, paramiko.SSHException, EOFError) as e:
        transport = client.get_transport()
        if transport is None and isinstance(e, TimeoutError):
            hint = f"check address, port and sshd; {_SLOW}"
            raise UnreachableError(f"{where}: SSH does not answer: {_why(e, seconds)}", hint=hint) from e
        if transport and time.monotonic() >= deadline and _awaits_answer(transport):
            why = f"it accepts connections, but the SSH login timed out after {limit_text(seconds)}"
            raise UnreachableError(f"{where}: {why}", hint=_SLOW) from e
        raise


def _awaits_answer(transport: paramiko.Transport) -> bool:
    """Return whether the host has not finished the handshake, or has neither accepted nor refused the credential."""
    answered = transport.auth_handler.auth_event if transport.auth_handler else None
    return not transport.initial_kex_done or (answered is not None and not answered.is_set())


@contextmanager
def _explained(client: paramiko.SSHClient, where: str, target: str, credential: str = "key") -> Iterator[None]:
    """Raise an error that names ``where`` if ``client`` fails to connect, and close the client.

    ``target`` is the host for ``scaler trust``; ``credential`` is what the user logs in with: a key or a password.
    """
    try:
        yield
    except ScalerError:
        client.close()
        raise
    except paramiko.BadHostKeyException as e:
        client.close()
        raise HostKeyError(
            f"{where}: the host's key changed: it shows {fingerprint(e.key)}, known is {fingerprint(e.expected_key)}",
            hint=f"find out why; if the machine was reinstalled: scaler trust {target} --fingerprint FINGERPRINT",
        ) from e
    except paramiko.AuthenticationException as e:
        client.close()
        hint = f"put the public key into authorized_keys there, or {_KEY}"
        hint = hint if credential == "key" else "correct ansible_password"
        raise LoginError(f"{where}: the {credential} is not accepted: {e}", hint=hint) from e
    except socket.gaierror as e:
        client.close()
        why = f"its name does not resolve on this machine: {e.strerror}"
        raise UnreachableError(f"{where}: {why}", hint=_DNS) from e
    except (OSError, paramiko.SSHException, EOFError) as e:
        transport = client.get_transport()
        answered = bool(transport and transport.is_active() and transport.initial_kex_done)
        client.close()
        if answered:
            raise LoginError(f"{where}: SSH answers, but there is no key to log in with: {e}", hint=_KEY) from e
        raise UnreachableError(f"{where}: SSH does not answer: {_why(e)}", hint="check address, port and sshd") from e


def _new_client(known_hosts: Path, address: str, port: int, name: str, target: str) -> _Client:
    """Return a client that knows only the keys that ``known_hosts`` has for ``address`` and ``port``."""
    client, entry = _Client(), address if port == SSH_PORT else f"[{address}]:{port}"
    for key in keys_of(known_hosts, entry):
        client.get_host_keys().add(entry, key.get_name(), key)
    client.set_missing_host_key_policy(_Refuse(name, target))
    return client


class RetryingSsh:
    """SSH for commands that can run twice: they are retried for ``retry_seconds`` if a host has answered before.

    If it does not answer again in this time, later commands do not wait for it.
    """

    def __init__(self, ssh: KnowingSsh, clock: Clock, retry_seconds: float) -> None:
        self._ssh, self._clock, self._retry_seconds = ssh, clock, retry_seconds

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        """Run ``argv`` as root on ``host``; retry if the host does not answer or the result was lost."""
        retry_seconds = self._retry_seconds if host.name in self._ssh.answered else 0.0
        try:
            return run_with_retries(
                self._ssh, self._clock, host, argv, stdin=stdin, timeout=timeout, retry_seconds=retry_seconds
            )
        except UnreachableError:
            self._ssh.answered.discard(host.name)
            raise

    def open(self, host: Host, argv: Sequence[str]) -> Stream:
        """Start ``argv`` as root on ``host``, without a retry."""
        return self._ssh.open(host, argv)

    def fetch(self, host: Host, path: str, target: Path, meter: Meter | None = None) -> None:
        """Copy the file ``path`` of ``host`` to ``target`` on this machine, without a retry."""
        self._ssh.fetch(host, path, target, meter)

    def read_blocks(self, host: Host, path: str) -> Generator[bytes, None, None]:
        """Wait until ``host`` answers, and yield the content of its file ``path``, without a retry."""
        self.run(host, ["true"])
        return self._ssh.read_blocks(host, path)

    def feed(self, host: Host, argv: Sequence[str], blocks: Iterable[bytes], *, timeout: float) -> SshResult:
        """Wait until ``host`` answers, and run ``argv`` with ``blocks`` as its input, without a retry."""
        self.run(host, ["true"])
        return self._ssh.feed(host, argv, blocks, timeout=timeout)


def run_with_retries(
    ssh: Ssh, clock: Clock, host: Host, argv: Sequence[str], *, timeout: float, retry_seconds: float, stdin: str = ""
) -> SshResult:
    """Run ``argv`` on ``host``; retry while the host does not answer (a reboot), for ``retry_seconds``.

    Only for commands that can run twice. There is no retry if the host comes back with another key.
    """

    def run() -> SshResult:
        return ssh.run(host, argv, stdin=stdin, timeout=timeout)

    return retry(clock, run, when=is_away, seconds=Exact(retry_seconds))


def is_away(error: ScalerError) -> bool:
    """Return whether the host may answer later: not if its key is wrong, or if it refuses sudo."""
    return isinstance(error, UnreachableError) and not isinstance(error, HostKeyError | SudoError)


def on_each(hosts: Iterable[Host], work: Callable[[Host], T]) -> dict[str, T | ScalerError]:
    """Run ``work`` for all hosts in parallel; a ScalerError becomes the result of its host, the others continue."""
    by_name = {host.name: host for host in hosts}
    return run_each(by_name, lambda name: work(by_name[name]))
