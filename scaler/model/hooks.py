"""Hooks: programs of the operator that run on this machine before and after a host is added, drained or removed."""

from __future__ import annotations

from typing import Annotated, Any, Literal, get_args

from pydantic import Field

from scaler.model.base import Value
from scaler.model.durations import Seconds
from scaler.model.names import Word

BeforeAction = Literal["before-add", "before-drain", "before-remove"]
AfterAction = Literal["after-add", "after-drain", "after-remove", "after-reboot"]
HookAction = Literal[BeforeAction, AfterAction, "undo-add", "undo-drain", "undo-remove"]
Arguments = tuple[Annotated[str, Field(pattern=r"^[^\x00]*$")], ...]


class Hook(Value):
    """A program with its arguments, and the actions ``at`` which it runs, once for each host."""

    name: Word
    command: Arguments = Field(min_length=1)
    at: tuple[HookAction, ...] = Field(min_length=1)
    timeout: Seconds = Field(default=300, ge=1)


# The step of a before-hook also runs the hooks for its undo.
UNDO: dict[str, Any] = {action: action.replace("before", "undo") for action in get_args(BeforeAction)}
