"""Change the settings, labels and taints of nodes, and record on each Node which settings it has."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.host_context import StepContext, failures_on
from scaler.install import settings_record
from scaler.maintenance.rolling.nodes import RollOutNodes
from scaler.maintenance.settings.steps.files import SETTINGS, settings_in
from scaler.model.findings import Finding
from scaler.model.plans.step import Failures, NoUndo, Step, Tag
from scaler.nodes.join.steps import pool_marks

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host


class ConfigureNodes(RollOutNodes):
    """Ensure that the node's services run with the new settings, and that the node is Ready."""

    name = "node_configured"
    title = "Configure nodes"
    phase = "Configure nodes"
    words = "configure the node"
    tags = (Tag.NEEDS_DRAIN,)
    explains = ("settings-outdated",)
    rollout = SETTINGS
    description = (
        "Keep the present files, write the new ones, and restart the services that read them. Containers keep running.",
        "Check that these services stay up, that the kubelet answers, and that the node is Ready.",
    )


class UpdateMarks(Step):
    """Ensure that the Nodes have the labels and taints of the inventory."""

    name = "marks_updated"
    title = "Set labels and taints"
    phase = "Configure nodes"
    words = "set labels and taints"
    explains = ("labels-differ",)
    description = ("Set those of the node's pool and failure domain, and remove those that the inventory had before.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all Nodes in parallel."""
        changes = context.plan.marks_changes
        changing = [host for host in hosts if host.name in changes]
        return failures_on(changing, lambda host: pool_marks.update(context, host.name, changes[host.name]))

    def undo(self, context: StepContext, host: Host) -> None:
        """Give the Node its previous labels and taints."""
        if change := context.plan.marks_changes.get(host.name):
            pool_marks.revert(context, host.name, change)


class FinishSettings(NoUndo):
    """Ensure that a verified host has no previous files, and that its Node says which settings it has."""

    name = "settings_recorded"
    title = "Record the settings"
    phase = "Configure nodes"
    description = (
        f"Delete the files that were kept for a rollback, and set the annotation {settings_record.ANNOTATION}.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Finish all hosts in parallel. They work, so an error here is no reason for a rollback."""
        annotations = settings_in(context.plan).annotations

        def finish(host: Host) -> None:
            if "node" in SETTINGS.change_on(context, host).rolling:
                SETTINGS.forget(context, host, "node")
            marks = context.plan.marks_changes.get(host.name)
            if marks and marks.is_record_only:
                pool_marks.update(context, host.name, marks)
            if host.name in annotations and host.name not in context.postponed:
                context.kube.annotate([host.name], {settings_record.ANNOTATION: annotations[host.name]})

        for name, error in failures_on(hosts, finish).items():
            message = f"its settings are not recorded: {error}"
            context.postpone(name, Finding.unmet("settings-not-recorded", message, fix="to finish that: scaler apply"))
        return {}


CONFIGURE_NODES = ConfigureNodes()
UPDATE_MARKS = UpdateMarks()
FINISH_SETTINGS = FinishSettings()
