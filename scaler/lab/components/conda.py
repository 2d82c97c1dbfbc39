"""Get Kubernetes from conda-forge, on a machine with micromamba: seconds in place of a long build."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from scaler.lab.apt import DOWNLOAD_SECONDS
from scaler.lab.components import KUBERNETES
from scaler.lab.leaf import put
from scaler.lab.tools import do

if TYPE_CHECKING:
    from collections.abc import Callable

NEWEST = "1.34.3"
# The builds that have run on the lab's hosts: their programs need no library of conda's.
BUILDS = {("kubernetes", "1.23.6"), ("kubernetes", NEWEST)}


def take(version: str, cache: Path, into: Path, *, progress: Callable[[str], None]) -> None:
    """Put the programs of Kubernetes into a directory. Raise LabError without micromamba, or if it fails."""
    progress(f"kubernetes {version}: out of conda-forge's packages")
    packages = [f"kubernetes-{part}=={version}" for part in ("client", "node", "server")]
    with TemporaryDirectory(dir=cache) as temporary:
        prefix = Path(temporary) / "environment"
        options = ["--yes", "--quiet", "--no-deps", "--override-channels", "-c", "conda-forge", "--prefix", str(prefix)]
        do(["micromamba", "create", *options, *packages], timeout=DOWNLOAD_SECONDS)
        for name in KUBERNETES:
            put(prefix / "bin" / name, into)
