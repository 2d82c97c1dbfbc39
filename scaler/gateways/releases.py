"""Download a component's official release, and verify it with the SHA-256 that its project publishes."""

from __future__ import annotations

import os
import re
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import InputError
from scaler.gateways.download import download, read

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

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
    """Download ``files`` of a component into a directory. Raise InputError if SCALER_OFFLINE is set."""
    must_be_online()
    release = RELEASES.get(name)
    if release is None:
        raise InputError(f"{name} has no releases that scaler can download")
    for file in files if release.by_file else ("",):
        url = release.url(version, arch, file)
        progress(f"{name} {version}: downloading {url}")
        if file:
            download(url, into / file, published(url, release))
        else:
            _take(url, release, files, into)


def _take(url: str, release: Release, files: Collection[str], into: Path) -> None:
    """Extract the programs from an archive. A download that is no archive is the program itself."""
    with TemporaryDirectory(dir=into.parent) as temporary:
        got = Path(temporary) / "download"
        download(url, got, published(url, release))
        if not tarfile.is_tarfile(got):
            got.rename(into / next(iter(files)))
            return
        with tarfile.open(got) as archive:
            members = {Path(member.name).name: member for member in archive if member.isfile()}
            for name in files:
                if name not in members:
                    raise InputError(f"{url} has no {name} in it")
                archive.extract(members[name].replace(name=name, mode=0o755), into, filter="data")


def published(url: str, release: Release) -> str:
    """Return the published SHA-256 of ``url``. The file with it has only the digest, or one line for each name."""
    beside = url + release.sums if release.sums.startswith(".") else f"{url.rpartition('/')[0]}/{release.sums}"
    name = url.rpartition("/")[2]
    for digest, *rest in filter(None, map(str.split, read(beside).splitlines())):
        if _SHA256.fullmatch(digest) and (not rest or rest[-1].lstrip("*").rpartition("/")[2] == name):
            return digest.lower()
    raise InputError(f"{beside} has no SHA-256 of {name}", hint="check whether a proxy answered instead of the site")
