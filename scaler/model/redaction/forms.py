"""Recognise keys, tokens and passwords by their names and forms.

``redact``, ``secrets_in`` and ``SECRET_NAME`` go into the digests on Nodes: another result makes those outdated.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

HIDDEN = "***"
# A shorter value would hide ordinary words.
SHORTEST = 6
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
_KINDS_OF_KEY = r"(?:api|access|private|secret|encryption|licen[cs]e)[-_]?key"
_ENDING = rf"(?:passw(?:or)?d|passphrase|(?<![a-z])pass|pwd|secret|token|{_KINDS_OF_KEY})"
_ENDS_SECRET = re.compile(rf"(?:{_ENDING}|dsn)$", re.IGNORECASE)
_FURTHER_NAME = re.compile(r"(?:pwd|dsn|\w[-_]key|(?<![a-z])auth|authorization|headers?)$", re.IGNORECASE)
_PLAIN_VARIABLE = re.compile(r"(?i:GO[A-Z]+|\w+_PROXY|TZ|SSL_CERT_\w+|KUBE_\w+|HTTP2_\w+|DISABLE_HTTP2)")
_HARMLESS = re.compile(r"|true|false|\d{1,4}|/[\w./-]+|(\d+[hms])+")
# The group is the secret. A word like PASSWORD stands for a value in a hint, and a shell expands $NAME.
_VALUE = r"""(?!["']?(?:[$/<*-]|(?:true|false|VALUE|PASSWORD|TOKEN)\b))("[^"\n]+"|'[^'\n]+'|[^\s"']+)"""
# Unlike _SECRETS, these match no fingerprint, image, certificate or host name, so they apply to all output.
_CERTAIN = re.compile(
    "|".join(
        (
            r"(-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----.*?(?:-----END [A-Z ]{1,40}-----|\Z))",
            r'://[^\s/:\[",]{0,200}:(?!\d{1,5}[/,]|PASSWORD@)((?:(?!://)[^\s"]){1,500})@',
            r"https?://([\w.~%-]{1,500})@",
            r"(?:Bearer|Basic) (?=[a-z]{0,20}[A-Z0-9])([\w.~+/=-]{8,})",
            r"\b(eyJ[\w-]{8,2000}\.[\w.-]{8,})",
            r"(?<![\w.-])[a-z0-9]{6}\.(?=[a-z]{0,15}\d)([a-z0-9]{16})(?![\w-]|\.\w)",
            rf"(?i:{_ENDING})={_VALUE}",
            rf"--(?:[a-z]{{1,20}}-){{0,3}}(?:password|secret|token|api-key) {_VALUE}",
        )
    ),
    re.DOTALL,
)
_GENERATED = re.compile(r"(?<![\w+/.-])(?=[\w+-]*\d)(?=[\w+-]*[A-Z]|[a-z0-9]{20})[\w+-]{12,}(?![\w+/.-])")
_FILE_SETTING = re.compile(r"""(?<![\w.-])([\w.-]+)["']? *[=:] *["']?([^\s"',]+)""")
# These two are for text with a typing mistake, in which the end of a password is unknown.
_MISTYPED_LOGIN = re.compile(r"[^'\"/:@]*:(?!//)(?!\s).*@")
_MISTYPED_SETTING = re.compile(r"((?:pass|pasw|pwd|token|secret|key)[\w-]*\W).+", re.IGNORECASE)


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
        yield from (text for text in found if len(text) >= SHORTEST and not text.startswith("/"))


def is_secret_name(name: str) -> bool:
    """Return whether the variable, flag or field ``name`` may hold a secret."""
    return bool(SECRET_NAME.search(name) or _FURTHER_NAME.search(name)) and not name.endswith("pull_secrets")


def is_password_name(name: str) -> bool:
    """Return whether ``name`` holds the secret itself, unlike token-ttl or secretName."""
    return bool(_ENDS_SECRET.search(name))


def is_plain_variable(name: str) -> bool:
    """Return whether ``name`` is a well-known variable of the environment; any other may hold a secret."""
    return bool(_PLAIN_VARIABLE.fullmatch(name))


def is_harmless(name: str, value: str) -> bool:
    """Return whether ``value`` is a switch, a small number, a path or a duration, as of --token-auth-file."""
    if is_password_name(name):
        return value in {"", "true", "false"}
    return bool(_HARMLESS.fullmatch(value))


def certain_secrets(text: str) -> Iterator[tuple[int, int]]:
    """Yield the start and the end of each part of ``text`` that can only be a secret."""
    for found in _CERTAIN.finditer(text):
        yield found.span(found.lastindex or 0)


def passwords_of_logins(value: str) -> list[str]:
    """Return the password of USER:PASSWORD@HOST in a variable's ``value``; a proxy needs no scheme."""
    return re.findall(r"(?:^|[= ]|://)[\w.%-]*:(?!//)(\S{1,500})@(?!sha\d)", value)


def passwords_in_file(text: str) -> list[str]:
    """Return the values in the ``text`` of a file that are passwords, tokens or keys, by their form or their name."""
    found = [text[start:end] for start, end in certain_secrets(text)]
    return found + [value for name, value in _FILE_SETTING.findall(text) if is_password_name(name)]


def generated_words(text: str) -> list[str]:
    """Return the words that look like generated passwords."""
    return _GENERATED.findall(text)


def without_generated_words(line: str) -> str:
    """Return a deleted ``line`` without such words in its value: the inventory no longer says if they are secret."""
    name = re.split("(?<!^Environment)[=:]", line)[0]
    return name + _GENERATED.sub(HIDDEN, line.removeprefix(name))


def without_logins(text: str) -> str:
    """Return invalid input to quote in an error, without USER:PASSWORD@, whichever characters the password has."""
    return _MISTYPED_LOGIN.sub(f"{HIDDEN}@", text)


def without_secret(line: str) -> str:
    """Return an invalid ``line`` to quote in an error, without logins and all that follows a word like "password"."""
    return _MISTYPED_SETTING.sub(rf"\1{HIDDEN}", without_logins(line))
