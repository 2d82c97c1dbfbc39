"""Name the files of the inventory that a move of the endpoint edits, for --commit."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.change.commit import InventoryEdits
from scaler.errors import InputError
from scaler.install.reference import stored
from scaler.inventory import api_endpoint
from scaler.maintenance.endpoint.steps.edits import change_in

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan


def edits(cluster: Cluster, plan: Plan) -> InventoryEdits:
    """Return the files without credentials that this move of the endpoint, or an interrupted one, changes."""
    change = change_in(plan)
    files: list[Path] = []
    with suppress(InputError):
        files += api_endpoint.files_with_variable(cluster)
    private_paths = [cluster.settings.admin_kubeconfig.resolve()]
    if model := cluster.settings.worker_model:
        files.append(model / stored.INDEX)
        # All other files of the model that name the endpoint are kubeconfigs.
        private_paths.append(model.resolve())
    for path in map(Path, change.local_files):
        if not any(path.resolve().is_relative_to(private) for private in private_paths):
            files.append(path)
    return InventoryEdits(files, f"set the API endpoint to {change.new}")
