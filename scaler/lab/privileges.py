"""Find out whether this process may do what a lab does. Root in a container often may not.

The Makefile asks this before it installs anything, so this module imports only the standard library.
"""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

_OVERLAY = """
mount -t tmpfs none /tmp && cd /tmp && mkdir lower upper work &&
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work none lower
"""
# What they mount ends with their namespace.
_PROBES = {
    "create namespaces": ["unshare", "--mount", "--net", "--pid", "--fork", "true"],
    "mount file systems": ["unshare", "--mount", "sh", "-c", _OVERLAY],
    "use loop devices": ["sh", "-c", ": < /dev/loop-control"],
}
_CGROUPS = Path("/sys/fs/cgroup")


def lacking() -> str:
    """Return why this process cannot create a lab, or nothing if it can."""
    if os.geteuid() != 0:
        return "you are not root"
    for purpose, argv in _PROBES.items():
        try:
            subprocess.run(argv, capture_output=True, text=True, check=True)
        except subprocess.CalledProcessError as e:
            return f"root cannot {purpose} here ({' '.join(e.stderr.split())})"
        except FileNotFoundError:
            return f"{argv[0]} is not installed"
    # With cgroup v1, each controller has a directory of its own.
    if not any(os.access(tree / "cgroup.procs", os.W_OK) for tree in (_CGROUPS, _CGROUPS / "memory")):
        return f"root cannot create cgroups in {_CGROUPS}"
    return ""
