"""Decide what of a journal is shared, and validate a journal that was read from the cluster.

The same filter applies in both directions: what is never uploaded, like variables, commands and paths, cannot be
brought in by an edited Secret either.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from pydantic import BaseModel

from scaler.clients.kube.journals import RUN_NAME, Moment
from scaler.engine.events import Event
from scaler.engine.shared.keys import LOCAL_KEYS, SHARED_KEYS, SHARED_MAPPINGS
from scaler.model.journal_facts import parse_fact
from scaler.model.plans.changes import find_change
from scaler.model.redaction.forms import redact
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Collection

NOT_SHARED = "(not shared)"
# The characters of one message, and of those of all hosts together.
_MAX_MESSAGE_LENGTH = 2000
_MAX_TOTAL_LENGTH = 400_000
_MIN_MESSAGE_LIMIT = 100
_MAX_NOTES = 200
_CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f]")


class Filter:
    """Turn the events of one journal, in their order, into the lines of its shared form."""

    def __init__(self) -> None:
        self._message_limit = _MAX_MESSAGE_LENGTH

    def line(self, event: Event) -> bytes:
        """Return ``event`` as a line of JSON, without secrets, local data and control characters."""
        data = event.data
        if event.kind == "run-started":
            self._set_secrets_and_message_limit(event)
            data = self._shared_plan(data)
        elif event.kind == "step-fact":
            data = _shareable_part(data, path="fact")
        elif event.kind == "run-ended" and "notes" in data:
            notes = [self._redact_and_shorten(note) for note in data["notes"][:_MAX_NOTES]]
            data = {**data, "notes": notes}
        fields = event.model_dump(exclude_defaults=True)
        fields["data"] = data
        fields["message"] = self._redact_and_shorten(event.message)
        shared = Event(**_strip_control_characters(fields))
        return shared.model_dump_json(exclude_defaults=True).encode() + b"\n"

    def _set_secrets_and_message_limit(self, first: Event) -> None:
        """Take from the run's ``first`` event the secrets to redact, and the length that each message may have."""
        SECRETS.learn_plan(first.data)
        # The journal must fit into a Secret even if each host fails with a long message.
        length_per_host = _MAX_TOTAL_LENGTH // max(1, len(first.hosts))
        capped_length = min(length_per_host, _MAX_MESSAGE_LENGTH)
        self._message_limit = max(capped_length, _MIN_MESSAGE_LIMIT)

    def _shared_plan(self, plan: dict[str, Any]) -> dict[str, Any]:
        """Return the part of ``plan`` that other machines may read, with redacted warnings."""
        # Only a plan for a cloud's node pools has the key "wants".
        is_pool_plan = "wants" in plan
        # Each kind of change, like add-node, lists in ``fields`` the further keys of its plan that may be shared.
        kind = find_change(plan["change"], of_pools=is_pool_plan)
        warnings = [self._redact_and_shorten(warning) for warning in plan.get("warnings", ())]
        shared_plan = _shareable_part(plan, path="plan", extra_shared_keys=kind.fields)
        return {**shared_plan, "warnings": warnings}

    def _redact_and_shorten(self, text: str) -> str:
        """Return ``text`` without secrets, shortened to the limit for one message."""
        # More is redacted than is kept, so that a secret which crosses the limit is still recognised.
        searched_length = 4 * self._message_limit
        redacted = redact(SECRETS.hide(text[:searched_length]))
        if len(redacted) <= self._message_limit:
            return redacted
        return redacted[: self._message_limit - 1] + "…"


def _shareable_part(value: Any, path: str, extra_shared_keys: Collection[str] = ()) -> Any:  # noqa: ANN401 - any JSON value
    """Return the part of the JSON ``value`` that may be shared; ``path`` is its dotted place, like ``plan.hosts``.

    A key in LOCAL_KEYS is dropped. A key in SHARED_KEYS or ``extra_shared_keys`` is kept. Any other key gets the value
    NOT_SHARED, so that another machine refuses a plan that depends on the key; an empty value stays as it is.
    """
    if isinstance(value, list):
        return [_shareable_part(item, path) for item in value]
    if not isinstance(value, dict):
        return value
    # The keys of some mappings are data, like host names; all such keys are kept.
    has_arbitrary_keys = path in SHARED_MAPPINGS
    if has_arbitrary_keys:
        return {name: _shareable_part(item, f"{path}.*") for name, item in value.items()}
    shared_keys = {*SHARED_KEYS.get(path, ()), *extra_shared_keys}
    result = {}
    for key, item in value.items():
        if key in LOCAL_KEYS.get(path, ()):
            continue
        has_nothing_to_hide = not item
        if key in shared_keys or has_nothing_to_hide:
            result[key] = _shareable_part(item, f"{path}.{key}")
        else:
            result[key] = NOT_SHARED
    return result


def _strip_control_characters(value: Any) -> Any:  # noqa: ANN401 - any JSON value
    """Return ``value`` without the characters that control a terminal."""
    if isinstance(value, dict):
        return {_strip_control_characters(key): _strip_control_characters(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_strip_control_characters(item) for item in value]
    return _CONTROL.sub("", value) if isinstance(value, str) else value


class _Time(BaseModel):
    """The time of an event, in the range that can be compared and printed."""

    at: Moment


def validated(run: str, content: bytes) -> bytes:
    """Return the shared form of the journal ``content``; raises ValueError if it is not a journal of ``run``."""
    event_filter = Filter()
    lines = []
    planned: set[tuple[str, str]] = set()
    for number, line in enumerate(content.removesuffix(b"\n").split(b"\n"), 1):
        try:
            shared_line = event_filter.line(Event.model_validate_json(line))
            lines.append(shared_line)
            event = Event.model_validate_json(shared_line)
            is_first = number == 1
            if is_first:
                planned = _planned(event)
            is_start = event.kind == "run-started"
            valid = event.run == run and is_start == is_first and _is_valid(event, planned)
        except AttributeError, KeyError, TypeError, ValueError:
            valid = False
        if not valid:
            raise ValueError(f"line {number} is not understood")
    return b"".join(lines)


def _planned(first: Event) -> set[tuple[str, str]]:
    """Return the pairs of step and host in the plan of the ``first`` event; raises ValueError for an invalid plan."""
    plan = first.data
    hosts = [host["name"] for host in plan["hosts"]]
    if hosts != list(first.hosts):
        raise ValueError("the plan has other hosts than its event")
    for run in (plan.get("resumes"), plan.get("rolls_back")):
        if run and not RUN_NAME.fullmatch(run):
            raise ValueError("the plan names an invalid run")
    planned: set[tuple[str, str]] = set()
    for spec in plan["steps"]:
        planned |= {(spec["step"], host) for host in spec["hosts"]}
    hosts_of_steps = {host for _, host in planned}
    if not hosts_of_steps.issubset(hosts):
        raise ValueError("a step has a host that the plan lacks")
    return planned


def _is_valid(event: Event, planned: set[tuple[str, str]]) -> bool:
    """Return whether ``event`` is possible with the ``planned`` steps; raises ValueError for a malformed value."""
    _Time(at=event.at)
    if event.kind == "step-fact":
        parse_fact(event.data)
    if event.kind in {"step-intent", "step-done"}:
        return all((event.step, host) in planned for host in event.hosts)
    if event.kind == "run-ended":
        return event.data.get("status", "done") in {"done", "failed", "stopped", "aborted"}
    return True
