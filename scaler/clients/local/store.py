"""The store of binaries, by component, version and architecture; each is verified by SHA-256 before it is used.

A store has the files ``<component>/v<version>/linux-<arch>/<file>``. A cluster's ``binaries`` is the directory of a
store, or an HTTP(S) mirror, whose files are first downloaded to scaler's cache; by default they are downloaded from the
projects' releases. The digests come from the inventory's manifest, never from the source of the binaries.
"""

from __future__ import annotations

import re
import shlex
import threading
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from scaler.clients.local import releases, text
from scaler.clients.local.files import replace, sha256, write_atomically
from scaler.clients.local.places import CACHE_VARIABLE, cache_dir
from scaler.errors import InputError, IntegrityError, ScalerError
from scaler.host import disk
from scaler.host.digests import digest_of
from scaler.model import imported_images
from scaler.model.base import Detail

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from scaler.model.inventory import Settings

_DIGEST = r"(?P<digest>[0-9a-fA-F]{64})"
# As sha256sum writes it, and with --tag, as on BSD and by openssl. A line with an escaped path starts with a backslash.
_ENTRIES = (
    re.compile(rf"\\?{_DIGEST}\s+\*?(?P<path>\S.*)"),
    re.compile(rf"\\?SHA(?:2-)?256 ?\((?P<path>.+)\) ?= ?{_DIGEST}", re.IGNORECASE),
)
_LOOPBACK = re.compile(r"(.+\.)?localhost|127\.[\d.]+|::1")

__all__ = ["CACHE_VARIABLE", "Binary", "Store", "add_digests", "cache_dir", "read_manifest"]


class Binary(NamedTuple):
    """One file of the store."""

    component: str
    version: str
    arch: str
    name: str

    @property
    def path(self) -> str:
        """Its path inside a store."""
        return f"{self.component}/v{self.version}/linux-{self.arch}/{self.name}"

    @property
    def release_path(self) -> str:
        """Its path in a mirror: as on dl.k8s.io/release for Kubernetes, as in a store for everything else."""
        if self.component == "kubernetes":
            return f"v{self.version}/bin/linux/{self.arch}/{self.name}"
        return self.path


class Store:
    """The binaries of one cluster, according to its settings.

    ``cluster`` is what the user writes after --cluster, for errors. The manifest is read when a digest is needed.
    """

    def __init__(self, settings: Settings, cluster: str = "") -> None:
        self._source = settings.binaries
        self._manifest_file = settings.binaries_manifest
        option = f"--cluster {shlex.quote(cluster or settings.cluster_name)}"
        self._adds = f"scaler inventory digests {option}"
        self._import_command = f"scaler offline import FILE {option}"
        self._offline_hint = (
            f"without internet access, list all that is missing: scaler inventory check --offline {option}"
        )
        remote = self._source.startswith(("http://", "https://"))
        self.root = cache_dir() / "store" if remote else Path(self._source.removeprefix("file://"))
        self._remote = self._source.rstrip("/") if remote else None
        self.from_releases = self._remote == type(settings).model_fields["binaries"].default
        self.has_mirror = remote and not self.from_releases
        self._seen: dict[Binary, Path] = {}
        self._downloading = threading.Lock()

    @cached_property
    def manifest(self) -> dict[str, str]:
        """The digests that the manifest has, by their paths in the store."""
        return read_manifest(self._manifest_file, hint=f"add the published digests: {self._adds}")

    @cached_property
    def _digests(self) -> dict[str, str]:
        """The digests of the manifest, and those that ``trust`` has added."""
        return dict(self.manifest)

    def trust(self, digests: Mapping[str, str]) -> None:
        """Use published ``digests`` too, by path, before they are written to the manifest."""
        self._digests.update(digests)

    def digest(self, binary: Binary) -> str:
        """Return the SHA-256 of ``binary`` from the manifest."""
        try:
            return self._digests[binary.path]
        except KeyError:
            if binary.component == imported_images.COMPONENT:
                raise InputError(f"{binary.name} was not imported for {binary.arch}", hint=self._offline_hint) from None
            raise IntegrityError(
                f"{self._manifest_file} has no digest for {binary.path}",
                hint=f"add the published digests: {self._adds}; "
                f"or add the line '<sha256>  {binary.path}' from a source you trust",
            ) from None

    def url_for_hosts(self, binary: Binary) -> str:
        """Return ``binary`` on the inventory's mirror; empty without one, or if only this machine can use it."""
        url = urlsplit(self._remote or "")
        only_here = url.username or url.query or _LOOPBACK.fullmatch(url.hostname or "localhost")
        is_imported = binary.component == imported_images.COMPONENT
        return "" if only_here or is_imported or self.from_releases else f"{self._remote}/{binary.release_path}"

    def here(self, binary: Binary) -> Path | None:
        """Return the verified file of ``binary``; None if it has no digest, or is not on this machine yet."""
        known = self._manifest_file.is_file() and binary.path in self._digests and (self.root / binary.path).is_file()
        return self.path(binary) if known else None

    def path(self, binary: Binary, progress: Callable[[str], None] = lambda _: None) -> Path:
        """Return the verified file of ``binary`` on this machine; download it if necessary."""
        if binary in self._seen:
            return self._seen[binary]
        wanted = self.digest(binary)
        path = self.root / binary.path
        with self._downloading:
            if not path.is_file():
                self._download(binary, progress)
        found = digest_of(path, cache_dir() / "digests.json")
        if found != wanted:
            raise IntegrityError(
                f"{path} does not match the manifest: SHA-256 {found}, expected {wanted}",
                hint="nothing was sent to any host; fetch the file again and find out who changed it",
            )
        self._seen[binary] = path
        return path

    def _download(self, binary: Binary, progress: Callable[[str], None]) -> None:
        path = self.root / binary.path
        if binary.component == imported_images.COMPONENT and not self.has_mirror:
            raise InputError(
                f"{self._manifest_file} lists the imported image {binary.name}, which {self.root} lacks",
                hint=f"import its archive as this user too: {self._import_command}; "
                "or, if nodes can pull the image, delete its lines",
            )
        if self._remote is None:
            raise InputError(f"{path} does not exist", hint="fill the store, or set 'binaries' to a mirror")
        try:
            if self.from_releases:
                self._download_release(binary, progress)
            else:
                releases.download(f"{self._remote}/{binary.release_path}", path, self.digest(binary), progress)
        except ScalerError as e:
            copy = f"copy the file from another machine's store to {path}, or set 'binaries' to a mirror that has it"
            e.hint = f"{e.hint}; or {copy}" if e.hint else copy
            e.hint += f"; {self._offline_hint}"
            raise

    def _download_release(self, binary: Binary, progress: Callable[[str], None]) -> None:
        """Download ``binary`` from its project. Other files of its archive are kept if they match the manifest."""
        component, version, arch, name = binary
        path, wanted, release = self.root / binary.path, self.digest(binary), releases.RELEASES.get(component)
        if release and release.by_file:
            releases.must_be_online()
            releases.download(release.url(version, arch, name), path, wanted, progress)
            return
        with releases.unpack(component, version, arch, [name], self.root, progress=progress) as fresh:
            if (found := sha256(fresh / name)) != wanted:
                raise IntegrityError(
                    f"the published {binary.path} has SHA-256 {found}, but {self._manifest_file} has {wanted}"
                )
            disk.make_directories(path.parent)
            for file in list(fresh.iterdir()):
                place, digest = path.with_name(file.name), self._digests.get(binary._replace(name=file.name).path)
                if digest and not place.exists() and sha256(file) == digest:
                    disk.move(file, place)

    def verify(self, binaries: Iterable[Binary], progress: Callable[[str], None]) -> None:
        """Ensure that all ``binaries`` are on this machine and match their digests."""
        new = [binary for binary in dict.fromkeys(binaries) if binary not in self._seen]
        if new:
            what = new[0].path if len(new) == 1 else f"the digests of {len(new)} binaries"
            progress(Detail(f"verifying {what}"))
        for binary in new:
            if self._remote and binary.path in self._digests and not (self.root / binary.path).is_file():
                progress(f"downloading {binary.path}")
            self.path(binary, progress)


def read_manifest(path: Path, *, hint: str = "") -> dict[str, str]:
    """Return the digests in the output of sha256sum, by their paths in the store.

    A path can have backslashes, and the store's own directory before it. A line without that directory has priority.
    """
    try:
        lines = [line.strip() for line in text.read(path).splitlines()]
    except OSError as e:
        raise InputError(f"{path}: the manifest of binaries cannot be read: {e.strerror}", hint=hint) from e
    written = dict[tuple[str, ...], str]()
    for number, line in enumerate(lines, 1):
        if not line or line.startswith("#"):
            continue
        found = next(filter(None, (entry.fullmatch(line) for entry in _ENTRIES)), None)
        if not found:
            raise InputError(f"{path}:{number}: not '<sha256>  <path>'", hint="write it as sha256sum does")
        parts, digest = PurePosixPath(found["path"].replace("\\", "/")).parts, found["digest"].lower()
        if written.setdefault(parts, digest) != digest:
            raise InputError(
                f"{path}:{number}: {'/'.join(parts)} is listed twice, with different digests",
                hint="delete the line that is wrong",
            )
    return {"/".join(parts[-len(Binary._fields) :]): written[parts] for parts in sorted(written, key=len, reverse=True)}


def add_digests(path: Path, digests: Mapping[str, str]) -> None:
    """Add lines to the manifest at ``path``; what it has stays as it is. The file is created if it is missing."""
    lines = "".join(f"{digest}  {name}\n" for name, digest in sorted(digests.items()))
    try:
        if not path.exists():
            write_atomically(path, lines.encode())
            return
        old = path.read_bytes()
        if not text.encoding_of(old).startswith("utf-8"):
            old = text.read(path).encode()
        if old and not old.endswith(b"\n"):
            lines = f"\n{lines}"
        if b"\r\n" in old:
            lines = lines.replace("\n", "\r\n")
        replace(path, old + lines.encode())
    except OSError as e:
        raise InputError(f"{path} cannot be written: {e.strerror or e}") from e
