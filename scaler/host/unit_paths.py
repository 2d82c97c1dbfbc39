"""Decide which changed files need a reload of systemd. A reload can take the GPUs from running containers."""

import re

_UNIT_FILE = re.compile(r"/systemd/system|^/etc/init\.d/|\.(service|socket|timer|mount|slice|target)(\.d/[^/]+)?$")


def is_unit_file(path: str) -> bool:
    """Return whether systemd reads ``path`` only at a reload; a unit may be linked from any directory."""
    return bool(_UNIT_FILE.search(path))
