"""Run commands as root on hosts, and copy files, with paramiko."""

from __future__ import annotations

import hashlib
import os
import secrets
import shlex
from concurrent.futures import wait
from contextlib import closing, contextmanager, suppress
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple

import paramiko

from scaler.clients.ssh import interpreters
from scaler.clients.ssh.connections import SshConnections
from scaler.clients.ssh.errors import AccessError, LoginError, LostError
from scaler.clients.ssh.hops import with_real_login
from scaler.clients.ssh.login import SLOW_HINT, ChannelRefusedError, NoChannelError, describe_error, send_input
from scaler.clients.ssh.stream import ChannelStream
from scaler.clients.ssh.sudo import BEGIN, as_root, must_have_become_root
from scaler.clients.ssh.typed_passwords import TYPED
from scaler.clients.timeouts import limit_text, scaled, seconds_for
from scaler.errors import IntegrityError, ScalerError, UnreachableError
from scaler.host import disk
from scaler.model.snapshot_digest import SnapshotDigest

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
    from concurrent.futures import Future
    from pathlib import Path

    from scaler.clients.meter import Meter
    from scaler.clients.ssh.stream import Stream
    from scaler.model.inventory import Connection, Host

BLOCK_BYTES = 1 << 18
# How many connections one command tries while other threads take their sessions.
_CONNECTIONS = 10
# For each host; each takes one of the ten sessions that sshd allows on a connection by default.
_IDLE_INTERPRETERS = 3
# The timeout of a copy that sends or receives no data.
_STREAM_SECONDS = 60.0
# How often the new bytes of a file that grows are read.
_FOLLOW_SECONDS = 0.5
# A large file reaches the disk while it arrives, and not only afterwards.
_BLOCKS_PER_FLUSH = 256


class SshResult(NamedTuple):
    """The result of a command on a host."""

    status: int
    out: str
    err: str


class ParamikoSsh(SshConnections):
    """SSH by paramiko."""

    def __init__(self, known_hosts: Path, listed: Mapping[str, Host] | None = None) -> None:
        super().__init__(known_hosts, listed)
        # A host has an entry once it has been read.
        self._idle_interpreters: dict[tuple[str, Connection], list[interpreters.Interpreter]] = {}

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        """Run ``argv`` as root on ``host``; ``timeout`` is the maximum number of seconds without output, scaled.

        Raises LostError if the connection was lost after the command may have started: only repeat a command that can
        run twice. Raises other kinds of UnreachableError, also for host keys, login and sudo, if it did not start.
        """
        if isinstance(stdin, interpreters.ReadingProgram):
            return self._read(host, argv, stdin, timeout)
        return self._run_command(host, argv, stdin, timeout)

    def _run_command(self, host: Host, argv: Sequence[str], stdin: str, timeout: float) -> SshResult:
        line, before = self._as_root(host, argv)
        with self._running(host, argv[0], timeout):
            writer, reader, errors = self._start(host, line, timeout)
            send_input(writer, before + stdin)
            return self._result(host, argv[0], reader, errors)

    def _read(self, host: Host, argv: Sequence[str], program: interpreters.ReadingProgram, timeout: float) -> SshResult:
        """Run ``program`` in an interpreter that stays.

        The first read of a host is an ordinary command, and so is one for which no interpreter starts: it says why.
        """
        python, *arguments = argv
        key = (host.name, host.connection)
        idle = self._idle_interpreters.get(key)
        if idle is not None:
            with self._running(host, python, timeout):
                if interpreter := self._take_interpreter(host, idle) or self._start_interpreter(host, timeout):
                    result = SshResult(*interpreter.run(program, arguments, timeout))
                    if len(idle) < _IDLE_INTERPRETERS:
                        idle.append(interpreter)
                    else:
                        interpreter.close()
                    return result
        result = self._run_command(host, argv, program, timeout)
        if idle is None and result.status == 0:
            self._idle_interpreters.setdefault(key, [])
        return result

    def _take_interpreter(self, host: Host, idle: list[interpreters.Interpreter]) -> interpreters.Interpreter | None:
        """Return one of ``idle`` that still runs; as before a command, a silent connection is replaced."""
        try:
            while True:
                interpreter = idle.pop()
                if interpreter.answers():
                    return interpreter
                interpreter.close()
        except IndexError:
            return None
        except paramiko.SSHException, OSError, EOFError:
            self._forget(host)
            return None

    def _start_interpreter(self, host: Host, timeout: float) -> interpreters.Interpreter | None:
        argv, program = interpreters.command(host.connection.python)
        line, before = self._as_root(host, argv)
        writer, reader, _ = self._start(host, line, timeout)
        interpreter = interpreters.Interpreter(writer, reader)
        if interpreter.start(before + program):
            return interpreter
        interpreter.close()
        return None

    def _as_root(self, host: Host, argv: Sequence[str]) -> tuple[str, str]:
        login = with_real_login(host)
        if TYPED.may_prompt(login.connection):
            TYPED.find(login, self._client(host))
        return as_root(TYPED.completed(login.connection), argv)

    def feed(self, host: Host, argv: Sequence[str], blocks: Iterable[bytes], *, timeout: float) -> SshResult:
        """Like ``run``, with ``blocks`` as the input; ``timeout`` applies after the last one.

        The command must print little before it has read them. Raises LostError if it stops reading.
        """
        line, before = self._as_root(host, argv)
        with self._running(host, argv[0], timeout):
            writer, reader, errors = self._start(host, line, _STREAM_SECONDS)
            # If the source of the blocks fails, this ends the command's input.
            with closing(writer.channel) as channel:
                with self._copying(host, "a file to it"):
                    _send_blocks(channel, chain([before.encode()], blocks))
                channel.settimeout(scaled(timeout))
                return self._result(host, argv[0], reader, errors)

    def read_blocks(self, host: Host, path: str) -> Generator[bytes]:
        """Yield the content of the file ``path`` of ``host``; raises LostError if the stream stalls or breaks."""
        return self._output_blocks(host, ["cat", path], path)

    def _output_blocks(self, host: Host, argv: Sequence[str], path: str) -> Generator[bytes]:
        """Yield the output of ``argv``, which reads ``path``."""
        line, before = self._as_root(host, argv)
        with self._copying(host, path):
            writer, reader, errors = self._start(host, line, _STREAM_SECONDS)
            with closing(reader.channel) as channel:
                send_input(writer, before)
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
                f"{host.name}: lost while copying {what}: {describe_error(e, _STREAM_SECONDS)}",
                hint=f"check its disk and its network; {SLOW_HINT}",
            ) from e

    @contextmanager
    def _running(self, host: Host, program: str, timeout: float) -> Iterator[None]:
        """Turn the errors of a command's connection into scaler's, and close that connection."""
        try:
            yield
        except ChannelRefusedError as e:
            self._forget(host)
            hint = "raise MaxSessions in its sshd_config, and reload sshd"
            raise AccessError(f"{host.name}: no command begins there: {e}", hint=hint) from e
        except NoChannelError as e:
            self._forget(host)
            raise UnreachableError(f"{host.name}: no command begins there: {e}") from e
        except TimeoutError as e:
            self._forget(host)
            why = f"{program} started, but timed out: no output for {limit_text(timeout)}"
            raise LostError(f"{host.name}: {why}", hint=f"check its load and its network; {SLOW_HINT}") from e
        except (paramiko.SSHException, OSError, EOFError) as e:
            self._forget(host)
            raise LostError(f"{host.name}: lost while running {program}: {describe_error(e)}") from e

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
        _, began, out = result.out.partition(f"{BEGIN}\n")
        if not began:
            raise _no_shell(with_real_login(host), result)
        must_have_become_root(with_real_login(host), result.status, result.err)
        return result._replace(out=out)

    def open(self, host: Host, argv: Sequence[str]) -> Stream:
        """Start ``argv`` as root on ``host``; raises UnreachableError if it does not start."""
        line, before = self._as_root(host, argv)
        try:
            writer, reader, _ = self._start(host, line, _STREAM_SECONDS)
        except (paramiko.SSHException, OSError, EOFError) as e:
            self._forget(host)
            raise UnreachableError(f"{host.name}: no command begins there: {describe_error(e)}") from e
        stream = ChannelStream(host.name, writer, reader, BEGIN)
        stream.write(before.encode())
        return stream

    def fetch(self, host: Host, path: str, target: Path, meter: Meter | None = None, *, sha256: str = "") -> None:
        """Copy the file ``path`` of ``host`` to ``target`` on this machine (0600), atomically.

        Raises IntegrityError if the copy does not have the digest ``sha256``, or else that of the file on the host.
        """
        size_bytes = self._size(host, path)
        expected = sha256 or self._digest(host, path, size_bytes)
        found = hashlib.sha256()
        if meter:
            meter.expect(size_bytes)
        with _written(self.read_blocks(host, path), target, meter, found.update):
            if sha256 and found.hexdigest() != sha256:
                raise IntegrityError(f"the file on {host.name} has a different SHA-256")
            if found.hexdigest() != expected:
                raise IntegrityError(f"{host.name}: {path} did not arrive whole", hint="run the same command again")

    def fetch_snapshot(self, host: Host, path: str, target: Path, meter: Meter, saving: Future[str]) -> str:
        """Like ``fetch``, for a snapshot of etcd, which must match the digest at its end; return its SHA-256.

        The copy begins while etcdctl is ``saving`` it, and raises the error of that.
        """
        found = SnapshotDigest()
        with _written(self._follow_snapshot(host, path, saving), target, meter, found.update):
            if not found.matches_end():
                raise IntegrityError(
                    f"{host.name}: the snapshot is damaged: the digest at its end does not match its data",
                    hint="run the same command again",
                )
        return found.hexdigest()

    def _follow_snapshot(self, host: Host, path: str, saving: Future[str]) -> Generator[bytes]:
        """Yield the bytes of a snapshot as they are written; etcdctl gives the file its name at the end."""
        next_byte = 1
        while not wait([saving], timeout=scaled(_FOLLOW_SECONDS)).done:
            # The file may not exist yet, or have its name by now.
            argv = ["sh", "-c", 'tail -c "$0" "$1" || true', f"+{next_byte}", f"{path}.part"]
            for block in self._output_blocks(host, argv, path):
                next_byte += len(block)
                yield block
        saving.result()
        yield from self._output_blocks(host, ["tail", "-c", f"+{next_byte}", path], path)

    def _size(self, host: Host, path: str) -> int:
        return int(self.run(host, ["stat", "-L", "-c", "%s", path]).out or 0)

    def _digest(self, host: Host, path: str, size_bytes: int) -> str:
        output = self.run(host, ["sha256sum", path], timeout=seconds_for(size_bytes, 600))
        if output.status != 0:
            raise ScalerError(f"{host.name}: {path} cannot be read: {output.err.strip()}")
        return output.out.split()[0].lstrip("\\")

    def _start(self, host: Host, line: str, timeout: float) -> tuple[Any, Any, Any]:
        try:
            return self._start_once(host, line, timeout)
        except NoChannelError:
            # No command was started. The connection may be broken without an error: try once with a new one.
            self._forget(host)
            return self._start_once(host, line, timeout)

    def _start_once(self, host: Host, line: str, timeout: float) -> tuple[Any, Any, Any]:
        """Start ``line``; on a new connection if the present one is full, which stays open for its commands."""
        for _ in range(_CONNECTIONS):
            with suppress(ChannelRefusedError):
                return self._client(host).exec_command(line, timeout=timeout)
            self._clients.retire(host.name)
        raise ChannelRefusedError("sshd refuses sessions; see MaxSessions")


def _send_blocks(channel: paramiko.Channel, blocks: Iterable[bytes]) -> None:
    """Like ``send_input``, for input of any size."""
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


@contextmanager
def _written(
    blocks: Generator[bytes], target: Path, meter: Meter | None, add: Callable[[bytes], None]
) -> Iterator[None]:
    """Write ``blocks`` to a file, and ``add`` each to a digest; the file becomes ``target`` unless the body raises."""
    # Another command may be copying the same file.
    partial = target.with_name(f".{secrets.token_hex(4)}.{target.name}.partial")
    try:
        descriptor = os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "wb") as file, closing(blocks):
            for number, block in enumerate(blocks, start=1):
                add(block)
                file.write(block)
                if number % _BLOCKS_PER_FLUSH == 0:
                    os.fsync(descriptor)
                if meter:
                    meter.add(len(block))
        yield
        disk.move(partial, target)
    except LostError as e:
        # Reading has changed nothing on the host.
        raise UnreachableError(e.message, hint=e.hint) from e
    except OSError as e:
        raise ScalerError(f"{target} cannot be written: {e.strerror or e}") from e
    finally:
        partial.unlink(missing_ok=True)


def _skip_greeting(reader: paramiko.ChannelFile) -> None:
    seen = b""
    while not seen.endswith(f"{BEGIN}\n".encode()) and (byte := reader.read(1)):
        seen = seen[-len(BEGIN) :] + byte


def _no_shell(host: Host, result: SshResult) -> LoginError:
    user, output = host.connection.user, " ".join(f"{result.out} {result.err}".split())[-300:]
    chage = f"chage --lastday $(date +%F) --maxdays -1 {shlex.quote(user)}"
    expired = f"change the password, or let it never expire: {chage}"
    other = "check its shell, the shell's startup files and command= in authorized_keys; or set another ansible_user"
    return LoginError(
        f"{host.name}: {user} can log in, but no command runs: {output or f'exit status {result.status}'}",
        hint=expired if "password" in output.lower() else other,
    )
