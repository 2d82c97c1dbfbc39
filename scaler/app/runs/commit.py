"""Commit what a run has changed in the inventory."""

from __future__ import annotations

import shlex
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import InputError, ScalerError
from scaler.gateways.inventory import fenced, variable_edits
from scaler.gateways.kube import endpoint
from scaler.gateways.local.git import WorkTree
from scaler.gateways.local.process import ProcessError
from scaler.install.reference import stored
from scaler.model.summaries import host_list, shown
from scaler.plan.catalog.steps import has_tag

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.engine.events import Event
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import Plan


def _endpoint_files(cluster: Cluster, planned: Iterable[str]) -> Iterator[Path]:
    """Yield the files without credentials that this move of the endpoint, or an interrupted one, changes."""
    with suppress(InputError):
        yield from endpoint.files_with_variable(cluster)
    model = cluster.settings.worker_model
    # All other files of the model that name the endpoint are kubeconfigs.
    yield from [model / stored.INDEX] if model else []
    kubeconfigs = [path.resolve() for path in (cluster.settings.admin_kubeconfig, model) if path]
    yield from (path for path in map(Path, planned) if not any(map(path.resolve().is_relative_to, kubeconfigs)))


class Committer:
    """An observer that learns which hosts a run of ``plan`` writes into the inventory, to name them in the commit.

    Raises InputError if the inventory cannot be committed. Never commits a kubeconfig or a key.
    """

    def __init__(self, cluster: Cluster, plan: Plan) -> None:
        self._cluster, self._plan = cluster, plan
        self._tree = WorkTree(cluster.hosts_file.resolve())
        files = [cluster.hosts_file, fenced.path_of(cluster), *filter(None, [cluster.settings.installer_inventory])]
        if plan.rolls_back or any(move.setting == "api_endpoint" for move in plan.endpoint_moves):
            with suppress(InputError):
                files += endpoint.files_with_variable(cluster)
        if plan.endpoint:
            files += _endpoint_files(cluster, plan.endpoint.local_files)
        if plan.upgrade:
            files += [*variable_edits.files_with_versions(cluster), cluster.settings.binaries_manifest]
        # scaler edits no inventory that is a directory.
        self._files = self._tree.tracked(dict.fromkeys(file.resolve() for file in files if file.is_file()))
        self._run = ""
        self._changes: dict[str, list[str]] = {}

    def warnings(self) -> list[str]:
        """Return a warning for each file with changes from before the run."""
        return [f"{file} has uncommitted changes, which --commit includes" for file in self._tree.changed(self._files)]

    def on_event(self, event: Event) -> None:
        """Record the hosts whose groups were written."""
        self._run = event.run
        adds = has_tag(event.step, "adds-to-inventory")
        if event.kind == "step-done" and event.hosts and (adds or has_tag(event.step, "removes-from-inventory")):
            words = f"add {{}} to {self._plan.adds_to}" if adds else f"remove {{}} from {self._plan.removes_from}"
            self._changes.setdefault(words, []).extend(event.hosts)

    def commit(self) -> str:
        """Commit the files if they have changed, and return the ID of the commit; empty if there is none."""
        changes = ", ".join(words.format(shown(host_list(names))) for words, names in self._changes.items())
        if (move := self._plan.endpoint) and not self._plan.rolls_back:
            changes = f"set the API endpoint to {move.new}"
        if self._plan.upgrade:
            changes = f"update the versions for Kubernetes {self._plan.upgrade.versions['kubernetes']}"
        subject = f"{self._cluster.name}: {changes or 'update the inventory'}"
        message = f"{subject}\n\nScaler-Run: {self._run}\n" if self._run else subject
        try:
            changed = self._tree.changed(self._files)
            return self._tree.commit(changed, message, fallback_email="scaler@localhost") if changed else ""
        except ProcessError as e:
            output = (e.completed.err.strip() or e.completed.out.strip()) if e.completed else ""
            by_hand = shlex.join(["git", "-C", str(self._tree.root), "commit", "-m", subject, *map(str, self._files)])
            raise ScalerError(
                f"the inventory was changed, but not committed: {output or e.message}",
                hint=f"correct that, then commit it: {by_hand}",
            ) from e
