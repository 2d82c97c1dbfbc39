"""Print the options of ``scaler lab up`` that spare the demo's new lab the build of Kubernetes."""

from __future__ import annotations

import shutil
import sys

from scaler.gateways.local.places import cache_dir
from scaler.lab.components import conda, store, versions
from scaler.lab.layout import Lab


def options(lab: Lab) -> str:
    """Select the release of conda-forge if the newest one would have to be compiled."""
    if lab.inventory.exists() or not shutil.which("micromamba"):
        return ""
    if store.needs_no_build(cache_dir() / "store", "kubernetes", versions.newest("kubernetes", "")):
        return ""
    return f"--kubernetes={conda.NEWEST}"


if __name__ == "__main__":
    sys.stdout.write(options(Lab(sys.argv[1])))
