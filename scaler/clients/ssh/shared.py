"""Share SSH connections between threads: sshd drops logins if too many arrive at once (MaxStartups)."""

from __future__ import annotations

import threading
from concurrent.futures import Future
from typing import TYPE_CHECKING, cast

from paramiko import Message, SSHException
from paramiko.common import cMSG_CHANNEL_CLOSE, cMSG_CHANNEL_EOF, cMSG_CHANNEL_REQUEST

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

    from paramiko import Channel, SSHClient, Transport


class SharedClients:
    """One open connection for each key. Threads that need it during the login get that login's result, or its error."""

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._logins: dict[Hashable, Future[SSHClient]] = {}
        self._opened: list[SSHClient] = []

    def get(self, key: Hashable, connect: Callable[[], SSHClient]) -> SSHClient:
        """Return the connection for ``key``; call ``connect`` if none is open or being opened."""
        own: Future[SSHClient] = Future()
        with self._guard:
            attempt = self._logins.get(key)
            if attempt is None or (attempt.done() and (attempt.exception() or not is_open(attempt.result()))):
                attempt = self._logins[key] = own
        if attempt is own:
            try:
                client = connect()
            except BaseException as e:
                own.set_exception(e)
                raise
            with self._guard:
                self._opened = [*filter(is_open, self._opened), client]
            own.set_result(client)
        return attempt.result()

    def retire(self, key: Hashable, only: SSHClient | None = None) -> SSHClient | None:
        """Have the next ``get`` log in again; return the connection, which stays open for those that use it.

        With ``only``, a newer connection than that one is kept.
        """
        with self._guard:
            attempt = self._logins.get(key)
            if attempt is None or not attempt.done():
                return None
            if only and (attempt.exception() or attempt.result() is not only):
                return None
            del self._logins[key]
        return None if attempt.exception() else attempt.result()

    def close(self) -> None:
        """Close all connections, the newest first: it may go through an older one."""
        with self._guard:
            opened, self._opened, self._logins = self._opened, [], {}
        for client in reversed(opened):
            client.close()


def isolated(channel: Channel) -> Channel:
    """Return ``channel``, changed so that its end cannot end the other channels of its connection."""
    channel.transport = cast("Transport", _UntilClosed(channel.get_transport()))
    return channel


def begin_command(channel: Channel, command: str) -> None:
    """Start ``command`` as paramiko does, but save the round trip for sshd's confirmation before its input is sent.

    If sshd refuses the command, paramiko closes the channel.
    """
    request = Message()
    request.add_byte(cMSG_CHANNEL_REQUEST)
    request.add_int(channel.remote_chanid)
    request.add_string("exec")
    request.add_boolean(b=True)
    request.add_string(command)
    channel.transport._send_user_message(request)  # type: ignore[union-attr]  # noqa: SLF001 - channels call it


class _UntilClosed:
    """The transport as one channel sees it: nothing is sent after the channel's last message.

    If one thread closes a channel while another writes to it, paramiko may send the data last. sshd then disconnects.
    """

    def __init__(self, transport: Transport) -> None:
        self._transport, self._sending, self._ended = transport, threading.Lock(), False

    def __getattr__(self, name: str) -> object:
        return getattr(self._transport, name)

    def _send_user_message(self, message: Message) -> None:
        kind = message.asbytes()[:1]
        with self._sending:
            if self._ended:
                return
            self._ended = kind == cMSG_CHANNEL_CLOSE
            try:
                self._transport._send_user_message(message)  # type: ignore[attr-defined]  # noqa: SLF001 - channels call it
            except EOFError, OSError, SSHException:
                # A channel of a lost connection closes without an error.
                if kind not in {cMSG_CHANNEL_EOF, cMSG_CHANNEL_CLOSE}:
                    raise


def is_open(client: SSHClient) -> bool:
    """Return whether the connection works, as far as paramiko has noticed."""
    transport = client.get_transport()
    return bool(transport and transport.is_active())
