"""Log in to one SSH server, or read its host key, and explain why that fails."""

from __future__ import annotations

import socket
import time
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

import paramiko

from scaler.clients.ssh.auth.identities import without_configuration
from scaler.clients.ssh.auth.strategy import IdentityLogin, NoKeyError
from scaler.clients.ssh.errors import AccessError, HostKeyError, LoginError
from scaler.clients.ssh.known_hosts import all_keys_of, has_authority, revoked_keys
from scaler.clients.ssh.proxy_command import with_proxy_output
from scaler.clients.ssh.shared import begin_command, isolated
from scaler.clients.ssh.transport import SshTransport
from scaler.clients.timeouts import HINT, limit_text, scaled
from scaler.errors import UNREACHABLE_HINT, ScalerError, UnreachableError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from scaler.clients.ssh.hops import Hop


Link = socket.socket | paramiko.Channel
CONNECT_TIMEOUT = 8.0
_DNS = "correct the name, or add it to DNS"
_KEY = (
    "give a private key: with ansible_ssh_private_key_file in the inventory, or with --key for a host that no "
    "inventory has yet; load one with a passphrase into ssh-agent"
)
_OTHER_KEY = "put its public key into authorized_keys, or name another with ansible_ssh_private_key_file or --key"
_SSHD_LOG = (
    "try again in a minute, since sshd blocks an address after failed logins (PerSourcePenalties); "
    "if that fails too, read the log there: journalctl -u ssh -u sshd"
)
SLOW_HINT = f"if the host is only slow, {HINT}"


def fingerprint(key: paramiko.PKey) -> str:
    """Return a key's fingerprint the way ssh-keygen prints it."""
    return key.fingerprint


def host_key(address: str, port: int, name: str = "") -> paramiko.PKey:
    """Return the SSH host key of the server at ``address``, without verification and without a login."""

    def named(where: str) -> str:
        return where if name in {"", address} else f"{name} ({where})"

    try:
        with socket.create_connection((address, port), timeout=scaled(CONNECT_TIMEOUT)) as raw:
            return shown_key(raw, named(f"{address}:{port}"))
    except socket.gaierror as e:
        raise UnreachableError(f"{named(address)} does not resolve on this machine: {e.strerror}", hint=_DNS) from e
    except (OSError, paramiko.SSHException, EOFError) as e:
        raise UnreachableError(f"{named(f'{address}:{port}')} shows no SSH host key: {describe_error(e)}") from e


def describe_error(error: Exception, seconds: float | None = None) -> str:
    """Return the cause of an error of paramiko or a socket; ``seconds`` is the timeout that applied."""
    if isinstance(error, TimeoutError):
        return f"no answer within {limit_text(seconds or CONNECT_TIMEOUT)}"
    if isinstance(error, paramiko.ssh_exception.NoValidConnectionsError):
        return ", ".join(dict.fromkeys(map(str, error.errors.values())))
    # paramiko wraps the error of a connection that ends before the server's banner.
    is_wrapped = type(error) is paramiko.SSHException and isinstance(error.__context__, EOFError | ConnectionResetError)
    if is_wrapped or isinstance(error, EOFError):
        return "the connection was closed"
    return str(error) or type(error).__name__


def shown_key(raw: Link, where: str, seconds: float | None = None) -> paramiko.PKey:
    """Return the host key of the server ``where`` at the other end of ``raw``, without verification."""
    transport = SshTransport(raw)
    try:
        transport.start_client(timeout=scaled(seconds or CONNECT_TIMEOUT))
        if transport.is_active() and not transport.initial_kex_done:
            raise TimeoutError
        return transport.get_remote_server_key()
    except OSError, paramiko.SSHException, EOFError:
        transport.must_share_algorithms(where)
        raise
    finally:
        transport.close()


class NoChannelError(paramiko.SSHException):
    """The host did not open a channel, so no command was started."""


class ChannelRefusedError(NoChannelError):
    """The connection works, but the host allows no more channels on it (MaxSessions)."""


class SshClient(paramiko.SSHClient):
    """A client with a separate error for commands that were not started."""

    seconds = CONNECT_TIMEOUT

    def exec_command(self, command: str, timeout: float | None = None) -> tuple[Any, Any, Any]:  # type: ignore[override]
        """Start ``command``; raises NoChannelError if no channel opens within ``seconds``."""
        transport = self.get_transport()
        if transport is None:
            raise NoChannelError("no connection")
        deadline = time.monotonic() + scaled(self.seconds)
        try:
            channel = isolated(transport.open_session(timeout=scaled(self.seconds)))
        except (paramiko.SSHException, EOFError, OSError) as e:
            # Not by the type of the error: paramiko keeps one for all threads.
            if time.monotonic() >= deadline:
                raise NoChannelError(f"no answer within {limit_text(self.seconds)}") from e
            raise (ChannelRefusedError if transport.is_active() else NoChannelError)(describe_error(e)) from e
        channel.settimeout(timeout and scaled(timeout))
        begin_command(channel, command)
        return channel.makefile_stdin("wb", -1), channel.makefile("rb", -1), channel.makefile_stderr("r", -1)


class _KnownKeys(paramiko.MissingHostKeyPolicy):
    """Accept the host keys that OpenSSH accepts for ``hop``; paramiko's own check knows only one of each type."""

    def __init__(self, known_hosts: Path, hop: Hop, names: HopNames) -> None:
        self._file = known_hosts
        self._names = names
        self._own = all_keys_of(known_hosts, hop.known_as)
        # Like ssh, fall back on the name without its port.
        self.accepted = self._own or all_keys_of(known_hosts, hop.host_key_alias or hop.address)

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:  # noqa: ARG002
        name = self._names.name
        where = hostname if hostname == name else f"{name} ({hostname})"
        target = self._names.trust_arguments
        if key.get_base64() in revoked_keys(self._file):
            raise HostKeyError(
                f"{where}: its host key {fingerprint(key)} is revoked in {self._file}",
                hint=f"give the host a new key, then: scaler trust {target} --fingerprint FINGERPRINT",
            )
        if key in self.accepted:
            return
        if self._own:
            expected = next((own for own in self._own if own.get_name() == key.get_name()), self._own[0])
            raise paramiko.BadHostKeyException(hostname, key, expected)
        limit = "; scaler's SSH library paramiko cannot use @cert-authority" if has_authority(self._file) else ""
        raise HostKeyError(
            f"{where}: unknown host key {key.get_name()} {fingerprint(key)}{limit}",
            hint="compare it with the host's own (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub), then: "
            f"scaler trust {target} --fingerprint {fingerprint(key)}",
        )


def send_input(writer: paramiko.channel.ChannelStdinFile, text: str) -> None:
    """Send the standard input of a command; if it has ended without reading it, its exit status is the result."""
    try:
        writer.write(text)
        writer.channel.shutdown_write()
    except TimeoutError:
        raise
    except OSError:
        pass


class HopNames(NamedTuple):
    """What errors call a server: in short, with its login, and as the arguments of ``scaler trust``."""

    name: str
    where: str
    trust_arguments: str


def log_in(
    hop: Hop,
    known_hosts: Path,
    names: HopNames,
    *,
    open_link: Callable[[], Link | None],
    seconds: float,
    password: str | None = None,
) -> SshClient:
    """Return a client that is logged in to ``hop``, over the result of ``open_link`` or else directly."""
    known = _KnownKeys(known_hosts, hop, names)
    strategy = IdentityLogin(hop.user, hop.identities or without_configuration(hop.key), password)
    options: dict[str, Any] = {
        "auth_strategy": strategy,
        "transport_factory": partial(SshTransport, known_types={key.get_name() for key in known.accepted}),
        **dict.fromkeys(("timeout", "banner_timeout", "auth_timeout"), scaled(seconds)),
    }

    def connect() -> SshClient:
        link = open_link()
        client = _new_client(known, seconds)
        with (
            with_proxy_output(link),
            _explained(client, names.where, names.trust_arguments, "password" if password else "key"),
            _timed(client, names.where, seconds),
        ):
            client.connect(hop.address, port=hop.port, username=hop.user, sock=link, **options)
        if transport := client.get_transport():
            transport.set_keepalive(5)
        return client

    try:
        return connect()
    except LoginError:
        if not strategy.has_more_keys:
            raise
    return connect()


@contextmanager
def _timed(client: paramiko.SSHClient, where: str, seconds: float) -> Iterator[None]:
    """Raise an error with the limit if the login of ``client`` times out; paramiko reports that as other faults."""
    deadline = time.monotonic() + scaled(seconds)
    try:
        yield
    except (OSError, paramiko.SSHException, EOFError) as e:
        transport = client.get_transport()
        if transport is None and isinstance(e, TimeoutError):
            hint = f"{UNREACHABLE_HINT}; {SLOW_HINT}"
            raise UnreachableError(f"{where}: SSH does not answer: {describe_error(e, seconds)}", hint=hint) from e
        if isinstance(transport, SshTransport) and time.monotonic() >= deadline and transport.awaits_answer():
            why = f"it accepts connections, but the SSH login timed out after {limit_text(seconds)}"
            # The kernel of a host that hangs accepts connections too.
            kind = AccessError if transport.packetizer.greeting else UnreachableError
            raise kind(f"{where}: {why}", hint=SLOW_HINT) from e
        raise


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
        hint = _OTHER_KEY if credential == "key" else "correct ansible_password"
        raise LoginError(f"{where}: the {credential} is not accepted: {e}", hint=hint) from e
    except NoKeyError as e:
        client.close()
        raise LoginError(f"{where}: SSH answers, but there is no key to log in with: {e}", hint=_KEY) from e
    except socket.gaierror as e:
        client.close()
        why = f"its name does not resolve on this machine: {e.strerror}"
        raise UnreachableError(f"{where}: {why}", hint=_DNS) from e
    except (OSError, paramiko.SSHException, EOFError) as e:
        transport = client.get_transport()
        client.close()
        if isinstance(transport, SshTransport) and (greeting := transport.packetizer.greeting):
            transport.must_share_algorithms(where)
            why = transport.packetizer.farewell or describe_error(e)
            raise AccessError(f"{where}: sshd answers ({greeting}), but the login fails: {why}", hint=_SSHD_LOG) from e
        raise UnreachableError(f"{where}: SSH does not answer: {describe_error(e)}", hint=UNREACHABLE_HINT) from e


def _new_client(known: _KnownKeys, seconds: float) -> SshClient:
    """Return a client without host keys of its own, so that ``known`` decides about each one."""
    client = SshClient()
    client.seconds = seconds
    client.set_missing_host_key_policy(known)
    return client
