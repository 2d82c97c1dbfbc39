"""Features of nodes that a boolean variable turns on, and whose marks show on a node whether it has them."""

from __future__ import annotations

MASQUERADE, RESERVE = "cni_masquerade", "reserve_resources"
# The file on a node that has the feature's mark, by variable.
FILES = {MASQUERADE: "/etc/systemd/system/pod-routes.service", RESERVE: "/var/lib/kubelet/config.yaml"}


def mark(name: str) -> str:
    """Return the line that the feature's template writes if the feature is on."""
    return f"# {name}: true"


def marks() -> dict[str, tuple[str, str]]:
    """Return the file and the mark of each feature."""
    return {name: (path, mark(name)) for name, path in FILES.items()}
