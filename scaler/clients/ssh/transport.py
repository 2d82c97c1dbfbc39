"""paramiko's transport, changed so that each refusal has its own reason, and a silent cut is noticed."""

from __future__ import annotations

import logging
import math
import socket
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import paramiko
from paramiko.common import (
    MSG_CHANNEL_OPEN_FAILURE,
    MSG_DISCONNECT,
    MSG_KEXINIT,
    OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED,
)
from paramiko.packet import Packetizer

from scaler.clients.local.process import last_words
from scaler.clients.ssh.errors import AlgorithmError
from scaler.clients.ssh.shared import isolated
from scaler.clients.timeouts import scaled

if TYPE_CHECKING:
    from collections.abc import Collection

BUSY_TIMEOUT = 30.0
# A connection that forwards is probed at this interval, and closed after that much silence, as Ansible's are.
_PROBE_SECONDS = 5.0
_SILENCE_SECONDS = 15.0
_POLL_SECONDS = 0.05
# How sshd begins a connection: with its version, or with a refusal by MaxStartups or PerSourcePenalties.
_GREETINGS = ("SSH-", "Exceeded MaxStartups", "Not allowed at this time")
# The lists in a server's first message, by their keywords in sshd_config. Ciphers has one for each direction.
_ALGORITHM_LISTS = ("KexAlgorithms", "HostKeyAlgorithms", "Ciphers", "Ciphers", "MACs")
_COOKIE_BYTES = 16
_CURVE25519 = "curve25519-sha256"
# The errors that paramiko raises have what it logs. Without a handler, its tracebacks would be mixed into the output.
logging.getLogger("paramiko").addHandler(logging.NullHandler())


class ForwardRefusedError(Exception):
    """sshd has refused to open a forwarded connection."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason or "Connect failed")
        self.is_prohibited = code == OPEN_FAILED_ADMINISTRATIVELY_PROHIBITED


class _Packets(Packetizer):
    """Counts the server's messages, and keeps its refusals by channel: paramiko keeps one error for all threads."""

    def __init__(self, raw: socket.socket) -> None:
        super().__init__(raw)
        self.received = 0
        self.refusals: dict[int, ForwardRefusedError] = {}
        self.greeting = ""
        self.farewell = ""
        self.algorithms: dict[str, list[str]] = {}

    def readline(self, timeout: float) -> str:
        line = super().readline(timeout)
        if line.startswith(_GREETINGS):
            self.greeting = last_words(line)
        return line

    def read_message(self) -> tuple[int, paramiko.Message]:
        kind, message = super().read_message()
        self.received += 1
        if kind == MSG_CHANNEL_OPEN_FAILURE:
            fields = paramiko.Message(message.get_remainder())
            channel_id = fields.get_int()
            self.refusals[channel_id] = ForwardRefusedError(fields.get_int(), last_words(fields.get_text()))
        elif kind == MSG_DISCONNECT:
            fields = paramiko.Message(message.get_remainder())
            _code = fields.get_int()
            self.farewell = last_words(fields.get_text())
        elif kind == MSG_KEXINIT:
            fields = paramiko.Message(message.get_remainder()[_COOKIE_BYTES:])
            self.algorithms = {keyword: fields.get_list() for keyword in _ALGORITHM_LISTS}
        return kind, message


def _key_type(algorithm: str) -> str:
    return "ssh-rsa" if algorithm.startswith("rsa-") else algorithm


class SshTransport(paramiko.Transport):
    """A transport whose own timeouts do not end a login before scaler's do."""

    packetizer: _Packets
    _kex_info: dict[str, Any]

    def __init__(
        self,
        raw: socket.socket | paramiko.Channel,
        known_types: Collection[str] = (),
        **options: Any,  # noqa: ANN401 - paramiko's
    ) -> None:
        if isinstance(raw, socket.socket) and raw.family != socket.AF_UNIX:
            # A login or a command is several small packets: otherwise each waits for the previous acknowledgement.
            raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        super().__init__(raw, packetizer_class=_Packets, **options)
        self.banner_timeout = self.handshake_timeout = self.clear_to_send_timeout = scaled(BUSY_TIMEOUT)
        # paramiko offers AES-GCM last, although it copies more than twice the data in the same processor time.
        offered = self.get_security_options()
        offered.ciphers = sorted(offered.ciphers, key=lambda cipher: "-gcm@" not in cipher)
        # Of several host keys, the server shows the first one that is offered.
        offered.key_types = sorted(offered.key_types, key=lambda name: _key_type(name) not in known_types)
        # paramiko knows this key exchange only by its older name.
        if exchange := self._kex_info.get(f"{_CURVE25519}@libssh.org"):
            self._kex_info = self._kex_info | {_CURVE25519: exchange}
            offered.kex = [*offered.kex, _CURVE25519]
        self.session_proof: tuple[bytes, ...] = ()
        self._opening = threading.local()
        self._watched = threading.Lock()

    def awaits_answer(self) -> bool:
        """Return whether the host has not finished the handshake, or has neither accepted nor refused a credential."""
        answered = self.auth_handler.auth_event if self.auth_handler else None
        return not self.initial_kex_done or (answered is not None and not answered.is_set())

    def must_share_algorithms(self, where: str) -> None:
        """Raise AlgorithmError if the handshake with the server ``where`` has failed for lack of an algorithm."""
        own = self.get_security_options()
        lists = (own.kex, own.key_types, own.ciphers, own.ciphers, own.digests)
        for keyword, supported in zip(_ALGORITHM_LISTS, lists, strict=True):
            offered = self.packetizer.algorithms.get(keyword)
            if offered and set(offered).isdisjoint(supported):
                raise AlgorithmError(
                    f"{where}: scaler's SSH library paramiko supports none of the {keyword} of sshd: "
                    + last_words(", ".join(offered)),
                    hint=f"add one of these to {keyword} in its sshd_config, and reload sshd: "
                    + ", ".join(supported[:4]),
                )

    def forward(self, address: str, port: int, seconds: float) -> paramiko.Channel:
        """Return a TCP connection from the server to ``address``.

        Raises ForwardRefusedError, TimeoutError after ``seconds`` (scaled), or EOFError if the connection is lost.
        """
        if self._watched.acquire(blocking=False):
            threading.Thread(target=self._close_when_silent, daemon=True).start()
        self._opening.channel_id = -1
        try:
            channel = self.open_channel("direct-tcpip", (address, port), ("127.0.0.1", 0), timeout=scaled(seconds))
        except (paramiko.SSHException, OSError, EOFError) as e:
            if refusal := self.packetizer.refusals.pop(self._opening.channel_id, None):
                raise refusal from e
            if isinstance(e, paramiko.SSHException) and self.is_active():
                raise TimeoutError from e
            self.close()
            raise EOFError("the connection was closed") from e
        return isolated(channel)

    def answers(self, seconds: float) -> bool:
        """Probe the server, and return whether it sends anything within ``seconds`` (scaled)."""
        received = self.packetizer.received
        # Sending blocks if the connection is cut and its buffer is full.
        threading.Thread(target=self._probe, daemon=True).start()
        # Counted in steps, so that the time for which this process is suspended is no silence.
        for _ in range(math.ceil(scaled(seconds) / _POLL_SECONDS)):
            self.join(_POLL_SECONDS)
            if self.packetizer.received != received:
                return self.is_active()
        return False

    def _probe(self) -> None:
        with suppress(paramiko.SSHException, OSError, EOFError):
            self.global_request("keepalive@openssh.com")

    def _close_when_silent(self) -> None:
        self.join(_PROBE_SECONDS)
        while self.is_active() and self.answers(_SILENCE_SECONDS):
            self.join(_PROBE_SECONDS)
        self.close()

    def _verify_key(self, host_key: bytes, signature: bytes) -> None:
        super()._verify_key(host_key, signature)  # type: ignore[misc]
        self.session_proof = self.session_proof or (host_key, self.session_id or b"", signature)

    def _next_channel(self) -> int:
        channel_id: int = super()._next_channel()  # type: ignore[misc]
        self._opening.channel_id = channel_id
        return channel_id
