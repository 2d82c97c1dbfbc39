"""Get components from conda-forge, on a machine with micromamba: seconds in place of a long build."""

from __future__ import annotations

import shutil
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from scaler.lab.apt import DOWNLOAD_SECONDS
from scaler.lab.leaf import put
from scaler.lab.tools import do

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.lab.components import LabComponent

# The builds that have run on the lab's hosts: their programs need no library of conda's.
BUILDS = {("kubernetes", "1.23.6"), ("kubernetes", "1.33.4"), ("kubernetes", "1.34.3"), ("coredns", "1.8.4")}
_PACKAGES = {"kubernetes": ("kubernetes-client", "kubernetes-node", "kubernetes-server"), "coredns": ("coredns",)}


def is_installed() -> bool:
    """Return whether this machine has the program that fetches conda-forge's packages."""
    return bool(shutil.which("micromamba"))


def take(component: LabComponent, version: str, cache: Path, into: Path, *, progress: Callable[[str], None]) -> None:
    """Put the programs of a component into a directory. Raise LabError without micromamba, or if it fails."""
    progress(f"{component.name} {version}: out of conda-forge's packages")
    packages = [f"{package}=={version}" for package in _PACKAGES[component.name]]
    with TemporaryDirectory(dir=cache) as temporary:
        prefix = Path(temporary) / "environment"
        options = ["--yes", "--quiet", "--no-deps", "--override-channels", "-c", "conda-forge", "--prefix", str(prefix)]
        do(["micromamba", "create", *options, *packages], timeout=DOWNLOAD_SECONDS)
        for name in component.files(version):
            put(prefix / "bin" / name, into)
