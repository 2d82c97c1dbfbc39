"""Find settings that keep a component from starting or change what it does; each check is for one version."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import chain
from typing import NamedTuple

from scaler.clients.probes.components.model import Component, HostProperties, Location
from scaler.discovery import find_modules
from scaler.model.findings import Finding, FindingKind


@dataclass(frozen=True, kw_only=True)
class LintFinding(Finding):
    """A finding at a ``line`` of a ``file``; its cause is the name of its check, and its fix what to write instead.

    It applies from version ``since`` on, and ``at`` is the version of ``component`` that was checked.
    """

    file: str
    line: int = 0
    since: str = ""
    component: str = ""
    at: str = ""

    @property
    def error(self) -> bool:
        """Return whether the component does not start, or the setting has no effect."""
        return self.kind is FindingKind.unmet

    @property
    def key(self) -> tuple[object, ...]:
        """Return what identifies the finding, whichever version was checked."""
        return self.subject, self.component, self.cause, self.file, self.line, self.message, self.kind


def defect(message: str, place: Location, since: str = "", instead: str = "", *, warning: bool = False) -> LintFinding:
    """Return a finding without its host and check; with ``warning`` the component still runs as before."""
    kind = FindingKind.action if warning else FindingKind.unmet
    return LintFinding(kind, "", message, instead, file=place.file, line=place.line, since=since)


class LintSubject(NamedTuple):
    """A component as a restart at version ``at`` would find it, after an upgrade from ``now``.

    ``kubernetes`` is the cluster's version of Kubernetes, if ``at`` is the version of etcd or containerd.
    ``masters`` are the other masters by the names and addresses of their own API servers, without the endpoint.
    """

    component: Component
    at: str
    now: str
    kubernetes: str
    machine: HostProperties | None = None
    masters: Mapping[str, str] = {}


class LintCheck(NamedTuple):
    """A family of rules."""

    name: str
    inspect: Callable[[LintSubject], Iterable[LintFinding]]


def checks() -> list[LintCheck]:
    """Return the ``CHECKS`` of all modules, sorted by name."""
    return sorted(chain.from_iterable(find_modules(__name__, "CHECKS").values()), key=lambda check: check.name)


def examine(host: str, subject: LintSubject) -> list[LintFinding]:
    """Return all findings of all checks about ``subject``."""
    name = subject.component.name
    findings = []
    for check in checks():
        found = check.inspect(subject)
        findings += [replace(each, cause=check.name, subject=host, component=name, at=subject.at) for each in found]
    return findings
