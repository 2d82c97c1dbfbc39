"""Resolve a unit's command line with drop-ins and variables, as systemd does, and keep the location of each word."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.facts.components.model import Location, Setting, Text

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

_BRACED = re.compile(r"(?<!\$)\$\{(\w+)\}")
_SHELLS = {"sh", "bash", "dash"}


class Word(NamedTuple):
    """A word of a command line, and the file and line that it comes from."""

    text: str
    place: Location


class UnitCommand(NamedTuple):
    """A unit's command line and its environment."""

    words: tuple[Word, ...]
    environment: dict[str, Word]


def resolve_command(unit: Sequence[Text], environment_files: Mapping[str, str]) -> UnitCommand:
    """Return the command line and the environment of a unit.

    ``unit`` has the unit file first, then its drop-ins. ``environment_files`` are file contents by path.
    """
    command: list[Word] = []
    variables: dict[str, Word] = {}
    environment_paths: list[str] = []
    for key, words in _service_lines(unit):
        text = " ".join(word.text for word in words)
        if key == "ExecStart":
            # An empty ExecStart= resets the ones before it.
            command = words if text else []
        elif key == "Environment":
            variables = {**variables, **_parse_assignments(words)} if text else {}
        elif key == "EnvironmentFile":
            environment_paths = [*environment_paths, text.lstrip("-")] if text else []
    for path in environment_paths:
        variables |= _parse_assignments(_environment_words(Text(path=path, text=environment_files.get(path, ""))))
    return UnitCommand(tuple(_expand_variables(command, variables)), variables)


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


_COMMAND_KEYS = {"ExecStart", "Environment", "EnvironmentFile"}


def _service_lines(unit: Sequence[Text]) -> Iterator[tuple[str, list[Word]]]:
    """Yield each ExecStart, Environment and EnvironmentFile of [Service], with the words of its value."""
    for file in unit:
        section, key, words = "", "", list[Word]()
        for number, raw in enumerate(file.text.splitlines(), 1):
            line = raw.strip()
            if line.startswith(("#", ";")) or (not line and not key):
                continue
            if not key:
                if line.startswith("["):
                    section = line
                    continue
                key, _, line = (part.strip() for part in line.partition("="))
                words = []
            continued = line.endswith("\\")
            words += [Word(each, Location(file=file.path, line=number)) for each in _split(line.removesuffix("\\"))]
            if not continued:
                if section == "[Service]" and key in _COMMAND_KEYS:
                    yield key, words
                key = ""
        if section == "[Service]" and key in _COMMAND_KEYS:
            # systemd reads a last line that ends with a backslash, too.
            yield key, words


def _split(line: str) -> list[str]:
    try:
        return shlex.split(line)
    except ValueError:
        # A quoted string that continues on the next line.
        return line.replace('"', "").replace("'", "").split()


def _environment_words(file: Text) -> Iterator[Word]:
    lines = enumerate(file.text.splitlines(), 1)
    for number, raw in lines:
        line, at = raw.strip(), number
        while line.endswith("\\"):
            line = f"{line.removesuffix(chr(92))} {next(lines, (0, ''))[1].strip()}"
        if "=" in line and not line.startswith(("#", ";")):
            name, _, value = line.partition("=")
            yield Word(
                f"{name.removeprefix('export ').strip()}={' '.join(_split(value))}", Location(file=file.path, line=at)
            )


def _parse_assignments(words: Iterable[Word]) -> dict[str, Word]:
    return {
        name: Word(value, word.place) for word in words for name, equals, value in [word.text.partition("=")] if equals
    }


def _expand_variables(words: Sequence[Word], variables: Mapping[str, Word]) -> Iterator[Word]:
    """Yield the words as the program gets them: with variables replaced, and without systemd's prefixes."""
    first = True
    for word in words:
        text = word.text.lstrip("@-:+!") if first else word.text
        first = False
        alone = re.fullmatch(r"\$(\w+)", text)
        if alone:
            # systemd splits the value of a bare $NAME into words. Their location is the line that sets the variable.
            value = variables.get(alone[1])
            yield from (Word(each, value.place) for each in _split(value.text)) if value else ()
            continue
        filled = _BRACED.fullmatch(text)
        place = variables[filled[1]].place if filled and filled[1] in variables else word.place
        text = _BRACED.sub(lambda found: _value_of(variables, found[1]), text)
        yield Word(text.replace("$$", "$").replace("%%", "%"), place)


def _value_of(variables: Mapping[str, Word], name: str) -> str:
    return variables[name].text if name in variables else ""


def program(words: Sequence[Word]) -> tuple[str, tuple[Word, ...]]:
    """Return the program's path and its arguments; for ``sh -c``, use the program that the shell starts."""
    if not words:
        return "", ()
    path, rest = words[0].text, tuple(words[1:])
    if path.rsplit("/", 1)[-1] in _SHELLS and len(rest) > 1 and rest[0].text == "-c":
        inner = [Word(each, rest[1].place) for each in _split(rest[1].text)]
        return program([word for word in inner if word.text != "exec"])
    return path, rest
