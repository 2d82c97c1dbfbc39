"""Check that the host's version is supported by every API server that may answer it, also during an upgrade."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan import skew
from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    wanted = subject.cluster.settings.kubernetes_version
    servers = [reach.version for reach in subject.facts.reach if reach.version]
    for message in skew.beside_apiservers("kubelet", wanted, servers):
        yield Violation(message, "finish the upgrade of the masters first, or correct kubernetes_version")
    if subject.becomes == "masters":
        for message in skew.of_apiservers([wanted, *servers]):
            yield Violation(message, "finish the upgrade of the masters first")


CHECK = Check("skew", _check, of_nodes=True)
