"""Print the options of ``scaler lab up`` with which the demo's new lab takes packages where it would compile."""

from __future__ import annotations

import sys

from scaler.clients.local.places import cache_dir
from scaler.lab.components import conda, store, versions
from scaler.lab.layout import Lab

# Kubernetes 1.33 is the newest release that supports the etcd and the containerd of Debian 13.
_KUBERNETES = "1.33.4"
_DEBIAN = 13
_FROM_DEBIAN = {"etcd": "3.5.16", "containerd": "distribution"}
_FROM_CONDA = {"coredns": "1.8.4"}


def packaged_components() -> dict[str, str]:
    """Return the versions that Debian has, and conda-forge if micromamba is installed."""
    return {"kubernetes": _KUBERNETES} | _FROM_DEBIAN | (_FROM_CONDA if conda.is_installed() else {})


def packaged_options() -> list[str]:
    """Return the options of a lab with the packaged components."""
    return [f"--debian={_DEBIAN}", *(f"--with={name}={version}" for name, version in packaged_components().items())]


def options(lab: Lab) -> list[str]:
    """Return no option if the lab exists, or if the newest versions are in the store or can be downloaded."""
    if lab.inventory.exists():
        return []
    newest = versions.choose({})
    if all(store.needs_no_build(cache_dir() / "store", name, version) for name, version in newest.items()):
        return []
    return packaged_options()


if __name__ == "__main__":
    sys.stdout.write(" ".join(options(Lab(sys.argv[1]))))
