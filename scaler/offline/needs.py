"""Say which binaries and images a cluster needs at a site without internet access."""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.kube import manifests
from scaler.clients.local import image_archives, releases
from scaler.clients.local.store import Store, read_manifest
from scaler.errors import InputError
from scaler.install import binaries
from scaler.model import imported_images
from scaler.model.findings import Finding
from scaler.model.imported_images import ImportedImage, full_name
from scaler.model.plans.changes import ADD_COMMANDS

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.clients.local.store import Binary
    from scaler.model.inventory import Cluster, Settings

_IMAGE_NAME = re.compile(
    r"([a-z0-9][-a-z0-9.]*(:\d+)?/)?[a-z0-9]+(([._/]|__|-+)[a-z0-9]+)*(:\w[-.\w]*)?(@sha256:[0-9a-f]{64})?", re.ASCII
)
# On a host, the whole path in the store is one file name.
_MAX_FILE_NAME = 140


class OfflineNeeds(NamedTuple):
    """Files of the store, and the full names of the ``images`` that nodes of all ``architectures`` need."""

    binaries: list[Binary]
    images: list[str]
    architectures: list[str]
    warnings: list[Finding]


def find(
    cluster: Cluster, upgrades: Sequence[Settings] = (), images: Iterable[str] = (), architectures: Iterable[str] = ()
) -> OfflineNeeds:
    """Return what ``cluster`` needs now and after each of ``upgrades``, with further images and architectures.

    An image is left out if the store has it in one of the archives that the inventory lists itself.
    """
    settings = cluster.settings
    hosts = (*cluster.masters, *cluster.etcd, *cluster.workers, *cluster.standby)
    all_architectures = sorted({*architectures, *(settings.for_host(host).kubernetes_arch for host in hosts)})
    containers = list(_containers([manifests.read(path) for path in settings.network_manifests]))
    names = {*images, *imported_images.among(settings.images), *(container["image"] for container in containers)}
    files: set[Binary] = set()
    for stage in (settings, *upgrades):
        names.update(filter(None, (stage.pause_image, stage.verify_image, stage.coredns_image)))
        files.add(binaries.kubectl_binary(stage))
        for arch in all_architectures:
            files.update(_binaries(stage.model_copy(update={"kubernetes_arch": arch})))
    names = {_checked_name(name) for name in names}
    root = Store(settings).root
    for file in files:
        if file.name.endswith(".tar"):
            names -= image_archives.read_names(root / file.path)
    return OfflineNeeds(
        sorted(files), sorted(names), all_architectures, list(dict.fromkeys(_pull_warnings(containers)))
    )


def without_images(needed: OfflineNeeds, patterns: Sequence[str]) -> OfflineNeeds:
    """Return ``needed`` without the images that match one of ``patterns``; refuse a pattern that matches none."""
    skipped: set[str] = set()
    for pattern in patterns:
        matching = [name for name in needed.images if fnmatchcase(name, pattern)]
        if not matching:
            raise InputError(
                f"--skip-image {pattern} matches no image", hint=f"the images are: {', '.join(needed.images) or 'none'}"
            )
        skipped.update(matching)
    return needed._replace(images=[name for name in needed.images if name not in skipped])


def is_offline(settings: Settings) -> bool:
    """Return whether downloads are disabled, or the cluster has imported images."""
    return releases.offline() or bool(imported_images.among(settings.images))


def pinned_digests(settings: Settings) -> dict[str, str]:
    """Return the digests in the cluster's manifest, which a new inventory does not have yet."""
    return read_manifest(settings.binaries_manifest) if settings.binaries_manifest.exists() else {}


def _binaries(settings: Settings) -> list[Binary]:
    """Return the files for one architecture. Any host may become a master."""
    files = list(binaries.master_binaries(settings))
    copies_masters = settings.masters_from_reference or (
        settings.worker_model and ADD_COMMANDS["masters"] in settings.refused_commands
    )
    if copies_masters:
        # New masters get their programs from running ones. A restore may have to bring etcdutl.
        files = [file for file in files if file.name in {"kubectl", "etcdutl"}]
    workers_need_store = not settings.worker_model and ADD_COMMANDS["workers"] not in settings.refused_commands
    if workers_need_store or not copies_masters:
        files += binaries.worker_binaries(settings)
    return [file for file in files if file.component != imported_images.COMPONENT]


def _containers(value: object) -> Iterator[dict[str, Any]]:
    """Yield the containers anywhere in objects of Kubernetes."""
    if isinstance(value, list):
        for item in value:
            yield from _containers(item)
    elif isinstance(value, dict):
        for key, inner in value.items():
            if key in {"containers", "initContainers"} and isinstance(inner, list):
                yield from (item for item in inner if isinstance(item, dict) and isinstance(item.get("image"), str))
            else:
                yield from _containers(inner)


def _checked_name(image: str) -> str:
    if not _IMAGE_NAME.fullmatch(image):
        raise InputError(f"{image!r} is not the name of an image", hint="write it like docker.io/library/nginx:1.27")
    name = full_name(image)
    if len(ImportedImage(name, "").file_name) > _MAX_FILE_NAME:
        raise InputError(f"the name {image} is too long for a file", hint="give the image a shorter tag")
    return name


def _pull_warnings(containers: Iterable[dict[str, Any]]) -> Iterator[Finding]:
    for container in containers:
        image = container["image"]
        is_latest = full_name(image).endswith(":latest") or ":latest@" in image
        default_policy = "Always" if is_latest else "IfNotPresent"
        if container.get("imagePullPolicy", default_policy) == "Always":
            yield Finding.action(
                "image-always-pulled",
                f"network_manifests: {image} is pulled at each start, which fails without its registry",
                fix="set imagePullPolicy: IfNotPresent",
            )
