"""Name the files of the inventory that an upgrade edits, for --commit."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.change.commit import InventoryEdits
from scaler.inventory.editing import variable_edits
from scaler.maintenance.upgrade.steps.rollout import upgrade_in

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan


def edits(cluster: Cluster, plan: Plan) -> InventoryEdits:
    """Return the files with versions, and the manifest of the binaries."""
    files = [*variable_edits.files_with_versions(cluster), cluster.settings.binaries_manifest]
    version = upgrade_in(plan).versions["kubernetes"]
    return InventoryEdits(files, f"update the versions for Kubernetes {version}")
