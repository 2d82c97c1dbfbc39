"""Log in to one SSH server, or read its host key, and explain why that fails."""

from __future__ import annotations

import socket
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

import paramiko

from scaler.errors import UNREACHABLE_HINT, ScalerError, UnreachableError
from scaler.gateways.ssh.errors import (
    HostKeyError,
    LoginError,
)
from scaler.gateways.ssh.hops import SSH_PORT, Hop
from scaler.gateways.ssh.identities import IdentityLogin
from scaler.gateways.ssh.known_hosts import keys_of
from scaler.gateways.ssh.proxy_command import with_proxy_output
from scaler.gateways.ssh.shared import begin_command, isolated
from scaler.gateways.ssh.transport import SshTransport
from scaler.gateways.timeouts import HINT, limit_text, scaled

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


Link = socket.socket | paramiko.Channel
CONNECT_TIMEOUT = 8.0
_DNS = "correct the name, or add it to DNS"
_KEY = (
    "give a private key: with ansible_ssh_private_key_file in the inventory, or with --key for a host that no "
    "inventory has yet; load one with a passphrase into ssh-agent"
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
            return shown_key(raw)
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


def shown_key(raw: Link, seconds: float | None = None) -> paramiko.PKey:
    """Return the host key of the server at the other end of ``raw``, without verification."""
    transport = SshTransport(raw)
    try:
        transport.start_client(timeout=scaled(seconds or CONNECT_TIMEOUT))
        if transport.is_active() and not transport.initial_kex_done:
            raise TimeoutError
        return transport.get_remote_server_key()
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
    link: Link | None,
    seconds: float,
    password: str | None = None,
) -> SshClient:
    """Return a client that is logged in to ``hop``, over ``link`` or else directly."""
    client = _new_client(known_hosts, hop.address, hop.port, names.name, names.trust_arguments, hop.host_key_alias)
    client.seconds = seconds
    credential = "password" if password else "key"
    with (
        with_proxy_output(link),
        _explained(client, names.where, names.trust_arguments, credential),
        _timed(client, names.where, seconds),
    ):
        client.connect(
            hop.address,
            port=hop.port,
            username=hop.user,
            sock=link,
            password=password,
            **_login(hop, seconds, password),
        )
    if transport := client.get_transport():
        transport.set_keepalive(5)
    return client


def _login(hop: Hop, seconds: float, password: str | None) -> dict[str, Any]:
    """Return the keys and timeouts for the login of a client."""
    return {
        "auth_strategy": IdentityLogin(hop.user, hop.identities, password) if hop.identities else None,
        "key_filename": str(hop.key) if hop.key else None,
        "allow_agent": hop.key is None,
        "look_for_keys": hop.key is None,
        "transport_factory": SshTransport,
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
            hint = f"{UNREACHABLE_HINT}; {SLOW_HINT}"
            raise UnreachableError(f"{where}: SSH does not answer: {describe_error(e, seconds)}", hint=hint) from e
        if transport and time.monotonic() >= deadline and _awaits_answer(transport):
            why = f"it accepts connections, but the SSH login timed out after {limit_text(seconds)}"
            raise UnreachableError(f"{where}: {why}", hint=SLOW_HINT) from e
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
        raise UnreachableError(f"{where}: SSH does not answer: {describe_error(e)}", hint=UNREACHABLE_HINT) from e


def _new_client(known_hosts: Path, address: str, port: int, name: str, target: str, alias: str = "") -> SshClient:
    """Return a client that knows only the keys that ``known_hosts`` has for ``alias``, or ``address`` and ``port``."""
    client, entry = SshClient(), address if port == SSH_PORT else f"[{address}]:{port}"
    for key in keys_of(known_hosts, alias or entry):
        client.get_host_keys().add(entry, key.get_name(), key)
    client.set_missing_host_key_policy(_Refuse(name, target))
    return client
