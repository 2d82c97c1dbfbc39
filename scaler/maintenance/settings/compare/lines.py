"""Describe the difference between two texts as lines for a plan, without secrets."""

from __future__ import annotations

import re
from collections import Counter
from functools import lru_cache

from scaler.maintenance.settings.compare.values import as_text, parse_fields
from scaler.model import edited_files
from scaler.model.redaction.forms import HIDDEN, redact, without_generated_words
from scaler.model.redaction.known import SECRETS

NOT_SHOWN = "+(new content, not shown)"
_MAX_LINES = 40
_VARIABLE = re.compile(r"""(Environment=["']?(\w+)=)(.*)""")
_SETTING = re.compile(r"""(["']?([^\s=]+?)(?:=|: ))(.*)""")
# The fields of containerd and of the kubelet with a login, HTTP headers or an environment.
_SECRET_FIELD = re.compile(r"(?i)\.auth$|headers?\.|\.env$")
# A word, which may have spaces between quotes.
_WORD = re.compile(r"""(?:"(?:[^"\\]|\\.)*"|'[^']*'|\S)+""")


def have_same_effect(path: str, old: str, new: str) -> bool:
    """Return whether two texts differ only in comments, layout, or the order of fields."""
    old_fields = parse_fields(path, old)
    if old_fields is not None:
        return old_fields == parse_fields(path, new)
    return _text_lines(old) == _text_lines(new)


@lru_cache(maxsize=256)
def changed_lines(path: str, old: str, new: str, *, by_hand: bool = False) -> tuple[str, ...]:
    """Return the deleted lines, then the added ones. An ``old`` text ``by_hand`` may have secrets in any form."""
    if new.startswith("#!"):
        return ("+(this release's version of the program)",)
    before = Counter(_settings(path, old))
    after = Counter(_settings(path, new))
    deleted = [without_generated_words(_without_secret(line)) for line in before - after]
    if by_hand:
        deleted = [edited_files.without_secrets(line, "") for line in deleted]
    lines = [f"-{line}" for line in deleted] + [f"+{_without_secret(line)}" for line in after - before]
    if len(lines) > _MAX_LINES:
        lines[_MAX_LINES:] = [f"+(and {len(lines) - _MAX_LINES} more changed lines)"]
    return tuple(lines) or ("+(only comments, layout or order)",)


def _settings(path: str, text: str) -> list[str]:
    """Return one line for each setting; a nested field has the names of its parents."""
    fields = parse_fields(path, text)
    if fields is None:
        return _text_lines(text)
    lines = []
    for name, value in fields.items():
        # A list of maps, like the rules of an audit policy, is too long for one line.
        items = value if isinstance(value, list) and value and isinstance(value[0], dict) else [value]
        lines += [f"{name}: {as_text(item)}" for item in items]
    return lines


def _text_lines(text: str) -> list[str]:
    """Return the lines without comments. Each flag of a command gets its own line, since some name the host."""
    lines: list[str] = []
    for raw_line in text.split("\n"):
        line = raw_line.strip().removesuffix("\\").rstrip()
        if line.startswith("ExecStart="):
            program, *words = _WORD.findall(line)
            lines.append(program)
            for word in words:
                if word.lstrip('"').startswith("--"):
                    lines.append(word)
                else:
                    lines[-1] += f" {word}"
        elif line and not line.startswith("#"):
            lines.append(line)
    return lines


def _without_secret(line: str) -> str:
    # The text may be the host's: it must not control the terminal.
    line = re.sub(r"[\x00-\x1f\x7f-\x9f]", " ", line)
    if variable := _VARIABLE.fullmatch(line):
        start, name, value = variable.groups()
    elif setting := _SETTING.fullmatch(line):
        start, name, value = setting.groups()
        name = f"--{name}"
    else:
        return redact(line)
    if SECRETS.is_secret(name, value) or _SECRET_FIELD.search(name):
        return redact(start + HIDDEN)
    # By its name alone, redact would also hide --token-auth-file=/etc/tokens.csv.
    is_harmless = re.fullmatch(r"true|false|/[\w./-]+|([0-9]+[hms])+", value) and "@" not in name
    return line if is_harmless else redact(line)
