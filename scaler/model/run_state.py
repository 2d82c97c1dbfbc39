"""Declare the working state that steps keep for the length of one run."""

from dataclasses import dataclass
from typing import Any
lazy from collections.abc import Callable


@dataclass(frozen=True, eq=False)
class RunState[T]:
    """The key of one value in a run's context: declare it beside its step, and use it as ``context[KEY]``.

    ``create`` gets the context when a run first reads the value, and may restore it from ``context.earlier_facts``.
    ``finish`` gets the context when a run that has the value ends, also after an error.
    Planning can keep a value as ``session.planning[KEY]``, with which the run then begins.
    """

    create: Callable[[Any], T]
    finish: Callable[[Any], None] = lambda _: None
