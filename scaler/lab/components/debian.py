"""Get from Debian what no other source has: Kubernetes 1.20, and the etcd and Docker of that time."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from scaler.errors import LabError
from scaler.lab.apt import RELEASE, private_apt, upstream
from scaler.lab.components import kubernetes_1_20
from scaler.lab.leaf import put

if TYPE_CHECKING:
    from collections.abc import Callable

_PACKAGES = {
    "etcd": {"etcd-server": ["usr/bin/etcd"], "etcd-client": ["usr/bin/etcdctl"]},
    "docker": {"docker.io": ["usr/bin/docker", "usr/sbin/docker-proxy", "usr/sbin/dockerd"]},
}
_SOURCES = {"docker": "docker.io"}


def take(name: str, version: str, cache: Path, into: Path, *, progress: Callable[[str], None]) -> None:
    """Put a component into a directory. Raise LabError if Debian has another version of it."""
    if name not in {"kubernetes", *_PACKAGES}:
        raise LabError(f"Debian's {name} is in the hosts' image already")
    with private_apt(cache) as apt, TemporaryDirectory(dir=cache) as unpacked:
        found = upstream(apt.source_version(_SOURCES.get(name, name))).removeprefix("v")
        if found != version:
            raise LabError(f"Debian {RELEASE} has {found}")
        if name == "kubernetes":
            kubernetes_1_20.build(apt, cache, into, progress=progress)
            return
        progress(f"{name} {version}: out of Debian's packages")
        for package, files in _PACKAGES[name].items():
            apt.unpack(package, Path(unpacked) / package)
            for file in files:
                put(Path(unpacked) / package / file, into)
