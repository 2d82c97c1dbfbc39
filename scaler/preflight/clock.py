"""Check that the host's clock agrees with this machine's, since certificates and leases depend on it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

# etcd warns from 1 s on; leases and tokens become unreliable beyond 2 s.
FAIL_SECONDS = 2.0
WARN_SECONDS = 0.5


def _check(subject: Subject) -> Iterator[Violation]:
    offset, uncertainty = subject.clock
    certain = abs(offset) - uncertainty
    if certain > WARN_SECONDS:
        side = "ahead of" if offset > 0 else "behind"
        yield Violation(
            f"its clock is {abs(offset):.1f} s {side} this machine's",
            "set up chrony or systemd-timesyncd on both",
            warning=certain <= FAIL_SECONDS,
        )


CHECK = Check("clock", _check)
