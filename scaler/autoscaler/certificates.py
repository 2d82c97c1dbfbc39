"""Create the certificates for mutual TLS between the Cluster Autoscaler and scaler's server, with their own CA."""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING

from scaler.clients.local import git_ignore
from scaler.clients.local.files import write_atomically
from scaler.errors import InputError
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, Pair, check_ca, issue, new_ca

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime
    from pathlib import Path

SERVER_NAME, CLIENT_NAME = "scaler-autoscaler", "cluster-autoscaler"


def create_certificates(directory: Path, hosts: Sequence[str], now: datetime) -> list[Path]:
    """Write ``server`` and ``client``, each as .crt and .key, to ``directory``; an existing CA is used again.

    ``hosts`` are the names and addresses at which the autoscaler reaches the server. Returns the files.
    """
    addresses = tuple(host for host in hosts if _is_address(host))
    names = tuple(host for host in hosts if host not in addresses)
    try:
        ca, written = _ca(directory, now)
        server = issue(ca, CertificateSubject(SERVER_NAME, dns=names, addresses=addresses), [SERVER], now)
        client = issue(ca, CertificateSubject(CLIENT_NAME), [CLIENT], now)
        for name, pair in (("server", server), ("client", client)):
            written += _write(directory, name, pair)
    except OSError as e:
        raise InputError(f"{directory} cannot be written: {e.strerror}") from e
    return written


def _ca(directory: Path, now: datetime) -> tuple[Pair, list[Path]]:
    certificate, key = directory / "ca.crt", directory / "ca.key"
    if certificate.exists() != key.exists():
        one, other = (certificate, key) if certificate.exists() else (key, certificate)
        raise InputError(f"{one} exists, but {other} is missing", hint="restore it, or choose an empty directory")
    if certificate.exists():
        found = Pair(certificate.read_bytes(), key.read_bytes())
        check_ca(str(directory), found, now)
        return found, []
    ca = new_ca("scaler-autoscaler-ca", now)
    return ca, _write(directory, "ca", ca)


def _write(directory: Path, name: str, pair: Pair) -> list[Path]:
    certificate, key = directory / f"{name}.crt", directory / f"{name}.key"
    git_ignore.ignore_file(key)
    write_atomically(key, pair.key, mode=0o600)
    write_atomically(certificate, pair.certificate)
    return [certificate, key]


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True
