"""The results of smoke tests on nodes: each check with its outcome, reason and duration."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import Field

from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Iterable

Outcome = Literal["passed", "failed", "not there", "not run"]


class Result(Value):
    """One check on one node; ``reason`` says why it failed, or what the cluster lacks or refuses for it."""

    check: str
    group: str
    outcome: Outcome
    reason: str = ""
    seconds: float = 0.0
    # The check failed because the API server did not answer, which says nothing about the node.
    lost_api: bool = Field(default=False, exclude=True)


class NodeResult(Value):
    """The checks of one node, and the stages of its test pod, in seconds since the request to create the pod."""

    node: str
    peers: tuple[str, ...] = ()
    seconds: float = 0.0
    stages: dict[str, float] = Field(default={})
    checks: tuple[Result, ...] = ()

    @property
    def failed(self) -> tuple[Result, ...]:
        """The checks that failed."""
        return tuple(each for each in self.checks if each.outcome == "failed")

    @property
    def not_run(self) -> tuple[Result, ...]:
        """The checks that apply to the node, but could not run."""
        return tuple(check for check in self.checks if check.outcome == "not run")

    def find(self, name: str, outcome: Outcome) -> Result | None:
        """Return the result of the check called ``name``, if it has ``outcome``."""
        return next((check for check in self.checks if check.check == name and check.outcome == outcome), None)

    def with_checks(self, newer: Iterable[Result]) -> NodeResult:
        """Return a copy in which the ``newer`` results replace those of the same checks."""
        return self.model_copy(update={"checks": tuple({each.check: each for each in (*self.checks, *newer)}.values())})
