"""Copy container images between running nodes and this machine, for sites without a registry."""

from __future__ import annotations

import base64
import hashlib
import re
import shutil
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import Kube, resources
from scaler.clients.local.files import new_file, write_atomically
from scaler.clients.local.store import Binary, Store
from scaler.clients.parallel import Threads
from scaler.errors import StepError
from scaler.install.reference.binaries import directory, has_copy
from scaler.model.docker import docker_of
from scaler.model.imported_images import COMPONENT, among, full_name

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping
    from pathlib import Path

    from scaler.clients.ssh import BlockSsh, Ssh
    from scaler.model.inventory import Host, Settings
    from scaler.model.worker_model import WorkerModel

# Without --local, which containerd has since 1.7, ctr 2 may end with success before it has written everything.
_EXPORT = """
own=$("$1" images export --help | grep -ow -m 1 -e --local)
{ "$1" --namespace k8s.io images export $own - "$2" && echo exported >&2; } | base64
"""
# Of an index, ctr would also want compatible platforms, which archives lack. Old releases of ctr lack the option.
_IMPORT = """
own=$("$1" images import --help | grep -ow -m 1 -e --platform)
exec "$1" --namespace k8s.io images import ${own:+"--platform=linux/$(uname -m)"} "$2"
"""
# Matches the imageID of an imported image. The imageID of a pulled image starts with its repository.
_NOT_PULLED = re.compile(r"(docker://)?sha256:|(.*/)?import-[\d-]+@")
_SAVE = '{ "$1" save -- "$2" && echo exported >&2; } | base64'


def image_client(model: WorkerModel, kubelet_version: str) -> str:
    """Return the path of docker or ctr, whichever manages the kubelet's images; empty if the model has neither."""
    docker = docker_of(model, kubelet_version)
    return docker.client if docker else model.path_of("ctr")


def import_command(client: str) -> list[str]:
    """Return the command with which ``client`` imports an archive, without the archive's path."""
    if client.endswith("docker"):
        return [client, "load", "--input"]
    return ["sh", "-c", _IMPORT, "import", client]


def has_image(ssh: Ssh, host: Host, client: str, image: str) -> bool:
    """Return whether the runtime of ``host`` has ``image``."""
    if client.endswith("docker"):
        command = [client, "image", "inspect", "--format={{.Id}}", image]
    else:
        command = [client, "--namespace", "k8s.io", "images", "list", "--quiet", f'name=="{image}"']
    return bool(ssh.run(host, command).out.strip())


def import_image(ssh: BlockSsh, host: Host, client: str, archive: Path) -> None:
    """Import a small ``archive`` from this machine into the runtime of ``host``; raises StepError."""
    command = [client, "load"] if client.endswith("docker") else [*import_command(client), "-"]
    result = ssh.feed(host, command, [archive.read_bytes()], timeout=300)
    if result.status:
        raise StepError(result.err.strip())


def fetch_images(
    ssh: Ssh, kube: Kube, host: Host, client: str, wanted: Iterable[str], progress: Callable[[str], None]
) -> dict[str, str]:
    """Copy the ``wanted`` and the imported images that ``host`` has; return the SHA-256 of each archive, by image.

    An imported image whose export fails has an empty digest.
    """
    with Threads(2) as pool:
        exports = {image: pool.submit(_export, ssh, host, client, image) for image in wanted}
        imported = imported_images(kube, host.name)
    digests = {image: export.result() for image, export in exports.items()}
    for image, image_id in imported.items():
        # These images are large, so each build of one is copied only once.
        record = directory() / f"{hashlib.sha256(f'{client} {image} {image_id}'.encode()).hexdigest()}.image"
        with suppress(OSError, ValueError):
            if has_copy(digest := record.read_text()):
                digests[image] = digest
        if image not in digests:
            progress(f"copying the image {image} from {host.name}")
            digests[image] = _export(ssh, host, client, image)
            write_atomically(record, digests[image].encode())
    return {image: digest for image, digest in digests.items() if digest or image in imported}


def imported_images(kube: Kube, node: str) -> dict[str, str]:
    """Return the images of DaemonSets in the host's network that ``node`` got from archives, with their IDs."""
    images: dict[str, str] = {}
    for pod in kube.get(resources.PODS, fields=f"spec.nodeName={node}"):
        owners = {owner["kind"] for owner in pod["metadata"].get("ownerReferences", ())}
        if pod["spec"].get("hostNetwork") and "DaemonSet" in owners:
            images.update(_imported_by(pod))
    return images


def _imported_by(pod: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield name and ID of each image of ``pod`` that was not pulled."""
    for kind in ("initContainer", "container"):
        statuses = pod.get("status", {}).get(f"{kind}Statuses", ())
        image_ids = {status["name"]: status.get("imageID", "") for status in statuses}
        for container in pod["spec"].get(f"{kind}s", ()):
            image_id = image_ids.get(container["name"], "")
            if _NOT_PULLED.match(image_id):
                yield container["image"], image_id


def _export(ssh: Ssh, host: Host, client: str, image: str) -> str:
    """Export ``image`` to the cache with ctr or docker; return the archive's SHA-256, or "" if the export fails."""
    if client.endswith("docker") and "@" in image:
        # docker load does not restore the digest by which a pod would name the image.
        return ""
    result = ssh.run(
        host, ["sh", "-c", _SAVE if client.endswith("docker") else _EXPORT, "sh", client, full_name(image)]
    )
    if "exported" not in result.err.splitlines():
        return ""
    archive = base64.b64decode(result.out)
    digest = hashlib.sha256(archive).hexdigest()
    write_atomically(directory() / digest, archive)
    return digest


def from_offline_import(store: Store, settings: Settings, copied: Mapping[str, str]) -> dict[str, str]:
    """Copy the images of ``scaler offline import`` to the cache; return the SHA-256 of each archive, by image.

    Those that were ``copied`` from a running node are left out, so the store may lack them.
    """
    as_written = {full_name(image): image for image in (settings.pause_image, settings.verify_image, *copied)}
    digests = {}
    for image in among(settings.images).values():
        name = as_written.get(image.name, image.name)
        if copied.get(name):
            continue
        binary = Binary(COMPONENT, image.digest, settings.kubernetes_arch, image.file_name)
        digest = store.digest(binary)
        if not has_copy(digest):
            with store.path(binary).open("rb") as source, new_file(directory() / digest, 0o644) as copy:
                shutil.copyfileobj(source, copy)
        digests[name] = digest
    return digests
