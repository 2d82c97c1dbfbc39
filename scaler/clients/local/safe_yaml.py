"""Load the YAML and JSON that users bring, within limits that keep a small file from taking all time or memory.

Every function raises InputError, with the line, for text that is not YAML or exceeds a limit. ``where`` names the text
in errors: a file, or an option.
"""

from __future__ import annotations

import re
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

import yaml

from scaler.clients.local import text
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from pathlib import Path

    from ruamel.yaml import YAML

MAX_DEPTH = 100
# Keys, scalars, lists and maps, with each alias counted as what it stands for, and 100 characters as one more.
MAX_VALUES = 1_000_000
# For ruamel.yaml, whose parser is written in Python and is a hundred times slower.
MAX_RUAMEL_BYTES = 2 << 20
SYNTAX_HINT = "write 'name: value' with an ASCII colon and space, and indent with spaces; check the line before too"
# Python takes quadratic time for a number, and cannot print a long one.
_LONG_NUMBER = re.compile(r"[-+]?(0[xob][0-9a-fA-F_]{1000,}|[0-9][0-9_:]{1000,})")
# The parsers quote tags, aliases and values, any of which may be a secret. Their own tokens are like ':' or '<end>'.
_QUOTED_INPUT = re.compile(r"""(^| )['"][^'"<\\][^'"].*""", re.DOTALL)
_OTHER_BASES = {"an octal number": re.compile(r"[-+]?0[0_]*[1-7][0-7_]+"), "a number in base 60": re.compile(".*:.*")}


class Loader(yaml.CSafeLoader):
    """The parser that Ansible uses. It reads dates as text, as Ansible's output and the API server have them."""


Loader.add_constructor("tag:yaml.org,2002:timestamp", Loader.yaml_constructors["tag:yaml.org,2002:str"])


def read(path: Path) -> Any:  # noqa: ANN401 - any YAML value
    """Return the document in the file ``path``; raises OSError if the file cannot be read."""
    return load(path, text.read(path))


def load(where: Path | str, content: str, loader: type[Loader] = Loader) -> Any:  # noqa: ANN401 - as above
    """Return the only document in ``content``."""
    with _input_errors(where):
        _check_events(where, yaml.parse(content, Loader=Loader))
        return yaml.load(content, Loader=loader)  # noqa: S506 - a safe loader


def load_all(where: Path | str, content: str) -> list[Any]:
    """Return all documents in ``content``."""
    with _input_errors(where):
        _check_events(where, yaml.parse(content, Loader=Loader))
        return list(yaml.load_all(content, Loader=Loader))


def compose(where: Path | str, content: str) -> Any:  # noqa: ANN401 - any kind of node
    """Return the nodes of the only document in ``content``, which have their lines."""
    with _input_errors(where):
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
    from ruamel.yaml.error import YAMLError  # noqa: PLC0415 - shell completion uses this module, and must be quick

    with _input_errors(where, YAMLError):
        _check_events(where, type(ruamel)(pure=True).parse(content))
        return ruamel.load(content)


def misread_as(node: Any) -> str:  # noqa: ANN401 - any kind of node
    """Return what YAML 1.1 makes of a number that people read differently: 010 is 8, 1:30 is 90; else ""."""
    is_number = str(node.tag).endswith((":int", ":float")) and isinstance(node.value, str)
    return next((kind for kind, form in _OTHER_BASES.items() if is_number and form.fullmatch(node.value)), "")


def _check_events(where: Path | str, events: Iterable[Any]) -> None:
    """Check the limits before anything is built: the parser in C crashes on deep nesting."""
    values = 0
    # The number of values and of levels that each anchor stands for.
    anchors: dict[str | None, tuple[int, int]] = {}
    # Each open list or map: its anchor, and the number of values before it.
    opened: list[tuple[str | None, int]] = []
    # The levels inside the document, and inside each open list or map.
    levels_inside = [0]
    for event in events:
        place, levels = f"{where}:{event.start_mark.line + 1}", 0
        # By name, since PyYAML and ruamel.yaml each have their own classes.
        match type(event).__name__:
            case "MappingStartEvent" | "SequenceStartEvent":
                opened.append((event.anchor, values))
                levels_inside.append(0)
                values += 1
                # An alias inside its own anchor is nested without end.
                anchors[event.anchor] = (0, MAX_DEPTH)
            case "MappingEndEvent" | "SequenceEndEvent":
                anchor, before = opened.pop()
                levels = levels_inside.pop() + 1
                anchors[anchor] = (values - before, levels)
            case "ScalarEvent":
                size = 1 + len(event.value) // 100
                values += size
                anchors[event.anchor] = (size, 0)
                if not event.style and _LONG_NUMBER.fullmatch(event.value):
                    raise text.over_limit(place, "has a number of more than 1000 digits")
            case "AliasEvent":
                # The loader reports an alias without an anchor.
                size, levels = anchors.get(event.anchor, (0, 0))
                values += size
        levels_inside[-1] = max(levels_inside[-1], levels)
        if len(opened) + levels > MAX_DEPTH:
            raise text.over_limit(place, f"is nested more than {MAX_DEPTH} levels deep, with aliases expanded")
        if values > MAX_VALUES:
            raise text.over_limit(place, f"has more than {MAX_VALUES:,} values, with aliases expanded")


@contextmanager
def _input_errors(where: Path | str, error: type[Exception] = yaml.YAMLError) -> Iterator[None]:
    try:
        yield
    except error as e:
        raise _syntax_error(where, e) from None
    except (ValueError, LookupError, TypeError, AttributeError) as e:
        # Constructors raise these for a value that does not match its type, like '!!int x' or 2026-02-30.
        problem = _QUOTED_INPUT.sub("", str(e))
        raise InputError(f"{where}: not YAML: a value does not match its type: {problem}") from None


def _syntax_error(where: Path | str, error: Any) -> InputError:  # noqa: ANN401 - an error of either parser
    mark, start = getattr(error, "problem_mark", None), getattr(error, "context_mark", None)
    place = f"{where}:{mark.line + 1}" if mark else where
    problem = _QUOTED_INPUT.sub("", getattr(error, "problem", None) or str(error).partition("\n")[0])
    if mark and start and start.line < mark.line:
        problem += f" (in the entry that begins in line {start.line + 1})"
    return InputError(f"{place}: not YAML: {problem}", hint=SYNTAX_HINT)
