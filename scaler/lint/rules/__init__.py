"""Find settings that keep a component from starting or change what it does; each check is for one version."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from itertools import chain
from typing import NamedTuple

from scaler.discovery import find_modules
from scaler.facts.components.model import Component, HostProperties, Location
from scaler.model.base import Value


class LintFinding(Value):
    """A problem, now or after an upgrade, and what to write instead; ``at`` is the version that was checked."""

    host: str
    component: str
    check: str
    file: str
    line: int
    message: str
    since: str = ""
    instead: str = ""
    error: bool
    at: str

    @property
    def key(self) -> tuple[object, ...]:
        """Return what identifies the finding, whichever version was checked."""
        return self.host, self.component, self.check, self.file, self.line, self.message, self.error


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


class Defect(NamedTuple):
    """A finding as a check returns it; with a ``warning`` the component still runs as before."""

    message: str
    place: Location
    since: str = ""
    instead: str = ""
    warning: bool = False


class LintCheck(NamedTuple):
    """A family of rules."""

    name: str
    inspect: Callable[[LintSubject], Iterable[Defect]]


def checks() -> list[LintCheck]:
    """Return the ``CHECKS`` of all modules, sorted by name."""
    return sorted(chain.from_iterable(find_modules(__name__, "CHECKS").values()), key=lambda check: check.name)


def examine(host: str, subject: LintSubject) -> list[LintFinding]:
    """Return all findings of all checks about ``subject``."""
    return [
        LintFinding(
            host=host,
            component=subject.component.name,
            check=check.name,
            file=problem.place.file,
            line=problem.place.line,
            message=problem.message,
            since=problem.since,
            instead=problem.instead,
            error=not problem.warning,
            at=subject.at,
        )
        for check in checks()
        for problem in check.inspect(subject)
    ]
