"""Add the published digests of the binaries that a cluster needs to its manifest."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local import releases
from scaler.clients.local.files import sha256
from scaler.clients.local.releases import RELEASES
from scaler.clients.local.store import Binary, Store, add_digests, read_manifest
from scaler.clients.parallel import run_each
from scaler.errors import IntegrityError, PartialError, ScalerError
from scaler.host import disk
from scaler.install.binaries import needed_binaries

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from scaler.model.inventory import Cluster, Settings

_AT_ONCE = 6


class Missing(NamedTuple):
    """What a manifest has, and what it lacks: digests that the projects publish, and ``others``."""

    manifest: Path
    present: int
    published: tuple[Binary, ...]
    others: tuple[Binary, ...]

    def components(self) -> Iterator[tuple[str, list[Binary]]]:
        """Yield each component, version and architecture, with its missing binaries."""
        mixed = len({each.arch for each in self.published}) > 1
        for (name, version, arch), binaries in groupby(self.published, lambda each: each[:3]):
            yield f"{name} {version}" + f" ({arch})" * mixed, list(binaries)


class Added(NamedTuple):
    """The digests that were added, by path in the store, and the error of each component that has none."""

    digests: dict[str, str]
    failed: dict[str, ScalerError]

    @property
    def error(self) -> ScalerError | None:
        """Return the error that the command ends with: a wrong digest is more important than the other components."""
        if not self.failed:
            return None
        serious = [e for e in self.failed.values() if isinstance(e, IntegrityError) or not self.digests]
        return serious[0] if serious else PartialError("\n".join(f"{k}: {e.message}" for k, e in self.failed.items()))


def find_missing(cluster: Cluster) -> Missing:
    """Return the binaries without a digest; nothing is downloaded."""
    path = cluster.settings.binaries_manifest
    known = read_manifest(path) if path.exists() else {}
    needed = needed_binaries(cluster)
    lacking = sorted(binary for binary in needed if binary.path not in known)
    return Missing(
        path,
        len(needed) - len(lacking),
        tuple(binary for binary in lacking if binary.component in RELEASES),
        tuple(binary for binary in lacking if binary.component not in RELEASES),
    )


def source(binaries: Sequence[Binary]) -> str:
    """Return the address of the archive that has ``binaries``, or of the directory with each of them."""
    component, version, arch, name = binaries[0]
    release = RELEASES[component]
    url = release.url(version, arch, name)
    return f"{url.rpartition('/')[0]}/" if release.by_file else url


def add(settings: Settings, wanted: Missing, *, progress: Callable[[str], None]) -> Added:
    """Fetch the published digests and add them to the manifest.

    Projects other than Kubernetes publish only the digest of an archive. It is downloaded and verified, and its
    programs are put into the store. A component that fails does not stop the others.
    """
    store, done = Store(settings), Added({}, {})
    for component, binaries in wanted.components():
        try:
            by_file = RELEASES[binaries[0].component].by_file
            found = _fetch_digests(binaries, progress) if by_file else _unpack(store.root, binaries, progress)
            add_digests(wanted.manifest, found)
            done.digests.update(found)
        except ScalerError as e:
            done.failed[component] = e
    return done


def _fetch_digests(binaries: Sequence[Binary], progress: Callable[[str], None]) -> dict[str, str]:
    """Return the digests that the project publishes for each of its programs."""
    progress(f"reading the digests of {source(binaries)}")
    release = RELEASES[binaries[0].component]

    urls = {binary.path: release.url(binary.version, binary.arch, binary.name) for binary in binaries}
    digests = {}
    for path, digest in run_each(
        urls, lambda path: releases.fetch_digest(urls[path], release), at_once=_AT_ONCE
    ).items():
        if isinstance(digest, ScalerError):
            raise digest
        digests[path] = digest
    return digests


def _unpack(root: Path, binaries: Sequence[Binary], progress: Callable[[str], None]) -> dict[str, str]:
    """Put the programs of a verified archive into the store at ``root``; return their digests."""
    component, version, arch, _ = binaries[0]
    with releases.unpack(component, version, arch, [each.name for each in binaries], root, progress=progress) as fresh:
        digests = {binary: sha256(fresh / binary.name) for binary in binaries}
        for binary, digest in digests.items():
            place = root / binary.path
            if place.is_file() and sha256(place) != digest:
                raise IntegrityError(
                    f"{place} is not the published {binary.name} {version}",
                    hint="delete it, or, if you built it yourself, add its digest by hand with sha256sum",
                )
        for binary in binaries:
            place = root / binary.path
            disk.make_directories(place.parent)
            disk.move(fresh / binary.name, place)
    return {binary.path: digest for binary, digest in digests.items()}
