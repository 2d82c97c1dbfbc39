"""Decide which keys and certificates a login offers, by OpenSSH's rules."""

from __future__ import annotations

import os
import pwd
import re
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

lazy from scaler.clients.ssh.auth import keys

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    import paramiko

# Without an IdentityFile, ssh lists these files, and further ones that depend on its version.
_DEFAULT_NAMES = ("id_rsa", "id_ecdsa", "id_ed25519")
_FIDO_NAMES = ("id_ecdsa_sk", "id_ed25519_sk")


class Identities(NamedTuple):
    """IdentityFile, CertificateFile, IdentityAgent and IdentitiesOnly; files that do not exist are skipped."""

    files: tuple[Path, ...]
    certificates: tuple[Path, ...]
    agent: str
    only: bool

    @property
    def named_files(self) -> list[Path]:
        """The files without ssh's defaults."""
        has_defaults = {file.name for file in self.files}.issuperset(_DEFAULT_NAMES)
        return [file for file in self.files if not (has_defaults and file.match(".ssh/id_*"))]


def without_configuration(key: Path | None) -> Identities:
    """Return only ``key``, which the agent may hold; without one, the agent's keys and ssh's default files."""
    agent = os.environ.get("SSH_AUTH_SOCK", "")
    if key:
        return Identities((key,), (), agent, only=True)
    homes = [os.environ.get("HOME", "")]
    # This is ssh's home. In a container, the user may have no account.
    with suppress(KeyError):
        homes.insert(0, pwd.getpwuid(os.getuid()).pw_dir)
    files: list[Path] = []
    for home in filter(None, homes):
        files += [Path(home, ".ssh", name) for name in (*_DEFAULT_NAMES, *_FIDO_NAMES)]
    return Identities(tuple(files), (), agent, only=False)


class KeyOffer(NamedTuple):
    """A key or a certificate, and the function that signs data with an algorithm; ``file`` has the private key."""

    public: bytes
    sign: Callable[[bytes, str], bytes]
    file: Path | None = None

    @property
    def in_agent(self) -> bool:
        """Whether ssh-agent signs."""
        return self.file is None


class KeyOffers:
    """The offers of one login. Files and the agent are read only when it is their turn."""

    def __init__(self, identities: Identities, agent: keys.SshAgent, passphrase: str | None) -> None:
        self._identities = identities
        self._agent = agent
        self._passphrase = passphrase
        self._errors: dict[Path, str] = {}
        beside = [Path(f"{file}-cert.pub") for file in identities.files]
        found = map(keys.read_public, (*identities.files, *(identities.certificates or beside)))
        self._certificates = list(filter(keys.is_certificate, found))
        self._named_keys = {*map(keys.public_half, identities.files), *map(keys.plain, self._certificates)}

    def of_files(self) -> Iterator[KeyOffer]:
        """Yield the keys that can be read from files."""
        for file in dict.fromkeys(self._identities.files):
            try:
                key = keys.read_private(_private_file(file), self._passphrase)
            except FileNotFoundError:
                if file in self._identities.named_files:
                    self._errors[file] = f"{_private_file(file)}: no such file"
            except (OSError, keys.UnusableKeyError) as e:
                self._errors[file] = str(e)
            else:
                self._named_keys.add(key.asbytes())
                yield from self._with_certificates(KeyOffer(key.asbytes(), partial(_sign, key), _private_file(file)))

    def of_agent(self) -> Iterator[KeyOffer]:
        """Yield the agent's keys, first those that a file names."""
        named = [public for public in self._agent.public_keys if keys.plain(public) in self._named_keys]
        others = [] if self._identities.only else self._agent.public_keys
        for public in dict.fromkeys([*named, *others]):
            yield from self._with_certificates(KeyOffer(public, partial(self._agent.sign, public)))

    def describe_unusable(self) -> list[str]:
        """Return why files could not be used, unless the agent has their keys."""
        in_agent = set(map(keys.plain, self._agent.public_keys))
        return [why for file, why in self._errors.items() if keys.public_half(file) not in in_agent]

    def _with_certificates(self, offer: KeyOffer) -> Iterator[KeyOffer]:
        for certificate in self._certificates:
            if keys.plain(certificate) == offer.public:
                yield offer._replace(public=certificate)
        yield offer


def _private_file(file: Path) -> Path:
    """Return the file of the private key, also if ``file`` is its certificate or its public key."""
    return Path(re.sub(r"(-cert)?\.pub$", "", str(file))) if keys.read_public(file) else file


def _sign(key: paramiko.PKey, data: bytes, algorithm: str) -> bytes:
    return key.sign_ssh_data(data, algorithm).asbytes()
