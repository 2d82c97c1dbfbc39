"""Read the keys for a login from files and from ssh-agent. A public key or certificate is bytes, as SSH sends it."""

from __future__ import annotations

import base64
import io
import shlex
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

import paramiko
from cryptography.exceptions import InvalidTag, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from paramiko.agent import AgentSSH

from scaler.clients.timeouts import scaled

if TYPE_CHECKING:
    import socket

# An agent may ask its user first.
_AGENT_SECONDS = 60
_LIST, _SIGN, _EXTENSION = 11, 13, 27
_SIGN_FLAGS = {"rsa-sha2-256": 2, "rsa-sha2-512": 4}
_CERTIFICATE = "-cert-v01@openssh.com"


class UnusableKeyError(Exception):
    """A key cannot sign; the message says why."""


def message_of(kind: int, *fields: object) -> paramiko.Message:
    """Return a message for sshd or ssh-agent."""
    message = paramiko.Message()
    message.add_byte(bytes([kind]))
    message.add(*fields)
    return message


class SshAgent(AgentSSH):
    """The agent at ``path``, for one login. paramiko's own client fails on certificates and on some comments.

    ``session`` is the server's host key, the session's ID and its signature, for keys that only some servers may get.
    """

    def __init__(self, connection: socket.socket, path: str, session: tuple[bytes, ...]) -> None:
        super().__init__()
        self._conn = connection
        self._path = path
        self._session = session

    @cached_property
    def public_keys(self) -> list[bytes]:
        """Its keys and certificates; as for ssh, an agent that does not run has none."""
        keys: list[bytes] = []
        if not self._path:
            return keys
        with suppress(OSError, paramiko.SSHException):
            self._conn.settimeout(scaled(_AGENT_SECONDS))
            self._conn.connect(self._path)
            is_forwarded = False
            self._request(message_of(_EXTENSION, "session-bind@openssh.com", *self._session, is_forwarded))
            response = self._request(message_of(_LIST))
            for _ in range(response.get_int()):
                keys.append(response.get_binary())
                _comment = response.get_binary()
        return keys

    def sign(self, public: bytes, data: bytes, algorithm: str) -> bytes:
        """Return the signature of ``data``; raises UnusableKeyError."""
        request = message_of(_SIGN, public, data)
        request.add_int(_SIGN_FLAGS.get(algorithm.removesuffix(_CERTIFICATE), 0))
        try:
            signature = self._request(request).get_binary()
        except (OSError, paramiko.SSHException) as e:
            # A late response would be taken for that to the next request.
            self._conn.close()
            raise UnusableKeyError(f"ssh-agent does not sign: {e}") from e
        if not signature:
            raise UnusableKeyError("ssh-agent does not sign with a key that sshd accepts; unlock or confirm it")
        return signature

    def _request(self, request: paramiko.Message) -> paramiko.Message:
        """Return the fields of the response; those of a refusal are empty."""
        response: paramiko.Message = self._send_message(request)[1]  # type: ignore[attr-defined]
        return response


def read_private(path: Path, passphrase: str | None) -> paramiko.PKey:
    """Return the key in a file of OpenSSH's format, PEM or PKCS#8; raises UnusableKeyError or OSError."""
    content = path.read_bytes()
    remedy = f"load it into ssh-agent: ssh-add {shlex.quote(str(path))}"
    try:
        return _parse_private(content, None)
    except TypeError as e:
        if passphrase:
            with suppress(ValueError, UnsupportedAlgorithm, InvalidTag):
                return _parse_private(content, passphrase.encode())
        raise UnusableKeyError(f"{path} has a passphrase; {remedy}") from e
    except (ValueError, UnsupportedAlgorithm, paramiko.SSHException) as e:
        why = f"paramiko finds no private RSA, ECDSA or Ed25519 key in {path}"
        raise UnusableKeyError(f"{why}; if it is another kind, like a FIDO key, {remedy}") from e


def _parse_private(content: bytes, passphrase: bytes | None) -> paramiko.PKey:
    load = serialization.load_ssh_private_key if b"BEGIN OPENSSH" in content else serialization.load_pem_private_key
    key = load(content, passphrase)
    if isinstance(key, rsa.RSAPrivateKey):
        return paramiko.RSAKey(key=key)
    if isinstance(key, ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey):
        is_ecdsa = isinstance(key, ec.EllipticCurvePrivateKey)
        kind = paramiko.ECDSAKey if is_ecdsa else paramiko.Ed25519Key
        form = serialization.PrivateFormat.TraditionalOpenSSL if is_ecdsa else serialization.PrivateFormat.OpenSSH
        text = key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption()).decode()
        return kind.from_private_key(io.StringIO(text))
    raise UnsupportedAlgorithm(type(key).__name__)


def read_public(path: Path) -> bytes:
    """Return the public key or the certificate in a file like id_rsa.pub; empty if it is none."""
    with suppress(OSError, ValueError):
        kind, encoded = path.read_bytes().split()[:2]
        public = base64.b64decode(encoded)
        if public[4:].startswith(kind):
            return public
    return b""


def public_half(path: Path) -> bytes:
    """Return the public key of an IdentityFile, without its passphrase; empty if that is not possible."""
    with suppress(OSError, ValueError):
        # OpenSSH's format has it unencrypted: after the cipher, the KDF, its options and the number of keys.
        content = base64.b64decode(b"".join(path.read_bytes().strip().splitlines()[1:-1]))
        fields = paramiko.Message(content.partition(b"openssh-key-v1\0")[2])
        for _ in range(3):
            fields.get_binary()
        if fields.get_int():
            return fields.get_binary()
    return plain(read_public(path) or read_public(Path(f"{path}.pub")))


def type_of(public: bytes) -> str:
    """Return the type of a key or a certificate, like ssh-rsa."""
    return paramiko.Message(public).get_binary().decode(errors="replace")


def is_certificate(public: bytes) -> bool:
    """Return whether ``public`` is a certificate, and not a plain key."""
    return type_of(public).endswith(_CERTIFICATE)


def plain(public: bytes) -> bytes:
    """Return the key in a certificate, or ``public`` itself if it is none. Only sshd judges the other fields."""
    if not is_certificate(public):
        return public
    kind = type_of(public).removesuffix(_CERTIFICATE)
    count = 1 if "ed25519" in kind else 2
    if kind.startswith("sk-"):
        # A FIDO key also names its application.
        kind += "@openssh.com"
        count += 1
    certificate = paramiko.Message(public)
    _type, _nonce, *fields = (certificate.get_binary() for _ in range(2 + count))
    key = paramiko.Message()
    key.add(kind, *fields)
    return key.asbytes()
