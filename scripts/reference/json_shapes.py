"""Collect the keys of JSON objects from models, and from the snapshots that tests compare with the real output."""

import inspect
import re
from collections import defaultdict
from dataclasses import dataclass, field
from enum import Enum
from typing import Annotated, Literal, get_args, get_origin
lazy from collections.abc import Iterator

from pydantic import BaseModel

from scripts.reference.docstrings import as_markdown

_NAME = re.compile(r"``(\w+)``")
_SENTENCE_END = re.compile(r"(?<=\.)\s+(?:\* )?")


@dataclass
class JsonObject:
    """The ``keys`` of an object, each with its values if they are fixed, and what its model says about it."""

    keys: dict[str, tuple[str, ...]] = field(default_factory=dict)
    meaning: str = ""


class Shape:
    """The ``objects`` of a JSON value by their paths, like ``etcd.members[]`` or ``hosts.*``; the root's is empty."""

    def __init__(self) -> None:
        self.objects: defaultdict[str, JsonObject] = defaultdict(JsonObject)

    def add_snapshot(self, value: object, path: str = "") -> None:
        """Add the keys of a ``value`` in the notation of tests/interface/shape.py."""
        if isinstance(value, list):
            for item in value:
                self.add_snapshot(item, f"{path}[]")
        elif isinstance(value, dict):
            for written_key, inner in value.items():
                key = written_key.removesuffix("?")
                if key != "*":
                    self.objects[path].keys.setdefault(key, ())
                self.add_snapshot(inner, _below(path, key))

    def add_model(self, model: type[BaseModel], path: str = "") -> None:
        """Add the keys that ``model`` and the models in it write."""
        model.model_rebuild()
        fields = {name: info for name, info in model.model_fields.items() if not info.exclude}
        key_of = {name: info.serialization_alias or name for name, info in fields.items()}
        key_of |= {name: name for name in model.model_computed_fields}
        target = self.objects[path]
        target.meaning = _meaning(model, key_of, is_root=not path)
        target.keys |= dict.fromkeys(key_of.values(), ())
        for name, info in fields.items():
            key = key_of[name]
            for inner_path, leaf in _leaves(info.annotation, _below(path, key)):
                target.keys[key] += _fixed_values(leaf)
                if isinstance(leaf, type) and issubclass(leaf, BaseModel):
                    self.add_model(leaf, inner_path)


def _below(path: str, key: str) -> str:
    return f"{path}.{key}".removeprefix(".")


def _leaves(annotation: object, path: str) -> Iterator[tuple[str, object]]:
    """Yield the types in the lists, maps and unions of ``annotation``, each with its path."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin in {None, Literal}:
        yield path, annotation
    elif origin is Annotated:
        yield from _leaves(arguments[0], path)
    elif origin is dict:
        yield from _leaves(arguments[1], f"{path}.*")
    elif origin in {tuple, list, frozenset}:
        yield from _leaves(arguments[0], f"{path}[]")
    else:
        for alternative in arguments:
            yield from _leaves(alternative, path)


def _fixed_values(leaf: object) -> tuple[str, ...]:
    """Return the values of a Literal or an enum; nothing for an enum of sentences, which may change."""
    if isinstance(leaf, type) and issubclass(leaf, Enum):
        values = [str(member.value) for member in leaf]
        if any(" " in value for value in values):
            return ()
    else:
        values = [str(value) for value in get_args(leaf)]
    return tuple(value or '""' for value in values)


def _meaning(model: type[BaseModel], key_of: dict[str, str], *, is_root: bool) -> str:
    """Return the docstring of ``model`` in the names of JSON, without the sentences about fields that JSON lacks."""
    unwritten = model.model_fields.keys() - key_of.keys()
    sentences = []
    for sentence in _SENTENCE_END.split(inspect.cleandoc(model.__doc__ or "")):
        # The heading above a table says what its root is.
        is_needless = is_root and "``" not in sentence
        if not is_needless and unwritten.isdisjoint(_NAME.findall(sentence)):
            sentences.append(_NAME.sub(lambda match: f"``{key_of.get(match[1], match[1])}``", sentence))
    text = re.sub(r"\bNone\b", "null", " ".join(sentences))
    return as_markdown(re.sub(r"\b(True|False)\b", lambda match: match[0].lower(), text))
