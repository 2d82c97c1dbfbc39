"""Hooks: programs of the operator that run on this machine before and after a host is added, drained or removed."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import AfterValidator, Field

from scaler.model.base import Value
from scaler.model.durations import Seconds
from scaler.model.names import Word

HookAction = Literal[
    "before-add",
    "after-add",
    "undo-add",
    "before-drain",
    "after-drain",
    "undo-drain",
    "before-remove",
    "after-remove",
    "undo-remove",
    "after-reboot",
]
Arguments = tuple[Annotated[str, Field(pattern=r"^[^\x00]*$")], ...]


class Hook(Value):
    """A program with its arguments, and the actions ``at`` which it runs, once for each host."""

    name: Word
    command: Arguments = Field(min_length=1)
    at: tuple[HookAction, ...] = Field(min_length=1)
    timeout: Seconds = Field(default=300, ge=1)


def _distinct(hooks: tuple[Hook, ...]) -> tuple[Hook, ...]:
    names = [hook.name for hook in hooks]
    if twice := [name for name in names if names.count(name) > 1]:
        raise ValueError(f"two hooks are called {twice[0]}")
    return hooks


Hooks = Annotated[tuple[Hook, ...], AfterValidator(_distinct)]
