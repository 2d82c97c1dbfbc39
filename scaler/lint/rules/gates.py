"""Find feature gates that a version does not have, or does not allow to be disabled: both are fatal."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lint.rules import Check, Subject, Violation
from scaler.model.versions import facts, reached

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.facts.components.model import Component, Place


def _named(component: Component) -> Iterator[tuple[str, str, Place]]:
    """Yield each feature gate with its value; etcd has its own gates."""
    if component.name in {"etcd", "containerd"}:
        return
    for setting in component.settings:
        if setting.source == "flag" and setting.name == "feature-gates":
            for item in setting.items:
                gate, _, value = item.partition("=")
                yield gate, value, setting.place
        elif setting.source == "field" and setting.name.startswith("featureGates."):
            yield setting.name.partition(".")[2], setting.value, setting.place


def _check(subject: Subject) -> Iterator[Violation]:
    end = f"{subject.component.name} does not start with it"
    for gate, value, place in _named(subject.component):
        row = facts().gates.get(gate)
        if row is None:
            continue
        if reached(subject.at, row.removed):
            yield Violation(f"feature gate {gate} was removed in {row.removed}: {end}", place, row.removed, row.instead)
        elif row.since and not reached(subject.at, row.since):
            yield Violation(
                f"feature gate {gate} is known from {row.since} on only: {end}", place, row.since, row.instead
            )
        elif reached(subject.at, row.changed) and value.lower() == "false":
            message = f"feature gate {gate} cannot be switched off from {row.changed} on: {end}"
            yield Violation(message, place, row.changed, row.instead)


CHECK = Check("gates", _check)
