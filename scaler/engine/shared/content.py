"""Decide what of a journal is shared, and validate a journal that was read from the cluster.

The same filter applies in both directions: what is never uploaded, like variables, commands and paths, cannot be
brought in by an edited Secret either.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Annotated, Any

from pydantic import BaseModel, Field

from scaler.engine.events import Event
from scaler.gateways.kube.journals import RUN_NAME, Moment
from scaler.model.pools import Operation
from scaler.model.redaction import redact, secrets_in
from scaler.plan.catalog.changes import find_change
from scaler.plan.catalog.shared import LOCAL_KEYS, SHARED_KEYS, SHARED_MAPPINGS

if TYPE_CHECKING:
    from collections.abc import Collection

NOT_SHARED = "(not shared)"
# The characters of one message, and of those of all hosts together.
_LONGEST, _ALL_MESSAGES = 2000, 400_000
_NOTES = 200
_CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class Filter:
    """Turn the events of one journal, in their order, into the lines of its shared form."""

    def __init__(self) -> None:
        self._secrets: set[str] = set()
        self._longest = _LONGEST

    def line(self, event: Event) -> bytes:
        """Return the line for the next event."""
        data = event.data
        if event.kind == "run-started":
            self._secrets = {each for host in data.get("hosts", ()) for each in secrets_in(host.get("variables"))}
            self._longest = max(100, min(_LONGEST, _ALL_MESSAGES // max(1, len(event.hosts))))
            change = find_change(data["change"], of_pools="wants" in data)
            warnings = [self._message(each) for each in data.get("warnings", ())]
            data = _declared(data, "plan", change.fields) | {"warnings": warnings}
        elif event.kind == "step-fact":
            data = _declared(data, "fact")
        elif event.kind == "run-ended" and "notes" in data:
            data = {**data, "notes": [self._message(note) for note in data["notes"][:_NOTES]]}
        fields = event.model_dump(exclude_defaults=True) | {"data": data, "message": self._message(event.message)}
        return Event(**_printable(fields)).model_dump_json(exclude_defaults=True).encode() + b"\n"

    def _message(self, text: str) -> str:
        text = redact(text[: 4 * self._longest], self._secrets)
        return text if len(text) <= self._longest else text[: self._longest - 1] + "…"


def _declared(value: Any, path: str, more_keys: Collection[str] = ()) -> Any:  # noqa: ANN401 - any JSON value
    """Return the part of ``value`` that the catalog shares.

    An undeclared key stays, without its value: a plan that depends on the key is then refused, and not run without it.
    """
    if isinstance(value, list):
        return [_declared(item, path) for item in value]
    if isinstance(value, dict) and path in SHARED_MAPPINGS:
        return {name: _declared(item, f"{path}.*") for name, item in value.items()}
    if not isinstance(value, dict):
        return value
    shared, local = {*SHARED_KEYS.get(path, ()), *more_keys}, LOCAL_KEYS.get(path, ())
    return {
        key: _declared(item, f"{path}.{key}") if key in shared or not item else NOT_SHARED
        for key, item in value.items()
        if key not in local
    }


def _printable(value: Any) -> Any:  # noqa: ANN401 - any JSON value
    """Return ``value`` without the characters that control a terminal."""
    if isinstance(value, dict):
        return {_printable(key): _printable(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_printable(item) for item in value]
    return _CONTROL.sub("", value) if isinstance(value, str) else value


class _Fact(BaseModel):
    """The facts that later runs act on; others are only shown."""

    at: Moment
    intent: str = ""
    member: str = Field(default="0", pattern=r"^[0-9a-f]{1,16}$")
    peer_url: str = ""
    tokens: dict[str, Annotated[str, Field(pattern=r"^[a-z0-9]{6}$")]] = Field(default={})
    there: dict[str, str] = Field(default={})
    moved_hosts: list[str] = Field(default=[])
    suspended_rebalancing: list[str] = Field(default=[])
    operation: Operation | None = None


def validated(run: str, content: bytes) -> bytes:
    """Return the shared form of the journal ``content``; raises ValueError if it is not a journal of ``run``."""
    shared, lines = Filter(), []
    planned: set[tuple[str, str]] = set()
    for number, line in enumerate(content.removesuffix(b"\n").split(b"\n"), 1):
        try:
            lines.append(shared.line(Event.model_validate_json(line)))
            event = Event.model_validate_json(lines[-1])
            if number == 1:
                planned = _planned(event)
            valid = event.run == run and (event.kind == "run-started") is (number == 1) and _is_valid(event, planned)
        except (AttributeError, KeyError, TypeError, ValueError):
            valid = False
        if not valid:
            raise ValueError(f"line {number} is not understood")
    return b"".join(lines)


def _planned(first: Event) -> set[tuple[str, str]]:
    """Return the steps of the plan in the ``first`` event, each with a host."""
    plan = first.data
    named = [plan.get("resumes"), plan.get("rolls_back")]
    planned = {(spec["step"], host) for spec in plan["steps"] for host in spec["hosts"]}
    hosts = [host["name"] for host in plan["hosts"]]
    if (
        hosts != list(first.hosts)
        or not {host for _, host in planned} <= set(hosts)
        or not all(RUN_NAME.fullmatch(name) for name in named if name)
    ):
        raise ValueError
    return planned


def _is_valid(event: Event, planned: set[tuple[str, str]]) -> bool:
    fact = event.data if event.kind == "step-fact" else {}
    _Fact.model_validate({**fact, "at": event.at})
    if event.kind in {"step-intent", "step-done"}:
        return all((event.step, host) in planned for host in event.hosts)
    if event.kind == "run-ended":
        return event.data.get("status", "done") in {"done", "failed", "stopped", "aborted"}
    return fact.get("operation", True) is not None
