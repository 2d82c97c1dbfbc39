"""Read text files that people edit, in the Unicode encodings in which their editors save them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from scaler import assets
from scaler.errors import InputError

if TYPE_CHECKING:
    from pathlib import Path

# More than the inventory of any cluster.
MAX_BYTES = 32 << 20

# UTF-8, UTF-16 or UTF-32, with or without a byte-order mark.
encoding_of = json.detect_encoding


def read_bytes(path: Path) -> bytes:
    """Return the content of ``path``; raises InputError if it is too large, which a pipe shows only when it is read."""
    with path.open("rb") as file:
        data = file.read(MAX_BYTES + 1)
    if len(data) > MAX_BYTES:
        raise over_limit(path, f"is larger than {MAX_BYTES >> 20} MB")
    return data


def over_limit(where: Path | str, problem: str) -> InputError:
    """Return the error for input that exceeds a limit."""
    return InputError(f"{where}: {problem}", hint=f"{assets.page('reference/inventory.md')} has the limits")


def read(path: Path) -> str:
    """Return the text of ``path`` without its byte-order mark; raises InputError if it is in no Unicode encoding."""
    return decode(path, read_bytes(path))


def decode(path: Path, data: bytes) -> str:
    """Return the text of ``data``, the content of ``path``."""
    try:
        return data.decode(encoding_of(data))
    except UnicodeDecodeError as e:
        line = e.object.count(b"\n", 0, e.start) + 1
        problem = f"is not {e.encoding.upper()} (byte 0x{e.object[e.start]:02x})"
        hint = "save it as UTF-8; iconv -f ENCODING -t UTF-8 converts it, from an encoding like GB18030 or CP1252"
        raise InputError(f"{path}:{line}: {problem}", hint=hint) from e


def read_utf8(path: Path) -> str:
    """Return the text of a file that Ansible reads too, which only accepts UTF-8."""
    data = read_bytes(path)
    encoding = encoding_of(data).upper()
    if not encoding.startswith("UTF-8"):
        hint = f"save it as UTF-8, for example: iconv -f {encoding} -t UTF-8 {path.name} > new"
        raise InputError(f"{path}: is {encoding}, and Ansible reads only UTF-8", hint=hint)
    return decode(path, data)
