"""Turn a unit's command line into a program and its flags, each with its location."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.probes.components.model import Location, Setting, Text
from scaler.host.unit_files import Excerpt, parse_unit_files, shell_command

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence


class Word(NamedTuple):
    """A word of a command line, and the file and line that it comes from."""

    text: str
    place: Location


class UnitCommand(NamedTuple):
    """A unit's command line and its environment."""

    words: tuple[Word, ...]
    environment: dict[str, Word]

    @property
    def depends_on_shell(self) -> bool:
        """Whether a shell computes some of the arguments, so that only the running process shows them."""
        script = shell_command([word.text for word in self.words])
        return any("$" in word or "`" in word for word in script)


def resolve_command(unit: Sequence[Text], environment_files: Mapping[str, str]) -> UnitCommand:
    """Return the command line and the environment of a unit.

    ``unit`` has the unit file first, then its drop-ins. ``environment_files`` are file contents by path.
    """
    service = parse_unit_files((file.path, file.text) for file in unit).section("Service")
    variables = service.environment(environment_files.get)
    words = tuple(map(_as_word, service.command(variables)))
    return UnitCommand(words, {name: _as_word(value) for name, value in variables.items()})


def _as_word(excerpt: Excerpt) -> Word:
    return Word(excerpt.text, Location(file=excerpt.path, line=excerpt.line))


def flags(words: Iterable[Word], *, single_dash: bool = False) -> tuple[Setting, ...]:
    """Return the flags of a command line; a flag without ``=`` has the next word as its value, or is true.

    The components of Kubernetes treat underscores in flags as dashes. With ``single_dash`` (etcd) a flag may begin with
    one dash instead of two.
    """
    settings = []
    rest = list(words)
    while rest:
        text, place = rest.pop(0)
        if not (text.startswith("--") or (single_dash and re.match(r"-[a-z]", text))):
            continue
        name, equals, value = text.lstrip("-").partition("=")
        if not equals:
            value = rest.pop(0).text if rest and not rest[0].text.startswith("-") else "true"
        settings.append(Setting(name=name.replace("_", "-"), value=value, place=place))
    return tuple(settings)


def program(words: Sequence[Word]) -> tuple[str, tuple[Word, ...]]:
    """Return the program's path and its arguments; for ``sh -c``, use the program that the shell starts."""
    if not words:
        return "", ()
    if script := shell_command([word.text for word in words]):
        script_place = words[2].place
        return program([Word(text, script_place) for text in script])
    return words[0].text, tuple(words[1:])
