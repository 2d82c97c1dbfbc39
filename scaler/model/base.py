"""The base class of all models, and messages for the errors that pydantic finds."""

from __future__ import annotations

import re
import reprlib
from datetime import date
from typing import TYPE_CHECKING

from pydantic import BaseModel, ConfigDict, ValidationError, model_validator

from scaler.errors import InputError
from scaler.model.redaction.forms import HIDDEN, without_logins
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pydantic_core import ErrorDetails

_PASSWORD = re.compile(r"pas+w|\bpass\b|pwd", re.IGNORECASE)
_SHORT = reprlib.Repr()
_SHORT.maxstring, _SHORT.maxlevel = 300, 2


class Value(BaseModel):
    """A frozen model that refuses unknown fields: a typo in a field's name is an error with its path."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)


class AliasedValue(Value):
    """A value with a field whose key in JSON is not its name."""

    model_config = ConfigDict(validate_by_name=True, serialize_by_alias=True)


class WrittenValue(Value):
    """A value that an operator writes: ``true`` and ``no`` are not the numbers 1 and 0, as they are for pydantic."""

    @model_validator(mode="before")
    @classmethod
    def _booleans_are_no_numbers(cls, given: object) -> object:
        if not isinstance(given, dict):
            return given
        booleans = [key for key, value in given.items() if isinstance(value, bool) and key in cls.model_fields]
        numbers = [key for key in booleans if cls.model_fields[key].annotation in (int, float, int | None)]
        # The field refuses the text, so the error has the field's path.
        return {**given, **{key: str(given[key]).lower() for key in numbers}}


class Detail(str):
    """A progress message that text output has only with ``--verbose``."""

    __slots__ = ()


class Gauge(str):
    """A progress message that the next one replaces, and an empty one erases; text output has it only on a terminal."""

    __slots__ = ()


def needs_quotes(value: object) -> str:
    """Return the message for ``value`` where text is wanted, if YAML converted unquoted text to it; else "".

    The text cannot be restored: ``yes`` is True, ``010`` is 8 and ``1.30`` is 1.3.
    """
    kinds = ((bool, "a boolean"), (int | float, "a number"), (date, "a date"))
    return next((f"is read as {name}: put it in quotes" for kind, name in kinds if isinstance(value, kind)), "")


def message_of(finding: ErrorDetails) -> str:
    """Return the message of one of pydantic's findings, for the person who wrote the value."""
    if finding["type"] == "tuple_type":
        return "must be a list, like [A, B]"
    wants_text = finding["type"] in {"string_type", "path_type"}
    return (wants_text and needs_quotes(finding["input"])) or finding["msg"].removeprefix("Value error, ")


def _may_have_secret(finding: ErrorDetails) -> bool:
    """Return whether the value of ``finding`` may be a password, or have one, also under a mistyped key."""
    keys = finding["loc"]
    last_key = str(keys[-1]) if keys else ""
    is_mistyped_power = finding["type"] == "extra_forbidden" and "power" in last_key
    if is_mistyped_power or "registries" in keys or "containerd_config" in keys:
        return True
    return bool(_PASSWORD.search(f"{last_key} {_SHORT.repr(finding['input'])}"))


def _keys_without_secrets(finding: ErrorDetails) -> list[str]:
    """Return the keys that lead to ``finding``. In ``registries``, a typing mistake can make a password a key."""
    keys = [str(key) for key in finding["loc"]]
    if "registries" not in keys:
        return keys
    # YAML reads {password:abc} and the end of {password: a,bc} as keys without a value.
    if finding["type"] == "extra_forbidden" and finding["input"] is None:
        keys[-1] = "(a key without a value)"
    elif keys[-1] == "[key]" and _PASSWORD.search(keys[-2]):
        keys[-2] = HIDDEN
    return [without_logins(key) for key in keys]


def _quoted(field: str, value: object) -> str:
    """Return the invalid ``value``; its secrets are hidden first, since a shortened one would not be recognised."""
    hidden = SECRETS.hide_variables({field: value})[field]
    return without_logins(_SHORT.repr(hidden))


def input_error(
    where: str,
    error: ValidationError,
    *,
    names: Mapping[str, str] | None = None,
    places: Mapping[str, str] | None = None,
    model: type[BaseModel] | None = None,
) -> InputError:
    """Return pydantic's ``error`` about ``where`` (a file, an option) as one InputError, with a line for each finding.

    ``names`` maps field names to those that the user writes, or to "" for a level that is not in the user's file.
    ``places`` has a more exact place than ``where`` for some fields. ``model`` has the descriptions of missing fields.
    """
    lines = []
    for finding in error.errors(include_url=False):
        field = str(finding["loc"][0]) if finding["loc"] else ""
        path = ".".join(filter(None, ((names or {}).get(key, key) for key in _keys_without_secrets(finding))))
        value = finding["input"]
        # The input of a finding about a whole model is all its fields; the message names those that matter.
        has_input = finding["type"] != "missing" and not (isinstance(value, dict) and finding["type"] == "value_error")
        given = f" (given: {_quoted(field, value)})" if has_input and not _may_have_secret(finding) else ""
        message = message_of(finding)
        if value is None and finding["type"].endswith("_type"):
            message, given = "has no value", ""
        if finding["type"] == "missing":
            about = model.model_fields[field].description if model and len(finding["loc"]) == 1 else None
            message = f"is missing: {about}" if about else "is missing"
        place = (places or {}).get(field, where)
        lines.append(f"{place}: {path}: {message}{given}" if path else f"{place}: {message}{given}")
    return InputError("\n".join(lines))
