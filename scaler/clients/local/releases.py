"""Download a component's official release, and verify it with the SHA-256 that its project publishes."""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import socket
import tarfile
import zlib
from contextlib import contextmanager
from gzip import BadGzipFile
from pathlib import Path
from tempfile import TemporaryDirectory
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

import httpx2 as httpx

from scaler.clients.clock import SystemClock, retry
from scaler.clients.local.files import BLOCK, new_file
from scaler.clients.meter import Meter
from scaler.clients.timeouts import limit_text, scaled
from scaler.errors import InputError, IntegrityError, UnreachableError

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping


_CONNECT_SECONDS, _READ_SECONDS = 10, 30
_MAX_TEXT = 1 << 20
# The seconds to wait before each retry.
PAUSES = (1, 2, 4)


class UnknownHostError(UnreachableError):
    """The host name does not resolve; a retry would not help."""


def _with_retries[T](url: str, request: Callable[[], T]) -> T:
    def attempt() -> T:
        try:
            return request()
        except httpx.HTTPError as e:
            raise _error(url, e) from e
        except httpx.InvalidURL as e:
            raise InputError(f"{url}: {e}", hint="check the address of the mirror") from e

    return retry(
        SystemClock(),
        attempt,
        when=lambda e: isinstance(e, UnreachableError) and not isinstance(e, UnknownHostError),
        attempts=len(PAUSES) + 1,
        pause=lambda number: PAUSES[number - 1],
    )


def download(url: str, path: Path, wanted: str, progress: Callable[[str], None] = lambda _: None) -> None:
    """Download ``url`` to ``path``; raises IntegrityError if its SHA-256 is not ``wanted``."""
    try:
        _with_retries(url, lambda: _download(url, path, wanted, Meter(path.name, progress)))
    except OSError as e:
        raise InputError(f"{path} cannot be written: {e.strerror or e}") from e


def _download(url: str, path: Path, wanted: str, meter: Meter) -> None:
    found = hashlib.sha256()
    with (
        # kubectl runs from here.
        new_file(path, 0o755) as file,
        httpx.stream("GET", url, timeout=_scaled_timeout(), follow_redirects=True) as response,
    ):
        response.raise_for_status()
        length = response.headers.get("Content-Length", "")
        meter.expect(int(length) if length.isdecimal() else 0)
        for block in response.iter_bytes(BLOCK):
            found.update(block)
            file.write(block)
            meter.add(response.num_bytes_downloaded - meter.done)
        if found.hexdigest() != wanted:
            raise IntegrityError(f"{url} has SHA-256 {found.hexdigest()}, expected {wanted}")


def read(url: str) -> str:
    """Return the text at ``url``; raises InputError if it is larger than 1 MiB."""
    return _with_retries(url, lambda: _read(url))


def _read(url: str) -> str:
    content = b""
    with httpx.stream("GET", url, timeout=_scaled_timeout(), follow_redirects=True) as response:
        for block in response.raise_for_status().iter_bytes():
            content += block
            if len(content) > _MAX_TEXT:
                raise InputError(f"{url}: larger than 1 MiB", hint="check the address of the mirror")
    return content.decode(errors="replace")


def _error(url: str, e: httpx.HTTPError) -> InputError | UnreachableError:
    if isinstance(e, httpx.HTTPStatusError):
        message = f"{url}: HTTP status {e.response.status_code}"
        if e.response.is_server_error:
            return UnreachableError(message, hint="the server has an error; try again later")
        return InputError(message, hint="check the address of the mirror and the version")
    if isinstance(e, httpx.TimeoutException):
        seconds = _CONNECT_SECONDS if isinstance(e, httpx.ConnectTimeout) else _READ_SECONDS
        return UnreachableError(f"{url}: timed out after {limit_text(seconds)}")
    cause: BaseException | None = e
    while cause:
        if isinstance(cause, socket.gaierror):
            return UnknownHostError(f"{url}: the host's name does not resolve")
        cause = cause.__cause__ or cause.__context__
    return UnreachableError(f"{url}: {e or type(e).__name__}")


# Environment variables with the address of a mirror, by the address that the mirror replaces.
MIRRORS = {"https://dl.k8s.io": "SCALER_KUBERNETES_MIRROR", "https://github.com": "SCALER_GITHUB_MIRROR"}
OFFLINE = "SCALER_OFFLINE"
_SHA256 = re.compile(r"[0-9a-fA-F]{64}")


class Release(NamedTuple):
    """Where a project publishes a version: one archive, or each program by itself if ``path`` contains ``{file}``.

    ``sums`` is the name of the file with the SHA-256 next to the download. If it begins with a dot, it is a suffix of
    the download's own name.
    """

    site: str
    path: str
    sums: str

    @property
    def by_file(self) -> bool:
        """Return whether each program is published by itself, with its own SHA-256."""
        return "{file}" in self.path

    def url(self, version: str, arch: str, file: str = "") -> str:
        """Return the address of a version's archive, or of one of its programs."""
        site = os.environ.get(MIRRORS[self.site], self.site).rstrip("/")
        return f"{site}/{self.path.format(version=version, arch=arch, file=file)}"


_GITHUB = "https://github.com"
# By the component's name in a store.
RELEASES: Mapping[str, Release] = MappingProxyType(
    {
        "runc": Release(_GITHUB, "opencontainers/runc/releases/download/v{version}/runc.{arch}", "runc.sha256sum"),
        "cni-plugins": Release(
            _GITHUB,
            "containernetworking/plugins/releases/download/v{version}/cni-plugins-linux-{arch}-v{version}.tgz",
            ".sha256",
        ),
        "etcd": Release(
            _GITHUB, "etcd-io/etcd/releases/download/v{version}/etcd-v{version}-linux-{arch}.tar.gz", "SHA256SUMS"
        ),
        "containerd": Release(
            _GITHUB,
            "containerd/containerd/releases/download/v{version}/containerd-{version}-linux-{arch}.tar.gz",
            ".sha256sum",
        ),
        "containerd-static": Release(
            _GITHUB,
            "containerd/containerd/releases/download/v{version}/containerd-static-{version}-linux-{arch}.tar.gz",
            ".sha256sum",
        ),
        "coredns": Release(
            _GITHUB, "coredns/coredns/releases/download/v{version}/coredns_{version}_linux_{arch}.tgz", ".sha256"
        ),
        **dict.fromkeys(
            ("kubernetes", "kubeadm"), Release("https://dl.k8s.io", "v{version}/bin/linux/{arch}/{file}", ".sha256")
        ),
    }
)


def offline() -> bool:
    """Return whether downloads are disabled."""
    return bool(os.environ.get(OFFLINE))


def must_be_online(hint: str = "") -> None:
    """Raise InputError if downloads are disabled."""
    if offline():
        raise InputError(f"{OFFLINE} is set: nothing is downloaded", hint=hint)


def fetch(
    name: str, version: str, arch: str, files: Collection[str], into: Path, *, progress: Callable[[str], None]
) -> None:
    """Download ``files`` of a component into a directory: all of them, or none."""
    with unpack(name, version, arch, files, into, progress=progress) as fresh:
        for file in files:
            (fresh / file).replace(into / file)


@contextmanager
def unpack(
    name: str, version: str, arch: str, files: Collection[str], parent: Path, *, progress: Callable[[str], None]
) -> Iterator[Path]:
    """Yield a temporary directory in ``parent`` with ``files`` of a component, and the rest of their archive.

    Raises InputError if SCALER_OFFLINE is set, or if the archive is damaged or lacks one of the files.
    """
    must_be_online()
    release = RELEASES.get(name)
    if release is None:
        raise InputError(f"{name} has no releases that scaler can download")
    try:
        parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=parent, prefix=".release.") as temporary:
            fresh = Path(temporary)
            for url, file in {release.url(version, arch, file): file for file in files}.items():
                progress(f"{name} {version}: downloading {url}")
                if url.endswith((".tar.gz", ".tgz")):
                    _extract(url, release, files, fresh, progress)
                else:
                    download(url, fresh / file, fetch_digest(url, release), progress)
            yield fresh
    except OSError as e:
        raise InputError(f"{parent} cannot be written: {e.strerror or e}", hint="it is the store of binaries") from e


def _extract(url: str, release: Release, files: Collection[str], into: Path, progress: Callable[[str], None]) -> None:
    """Download an archive, and copy its regular files into one directory. Its paths, modes and links are not used."""
    downloaded, hint = into / ".download" / "archive", "check the address of the mirror and the version"
    download(url, downloaded, fetch_digest(url, release), progress)
    try:
        with tarfile.open(downloaded, "r:gz") as archive:
            for member in archive:
                if member.isfile() and (content := archive.extractfile(member)):
                    with (into / Path(member.name).name).open("wb") as file:
                        os.fchmod(file.fileno(), 0o755)
                        shutil.copyfileobj(content, file, BLOCK)
    except (tarfile.TarError, BadGzipFile, EOFError, zlib.error) as e:
        raise InputError(f"{url} is not a valid archive: {e}", hint=hint) from e
    if missing := [name for name in files if not (into / name).is_file()]:
        raise InputError(f"{url} has no {missing[0]} in it", hint=hint)


def fetch_digest(url: str, release: Release) -> str:
    """Return the published SHA-256 of ``url``. The file with it has only the digest, or one line for each name."""
    must_be_online()
    beside = url + release.sums if release.sums.startswith(".") else f"{url.rpartition('/')[0]}/{release.sums}"
    name = url.rpartition("/")[2]
    for digest, *rest in filter(None, map(str.split, read(beside).splitlines())):
        if _SHA256.fullmatch(digest) and (not rest or rest[-1].lstrip("*").rpartition("/")[2] == name):
            return digest.lower()
    raise InputError(f"{beside} has no SHA-256 of {name}", hint="check whether a proxy answered instead of the site")


def _scaled_timeout() -> httpx.Timeout:
    return httpx.Timeout(scaled(_READ_SECONDS), connect=scaled(_CONNECT_SECONDS))
