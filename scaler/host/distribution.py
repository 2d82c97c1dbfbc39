"""Decide which family of distributions a host belongs to; hosts and the controller use the same rule."""

import re
from typing import Dict, Mapping, Sequence


def parse_release(text: str) -> Dict[str, str]:
    """Return the facts in the text of an os-release file."""
    fields = dict(re.findall(r"""(?m)^(\w+)=["']?([^"'\r\n]*)""", text))
    return {
        "os_id": fields.get("ID", ""),
        "os_like": fields.get("ID_LIKE", ""),
        "os_version": fields.get("VERSION_ID", ""),
    }


def choose_family(ids_by_family: Mapping[str, Sequence[str]], configured: str, os_id: str, os_like: str) -> str:
    """Return the family that operating_system names, or else ID, or else ID_LIKE; empty if all are unknown."""
    if configured in ids_by_family:
        return configured
    for name in (os_id, *os_like.split()):
        for family, ids in ids_by_family.items():
            if name.lower() in ids:
                return family
    return ""
