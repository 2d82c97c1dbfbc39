"""The base class of all models, and messages for the errors that pydantic finds."""

from __future__ import annotations

import re
import reprlib
from datetime import date
from typing import TYPE_CHECKING

from pydantic import BaseModel, ConfigDict, ValidationError, model_validator

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pydantic_core import ErrorDetails

# USER:PASSWORD@ of a URL, whichever characters the password has.
_LOGIN = re.compile(r"[^'\"/:@]*:(?!//)(?!\s).*@")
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


def _has_password(value: object) -> bool:
    return isinstance(value, dict | list) and "password" in _SHORT.repr(value)


def _without_logins(value: object) -> str:
    return _LOGIN.sub("***@", _SHORT.repr(value))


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
        path = ".".join(filter(None, ((names or {}).get(str(part), str(part)) for part in finding["loc"])))
        value = finding["input"]
        # The input of a finding about a whole model is all its fields; the message names those that matter.
        has_input = finding["type"] != "missing" and not (isinstance(value, dict) and finding["type"] == "value_error")
        mistyped_password = finding["type"] == "extra_forbidden" and re.search("power|pas+w", path.rpartition(".")[2])
        in_secret_variable = "registries" in finding["loc"] or "containerd_config" in finding["loc"]
        may_be_secret = mistyped_password or in_secret_variable or _has_password(value)
        given = f" (given: {_without_logins(value)})" if has_input and not may_be_secret else ""
        message = message_of(finding)
        if value is None and finding["type"].endswith("_type"):
            message, given = "has no value", ""
        if finding["type"] == "missing":
            about = model.model_fields[field].description if model and len(finding["loc"]) == 1 else None
            message = f"is missing: {about}" if about else "is missing"
        place = (places or {}).get(field, where)
        lines.append(f"{place}: {path}: {message}{given}" if path else f"{place}: {message}{given}")
    return InputError("\n".join(lines))
