"""Read an SSH configuration: ``ssh -G`` evaluates it for one host, with Include and Match."""

from __future__ import annotations

import re
import shlex
from contextlib import suppress
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path
from typing import NamedTuple

from scaler.clients.local import process
from scaler.clients.ssh.errors import JumpHostError
from scaler.errors import InputError
from scaler.model.ssh_ways import USUAL_CONFIG

# A name goes into the shell commands of Match exec and ProxyCommand.
_NAME = re.compile(r"[\w:][-\w.:]*", re.ASCII)
_READ_FILE = re.compile(r"(?m)^debug1: Reading configuration data (.+)$")
_HOST_LINE = re.compile(r"(?im)^[ \t]*(host|hostname|match)[ \t=]+([^#\n]*)")
_SECONDS = 30


class Aliases(NamedTuple):
    """The names in Host lines, by their lower case and by the HostName that follows them; and the patterns there."""

    spellings: dict[str, str]
    by_address: dict[str, list[str]]
    patterns: list[str]

    def spell(self, name: str) -> str:
        """Return ``name`` with the capitals of Host lines: they match by case, and scaler keeps names in lower case."""
        if name in self.spellings:
            return self.spellings[name]
        for pattern in self.patterns:
            candidate = _spell_like(pattern, name)
            if candidate != name and self._matching(candidate) > self._matching(name):
                name = candidate
        return name

    def _matching(self, name: str) -> set[str]:
        return {pattern for pattern in self.patterns if fnmatchcase(name, pattern)}


def _spell_like(pattern: str, name: str) -> str:
    """Return ``name`` with the capitals of ``pattern``, if only they keep it from matching."""
    expression = re.escape(pattern).replace(r"\*", "(.*)").replace(r"\?", "(.)")
    match = re.fullmatch(expression, name, re.IGNORECASE)
    if match is None:
        return name
    wildcard_texts = iter(match.groups())
    return re.sub(r"[*?]", lambda _: next(wildcard_texts), pattern)


def forget() -> None:
    """Evaluate each configuration again when it is next needed."""
    aliases.cache_clear()
    settings_for.cache_clear()


@cache
def settings_for(config: Path, name: str, user: str | None, port: int | None) -> dict[str, list[str]]:
    """Return the values of each keyword, in lower case; ``user`` and ``port`` win as on ssh's command line."""
    if not _NAME.fullmatch(name):
        raise InputError(f"{name!r} is not a host name", hint="give an address, a DNS name or an alias")
    arguments = ["-l", user] if user else []
    arguments += ["-p", str(port)] if port else []
    spelling = aliases(config).spell(name)
    found = dict[str, list[str]]()
    for line in _evaluate(config, *arguments, "--", spelling).out.splitlines():
        keyword, _, value = line.partition(" ")
        found.setdefault(keyword, []).append(value)
    return found | {"host": [spelling]}


@cache
def aliases(config: Path) -> Aliases:
    """Return the aliases in ``config`` and in the files that it includes; ssh has no option that lists them."""
    found = Aliases({}, {}, [])
    log = _evaluate(config, "-v", "-o", "CanonicalizeHostname=no", "localhost").err
    for file in dict.fromkeys(_READ_FILE.findall(log)):
        with suppress(OSError):
            _add_aliases(found, Path(file).read_text(encoding="utf-8", errors="replace"))
    return found


def _add_aliases(found: Aliases, text: str) -> None:
    names = list[str]()
    for keyword, value in _HOST_LINE.findall(text.replace('"', "")):
        if keyword.lower() == "hostname":
            found.by_address.setdefault(value.strip().lower(), []).extend(name.lower() for name in names)
            continue
        words = value.split() if keyword.lower() == "host" else []
        names = list(filter(_NAME.fullmatch, words))
        found.patterns.extend(word.removeprefix("!") for word in words if word not in names)
        for name in names:
            if name.islower() or name.lower() not in found.spellings:
                found.spellings[name.lower()] = name


def ssh_command(config: Path) -> list[str]:
    """Return the command for ssh with ``config``."""
    return ["ssh"] if config == USUAL_CONFIG else ["ssh", "-F", str(config)]


def _evaluate(config: Path, *arguments: str) -> process.Completed:
    argv = [*ssh_command(config), "-G", "-T", *arguments]
    try:
        return process.run(argv, timeout=_SECONDS)
    except process.ProcessError as e:
        why = re.sub(r"(?m)^(debug\d:|OpenSSH_).*", "", e.completed.err) if e.completed else e.message
        raise JumpHostError(
            f"the SSH configuration {config} cannot be used: {process.last_words(why)}",
            hint=f"correct it until this works: {shlex.join(argv)}",
        ) from e
