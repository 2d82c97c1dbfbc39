"""Remove keys, tokens and passwords from text that hosts have printed."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

HIDDEN = "***"
# A shorter value would hide ordinary words.
_SHORTEST = 6
_WORDS = r"pass(?:word|wd|phrase|\b)|secret|token|credential|signature|(?:api|access|private)[-_]?key|key-data"
SECRET_NAME = re.compile(_WORDS, re.IGNORECASE)
_LOGIN = r"://[^\s/:@]{0,200}:"
# The group is what stays of a match.
_SECRETS = re.compile(
    "|".join(
        (
            r"-----BEGIN [A-Z0-9 ]{1,40}-----.*?(?:-----END [A-Z0-9 ]{1,40}-----|\Z)",
            rf"({_LOGIN})\S{{1,500}}(?=@)",
            r"(\b(?:Bearer|Basic) )(?=[a-z]{0,20}[^a-z\s])[\w.~+/=-]{8,}",
            rf"""((?i:{_WORDS})[\w-]{{0,30}}(?:=|\\?["']: ?|: (?=\S+(?:\Z|\n))))(?:"[^"\n]*"|'[^'\n]*'|\S+)""",
            r"(\bauth_pass +)\S+",
            # A bootstrap token, a JWT, and a key or a kubeconfig in Base64.
            r"(\b[a-z0-9]{6}\.)[a-z0-9]{16}\b",
            r"\beyJ[\w.-]{16,}",
            r"(?<![\w+/])(?=[\w+/]{0,200}[a-z])(?=[\w+/]{0,200}[A-Z])[A-Za-z0-9+/]{40,}={0,2}",
        )
    ),
    re.DOTALL,
)


def redact(text: str, known: Iterable[str] = ()) -> str:
    """Return ``text`` without the ``known`` secrets, and without what has the form of one."""
    for secret in sorted(known, key=len, reverse=True):
        text = text.replace(secret, HIDDEN)
    return _SECRETS.sub(lambda found: "".join(filter(None, found.groups())) + HIDDEN, text)


def secrets_in(value: object, name: str = "") -> Iterator[str]:
    """Yield the passwords and tokens among variables: by their names, and in the logins of URLs."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from secrets_in(item, str(key))
    elif isinstance(value, list):
        for item in value:
            yield from secrets_in(item, name)
    elif isinstance(value, str):
        variable, _, assigned = value.strip("\"'").partition("=")
        found = re.findall(rf"{_LOGIN}(\S{{1,500}})@", value)
        found += [text for key, text in ((name, value), (variable, assigned)) if SECRET_NAME.search(key)]
        yield from (text for text in found if len(text) >= _SHORTEST and not text.startswith("/"))
