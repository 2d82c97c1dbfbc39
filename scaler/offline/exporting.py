"""Download what a cluster needs, and write it to one archive. No host is contacted, and no inventory changes."""

from __future__ import annotations

import hashlib
import os
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ansible_reader.client import PLACEHOLDER
from scaler.clients.local import image_archives, offline_archive, releases, skopeo
from scaler.clients.local.files import private_directory, sha256
from scaler.clients.local.store import Store, add_digests, cache_dir
from scaler.clients.meter import Meter
from scaler.errors import InputError, IntegrityError, UnreachableError
from scaler.host import disk
from scaler.inventory import node_inputs
from scaler.model import imported_images
from scaler.model.inventory import Settings
from scaler.model.registries import merge_registries
from scaler.offline import digests, needs

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from scaler.clients.local.store import Binary
    from scaler.model.inventory import Cluster
    from scaler.offline.needs import OfflineNeeds

_PARTIAL_PREFIX = ".scaler-export-"
_NEEDS_INTERNET = f"run the export on a machine with internet access, without {releases.OFFLINE}"


class WrittenArchive(NamedTuple):
    """The digest and the bytes of an archive, and the names of the ``images`` that were pulled for it."""

    sha256: str
    size: int
    images: list[str]


def export(cluster: Cluster, needed: OfflineNeeds, target: Path, progress: Callable[[str], None]) -> WrittenArchive:
    """Write the archive ``target``, whole or not at all."""
    if needed.images:
        skopeo.must_be_installed()
    try:
        _must_be_replaceable(target)
        cache_dir().mkdir(parents=True, exist_ok=True)
        with (
            private_directory(target.parent, _PARTIAL_PREFIX) as partial,
            (partial / target.name).open("wb") as archive,
            private_directory(cache_dir()) as scratch,
        ):
            content = _Content(cluster, scratch, progress)
            content.add_binaries(needed.binaries)
            images = content.add_images(needed.images, needed.architectures)
            progress(f"writing {target}")
            meter = Meter(target.name, progress)
            meter.expect(sum(path.stat().st_size for path in content.files.values()))
            digest = hashlib.sha256()
            for block in meter.count(offline_archive.pack(content.files, content.digests)):
                digest.update(block)
                archive.write(block)
            size = archive.tell()
            archive.close()
            disk.move(archive.name, target)
    except OSError as e:
        hint = f"{target.parent} and {cache_dir()} must be writable directories with room for the archive"
        raise InputError(f"{target} cannot be written: {e.strerror or e}", hint=hint) from e
    return WrittenArchive(digest.hexdigest(), size, images)


def _must_be_replaceable(target: Path) -> None:
    if not os.path.lexists(target):
        return
    if target.is_file():
        index_name = offline_archive.INDEX.encode()
        with target.open("rb") as file:
            if file.read(len(index_name)) in {index_name, b""}:
                return
    raise InputError(f"{target} exists, and is not an archive of an earlier export", hint="choose another file name")


class _Content:
    """Collect the verified ``files`` of an archive and their ``digests``, both by their paths in the store."""

    def __init__(self, cluster: Cluster, scratch: Path, progress: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._scratch = scratch
        self._progress = progress
        self._store = Store(cluster.settings)
        self.files: dict[str, Path] = {}
        self.digests = needs.pinned_digests(cluster.settings)

    def add_binaries(self, binaries: Sequence[Binary]) -> None:
        """Take each file from the inventory's store or mirror if that has it, and else from its publisher."""
        # The site's own mirror may be out of reach; that is tried only once.
        with suppress(UnreachableError):
            for binary in binaries:
                if binary.path in self.digests and not self._store.from_releases:
                    with suppress(InputError):
                        self.files[binary.path] = self._store.path(binary, self._progress)
        others = [binary for binary in binaries if binary.path not in self.files]
        publishers = self._store_of_publishers(others)
        try:
            publishers.verify(others, self._progress)
        except IntegrityError as e:
            e.hint = e.hint or f"if the site has its own build, copy that from the site's store to {self._store.root}"
            raise
        self.files |= {binary.path: publishers.path(binary) for binary in others}

    def _store_of_publishers(self, binaries: Sequence[Binary]) -> Store:
        """Return a store that downloads releases, and knows a pinned or a published digest of all ``binaries``."""
        settings = self._cluster.settings
        own = [binary for binary in binaries if binary.component not in releases.RELEASES]
        if lacking := [binary.path for binary in own if not self._store.here(binary)]:
            raise InputError(
                f"the inventory lists images that have no file or no digest on this machine: {', '.join(lacking)}",
                hint=f"copy them to {self._store.root}, and add their digests to {settings.binaries_manifest}",
            )
        manifest = self._scratch / settings.binaries_manifest.name
        add_digests(manifest, self.digests)
        update = {"binaries": Settings.model_fields["binaries"].default, "binaries_manifest": manifest}
        settings = settings.model_copy(update=update)
        if unpinned := tuple(binary for binary in binaries if binary.path not in self.digests):
            releases.must_be_online(_NEEDS_INTERNET)
            added = digests.add(settings, digests.Missing(manifest, 0, unpinned, ()), progress=self._progress)
            if added.failed:
                raise next(iter(added.failed.values()))
            self.digests |= added.digests
        return Store(settings)

    def add_images(self, names: Sequence[str], architectures: Sequence[str]) -> list[str]:
        """Add the images that the inventory's own archives lack, and return their names."""
        lacking = set(names)
        for file in self.files.values():
            if file.suffix == ".tar":
                lacking -= image_archives.read_names(file)
        puller = skopeo.Skopeo(self._scratch, _mirrors(self._cluster), _registry_access(self._cluster))
        for name in sorted(lacking):
            for arch in architectures:
                self._add_image(puller, name, arch)
        return sorted(lacking)

    def _add_image(self, puller: skopeo.Skopeo, name: str, arch: str) -> None:
        image = imported_images.among(self.digests).get(name)
        if image and image.path(arch) in self.digests and (self._store.root / image.path(arch)).is_file():
            file = self._store.root / image.path(arch)
        else:
            releases.must_be_online(_NEEDS_INTERNET)
            self._progress(f"pulling {name} for {arch}")
            image, file = puller.pull(name, arch, image.digest if image else "")
        path = image.path(arch)
        found = sha256(file)
        if self.digests.setdefault(path, found) != found:
            manifest = self._cluster.settings.binaries_manifest
            raise IntegrityError(
                f"{file} has SHA-256 {found}, but {manifest} has {self.digests[path]}",
                hint=f"if the site has imported it already, add --skip-image {name}",
            )
        self.files[path] = file


def _mirrors(cluster: Cluster) -> dict[str, list[str]]:
    """Return the mirrors of each registry: the cluster's, and then those of pools."""
    mirrors: dict[str, list[str]] = {}
    of_pools = [pool.registry_mirrors for pool in cluster.settings.pools.values()]
    for by_registry in (cluster.settings.registry_mirrors, *of_pools):
        for registry, urls in by_registry.items():
            mirrors.setdefault(registry, []).extend(urls)
    return mirrors


def _registry_access(cluster: Cluster) -> dict[str, dict[str, str]]:
    """Return the CAs and logins of the cluster and its pools, as far as this machine has them."""
    settings = cluster.settings
    found: dict[str, dict[str, str]] = {}
    for own in ({}, *(pool.registries for pool in settings.pools.values())):
        for server, access in merge_registries(settings.registries, own).items():
            entry = found.setdefault(server, {})
            with suppress(InputError):
                if access.ca:
                    entry.setdefault("pem", node_inputs.read_certificates(cluster.local_path(access.ca), server))
            with suppress(InputError):
                password = node_inputs.read_password(server, access)
                if access.username and "password" not in entry and password != PLACEHOLDER:
                    entry.update(username=access.username, password=password)
    return found
