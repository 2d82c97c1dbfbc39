"""Docker on the nodes of a layout: Debian's programs, which the layout places like those of a tarball."""

from __future__ import annotations

from scaler.lab.components.versions import newest


def components() -> dict[str, str]:
    """Return the versions of the components that nodes with Docker need from the store."""
    return {"docker": "20.10.24", "cni-plugins": newest("cni-plugins", "")}
