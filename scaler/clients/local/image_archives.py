"""Write and inspect archives of container images, in the form that both ctr and docker import.

skopeo's own archive formats convert the manifest, after which a name with a digest no longer matches it.
"""

from __future__ import annotations

import hashlib
import json
import tarfile
from typing import TYPE_CHECKING, Any

from scaler.errors import InputError
from scaler.model.imported_images import full_name

if TYPE_CHECKING:
    from pathlib import Path

_NAME = "io.containerd.image.name"
# scaler-images.service pins the images with this annotation.
_IMPORTED = {"scaler": "imported"}


def write(name: str, arch: str, pulled: Path, named_manifest: bytes, target: Path) -> None:
    """Write the image in skopeo's directory ``pulled`` to ``target``; the same image always gives the same bytes.

    ``named_manifest`` is what the registry has under ``name``: the image's manifest, or an index of architectures.
    """
    manifest = (pulled / "manifest.json").read_bytes()
    parts = json.loads(manifest)
    if "config" not in parts:
        raise InputError(f"{name} has Docker's obsolete schema 1", hint="push it again with a current tool")
    config, *layers = (part["digest"].removeprefix("sha256:") for part in (parts["config"], *parts["layers"]))
    found = json.loads((pulled / config).read_bytes()).get("architecture")
    if found != arch:
        raise InputError(
            f"{name} is built for {found}, not for {arch}",
            hint=f"use an image for all architectures, or add --skip-image {name}",
        )
    by_digest = "@" in name
    root = named_manifest if by_digest else manifest
    blobs = {config, *layers, _add_blob(pulled, manifest), _add_blob(pulled, root)}
    files = {_blob_path(digest): pulled / digest for digest in blobs}
    for_docker = {
        "Config": _blob_path(config),
        "RepoTags": [] if by_digest else [name],
        "Layers": [_blob_path(layer) for layer in layers],
    }
    documents = {
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
        "index.json": {"schemaVersion": 2, "manifests": [_descriptor(name, root)]},
        "manifest.json": [for_docker],
    }
    for file_name, document in documents.items():
        files[file_name] = pulled / _add_blob(pulled, json.dumps(document).encode())
    with tarfile.open(target, "w", format=tarfile.GNU_FORMAT) as archive:
        for file_name, path in sorted(files.items()):
            header = tarfile.TarInfo(file_name)
            header.size = path.stat().st_size
            with path.open("rb") as content:
                archive.addfile(header, content)


def _blob_path(digest: str) -> str:
    return f"blobs/sha256/{digest}"


def _add_blob(directory: Path, content: bytes) -> str:
    digest = hashlib.sha256(content).hexdigest()
    (directory / digest).write_bytes(content)
    return digest


def _descriptor(name: str, manifest: bytes) -> dict[str, object]:
    document = json.loads(manifest)
    kind = "index" if "manifests" in document else "manifest"
    return {
        "mediaType": document.get("mediaType", f"application/vnd.oci.image.{kind}.v1+json"),
        "digest": f"sha256:{hashlib.sha256(manifest).hexdigest()}",
        "size": len(manifest),
        "annotations": {_NAME: name, **_IMPORTED},
    }


def read_names(path: Path) -> set[str]:
    """Return the full names of the images in a docker or OCI archive; none if it cannot be read."""
    names: list[str] = []
    try:
        with tarfile.open(path) as archive:
            for image in _read_json(archive, "manifest.json"):
                names += image.get("RepoTags") or ()
            for descriptor in _read_json(archive, "index.json").get("manifests", ()):
                names.append(descriptor.get("annotations", {}).get(_NAME))
    except OSError, EOFError, ValueError, tarfile.TarError:
        return set()
    return {full_name(name) for name in names if name}


def _read_json(archive: tarfile.TarFile, name: str) -> Any:  # noqa: ANN401 - any JSON value
    for member in archive:
        if member.name.removeprefix("./") == name and (content := archive.extractfile(member)):
            return json.load(content)
    return {}
