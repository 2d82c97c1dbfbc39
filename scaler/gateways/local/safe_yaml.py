"""Load the YAML and JSON that users bring, within limits that keep a small file from taking all time or memory.

Every function raises InputError, with the line, for text that is not YAML or exceeds a limit. ``where`` names the text
in errors: a file, or an option.
"""

from __future__ import annotations

import re
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import yaml

from scaler.errors import InputError
from scaler.gateways.local import text

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from ruamel.yaml import YAML

MAX_DEPTH = 100
# Keys, scalars, lists and maps, with each alias counted as what it stands for.
MAX_VALUES = 1_000_000
# For ruamel.yaml, whose parser is written in Python and is a hundred times slower.
MAX_RUAMEL_BYTES = 2 << 20
MAX_DIGITS = 1000
_NUMBER = re.compile(r"[-+]?(0[xob][0-9a-fA-F_]+|[0-9][0-9_:]*)")
_OTHER_BASES = {"an octal number": re.compile(r"[-+]?0[0_]*[1-7][0-7_]+"), "a number in base 60": re.compile(".*:.*")}


class Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    """The parser that Ansible uses. It reads dates as text, as Ansible's output and the API server have them."""


Loader.add_constructor("tag:yaml.org,2002:timestamp", Loader.construct_scalar)


@dataclass
class _Size:
    """The size of a value with all aliases expanded."""

    values: int = 0
    characters: int = 0
    depth: int = 0


def read(path: Path) -> Any:  # noqa: ANN401 - any YAML value
    """Return the document in the file ``path``; raises OSError if the file cannot be read."""
    return load(path, text.read(path))


def load(where: Path | str, content: str, loader: type[Loader] = Loader) -> Any:  # noqa: ANN401 - as above
    """Return the only document in ``content``."""
    with _input_errors(where, content):
        _check_events(where, yaml.parse(content, Loader=Loader))
        return yaml.load(content, Loader=loader)  # noqa: S506 - a safe loader


def load_all(where: Path | str, content: str) -> list[Any]:
    """Return all documents in ``content``."""
    with _input_errors(where, content):
        _check_events(where, yaml.parse(content, Loader=Loader))
        return list(yaml.load_all(content, Loader=Loader))


def compose(where: Path | str, content: str) -> Any:  # noqa: ANN401 - any kind of node
    """Return the nodes of the only document in ``content``, which have their lines."""
    with _input_errors(where, content):
        _check_events(where, yaml.parse(content, Loader=Loader))
        return yaml.compose(content, Loader=Loader)


def check_limits(where: Path | str, content: str) -> None:
    """Refuse ``content`` if it exceeds a limit, but not if it is not YAML."""
    with suppress(yaml.YAMLError):
        _check_events(where, yaml.parse(content, Loader=Loader))


def load_with(ruamel: YAML, where: Path | str, content: str) -> Any:  # noqa: ANN401 - as above
    """Return the only document in ``content`` as ``ruamel`` loads it: as YAML 1.2, in which ``20:00`` is text."""
    if len(content.encode()) > MAX_RUAMEL_BYTES:
        raise text.over_limit(where, f"is larger than {MAX_RUAMEL_BYTES >> 20} MB")
    from ruamel.yaml import YAML  # noqa: PLC0415 - shell completion uses this module, and must be quick
    from ruamel.yaml.error import YAMLError  # noqa: PLC0415 - as above

    with _input_errors(where, content, YAMLError):
        try:
            _check_events(where, yaml.parse(content, Loader=Loader))
        except yaml.YAMLError:
            # YAML 1.2 allows some text that the fast parser refuses.
            _check_events(where, YAML(pure=True).parse(content))
        return ruamel.load(content)


def misread_as(node: Any) -> str:  # noqa: ANN401 - any kind of node
    """Return what YAML 1.1 makes of a number that people read differently: 010 is 8, 1:30 is 90; else ""."""
    is_number = str(node.tag).endswith((":int", ":float")) and isinstance(node.value, str)
    return next((kind for kind, form in _OTHER_BASES.items() if is_number and form.fullmatch(node.value)), "")


def _check_events(where: Path | str, events: Iterable[Any]) -> None:
    total = _Size()
    # None for a list or map that has not ended yet.
    anchors: dict[str, _Size | None] = {}
    # Each open list or map: its anchor, and the totals before it with the depth of its content.
    opened: list[tuple[str | None, _Size]] = []
    for event in events:
        # By name, since PyYAML and ruamel.yaml each have their own classes.
        kind, anchor = type(event).__name__, getattr(event, "anchor", None)
        if kind in {"MappingStartEvent", "SequenceStartEvent"}:
            opened.append((anchor, _Size(total.values, total.characters)))
            size, added = None, _Size(1)
        elif kind in {"MappingEndEvent", "SequenceEndEvent"}:
            anchor, before = opened.pop()
            size = _Size(total.values - before.values, total.characters - before.characters, before.depth + 1)
            added = _Size(depth=size.depth)
        elif kind == "ScalarEvent":
            size = added = _Size(1, len(event.value))
        elif kind == "AliasEvent":
            # The loader reports an alias without an anchor.
            size = anchors.get(event.anchor, _Size())
            if size is None:
                raise InputError(f"{where}:{event.start_mark.line + 1}: *{anchor} is inside its own anchor")
            added = size
        else:
            continue
        if anchor:
            anchors[anchor] = size
        if opened:
            opened[-1][1].depth = max(opened[-1][1].depth, added.depth)
        total.values += added.values
        total.characters += added.characters
        total.depth = max(total.depth, len(opened) + added.depth)
        if problem := _excess(total) or (kind == "ScalarEvent" and _long_number(event)):
            raise text.over_limit(f"{where}:{event.start_mark.line + 1}", problem)


def _long_number(scalar: Any) -> str:  # noqa: ANN401 - an event of either parser
    too_long = len(scalar.value) > MAX_DIGITS and not scalar.style and _NUMBER.fullmatch(scalar.value)
    return f"has a number of more than {MAX_DIGITS} digits" if too_long else ""


def _excess(size: _Size) -> str:
    if size.depth > MAX_DEPTH:
        return f"is nested more than {MAX_DEPTH} levels deep"
    if size.values > MAX_VALUES:
        return f"has more than {MAX_VALUES:,} values, with aliases expanded"
    if size.characters > text.MAX_BYTES:
        return f"has more than {text.MAX_BYTES >> 20} MB of text, with aliases expanded"
    return ""


@contextmanager
def _input_errors(where: Path | str, content: str, error: type[Exception] = yaml.YAMLError) -> Iterator[None]:
    try:
        yield
    except (yaml.YAMLError, error) as e:
        mark = getattr(e, "problem_mark", None)
        problem = getattr(e, "problem", None) or str(e).partition("\n")[0]
        raise text.not_yaml(where, content, mark.line if mark else None, f"not YAML: {problem}") from e
    except (ValueError, LookupError, TypeError, AttributeError) as e:
        # Constructors raise these for a value that does not match its type, like '!!int x' or 2026-02-30.
        raise InputError(f"{where}: not YAML: a value does not match its type: {e}") from e
