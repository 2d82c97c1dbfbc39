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
