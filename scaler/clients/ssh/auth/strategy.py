"""Authenticate to sshd with keys and a password, in place of paramiko's own attempts."""

from __future__ import annotations

import socket
import threading
from itertools import chain
from typing import TYPE_CHECKING

import paramiko
from paramiko.auth_handler import AuthHandler
from paramiko.common import MSG_SERVICE_REQUEST, MSG_USERAUTH_REQUEST
from paramiko.ssh_exception import PartialAuthentication

from scaler.clients.ssh.auth import keys
from scaler.clients.ssh.auth.identities import Identities, KeyOffer, KeyOffers

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.ssh.transport import SshTransport

_KEY = "publickey"
_SUPPORTED = {_KEY, "password"}


class NoKeyError(paramiko.SSHException):
    """There is neither a password nor a key that can be offered."""


class IdentityLogin:
    """An authentication strategy for paramiko.

    sshd disconnects after a few wrong keys (MaxAuthTries). If it ``has_more_keys`` then, a second connection offers
    them, with files and agent in the other order. One of the two orders is OpenSSH's: the agent first.
    """

    def __init__(self, user: str, identities: Identities, password: str | None) -> None:
        self.has_more_keys = False
        self._user = user
        self._identities = identities
        self._password = password
        self._refused: set[bytes] = set()
        self._reasons: list[str] = []

    def authenticate(self, transport: SshTransport) -> None:
        """Try the keys and the password; raises SSHException with all reasons if they do not suffice."""
        with socket.socket(socket.AF_UNIX) as connection:
            agent = keys.SshAgent(connection, self._identities.agent, transport.session_proof)
            offers = KeyOffers(self._identities, agent, self._password)
            self._try_keys(transport, offers)
            if self._password and _can_continue(transport) and _KEY in self._try_password(transport, self._password):
                self._try_keys(transport, offers)
            if transport.is_authenticated():
                return
            unusable = offers.describe_unusable()
        if not self._reasons:
            raise NoKeyError("; ".join(unusable) or "no key file exists, and ssh-agent has no key to offer")
        raise paramiko.AuthenticationException("; ".join(dict.fromkeys([*self._reasons, *unusable])))

    def _in_order(self, offers: KeyOffers) -> Iterator[KeyOffer]:
        sources = [offers.of_agent(), offers.of_files()]
        if self._identities.named_files:
            sources.reverse()
        if self.has_more_keys:
            sources.reverse()
        return (offer for offer in chain(*sources) if offer.public not in self._refused)

    def _try_keys(self, transport: SshTransport, offers: KeyOffers) -> None:
        requests = _KeyRequests(transport)
        remaining = self._in_order(offers)
        for offer in remaining:
            needed = [_KEY]
            try:
                needed = requests.log_in(self._user, offer)
                self._reasons.append(_describe_methods("also", needed))
            except keys.UnusableKeyError as e:
                self._reasons.append(str(e))
            except paramiko.BadAuthenticationType as e:
                needed = e.allowed_types
                self._reasons.append(_describe_methods("only", needed))
            except paramiko.AuthenticationException as e:
                self._refused.add(offer.public)
                source = offer.file or "ssh-agent"
                self._reasons.append(transport.packetizer.farewell or f"{source}: {str(e).rstrip('.')}")
            if _KEY not in needed or not _can_continue(transport):
                break
        self.has_more_keys = bool(transport.packetizer.farewell) and any(remaining)

    def _try_password(self, transport: SshTransport, password: str) -> list[str]:
        """Return the methods that sshd asks for after it has accepted the password."""
        try:
            needed = transport.auth_password(self._user, password)
        except paramiko.BadAuthenticationType as e:
            self._reasons.append(_describe_methods("only", e.allowed_types))
        except paramiko.AuthenticationException as e:
            self._reasons.append(str(e).rstrip("."))
        else:
            self._reasons.append(_describe_methods("also", needed))
            return needed
        return []


def _can_continue(transport: SshTransport) -> bool:
    return transport.is_active() and not transport.is_authenticated() and not transport.awaits_answer()


def _describe_methods(adverb: str, methods: list[str]) -> str:
    text = f"sshd {adverb} asks for {' or '.join(methods)}"
    if _SUPPORTED.isdisjoint(methods):
        text += " (scaler's paramiko has no Kerberos and no one-time passwords; see sshd's AuthenticationMethods)"
    return text


class _KeyRequests(AuthHandler):
    """Offers keys as OpenSSH does: the agent signs only with a key that sshd accepts, since it may ask its user.

    paramiko would sign with each key, and in the connection's thread, which ends if the agent declines.
    """

    def log_in(self, user: str, offer: KeyOffer) -> list[str]:
        """Return the methods that sshd still asks for; raises AuthenticationException or UnusableKeyError."""
        if self.transport.auth_handler is not self:
            self.transport.auth_handler = self
            self.auth_method = _KEY
            self._send(keys.message_of(MSG_SERVICE_REQUEST, "ssh-userauth"))
        algorithm = self._finalize_pubkey_algorithm(keys.type_of(offer.public))  # type: ignore[attr-defined]

        def new_request(*, signed: bool) -> paramiko.Message:
            return keys.message_of(MSG_USERAUTH_REQUEST, user, "ssh-connection", _KEY, signed, algorithm, offer.public)

        if offer.in_agent:
            self._send(new_request(signed=False))
            if self.authenticated:
                return []
        request = new_request(signed=True)
        session = paramiko.Message()
        session.add(self.transport.session_id)
        request.add(offer.sign(session.asbytes() + request.asbytes(), algorithm))
        return self._send(request)

    def _send(self, request: paramiko.Message) -> list[str]:
        self.auth_event = threading.Event()
        self.transport._send_user_message(request)  # type: ignore[attr-defined]  # noqa: SLF001
        return self.wait_for_response(self.auth_event)

    def _proceed(self, _response: paramiko.Message) -> None:
        """End the wait for a response that is neither a success nor a refusal."""
        self.transport.saved_exception = PartialAuthentication([])
        self.abort()

    # The response that accepts a key has the number of a request for information.
    _parse_service_accept = _parse_userauth_info_request = _proceed
