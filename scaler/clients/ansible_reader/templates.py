# SPDX-License-Identifier: GPL-3.0-or-later
"""Evaluate variables with Ansible's templating, and find out which results come from Ansible Vault."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import date
from typing import TYPE_CHECKING, Any, NamedTuple

from ansible.errors import AnsibleError, AnsibleValueOmittedError
from ansible.parsing.vault import EncryptedString
from ansible.template import Templar

from scaler.clients.ansible_reader.client import PLACEHOLDER
from scaler.clients.ansible_reader.files import NoPasswordError, place_of
from scaler.clients.ansible_reader.reads import READS

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.ansible_reader.files import Files

_JINJA = re.compile(r"\{\{.*\}|\{%.*%\}", re.DOTALL)
# Like {{ .Name }} or {{json .}}: the program that gets the text evaluates it.
_GO_TEMPLATE = re.compile(r"\{\{-?\s*(\w+\s+)*\.")
_READS_ANY_VARIABLE = re.compile(r"\bvar(s|names)\b")
_LOOKUPS = {"lookup", "query", "q"}
# A lookup can take its own settings from such variables.
_OF_PLUGINS = re.compile(r"ansible_(?!host$|ssh_host$|facts$|version$)")
_MAX_CHARACTERS = 1 << 20
OMITTED = object()


class Evaluation(NamedTuple):
    """A value, or why there is none; ``secrets`` are its parts from Vault, and it depends on the variables ``read``."""

    value: Any
    error: str
    secrets: list[Any]
    read: dict[str, object]
    has_templates: bool


class _EvaluationError(Exception):
    """A template fails; the message has no secret."""


class Evaluator:
    """Evaluates values. Texts stay as they are if their path and text, as PATH=TEXT, match ``literal``."""

    def __init__(self, files: Files) -> None:
        self.literal = re.compile("(?!)")
        self._files = files
        self._templar = Templar(loader=files)
        self._secrets: list[Any] = []
        self._has_templates = False

    def evaluate(self, name: str, written: object, variables: dict[str, Any]) -> Evaluation:
        """Return the value of variable ``name``; raises NoPasswordError."""
        READS.clear()
        self._secrets, self._has_templates = [], False
        self._templar.available_variables = variables
        try:
            value, error = self._evaluate(name, written), ""
        except _EvaluationError as e:
            value, error = None, str(e)
        names = {name for name, _ in READS}
        if not names.isdisjoint(_LOOKUPS):
            names.update(filter(_OF_PLUGINS.match, variables))
        return Evaluation(
            value, error, self._secrets, {name: variables.get(name) for name in names}, self._has_templates
        )

    def _evaluate(self, path: str, written: object) -> Any:  # noqa: ANN401 - any JSON value
        if isinstance(written, Mapping):
            values = {key: self._evaluate(f"{path}.{key}", inner) for key, inner in written.items()}
            return {_key(key): value for key, value in values.items() if value is not OMITTED}
        if isinstance(written, list | tuple):
            return [value for inner in written if (value := self._evaluate(path, inner)) is not OMITTED]
        if isinstance(written, str) and "{" in written and not self.literal.fullmatch(f"{path}={written}"):
            return self._template(path, written)
        value = self._decrypted(path, written) if isinstance(written, EncryptedString) else _as_json(written)
        self._secrets += [value for _ in self._files.secrets_in(written)]
        return value

    def _decrypted(self, path: str, written: object) -> str:
        self._files.unlock()
        with suppress(AnsibleError, ValueError):
            return str(written).replace("\r\n", "\n")
        place = place_of(written)
        if self._files.skipped is None:
            raise NoPasswordError(f"{place}: {path}".removeprefix(": "))
        self._files.skipped.add(place.rpartition(":")[0])
        return PLACEHOLDER

    def _template(self, path: str, text: str) -> Any:  # noqa: ANN401 - any JSON value
        self._has_templates = True
        first, file_count = len(READS), len(self._files.decrypted)
        value = error = None
        try:
            value = _as_json(self._templar.template(text))
        except AnsibleValueOmittedError:
            return OMITTED
        except (AnsibleError, RecursionError, MemoryError) as e:
            error = e
        if any(map(_READS_ANY_VARIABLE.search, templates_in([text, *(written for _, written in READS[first:])]))):
            READS.extend(self._templar.available_variables.items())
        sources = list(self._files.secrets_in([text, *(written for _, written in READS[first:])]))
        is_secret = bool(sources) or len(self._files.decrypted) > file_count
        if error and _is_other_text(text):
            value = str(text)
        elif error:
            return self._after_error(path, text, error, sources, is_secret=is_secret)
        if len(shown := str(value)) > _MAX_CHARACTERS:
            raise _EvaluationError(f"{_where(path, text)} has more than {_MAX_CHARACTERS:,} characters")
        if is_secret:
            self._secrets += _leaves(value)
            self._secrets += [plain for plain in _readable(sources) if plain in shown]
        return value

    def _after_error(self, path: str, text: str, error: Exception, sources: list[object], *, is_secret: bool) -> str:
        """Raise the error of a template; return a placeholder if the Vault is skipped."""
        for source in sources:
            if isinstance(source, EncryptedString):
                self._decrypted(path, source)
        if self._files.skipped:
            return PLACEHOLDER
        reason = self._files.describe(error)
        # Filters and lookups quote their arguments, and an undefined name may be a part of a password with braces.
        if any(templates_in(sources)) or (is_secret and not _names_only_a_variable(reason)):
            reason = "the reason may quote a secret"
        raise _EvaluationError(f"{_where(path, text)} cannot be evaluated: {reason}")


def templates_in(value: object) -> Iterator[str]:
    """Yield each expression and statement of Jinja in ``value``."""
    if isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from templates_in(inner)
    elif isinstance(value, str):
        yield from re.findall(r"\{\{.*?\}\}|\{%.*?%\}", value, re.DOTALL)


def as_written(value: object) -> Any:  # noqa: ANN401 - any JSON value
    """Return ``value`` as JSON, without evaluating or decrypting any part of it."""
    if isinstance(value, Mapping):
        return {_key(key): as_written(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return list(map(as_written, value))
    return None if isinstance(value, EncryptedString) else _as_json(value)


def _where(path: str, text: str) -> str:
    return f"{place_of(text)}: {path}".removeprefix(": ")


def _is_other_text(text: str) -> bool:
    """Return whether ``text``, which Ansible cannot evaluate, was not meant as Jinja."""
    return bool(_GO_TEMPLATE.search(text)) or not _JINJA.search(text)


def _names_only_a_variable(reason: str) -> bool:
    """Return whether ``reason`` is that a name in a template is undefined."""
    undefined = re.fullmatch(r"'(\w+)' is undefined", reason)
    return undefined is not None and any(name == undefined[1] for name, _ in READS)


def _readable(sources: list[object]) -> Iterator[str]:
    for source in sources:
        with suppress(AnsibleError, ValueError):
            yield str(source)


def _leaves(value: object) -> list[object]:
    if isinstance(value, dict | list):
        return [leaf for inner in (value.values() if isinstance(value, dict) else value) for leaf in _leaves(inner)]
    return [value]


def _key(key: object) -> str:
    return json.dumps(key) if isinstance(key, int | float | None) else str(_as_json(key))


def _as_json(value: object) -> Any:  # noqa: ANN401 - any JSON value
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, Mapping):
        return {_key(key): _as_json(inner) for key, inner in value.items()}
    if isinstance(value, list | tuple | set):
        return list(map(_as_json, value))
    return value.isoformat() if isinstance(value, date) else str(value)
