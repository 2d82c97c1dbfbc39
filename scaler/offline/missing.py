"""Find the binaries, images and system packages that a cluster lacks without internet access."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.store import Store, cache_dir
from scaler.errors import PreflightError
from scaler.host.digests import digest_of
from scaler.model import imported_images
from scaler.model.summaries import host_list, shown
from scaler.offline import needs, packages

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster
    from scaler.offline.packages import HostPackages


class MissingOffline(NamedTuple):
    """The ``binaries`` by their paths and the ``images`` by their names; ``damaged`` files are among them too."""

    store: Path
    binaries: list[str]
    images: list[str]
    damaged: list[Path]
    packages: tuple[HostPackages, ...]
    warnings: list[Finding]
    hosts_were_read: bool

    @property
    def is_complete(self) -> bool:
        """Whether nothing is missing."""
        return not (self.binaries or self.images or self.packages)

    @property
    def error(self) -> PreflightError | None:
        """The error that ``inventory check --offline`` ends with."""
        if self.is_complete:
            return None
        causes = []
        hint = "add what is missing, and repeat the check"
        if self.binaries:
            causes.append(f"binaries are missing ({len(self.binaries)})")
        if self.images:
            causes.append(f"images are missing ({len(self.images)})")
            hint += "; leave out images that nodes can pull on the site with --skip-image PATTERN"
        if lacking := [entry.host for entry in self.packages if not entry.not_asked]:
            causes.append(f"system packages are missing on {shown(host_list(lacking))}")
        if unread := [entry.host for entry in self.packages if entry.not_asked]:
            causes.append(f"the system packages of {shown(host_list(unread))} could not be read")
        return PreflightError(f"not ready to work without internet access: {'; '.join(causes)}", hint=hint)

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
            heading = f"missing without internet access, in {self.store} or among its digests:"
            yield "\n    ".join([heading, *lines]), transfer_steps(cluster)
        if self.hosts_were_read:
            yield from packages.describe(self.packages)
        else:
            command = f"scaler inventory check --offline --cluster {shlex.quote(cluster)}"
            yield "the hosts' system packages are checked only with --offline", command


def transfer_steps(cluster: str) -> str:
    """Return the commands that bring binaries, images and their digests to the site."""
    arguments = f"offline.tar --cluster {shlex.quote(cluster)}"
    export = f"on a machine with internet access: scaler offline export {arguments}"
    return f"{export}; then here: scaler offline import {arguments}"


def find(cluster: Cluster, *, read_hosts: bool, skip_images: Sequence[str] = ()) -> MissingOffline:
    """Compare the needs of ``cluster`` with its manifest, its store and its hosts; nothing is downloaded.

    ``skip_images`` are patterns of images that nodes can pull. An imported image has to be in the store all the same.
    """
    needed = needs.find(cluster)
    required_images = needs.without_images(needed, skip_images).images
    store = Store(cluster.settings)
    pinned = needs.pinned_digests(cluster.settings)
    of_hosts = packages.find_missing(cluster, read_hosts=read_hosts)
    missing = MissingOffline(store.root, [], [], [], of_hosts, needed.warnings, hosts_were_read=read_hosts)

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
    checked_images = [name for name in needed.images if name in required_images or name in imported]
    for name in checked_images:
        for arch in needed.architectures:
            if name not in imported or not is_usable(imported[name].path(arch)):
                missing.images.append(f"{name} ({arch})")
    return missing
