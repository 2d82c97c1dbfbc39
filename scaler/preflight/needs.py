"""Check whether a host has the kernel, kernel modules, programs and free ports that a component needs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import systems, versions
from scaler.preflight import Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.network import Needs
    from scaler.preflight import Subject

# The kernels of these distributions have old version numbers, but many features of newer kernels.
_BACKPORTED = {"rhel", "centos", "rocky", "almalinux", "ol", "openeuler", "kylin"}


def missing(subject: Subject, program: str, why: str, *, warning: bool = False) -> Iterator[Violation]:
    """Yield a violation if ``program`` is not installed, with the command that installs its package.

    Yield nothing if the probe did not check for programs.
    """
    facts, system = subject.facts, systems.of(subject.facts.os_id, subject.facts.os_version)
    if facts.programs is not None and program not in facts.programs:
        known = program in system.packages
        remedy = system.install_command(program) if known else "install the distribution's package"
        yield Violation(f"{program} is not installed, {why}", remedy, warning)


def lacking(subject: Subject, needs: Needs) -> Iterator[Violation]:
    """Yield a violation for everything in ``needs`` that the host does not have."""
    facts = subject.facts
    for module, what in needs.modules.items():
        match facts.modules.get(module, "unknown"):
            case "absent":
                yield Violation(
                    f"its kernel has no {module}, which {what} needs",
                    f"install the kernel's modules (modprobe {module} must work), or another kernel",
                )
            case "unknown":
                yield Violation(
                    f"whether its kernel has {module} cannot be seen, which {what} needs",
                    f"try modprobe {module} there",
                    warning=True,
                )
    for program, what in needs.programs.items():
        yield from missing(subject, program, f"which {what} needs")
    if needs.kernel and versions.parts(facts.kernel) < versions.parts(needs.kernel):
        yield Violation(
            f"its kernel is {facts.kernel}, {needs.kernel} is needed by {needs.kernel_for}",
            "boot a newer kernel",
            warning=facts.os_id in _BACKPORTED,
        )
    for unit, what in needs.rivals.items():
        if unit in facts.active:
            yield Violation(f"{unit} runs there: {what}", f"systemctl disable --now {unit} there")
    for listener in facts.listeners:
        if listener.port in needs.ports and not (subject.ours and listener.process == "bird"):
            yield Violation(
                f"port {listener.port} ({needs.ports[listener.port]}) is taken by {listener.process}",
                f"stop {listener.process} there",
            )
