"""Label selectors and node selectors, and what they select."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.model.state import ApiObject

if TYPE_CHECKING:
    from scaler.model.state import Node


class Expression(ApiObject):
    """One of the matchExpressions of a label selector."""

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def holds(self, labels: dict[str, str]) -> bool:
        """Return whether ``labels`` match it."""
        value = labels.get(self.key)
        return {
            "In": value in self.values,
            "NotIn": value not in self.values,
            "Exists": value is not None,
            "DoesNotExist": value is None,
            # Only in node affinity.
            "Gt": _number(value) > _number(*self.values[:1]),
            "Lt": _number(value) < _number(*self.values[:1]),
        }.get(self.operator, False)


def _number(text: str | None = None) -> float:
    """Return a label's value as a number; NaN if it is none, which is neither greater nor less than any number."""
    return int(text) if text and text.removeprefix("-").isdecimal() else math.nan


class Selector(ApiObject):
    """A label selector."""

    labels: dict[str, str] = Field(default={}, alias="matchLabels")
    expressions: tuple[Expression, ...] = Field(default=(), alias="matchExpressions")

    def selects(self, labels: dict[str, str]) -> bool:
        """Return whether an object with ``labels`` is selected."""
        named = all(labels.get(key) == value for key, value in self.labels.items())
        return named and all(each.holds(labels) for each in self.expressions)


class NodeTerm(ApiObject):
    """One of the nodeSelectorTerms."""

    expressions: tuple[Expression, ...] = Field(default=(), alias="matchExpressions")
    fields: tuple[Expression, ...] = Field(default=(), alias="matchFields")

    def selects(self, node: Node) -> bool:
        """Return whether all its expressions are true; a term without any selects no node."""
        labels = all(each.holds(node.metadata.labels) for each in self.expressions)
        fields = all(each.holds({"metadata.name": node.name}) for each in self.fields)
        return bool(self.expressions or self.fields) and labels and fields


class NodeSelector(ApiObject):
    """The required node affinity of a pod or a volume."""

    terms: tuple[NodeTerm, ...] = Field(default=(), alias="nodeSelectorTerms")

    def selects(self, node: Node) -> bool:
        """Return whether one of its terms selects ``node``."""
        return any(term.selects(node) for term in self.terms)
