"""flannel in a lab: one image with its programs, and its manifest for the lab's addresses."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING

from scaler.lab.images import TarEntry, docker_archive, tools

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from scaler.clients.kube import JsonObject

IMAGE = "scaler.local/lab/flannel:1"
_PLACES = {"flanneld": "opt/bin/flanneld", "install-conf": "opt/bin/install-conf", "flannel": "flannel"}


def pack(leaf: Path, source: Path, cache: Path, architecture: str) -> None:
    """Build an image from the programs in ``leaf``, and copy the manifest of the module in ``source``."""
    layer = tools(cache)
    for name, place in _PLACES.items():
        layer.append(TarEntry(place, data=(leaf / name).read_bytes()))
        (leaf / name).unlink()
    (leaf / "flannel.tar").write_bytes(docker_archive(IMAGE, layer, ["/opt/bin/flanneld"], architecture))
    (leaf / "flannel.yaml").write_bytes((source / "Documentation" / "kube-flannel.yml").read_bytes())


def adapt(objects: Iterable[JsonObject], way: str, pod_cidr: str) -> list[JsonObject]:
    """Return flannel's objects with the lab's image, addresses and backend.

    ``way`` is flannel-BACKEND, or flannel for VXLAN.
    """
    text = re.sub(r'"ghcr\.io/flannel-io/[^"]*"', f'"{IMAGE}"', json.dumps([*objects]))
    found: list[JsonObject] = json.loads(text)
    for each in found:
        if each["kind"] == "ConfigMap":
            backend = {"Type": way.partition("-")[2] or "vxlan"}
            each["data"]["net-conf.json"] = json.dumps({"Network": pod_cidr, "Backend": backend})
            # The newest CNI version that the plugin in the image supports.
            each["data"]["cni-conf.json"] = re.sub(
                r'"cniVersion": "[^"]*"', '"cniVersion": "0.3.1"', each["data"]["cni-conf.json"]
            )
    return found
