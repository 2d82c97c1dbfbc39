"""Get etcd and Docker from Debian's packages, and Kubernetes 1.20 from its sources."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from scaler.errors import LabError
from scaler.lab.apt import RELEASE, private_apt, upstream
from scaler.lab.base import RELEASES
from scaler.lab.components import LabComponent, kubernetes_1_20
from scaler.lab.leaf import put

if TYPE_CHECKING:
    from collections.abc import Callable

# The release of Debian that has a build; the lab takes these builds rather than compile them.
BUILDS = {("etcd", "3.4.23"): RELEASES[12], ("etcd", "3.5.16"): RELEASES[13]}
_PACKAGES = {"etcd": ("etcd-server", "etcd-client"), "docker": ("docker.io",)}
_SOURCES = {"docker": "docker.io"}


def take(component: LabComponent, version: str, cache: Path, into: Path, *, progress: Callable[[str], None]) -> None:
    """Put a component into a directory. Raise LabError if Debian has another version of it."""
    name = component.name
    if name not in {"kubernetes", *_PACKAGES}:
        raise LabError(f"Debian's {name} is in the hosts' image already")
    release = BUILDS.get((name, version), RELEASE)
    with private_apt(cache, release) as apt, TemporaryDirectory(dir=cache) as unpacked:
        found = upstream(apt.source_version(_SOURCES.get(name, name))).removeprefix("v")
        if found != version:
            raise LabError(f"Debian {release} has {found}")
        if name == "kubernetes":
            kubernetes_1_20.build(apt, cache, into, progress=progress)
            return
        progress(f"{name} {version}: out of Debian's packages")
        root = Path(unpacked) / "root"
        for package in _PACKAGES[name]:
            apt.unpack(package, root)
        programs = {path.name: path for path in root.glob("usr/*bin/*")}
        for file in component.files(version):
            if file not in programs:
                raise LabError(f"the packages of Debian {release} have no {file}")
            put(programs[file], into)
