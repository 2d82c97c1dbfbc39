"""The certificates of a cluster as they are listed, and the part of a plan that renews them."""

from __future__ import annotations

from datetime import datetime, timedelta
from functools import cached_property
from typing import Literal

from pydantic import Field

from scaler.model.base import Value

# In place of a host's name, for the files of the machine that runs scaler.
HERE = "this machine"
# How long before its end a certificate is reported.
WARN = timedelta(days=30)
URGENT = timedelta(days=7)


class ClusterCertificate(Value):
    """A certificate in a file, or one that is served at an address; ``what`` is the path or the address.

    ``stale`` are the components that still use an earlier certificate than their file has.
    """

    host: str
    what: str
    source: Literal["file", "served"]
    kind: Literal["ca", "leaf", "loopback"]
    subject: str
    issuer: str
    serial: str
    fingerprint: str
    ends: datetime
    used_by: tuple[str, ...] = ()
    stale: tuple[str, ...] = ()

    @property
    def display_name(self) -> str:
        """Return where the certificate is, as it is shown in messages."""
        return "the API server's loopback certificate" if self.kind == "loopback" else self.what


class CertificateList(Value):
    """The certificates, the first to end at the head; ``away`` are the hosts that were not read, with the reason."""

    at: datetime
    certificates: tuple[ClusterCertificate, ...]
    away: dict[str, str] = Field(default={})

    def earliest(self) -> dict[str, ClusterCertificate]:
        """Return the certificate of each host that ends first."""
        return {each.host: each for each in reversed(self.certificates)}


class DueCertificate(Value):
    """A certificate that ends soon; ``reason`` is why it cannot be renewed, if so."""

    host: str
    what: str
    kind: Literal["ca", "leaf", "loopback"]
    fingerprint: str
    ends: datetime
    new_ends: datetime | None = Field(default=None, exclude_if=lambda value: not value)
    reason: str = ""


class Renewal(Value):
    """The certificates that a plan renews, and the services that it restarts, by host.

    ``left`` are the certificates that it cannot renew, ``away`` the hosts that it could not read, with the reason.
    ``runtime_restarts`` are the hosts whose container runtime restarts too.
    """

    due: tuple[DueCertificate, ...] = ()
    restarts: dict[str, tuple[str, ...]] = Field(default={})
    left: tuple[DueCertificate, ...] = ()
    away: dict[str, str] = Field(default={})
    runtime_restarts: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)

    @cached_property
    def fingerprints(self) -> dict[str, set[str]]:
        """Return the fingerprints of the due certificates, by host."""
        found = dict[str, set[str]]()
        for each in self.due:
            found.setdefault(each.host, set()).add(each.fingerprint)
        return found
