"""Keep one SSH connection for each host and jump host, and forward TCP connections through them."""

from __future__ import annotations

from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, NamedTuple

import paramiko

from scaler.clients.ssh import login
from scaler.clients.ssh.errors import (
    AccessError,
    HostKeyError,
    JumpHostError,
    LoginError,
    SudoError,
    TargetUnreachableError,
    forwarding_prohibited,
)
from scaler.clients.ssh.hops import SSH_PORT, Hop, hop_of, with_real_login
from scaler.clients.ssh.login import SLOW_HINT, describe_error, host_key, log_in, shown_key
from scaler.clients.ssh.proxy_check import ProxyCheck
from scaler.clients.ssh.proxy_command import ProxySocket, with_proxy_output
from scaler.clients.ssh.shared import SharedClients
from scaler.clients.ssh.sudo import check_sudo_password
from scaler.clients.ssh.transport import BUSY_TIMEOUT, ForwardRefusedError, SshTransport
from scaler.errors import ScalerError, UnreachableError
from scaler.model.endpoints import join_host_port

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable, Iterator, Mapping
    from pathlib import Path

    from scaler.model.inventory import Connection, Host

# Once this many hosts have answered, logins and new channels get more time: they share the processors of this machine,
# of a jump host, and often of a hypervisor.
MANY_HOSTS = 16
_JUMP_KEY = (
    "put the public key into authorized_keys there, or give the jump host's own key: with ssh_jump_key or the "
    "ProxyCommand's -i in the inventory, with IdentityFile in an SSH configuration, or with --jump-key when you create "
    "an inventory; load one with a passphrase into ssh-agent"
)


class SshConnections:
    """Connections stay open until ``close``. ``answered`` are the names of hosts with a login.

    ``listed`` are the hosts in the inventory; hints name any other host by its address.
    """

    def __init__(self, known_hosts: Path, listed: Mapping[str, Host] | None = None) -> None:
        self.answered: set[str] = set()
        self._listed = listed
        self._known_hosts = known_hosts
        self._clients = SharedClients()
        self._jumps = SharedClients()
        self._sudo_errors: dict[Connection, SudoError] = {}
        self._proxy_check = ProxyCheck(self._log_in)

    def connect(self, host: Host, *, to_jump: bool) -> None:
        """Log in to ``host``, or only to its last jump host, unless that connection is open."""
        jump = hop_of(host.connection).via
        if to_jump and jump:
            with self._jump_source(jump) as source:
                source.clients.get(source.key, source.connect)
        else:
            self._client(host)

    def forward(
        self, host: Host, address: str, port: int, *, from_jump: bool, seconds: float | None = None
    ) -> paramiko.Channel:
        """Return a TCP connection to ``address``: from the last jump host of ``host``, or from the host itself.

        Without a jump host, ``from_jump`` has no effect. The target has ``seconds`` (scaled) to answer. Raises
        ForwardingProhibitedError or TargetUnreachableError; any other UnreachableError means that SSH does not work.
        """
        hop = hop_of(host.connection)
        if from_jump and hop.via:
            with _naming(host.name):
                return self._forward_from_jump(hop.via, address, port, seconds)
        source = _Source(f"{host.name} ({hop})", self._clients, host.name, lambda: self._connect(host))
        return source.forward(address, port, seconds)

    def host_key(self, host: Host) -> paramiko.PKey:
        """Return the SSH host key of ``host``, without verification and without a login there."""
        return self.key_of(hop_of(host.connection), host.name)

    def key_of(self, hop: Hop, name: str) -> paramiko.PKey:
        """Like ``host_key``, for any server; errors call it ``name``."""
        with _naming(name):
            link = self._link_to(hop)
        if link is None:
            return host_key(hop.address, hop.port, name)
        seconds = _login_seconds(hop)
        with with_proxy_output(link):
            try:
                return shown_key(link, name, seconds)
            except (OSError, paramiko.SSHException, EOFError) as e:
                raise UnreachableError(f"{name} shows no SSH host key: {describe_error(e, seconds)}") from e

    def close(self) -> None:
        """Close all connections."""
        self._clients.close()
        self._jumps.close()
        self._sudo_errors.clear()

    def _forget(self, host: Host) -> None:
        if client := self._clients.retire(host.name):
            client.close()
        # The connection to the jump host may be the broken one. If it is not, other hosts are still using it.
        self._jumps.retire(hop_of(host.connection).via)

    def _client(self, host: Host) -> paramiko.SSHClient:
        return self._clients.get(host.name, lambda: self._connect(host))

    def _connect(self, host: Host) -> paramiko.SSHClient:
        connection = host.connection
        if refusal := self._sudo_errors.get(connection):
            # Several attempts with a wrong password can lock the user.
            raise refusal
        try:
            client = self._log_in(host)
        except UnreachableError as e:
            if type(e) is UnreachableError and self._proxy_may_be_broken(host):
                raise JumpHostError(f"{e.message}; no other host answers through that command", hint=e.hint) from e
            raise
        self.answered.add(host.name)
        try:
            check_sudo_password(with_real_login(host), client)
        except ScalerError as e:
            client.close()
            if isinstance(e, SudoError):
                self._sudo_errors[connection] = e
            raise
        return client

    def _log_in(self, host: Host) -> paramiko.SSHClient:
        connection = host.connection
        hop = hop_of(connection)
        by_address = connection.address + (f" --port {connection.port}" if connection.port != SSH_PORT else "")
        trust_arguments = host.name if self._listed is None or host.name in self._listed else by_address
        return log_in(
            hop,
            self._known_hosts,
            login.HopNames(host.name, f"{host.name} ({hop})", trust_arguments),
            open_link=lambda: self._through(host),
            seconds=BUSY_TIMEOUT if len(self.answered) >= MANY_HOSTS else _login_seconds(hop),
            password=connection.password.get_secret_value() if connection.password else None,
        )

    def _proxy_may_be_broken(self, silent: Host) -> bool:
        hop = hop_of(silent.connection)
        if not hop.proxy_command or self._listed is None:
            return False
        others = [host for host in self._listed.values() if host.name != silent.name]
        others.sort(key=lambda host: host.name not in self.answered)
        return not self._proxy_check.reaches_another(hop, others)

    def _through(self, host: Host) -> login.Link | None:
        with _naming(host.name):
            return self._link_to(hop_of(host.connection))

    def _link_to(self, hop: Hop) -> login.Link | None:
        """Return the connection to the sshd of ``hop``; None if this machine connects to it directly."""
        if hop.via is None:
            return ProxySocket(hop.proxy_command) if hop.proxy_command else None
        try:
            return self._forward_from_jump(hop.via, hop.address, hop.port)
        except TargetUnreachableError as e:
            raise UnreachableError(e.message, hint="check the host's name or address there, its port and sshd") from e

    def _forward_from_jump(self, jump: Hop, address: str, port: int, seconds: float | None = None) -> paramiko.Channel:
        """All hosts share one connection to a jump host: MaxSessions does not count forwarded connections."""
        with self._jump_source(jump) as source:
            return source.forward(address, port, seconds)

    @contextmanager
    def _jump_source(self, jump: Hop) -> Iterator[_Source]:
        """Yield a jump host, and mark its errors as those of a jump host."""
        trust_arguments = jump.name if jump.port == SSH_PORT else f"{jump.name} --port {jump.port}"
        names = login.HopNames(f"its jump host {jump.name}", f"its jump host ({jump})", trust_arguments)

        def connect() -> paramiko.SSHClient:
            return log_in(
                jump, self._known_hosts, names, open_link=lambda: self._link_to(jump), seconds=_login_seconds(jump)
            )

        try:
            yield _Source(names.where, self._jumps, jump, connect)
        except (LoginError, HostKeyError) as e:
            e.is_jump_fault = True
            if type(e) is LoginError:
                e.hint = _JUMP_KEY
                e.jump_host = e.jump_host or names.where
            raise
        except UnreachableError as e:
            if type(e) in {UnreachableError, AccessError}:
                raise JumpHostError(e.message, hint=e.hint) from e
            raise


class _Source(NamedTuple):
    """A server that forwards, with the place of its shared connection and the function that logs in."""

    where: str
    clients: SharedClients
    key: Hashable
    connect: Callable[[], paramiko.SSHClient]

    def forward(self, address: str, port: int, seconds: float | None) -> paramiko.Channel:
        """Return a TCP connection from the server to ``address``; log in again, once, if the connection is lost."""
        seconds = seconds or login.CONNECT_TIMEOUT
        target = join_host_port(address, port)
        for _ in range(2):
            client = self.clients.get(self.key, self.connect)
            transport = client.get_transport()
            if not isinstance(transport, SshTransport):
                continue
            try:
                with suppress(EOFError):
                    return transport.forward(address, port, seconds)
            except ForwardRefusedError as e:
                if e.is_prohibited:
                    raise forwarding_prohibited(self.where, [target]) from e
                raise self._unreachable(target, str(e)) from e
            except TimeoutError as e:
                if transport.answers(login.CONNECT_TIMEOUT / 2):
                    raise self._unreachable(target, describe_error(e, seconds)) from e
            # It stays open for its other channels: sshd is also silent while it waits for DNS.
            self.clients.retire(self.key, client)
        raise UnreachableError(
            f"{self.where}: SSH was lost while connecting to {target}",
            hint=f"check its network and its DNS; {SLOW_HINT}",
        )

    def _unreachable(self, target: str, why: str) -> TargetUnreachableError:
        return TargetUnreachableError(
            f"{self.where} does not reach {target}: {why}",
            hint="check the address, the port and the firewalls between them",
        )


def _login_seconds(hop: Hop) -> float:
    """Return the timeout of a login; a ProxyCommand may first have to log in to a service of its own."""
    return BUSY_TIMEOUT if hop.proxy_command else login.CONNECT_TIMEOUT


@contextmanager
def _naming(name: str) -> Iterator[None]:
    """Begin the errors of the way to a host with its ``name``."""
    try:
        yield
    except ScalerError as e:
        raise type(e)(f"{name}: {e.message}", hint=e.hint) from e
