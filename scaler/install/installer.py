"""Choose how the hosts of a cluster are built: from scaler's templates, or after the hosts of an adopted cluster."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from scaler.install.masters import TemplateMasters
from scaler.install.reference.master_installer import ReferenceMasters
from scaler.install.reference.workers import AdoptedWorkers, ModelNodes, ModelWorkers
from scaler.install.workers import TemplateNodes, TemplateWorkers

if TYPE_CHECKING:
    from scaler.install.masters import MasterInstaller
    from scaler.install.workers import NodeInstaller, WorkerInstaller
    from scaler.model.inventory import Settings
    from scaler.plan.plan import Plan


@dataclass(frozen=True)
class Installer:
    """Build the hosts of one cluster. Its masters and its workers can be built in different ways."""

    masters: MasterInstaller
    workers: WorkerInstaller


def choose(settings: Settings) -> Installer:
    """Return the installer of the cluster with ``settings``."""
    model = settings.worker_model and ModelWorkers(settings.worker_model)
    if settings.masters_from_reference:
        return Installer(ReferenceMasters(), model or AdoptedWorkers())
    return Installer(TemplateMasters(), model or TemplateWorkers())


def node_installer(plan: Plan) -> NodeInstaller:
    """Return what installs the nodes of ``plan``. The plan decides: a new master's node has a model of its own."""
    return ModelNodes(plan, plan.from_model) if plan.from_model else TemplateNodes(plan)
