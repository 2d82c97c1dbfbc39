"""Pull container images with skopeo, from the mirrors and with the logins that nodes would use."""

from __future__ import annotations

import base64
import hashlib
import json
import re
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from scaler.clients.local import image_archives
from scaler.clients.local.files import private_directory
from scaler.clients.local.process import ProcessError, run
from scaler.errors import InputError, IntegrityError, UnreachableError
from scaler.host.image_names import split_image
from scaler.model.imported_images import ImportedImage

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

_MANIFEST_SECONDS = 60
_PULL_SECONDS = 4 * 3600
_LOOPBACK = re.compile(r"(localhost|127\.[\d.]+)(:\d+)?")


class _Repository(NamedTuple):
    server: str
    path: str
    plain_http: bool

    @property
    def url(self) -> str:
        return f"docker://{self.server}/{self.path}"


def must_be_installed() -> None:
    """Raise InputError if this machine lacks skopeo."""
    if not shutil.which("skopeo"):
        raise InputError(
            "skopeo is not installed; the export pulls images with it",
            hint="install it: apt-get install skopeo, or dnf install skopeo",
        )


class Skopeo:
    """Pull images into ``directory``. ``access`` may have a ``pem``, a ``username`` and a ``password`` for a server.

    For other servers, skopeo uses the logins of ``skopeo login`` and ``docker login``.
    """

    def __init__(
        self, directory: Path, mirrors: Mapping[str, Sequence[str]], access: Mapping[str, Mapping[str, str]]
    ) -> None:
        self._directory = directory
        self._mirrors = mirrors
        self._access = access
        self._timed_out: set[str] = set()

    def pull(self, name: str, arch: str, digest: str = "") -> tuple[ImportedImage, Path]:
        """Return the image ``name`` and its archive for ``arch``; a ``digest`` takes the place of its tag."""
        reasons = []
        for repository in sorted(self._repositories(name), key=lambda source: source.server in self._timed_out):
            try:
                return self._pull_from(repository, name, arch, digest)
            except ProcessError as e:
                reasons.append(f"{repository.server}: {_reason(e)}")
                if not e.completed:
                    self._timed_out.add(repository.server)
        raise UnreachableError(
            f"{name} cannot be pulled for {arch}: " + "\n".join(reasons),
            hint=f"check its name; if it needs a login: skopeo login {name.partition('/')[0]}; "
            f"if the site has it in a registry or from an earlier import, add --skip-image {name}",
        )

    def _repositories(self, name: str) -> Iterator[_Repository]:
        registry, path, _, _ = split_image(name)
        for mirror in self._mirrors.get(registry) or self._mirrors.get("_default", ()):
            url = urlsplit(mirror)
            project = url.path.removeprefix("/v2").strip("/")
            yield _Repository(url.netloc, f"{project}/{path}".lstrip("/"), url.scheme == "http")
        # Like containerd, accept plain HTTP from this machine itself.
        has_ca = "pem" in self._access.get(registry, {})
        yield _Repository(registry, path, bool(_LOOPBACK.fullmatch(registry)) and not has_ca)

    def _pull_from(self, repository: _Repository, name: str, arch: str, digest: str) -> tuple[ImportedImage, Path]:
        _, _, tag, digest_in_name = split_image(name)
        wanted = digest or digest_in_name.removeprefix("sha256:")
        source = f"{repository.url}@sha256:{wanted}" if wanted else f"{repository.url}:{tag}"
        with private_directory() as private, TemporaryDirectory(dir=self._directory) as pulled:
            options = self._write_access(repository, private)
            inspect = ["skopeo", "inspect", "--raw", *(f"--{option}" for option in options), source]
            manifest = run(inspect, timeout=_MANIFEST_SECONDS).out.encode()
            image = ImportedImage(name, hashlib.sha256(manifest).hexdigest())
            if wanted not in {"", image.digest}:
                raise IntegrityError(f"{source} has the digest {image.digest}")
            instance = _instance_for(image, manifest, arch)
            copy = ["skopeo", "copy", "--quiet", "--retry-times=3"]
            copy += [f"--src-{option}" for option in options]
            run([*copy, f"{repository.url}@{instance}", f"dir:{pulled}"], timeout=_PULL_SECONDS)
            target = self._directory / image.path(arch)
            target.parent.mkdir(parents=True, exist_ok=True)
            image_archives.write(name, arch, Path(pulled), manifest, target)
        return image, target

    def _write_access(self, repository: _Repository, private: Path) -> list[str]:
        """Write the CA and the login to files, since all users see arguments; return the options that name them."""
        access = self._access.get(repository.server, {})
        options = ["tls-verify=false"] if repository.plain_http else []
        if "pem" in access:
            (private / "ca.crt").write_text(access["pem"])
            options.append(f"cert-dir={private}")
        if "password" in access:
            login = base64.b64encode(f"{access['username']}:{access['password']}".encode()).decode()
            (private / "auth.json").write_text(json.dumps({"auths": {repository.server: {"auth": login}}}))
            options.append(f"authfile={private / 'auth.json'}")
        return options


def _instance_for(image: ImportedImage, manifest: bytes, arch: str) -> str:
    """Return the digest of the first manifest for the lowest variant of ``arch``.

    skopeo's own choice depends on its version: newer ones prefer a copy that is compressed with zstd.
    """
    entries = json.loads(manifest).get("manifests")
    if entries is None:
        return f"sha256:{image.digest}"
    variants: dict[str, str] = {}
    for entry in entries:
        platform = entry.get("platform", {})
        if platform.get("os") == "linux" and platform.get("architecture") == arch:
            variants.setdefault(platform.get("variant", ""), entry["digest"])
    if not variants:
        raise InputError(
            f"{image.name} is not built for {arch}",
            hint=f"use an image for all architectures, or add --skip-image {image.name}",
        )
    return variants[min(variants)]


def _reason(error: ProcessError) -> str:
    """Return skopeo's last message without the fields of its log line."""
    if not error.completed:
        return error.message
    line = error.completed.err.strip().rpartition("\n")[2]
    return line.rpartition("msg=")[2].replace('\\"', "").strip('"')
