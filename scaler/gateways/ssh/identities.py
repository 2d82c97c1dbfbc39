"""Log in with the keys, certificates and agent of an SSH configuration, which paramiko's own login cannot combine."""

from __future__ import annotations

import base64
import socket
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import paramiko
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from paramiko.agent import AgentSSH
from paramiko.pkey import PublicBlob, UnknownKeyType

from scaler.gateways.timeouts import scaled

if TYPE_CHECKING:
    from collections.abc import Iterator

# An agent may ask its user first.
_AGENT_SECONDS = 60
# TypeError is for a key with a passphrase.
_UNUSABLE = (OSError, ValueError, TypeError, UnsupportedAlgorithm, paramiko.SSHException, UnknownKeyType)
# Without an IdentityFile, ssh lists these files, and further ones that depend on its version.
_DEFAULT_NAMES = {"id_rsa", "id_ecdsa", "id_ed25519"}
_NO_KEY = "no IdentityFile can be read without a passphrase, and ssh-agent has no key to offer"


class Identities(NamedTuple):
    """IdentityFile, CertificateFile, IdentityAgent and IdentitiesOnly; files that do not exist are skipped."""

    files: tuple[Path, ...]
    certificates: tuple[Path, ...]
    agent: str
    only: bool

    def describe_missing(self) -> str:
        """Name the key files that do not exist, except for ssh's defaults; empty if there are none."""
        files = list(self.files)
        if _DEFAULT_NAMES.issubset(file.name for file in files):
            files = [file for file in files if not file.match(".ssh/id_*")]
        missing = []
        for file in dict.fromkeys(files):
            with suppress(OSError):
                if not file.exists():
                    missing.append(f"{file}: no such file")
        return "; ".join(missing)


class IdentityLogin(NamedTuple):
    """An authentication strategy for paramiko."""

    user: str
    identities: Identities
    password: str | None

    def authenticate(self, transport: paramiko.Transport) -> None:
        """Try each key, and then the password; raises SSHException if none is accepted."""
        missing = self.identities.describe_missing()
        error = paramiko.SSHException(missing or _NO_KEY)
        with socket.socket(socket.AF_UNIX) as agent:
            for key in self._offers(_agent_keys(agent, self.identities.agent)):
                try:
                    needed = transport.auth_publickey(self.user, key)
                    if transport.is_authenticated():
                        return
                    error = paramiko.AuthenticationException(f"sshd also asks for {' or '.join(needed)}")
                except paramiko.AuthenticationException as e:
                    error = paramiko.AuthenticationException(f"{e} ({missing})") if missing else e
                if not transport.is_active():
                    raise error
        if self.password:
            transport.auth_password(self.user, self.password)
        if not transport.is_authenticated():
            raise error

    def _offers(self, in_agent: list[paramiko.PKey]) -> Iterator[paramiko.PKey]:
        """Yield each key with each of its certificates, and then without one."""
        paths = self.identities.certificates or [Path(f"{file}-cert.pub") for file in self.identities.files]
        certificates = list(filter(None, map(_read_public, paths)))
        for key in self._keys(in_agent, certificates):
            own = [certificate for certificate in certificates if _plain(certificate.key_blob) == key.asbytes()]
            for certificate in (*own, None):
                key.public_blob = certificate
                yield key

    def _keys(self, in_agent: list[paramiko.PKey], certificates: list[PublicBlob]) -> Iterator[paramiko.PKey]:
        """Yield the keys of the files first: sshd allows only a few attempts."""
        by_public = dict[bytes, list[paramiko.PKey]]()
        for key in in_agent:
            by_public.setdefault(_plain(key.asbytes()), []).append(key)
        for file in dict.fromkeys(self.identities.files):
            if private := _read_private(file):
                yield from by_public.pop(private.asbytes(), [private])
            else:
                yield from by_public.pop(_public_half(file), [])
        for certificate in certificates:
            yield from by_public.pop(_plain(certificate.key_blob), [])
        if not self.identities.only:
            for keys in by_public.values():
                yield from keys


class _AgentKey(paramiko.AgentKey):
    def asbytes(self) -> bytes:
        """Return what the agent has; paramiko would strip a certificate."""
        return self.blob


class _Agent(AgentSSH):
    def __init__(self, connection: socket.socket) -> None:
        super().__init__()
        self._connect(connection)  # type: ignore[attr-defined]


def _agent_keys(connection: socket.socket, path: str) -> list[paramiko.PKey]:
    """Return the keys of the agent at ``path``; as for ssh, one that does not run has none."""
    if path:
        with suppress(OSError, paramiko.SSHException):
            connection.settimeout(scaled(_AGENT_SECONDS))
            connection.connect(path)
            return [_AgentKey(key.agent, key.blob) for key in _Agent(connection).get_keys()]
    return []


def _read_private(path: Path) -> paramiko.PKey | None:
    with suppress(*_UNUSABLE):
        return paramiko.PKey.from_path(path)
    return None


def _read_public(path: Path) -> PublicBlob | None:
    with suppress(*_UNUSABLE):
        return PublicBlob.from_file(str(path))
    return None


def _public_half(path: Path) -> bytes:
    """Return the public key of an IdentityFile that has a passphrase or is a public key; empty if there is none."""
    if public := _read_public(path) or _read_public(Path(f"{path}.pub")):
        return _plain(public.key_blob)
    with suppress(*_UNUSABLE):
        # OpenSSH's format has it unencrypted: after the cipher, the KDF, its options and the number of keys.
        content = base64.b64decode(b"".join(path.read_bytes().strip().splitlines()[1:-1]))
        fields = paramiko.Message(content.partition(b"openssh-key-v1\0")[2])
        for _ in range(3):
            fields.get_binary()
        fields.get_int()
        return fields.get_binary()
    return b""


def _plain(blob: bytes) -> bytes:
    """Return the public key in a certificate, or ``blob`` itself if it is none."""
    with suppress(*_UNUSABLE):
        found = serialization.load_ssh_public_identity(
            paramiko.Message(blob).get_binary() + b" " + base64.b64encode(blob)
        )
        if isinstance(found, serialization.SSHCertificate):
            line = found.public_key().public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
            return base64.b64decode(line.split()[1])
    return blob
