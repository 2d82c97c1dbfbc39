"""Bring the imported image of the smoke tests to running nodes of an adopted cluster, which apply does not change."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.local.store import Binary
from scaler.clients.ssh import on_each
from scaler.errors import ScalerError
from scaler.install.installer import choose, image_client
from scaler.install.reference.images import has_image, import_image
from scaler.model import imported_images
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.engine.host_context import StepContext
    from scaler.model.imported_images import ImportedImage
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan


def describe(plan: Plan, settings: Settings) -> list[str]:
    """Return the plan's line about the image, if nodes may get it."""
    places = " and ".join(["the node", *plan.file_sources.values()])
    return [f"Import the test image on {places}, if it is missing."] if _imported(settings) else []


def provide(context: StepContext, names: Iterable[str]) -> list[str]:
    """Import the image on the nodes ``names``, and on the running workers that the plan names; return those workers.

    A failure is only a note, since the node may still pull the image.
    """
    image = _imported(context.cluster.settings)
    if image is None:
        return []
    peers = list(context.plan.file_sources.values())
    known = context.cluster.hosts()
    hosts = [known[name] for name in (*names, *peers) if name in known]
    for name, result in on_each(hosts, lambda host: _import(context, host, image)).items():
        if isinstance(result, ScalerError):
            message = f"{image.name} was not imported: {result.with_hint}"
            context.warn(Finding.note("image-not-imported", message, subject=name))
    return peers


def _imported(settings: Settings) -> ImportedImage | None:
    if choose(settings).applies_images:
        return None
    return imported_images.among(settings.images).get(imported_images.full_name(settings.verify_image))


def _import(context: StepContext, host: Host, image: ImportedImage) -> None:
    client = image_client(context.plan, context.cluster.settings) or "ctr"
    if has_image(context.ssh, host, client, image.name):
        return
    arch = context.cluster.settings.for_host(host).kubernetes_arch
    archive = context.store.path(Binary(imported_images.COMPONENT, image.digest, arch, image.file_name))
    import_image(context.ssh, host, client, archive)
