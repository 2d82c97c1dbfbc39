"""Print the options of ``scaler lab up`` with which the demo's new lab takes packages where it would compile."""

from __future__ import annotations

import sys

from scaler.gateways.local.places import cache_dir
from scaler.lab.components import conda, store, versions
from scaler.lab.layout import Lab

# Kubernetes 1.33 is the newest release that supports the etcd and the containerd of Debian 13.
KUBERNETES = "1.33.4"
FROM_DEBIAN = ("--debian=13", "--with=etcd=3.5.16", "--with=containerd=distribution")
FROM_CONDA = ("--with=coredns=1.8.4",)


def options(lab: Lab) -> list[str]:
    """Return no option if the lab exists, or if the newest versions are in the store or can be downloaded."""
    if lab.inventory.exists():
        return []
    newest = versions.choose({})
    if all(store.needs_no_build(cache_dir() / "store", name, version) for name, version in newest.items()):
        return []
    return [f"--kubernetes={KUBERNETES}", *FROM_DEBIAN, *(FROM_CONDA if conda.is_installed() else ())]


if __name__ == "__main__":
    sys.stdout.write(" ".join(options(Lab(sys.argv[1]))))
