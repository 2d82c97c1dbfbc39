"""Choose how a cluster's hosts are built: from scaler's templates, or as copies of an adopted cluster's hosts."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from scaler.install.masters import TemplateMasters
from scaler.install.reference import images, stored
from scaler.install.reference.master_installer import ReferenceMasters
from scaler.install.reference.workers import AdoptedWorkers, ModelNodes, ModelWorkers
from scaler.install.workers import TemplateNodes, TemplateWorkers

if TYPE_CHECKING:
    from scaler.install.masters import MasterInstaller
    from scaler.install.workers import NodeInstaller, WorkerInstaller
    from scaler.model.inventory import Settings
    from scaler.model.plans.plan import Plan


@dataclass(frozen=True)
class Installer:
    """Build the hosts of one cluster. Its masters and its workers can be built in different ways."""

    masters: MasterInstaller
    workers: WorkerInstaller
    # Whether apply brings the inventory's images to running nodes.
    applies_images: bool = False


def choose(settings: Settings) -> Installer:
    """Return the installer of the cluster with ``settings``."""
    model = settings.worker_model and ModelWorkers(settings.worker_model)
    if settings.masters_from_reference:
        return Installer(ReferenceMasters(), model or AdoptedWorkers())
    return Installer(TemplateMasters(), model or TemplateWorkers(), applies_images=not settings.adopted)


def node_installer(plan: Plan) -> NodeInstaller:
    """Return the installer for the nodes of ``plan``.

    The plan decides, not the settings: a new master's node has its own model, built from the reference master.
    """
    return ModelNodes(plan, plan.from_model) if plan.from_model else TemplateNodes(plan)


def image_client(plan: Plan, settings: Settings) -> str:
    """Return the program that imports images on the nodes of ``plan``; empty if no model names it."""
    if plan.from_model:
        return images.image_client(plan.from_model.model, settings.kubernetes_version)
    if settings.worker_model:
        return images.image_client(stored.read(settings.worker_model), settings.kubernetes_version)
    return ""
