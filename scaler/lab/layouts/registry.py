"""Write images as the files of a read-only registry, which any web server can serve."""

from __future__ import annotations

import hashlib
import json
import tarfile
from typing import TYPE_CHECKING

from scaler.clients.local.files import write_atomically

if TYPE_CHECKING:
    from pathlib import Path

_TYPE = "application/vnd.oci.image"


def push(root: Path, archive: Path) -> None:
    """Add the image in a docker-archive file to the registry at ``root``."""
    with tarfile.open(archive) as tar:
        files = {member.name: file.read() for member in tar if (file := tar.extractfile(member))}
    (image,) = json.loads(files["manifest.json"])
    name, _, tag = image["RepoTags"][0].partition("/")[2].partition(":")
    repository = root / "v2" / name

    def stored(folder: str, data: bytes, kind: str) -> dict[str, object]:
        digest = f"sha256:{hashlib.sha256(data).hexdigest()}"
        write_atomically(repository / folder / digest, data)
        return {"mediaType": f"{_TYPE}.{kind}", "digest": digest, "size": len(data)}

    manifest = json.dumps(
        {
            "schemaVersion": 2,
            "mediaType": f"{_TYPE}.manifest.v1+json",
            "config": stored("blobs", files[image["Config"]], "config.v1+json"),
            "layers": [stored("blobs", files[layer], "layer.v1.tar") for layer in image["Layers"]],
        }
    ).encode()
    stored("manifests", manifest, "manifest.v1+json")
    write_atomically(repository / "manifests" / tag, manifest)
