"""Decide which changed files need a reload of systemd, and which services need only their own reload.

A reload of systemd can take the GPUs from running containers.
"""

import os
import re
from typing import Iterable, List

_UNIT_FILE = re.compile(r"/systemd/system|^/etc/init\.d/|\.(service|socket|timer|mount|slice|target)(\.d/[^/]+)?$")
# These apply a new configuration without closing their connections.
_RELOADED_NODE_UNITS = ("kube-lb.service", "pod-bird.service")


def is_unit_file(path: str) -> bool:
    """Return whether systemd reads ``path`` only at a reload; a unit may be linked from any directory."""
    return bool(_UNIT_FILE.search(path))


def reloaded_units(group: str, units: Iterable[str], changed_paths: Iterable[str]) -> List[str]:
    """Return the ``units`` of a ``group`` of services that apply the files at ``changed_paths`` without a restart."""
    reloadable = [unit for unit in units if group == "loadbalancer" or unit in _RELOADED_NODE_UNITS]
    # Only a restart applies a changed unit file.
    changed_names = {os.path.basename(path) for path in changed_paths}
    return [unit for unit in reloadable if unit not in changed_names]
