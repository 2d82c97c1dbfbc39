"""Archives of images that are named by the digest of an index, as ``scaler offline export`` writes them."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path
from tempfile import TemporaryDirectory

from scaler.clients.local import image_archives
from scaler.clients.local.process import run
from scaler.model.imported_images import ImportedImage

# Docker's official images have these. An amd64 host can also run 386, and an arm64 host arm.
_VARIANTS = {"386": "", "amd64": "", "arm": "v7", "arm64": "v8"}


def store_by_digest(store: Path, docker_archive: Path, arch: str) -> ImportedImage:
    """Put the image into ``store``, as the one for ``arch`` of an index with further platforms."""
    with TemporaryDirectory() as pulled:
        run(["skopeo", "copy", "--dest-compress", f"docker-archive:{docker_archive}", f"dir:{pulled}"])
        manifest = Path(pulled, "manifest.json").read_bytes()
        entries = [_entry(name, manifest if name == arch else name.encode()) for name in _VARIANTS]
        media_type = "application/vnd.docker.distribution.manifest.list.v2+json"
        index = json.dumps({"schemaVersion": 2, "mediaType": media_type, "manifests": entries}).encode()
        digest = hashlib.sha256(index).hexdigest()
        image = ImportedImage(f"127.0.0.1:1/app@sha256:{digest}", digest)
        target = store / image.path(arch)
        target.parent.mkdir(parents=True)
        image_archives.write(image.name, arch, Path(pulled), index, target)
    return image


def _entry(arch: str, manifest: bytes) -> dict[str, object]:
    return {
        "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
        "digest": f"sha256:{hashlib.sha256(manifest).hexdigest()}",
        "size": len(manifest),
        "platform": {"os": "linux", "architecture": arch, "variant": _VARIANTS[arch]},
    }
