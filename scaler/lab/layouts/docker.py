"""Docker on the nodes of a layout: Debian's programs, which the layout places like those of a tarball."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.lab.components.versions import newest
from scaler.lab.layouts.hosts import share

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from scaler.lab.machine import LabMachine


def components() -> dict[str, str]:
    """Return the versions of the components that nodes with Docker need from the store."""
    return {"docker": "20.10.24", "cni-plugins": newest("cni-plugins", "")}


def load_images(host: LabMachine, archives: Iterable[Path]) -> None:
    """Load images into the running Docker of ``host``."""
    for archive in archives:
        host.exec(["docker", "load", "--input", share(host, archive)], timeout=120)
