"""Read and change the lines that name API servers in a configuration of HAProxy or nginx; all others stay."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.errors import PreflightError

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

ASIDE = "# set aside by scaler: "
_SERVER = re.compile(
    rf"(?P<aside>{ASIDE})?\s*server\s+(?:(?P<label>[\w.:-]+)\s+)?(?P<host>[\w.-]+):6443\b[^;{{}}#]*;?\s*(#.*)?$"
)
_SECTION = re.compile(r"\s*(upstream|backend|listen)\s")
_SPECIAL = re.compile(r"\s(backup|down|disabled)\b")


def is_backend(line: str) -> bool:
    """Return whether ``line`` names an API server."""
    return bool(_SERVER.match(line))


def hosts(text: str) -> set[str]:
    """Return the names or addresses of all API servers in ``text``, of whichever cluster."""
    return {found["host"] for line in text.split("\n") if (found := _SERVER.match(line))}


def backends(text: str, known: Mapping[str, str]) -> list[str]:
    """Return the active backends in the sections with one of the ``known`` hosts, which are addresses by name."""
    found = (each for section in _sections(text, known) for each in section.values() if not each["aside"])
    return list(dict.fromkeys(known.get(each["host"], each["host"]) for each in found))


def with_backends(text: str, known: Mapping[str, str], wanted: Mapping[str, str], aside: Collection[str] = ()) -> str:
    """Return ``text`` with exactly the ``wanted`` masters; the addresses in ``aside`` are commented out."""
    lines = [[line] for line in text.split("\n")]
    for section in _sections(text, known):
        addresses = {at: known.get(found["host"], found["host"]) for at, found in section.items()}
        for at, address in addresses.items():
            line = lines[at][0].removeprefix(ASIDE)
            lines[at] = [ASIDE * (address in aside) + line] if address in wanted.values() else []
        pattern = min(section.values(), key=lambda found: bool(_SPECIAL.search(found.string)))
        new = {name: address for name, address in wanted.items() if address not in {*addresses.values(), *aside}}
        lines[max(section)] += [_like(pattern, name, address) for name, address in new.items()]
    return "\n".join(line for each in lines for line in each)


def _like(found: re.Match[str], name: str, address: str) -> str:
    line = found.string
    head = line[: found.start("host")]
    if found["label"]:
        head = f"{head[: found.start('label')]}{name}{head[found.end('label') :]}"
    return head.removeprefix(ASIDE) + address + re.sub(r"[ \t]*#[^\r]*", "", line[found.end("host") :])


def _sections(text: str, known: Mapping[str, str]) -> list[dict[int, re.Match[str]]]:
    sections: list[dict[int, re.Match[str]]] = [{}]
    for at, line in enumerate(text.split("\n")):
        if _SECTION.match(line):
            sections.append({})
        elif found := _SERVER.match(line):
            sections[-1][at] = found
    lists = [frozenset(known.get(found["host"], found["host"]) for found in each.values()) for each in sections]
    ours = {each for each in lists if not each.isdisjoint(known.values())}
    if len(ours) > 1:
        raise PreflightError(
            f"a load balancer has different lists of masters: {'; '.join(sorted(', '.join(sorted(e)) for e in ours))}",
            hint="make them equal, or use loadbalancer: external",
        )
    return [section for section, each in zip(sections, lists, strict=True) if each in ours]
