"""Find the possible secrets in a command that a user has written.

No name marks a secret there, as in ``curl -u ops:PASSWORD``. So every word counts as one unless it is plainly none.
"""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING

from scaler.model.redaction import forms

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_PLAIN = re.compile(
    # A path, also after a redirection; a variable of the shell; an operator.
    r"[\d<>]{0,3}\.{0,2}/[\w./-]*;?|\$\{?\w+\}?;?|[\d&|;<>(){}]{0,4}"
    # A version or an address; short options; a long option or a name in lower case.
    r"|v?\d+(\.\d+)+|-[A-Za-z]{1,4}|(--)?[a-z]{1,15}\d?([._-][a-z]{1,15}\d?)*;?"
)
_ASSIGNMENT = re.compile(r"(-*[A-Za-z_][\w.-]*)=(.*)", re.DOTALL)
# The options with which curl, sshpass, redis-cli and many others take a password.
_PASSWORD_OPTIONS = {"-a", "-p", "-P", "-u", "-w"}
_SEPARATORS = re.compile(r"""[\s'"`:@/?&=,;()]+""")


def words_of(line: str) -> list[str]:
    """Return the words of a shell's command ``line``, also if a quote is not closed."""
    try:
        return shlex.split(line)
    except ValueError:
        return line.split()


def possible_secrets(words: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield each possible secret in ``words``, and the name that it is assigned to, if any."""
    for previous, word in zip(("", *words), words, strict=False):
        assignment = _ASSIGNMENT.fullmatch(word)
        name, value = assignment.groups() if assignment else ("", word)
        if _takes_password(name, previous) and not value.startswith(("/", "$", "-")):
            yield value, name.lstrip("-")
        elif all(map(_PLAIN.fullmatch, value.split())):
            continue
        else:
            yield value, ""
        # An error may quote only a part, like the password of a URL.
        for part in _SEPARATORS.split(value):
            if not _PLAIN.fullmatch(part):
                yield part, ""
        for password in forms.passwords_of_logins(value):
            yield password, ""


def _takes_password(name: str, previous: str) -> bool:
    if name:
        return forms.is_secret_name(name)
    if previous.startswith("--") and "=" not in previous:
        return forms.is_password_name(previous)
    return previous in _PASSWORD_OPTIONS
