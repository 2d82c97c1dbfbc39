"""Change a setting in place: as a flag in a unit or script, as a variable, or as a field of etcd's file."""

from __future__ import annotations

import re
from contextlib import suppress
from ipaddress import ip_address

# A list may continue in the next line after a comma and a backslash.
_VALUE = r"(?:,\\\r?\n|[^\s\"'\\])"
_LINE_END = re.compile(r"(?<!,\\)(?<!,\\\r)\n")
_IS = r"(?:=|[ \t]+)"
# Settings that have the host's own address. Elsewhere it is meant as it is: a list of members, a token issuer.
_OWN_ADDRESS = re.compile(rf"(?i)(advertise|bind|listen|--address|--master)[\w-]*[=: ]+[\"']?{_VALUE}+")


def with_value(text: str, flag: str, value: str, variables: frozenset[str] = frozenset()) -> str | None:
    """Return ``text`` with ``value`` for ``flag`` and ``variables``; None if it sets none of them literally."""
    names = [rf"(?<![\w-])--?{flag}{_IS}", rf"^{flag}: *", *(rf"\b{name}=" for name in sorted(variables))]
    setting = re.compile(rf"((?:{'|'.join(names)})[\"']?)(?![$-]){_VALUE}+")
    lines = [
        (line, 0) if line.lstrip().startswith("#") else setting.subn(lambda found: found[1] + value, line)
        for line in _LINE_END.split(text)
    ]
    return "\n".join(line for line, _ in lines) if any(count for _, count in lines) else None


def with_changes(texts: dict[str, str], flag: str, value: str, variable: str = "") -> dict[str, str]:
    """Return those of a component's files that set ``flag``, also through a variable, with the new ``value``."""
    whole_value = re.compile(rf"--{flag}{_IS}[\"']?\$\{{?(\w+)\}}?(?!{_VALUE})")
    used = {name for text in texts.values() for name in whole_value.findall(text)}
    variables = frozenset({*used, variable} - {""})
    return {path: new for path, text in texts.items() if (new := with_value(text, flag, value, variables))}


def with_new_flag(texts: dict[str, str], flag: str, value: str, *, before: str) -> dict[str, str]:
    """Return those of a component's files that have the flag ``before``, with ``flag`` in front of it."""
    # A quote belongs to the flag if it follows a blank, and else to a variable with several flags.
    neighbour = re.compile(
        rf"(?m)^(?![ \t]*[#;])(.*?)((?<![^ \t\n])[\"']?--?{before}{_IS}|(?<=[\"'=])--?{before}{_IS})"
    )

    def insert(found: re.Match[str]) -> str:
        start = found[1]
        line_break = re.search(r"\\\r?\n\Z", found.string[: found.start()])
        separator = f" {line_break[0]}{start}" if line_break and not start.strip() else " "
        return f"{start}--{flag}={value}{separator}{found[2]}"

    return {path: neighbour.sub(insert, text) for path, text in texts.items() if neighbour.search(text)}


def with_field(text: str, section: str, name: str, value: str) -> str:
    """Return etcd's configuration file with ``value`` for the field ``name``, in ``section`` or at the top level."""
    newline = "\r\n" if "\r\n" in text else "\n"
    line = f"{name}: {value}" if value == "true" else f"{name}: '{value}'"
    text = text if text.endswith("\n") else text + newline
    if not section:
        edited, count = re.subn(rf"(?m)^{name}:[^\r\n]*", lambda _: line, text)
        return edited if count else text + line + newline
    # A section ends at the next line that is not indented, and is no comment.
    found = re.search(rf"(?m)^{section}:([^\n]*)\n((?:[ \t#\r][^\n]*\n|\n)*)", text)
    if not found:
        return f"{text}{section}:{newline}  {line}{newline}"
    body, count = re.subn(rf"(?m)^( +){name}:[^\r\n]*", lambda field: field[1] + line, found[2])
    if not count:
        indent = re.search(r"(?m)^( +)\w", body)
        body = f"{indent[1] if indent else '  '}{line}{newline}{body}"
    # An empty section may be written as {}.
    heading = re.sub(r"^ *(\{\}|null|~)", "", found[1])
    return f"{text[: found.start()]}{section}:{heading}\n{body}{text[found.end() :]}"


def with_address(text: str, old: str, new: str) -> str:
    """Return the file of a component at the address ``old`` for a host at ``new``."""
    return _OWN_ADDRESS.sub(lambda found: with_word(found[0], old, new), text)


def with_word(text: str, old: str, new: str) -> str:
    """Return ``text`` with ``new`` where it has ``old`` as a whole word; an IPv6 address in any spelling."""

    def replace_ipv6(found: re.Match[str]) -> str:
        with suppress(ValueError):
            if ip_address(found[0]) == ip_address(old):
                return new
        return found[0]

    if ":" in old:
        return re.sub(r"\w*:[\w:]+", replace_ipv6, text)
    return re.sub(rf"(?<![A-Za-z0-9]){re.escape(old)}(?![A-Za-z0-9])", lambda _: new, text)
