"""Find nodes that reach the API through one master only, and so fail together with that master."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.plan.departure import server_name

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    api = subject.component.api
    master = subject.masters.get(server_name(api.value)) if api else None
    if api and master:
        yield Violation(
            f"server: {api.value} is the API server of {master} alone: the node is lost with it",
            api.place,
            instead="the server that the other nodes have, and restart it",
            warning=True,
        )


CHECK = Check("endpoint", _check)
