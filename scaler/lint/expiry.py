"""Report when the certificates of a node expire that nothing renews."""

from __future__ import annotations

from typing import TYPE_CHECKING

from cryptography import x509

from scaler.lint.rules import LintFinding
from scaler.plan.health import WARN

if TYPE_CHECKING:
    from collections.abc import Iterator
    from datetime import datetime

    from scaler.facts.components.collect import Unit


def findings(host: str, unit: Unit, now: datetime, *, always: bool) -> Iterator[LintFinding]:
    """Yield the certificates of ``unit`` that expire within 30 days, or ``always`` all of them."""
    for path, pem in unit.certificates.items():
        try:
            ends = x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc
        except ValueError:
            continue
        if always or ends - now < WARN:
            yield LintFinding(
                host=host,
                component=unit.component,
                check="expiry",
                file=path,
                line=0,
                message=f"certificate {'expired' if ends < now else 'expires'} on {ends:%Y-%m-%d}, without renewal",
                instead="a new certificate: remove the node and add it again",
                error=ends < now,
                at=unit.version,
            )
