"""The text of a refused certificate, which reaches preflight and status as the reason for a failed connection."""

from __future__ import annotations

import re

_REFUSED = "certificate verify failed"


def refusal_text(cause: str, remedy: str) -> str:
    """Return the reason for a connection whose certificate was refused."""
    return f"{_REFUSED}: {cause}; remedy: {remedy}"


def split_remedy(why: str, otherwise: str) -> tuple[str, str]:
    """Return the cause and the remedy of a failed connection; ``otherwise`` is the remedy if no certificate is why."""
    found = re.fullmatch(f"(.*{_REFUSED}: .*); remedy: (.*)", why)
    return (found[1], found[2]) if found else (why, otherwise)
