"""Check that swap is off, since the kubelet refuses to start with it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    if subject.facts.swaps and subject.kubelet_config.get("failSwapOn") is not False:
        yield Violation(
            f"swap is on: {', '.join(subject.facts.swaps)}", "swapoff -a, and take it out of fstab (or disable zram)"
        )


CHECK = Check("swap", _check, of_nodes=True)
