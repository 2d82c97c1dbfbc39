"""Check that the binaries run on the host's operating system."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import systems, versions
from scaler.model.names import ARCHITECTURES
from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.facts import SystemFacts

# It brought StateDirectory and LogsDirectory, which the units of etcd and the API server have.
_SYSTEMD = "235"


def old_python(facts: SystemFacts) -> Iterator[Violation]:
    """Yield a violation if scaler's modules do not run on the host's Python."""
    if facts.python and systems.is_old_python(facts.python):
        yield Violation(
            f"has Python {facts.python}, {systems.PYTHON} is needed",
            systems.python_remedy(facts.os_id, facts.os_version),
        )


def _architecture(subject: Subject) -> Iterator[Violation]:
    found = ARCHITECTURES.get(subject.facts.arch)
    wanted = subject.cluster.settings.for_host(subject.host).kubernetes_arch
    if found is None:
        yield Violation(f"is {subject.facts.arch}; scaler supports amd64 and arm64", "use another host")
    elif found != wanted and subject.gets_own_files:
        yield Violation(
            f"is {found}, and its kubernetes_arch is {wanted}",
            f"set kubernetes_arch: {found} for it in the inventory, then run: scaler inventory digests",
        )


def _check(subject: Subject) -> Iterator[Violation]:
    facts = subject.facts
    yield from _architecture(subject)
    value = f"{facts.os_id or 'unknown'} {facts.os_version}".strip()
    family, result = systems.family(facts.os_id), str(subject.host.variables.get("operating_system", systems.DEFAULT))
    if not family:
        yield Violation(
            f"runs {value}, whose package names and paths scaler does not know; {result}'s are used",
            "set operating_system to the one it is most like",
            warning=True,
        )
    elif family != result:
        yield Violation(
            f"runs {value}, and its operating_system is {result}: paths may be others",
            f"set operating_system: {family} for it",
            warning=True,
        )
    if not facts.systemd:
        yield Violation("does not run systemd", "use a host with systemd")
    systemd = versions.parts(facts.systemd_version)
    if systemd and systemd < versions.parts(_SYSTEMD) and subject.becomes != "workers" and subject.gets_own_files:
        yield Violation(
            f"has systemd {facts.systemd_version}; the units of masters and etcd members need {_SYSTEMD}",
            "use a newer system, like RHEL 8 or Ubuntu 20.04",
        )
    yield from old_python(facts)


CHECK = Check("system", _check)
