"""Features that the nodes of a new cluster have, and that an existing cluster gets only if its inventory says so.

Each has a boolean variable. While that is not set, a node keeps what it has, and a new node is like the running ones.
"""

from __future__ import annotations

MASQUERADE, RESERVE = "cni_masquerade", "reserve_resources"
# The file on a node that has the feature's mark, by variable.
FILES = {MASQUERADE: "/etc/systemd/system/pod-routes.service", RESERVE: "/var/lib/kubelet/config.yaml"}


def mark(name: str) -> str:
    """Return the line that the feature's template writes if the feature is on."""
    return f"# {name}: true"
