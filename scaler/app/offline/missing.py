"""Find the binaries, images and system packages that a cluster lacks without internet access."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.app.inventory import packages
from scaler.app.offline import needs
from scaler.gateways.local.store import Store, cache_dir
from scaler.host.digests import digest_of
from scaler.model import imported_images

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.app.inventory.packages import HostPackages
    from scaler.model.inventory import Cluster


class MissingOffline(NamedTuple):
    """The ``binaries`` by their paths and the ``images`` by their names; ``damaged`` files are among them too."""

    store: Path
    binaries: list[str]
    images: list[str]
    damaged: list[Path]
    packages: tuple[HostPackages, ...]
    warnings: list[str]

    @property
    def is_complete(self) -> bool:
        """Whether nothing is missing."""
        return not (self.binaries or self.images or self.packages)

    @property
    def data(self) -> dict[str, object]:
        """The output for programs."""
        return {
            "complete": self.is_complete,
            "store": str(self.store),
            "binaries": self.binaries,
            "images": self.images,
            "damaged": [str(path) for path in self.damaged],
            "packages": [host.model_dump(mode="json") for host in self.packages],
        }

    def describe(self, cluster: str) -> Iterator[tuple[str, str]]:
        """Yield each thing that is missing, and the next step; ``cluster`` is what the user wrote after --cluster."""
        for path in self.damaged:
            yield f"{path} does not match its digest", shlex.join(["rm", str(path)])
        lines = [*self.binaries, *(f"image {image}, unless nodes can pull it on the site" for image in self.images)]
        if lines:
            arguments = f"offline.tar --cluster {shlex.quote(cluster)}"
            heading = f"missing without internet access, in {self.store} or among its digests:"
            export = f"on a machine with internet access: scaler offline export {arguments}"
            yield "\n    ".join([heading, *lines]), f"{export}\n        then here: scaler offline import {arguments}"
        yield from packages.describe(self.packages)


def find(cluster: Cluster, *, read_hosts: bool) -> MissingOffline:
    """Compare the needs of ``cluster`` with its manifest, its store and its hosts; nothing is downloaded."""
    needed = needs.find(cluster)
    store = Store(cluster.settings)
    pinned = needs.pinned_digests(cluster.settings)
    of_hosts = packages.find_missing(cluster, read_hosts=read_hosts)
    missing = MissingOffline(store.root, [], [], [], of_hosts, needed.warnings)

    def is_usable(path: str, *, on_mirror: bool = False) -> bool:
        file = store.root / path
        if path not in pinned:
            return False
        found = digest_of(file, cache_dir() / "digests.json")
        if not found:
            return on_mirror
        if found != pinned[path]:
            missing.damaged.append(file)
        return found == pinned[path]

    for binary in needed.binaries:
        if not is_usable(binary.path, on_mirror=store.has_mirror):
            missing.binaries.append(binary.path)
    imported = imported_images.among(pinned)
    for name in needed.images:
        for arch in needed.architectures:
            if name not in imported or not is_usable(imported[name].path(arch)):
                missing.images.append(f"{name} ({arch})")
    return missing
