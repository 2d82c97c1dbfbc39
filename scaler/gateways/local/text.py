"""Read text files that people edit, in the encodings in which their editors save them."""

from __future__ import annotations

import codecs
import re
from typing import TYPE_CHECKING

from scaler import assets
from scaler.errors import InputError
from scaler.model.redaction.forms import without_secret

if TYPE_CHECKING:
    from pathlib import Path

# More than the inventory of any cluster.
MAX_BYTES = 32 << 20
# UTF-32 comes first, since its mark begins with that of UTF-16.
_MARKS = {
    codecs.BOM_UTF8: "utf-8-sig",
    codecs.BOM_UTF32_LE: "utf-32",
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}
# What people type instead of a colon and a space, or copy with the text, and what to do about it.
_MISTYPED = {
    re.compile(r"^[^#]*?[\w\"']\s*\uff1a"): "its colon is a full-width one: type ':' and a space",
    re.compile(r"^[^#]*?[\w\"']:[\xa0\u3000]"): "after the colon is a no-break space: type a plain one",
    re.compile(r"^ *[\xa0\u3000\t]"): "it is indented with tabs or no-break spaces: use plain spaces",
    re.compile(r"^\s*```"): "it was copied with the text: remove the lines with ```",
    re.compile(r"^[\s{-]*[A-Za-z_][\w.-]*:[^\s:/]"): "add a space after the colon",
}


def read_bytes(path: Path) -> bytes:
    """Return the content of ``path``; raises InputError if it is too large, which a pipe shows only when it is read."""
    with path.open("rb") as file:
        data = file.read(MAX_BYTES + 1)
    if len(data) > MAX_BYTES:
        raise over_limit(path, f"is larger than {MAX_BYTES >> 20} MB")
    return data


def over_limit(where: Path | str, problem: str) -> InputError:
    """Return the error for input that exceeds a limit."""
    return InputError(f"{where}: {problem}", hint=f"{assets.page('reference/limits.md')} has the limits")


def read(path: Path) -> str:
    """Return the text of ``path`` without its byte-order mark; raises InputError if it is in no Unicode encoding."""
    return decode(path, read_bytes(path))


def decode(path: Path, data: bytes) -> str:
    """Return the text of ``data``, the content of ``path``."""
    encoding = encoding_of(data)
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as e:
        if not encoding.startswith("utf-8"):
            raise InputError(f"{path}: is not {encoding.upper()}, although it begins like it") from e
        line = data.count(b"\n", 0, e.start) + 1
        raise InputError(
            f"{path}:{line}: is not UTF-8 (byte 0x{data[e.start]:02x})",
            hint="save it as UTF-8; iconv -f ENCODING -t UTF-8 converts it, from an encoding like GB18030 or CP1252",
        ) from e


def read_utf8(path: Path) -> str:
    """Return the text of a file that Ansible reads too, which only accepts UTF-8."""
    with path.open("rb") as file:
        encoding = encoding_of(file.read(4))
    if not encoding.startswith("utf-8"):
        name = encoding.upper()
        hint = f"save it as UTF-8, for example: iconv -f {name} -t UTF-8 {path.name} > new"
        raise InputError(f"{path}: is {name}, and Ansible reads only UTF-8", hint=hint)
    return read(path)


def encoding_of(data: bytes) -> str:
    """Return the encoding that the first bytes of a file show."""
    marked = next((encoding for mark, encoding in _MARKS.items() if data.startswith(mark)), None)
    if marked:
        return marked
    # Without a mark, every second byte of ASCII characters in UTF-16 is 0.
    return {b"\0": "utf-16-be"}.get(data[:1]) or {b"\0": "utf-16-le"}.get(data[1:2], "utf-8")


def not_yaml(path: Path | str, content: str, line: int | None, problem: str) -> InputError:
    """Return the error about a ``line`` of YAML, counted from 0.

    It names a typing mistake that causes the error, which can be in the line before.
    """
    if line is None:
        return InputError(f"{path}: {problem}")
    lines = content.splitlines()[: line + 1]
    written = [(number, text) for number, text in enumerate(lines, 1) if text.strip() and text.lstrip()[0] != "#"]
    for number, text in reversed(written[-2:]):
        for pattern, hint in _MISTYPED.items():
            if pattern.search(text):
                # A line without a name may be the value of a password in the line before.
                has_name = re.search(r"[:\uff1a]|```", text)
                shown = repr(without_secret(text.strip()[:200])) if has_name else "this line"
                return InputError(f"{path}:{number}: {shown} is not 'name: value'", hint=hint)
    return InputError(f"{path}:{line + 1}: {problem}")
