"""Change the settings, labels and taints of nodes, and record on each Node which settings it has."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.gateways.timeouts import limit_text
from scaler.install import settings_record
from scaler.maintenance.rolling.readiness import READY_SECONDS, why_not_ready
from scaler.maintenance.settings.steps import files
from scaler.model.findings import Finding
from scaler.plan.step import Failures, NoUndo, Step, Tag
from scaler.steps.base import StepContext, failures_on
from scaler.steps.etcd.health import retry_until_done
from scaler.steps.units import failing_units
from scaler.steps.workers import pool_marks

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host


class ConfigureNodes(Step):
    """Ensure that the node's services run with the new settings, and that the node is Ready."""

    name = "node_configured"
    title = "Configure nodes"
    phase = "Configure nodes"
    words = "configure the node"
    tags = (Tag.CONFIGURES_NODE, Tag.NEEDS_DRAIN)
    description = (
        "Keep the present files, write the new ones, and restart the services that read them. Containers keep running.",
        "Check that these services stay up, that the kubelet answers, and that the node is Ready.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all nodes in parallel; one that an earlier run has begun may have nothing left to change."""
        changing = [host for host in hosts if "node" in files.change_on(context, host).rolling]
        variables = {}

        def keep(host: Host) -> None:
            variables[host.name] = files.keep(context, host, "node")

        def restart(host: Host) -> None:
            files.activate(context, host, "node")
            _must_be_ready(context, host)

        # One failure rolls the whole batch back, so the other nodes need not go further.
        return (
            failures_on(changing, keep) or files.write(context, changing, variables) or failures_on(changing, restart)
        )

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the previous files; raises StepError if the node does not work with them."""
        if files.restore(context, host, "node"):
            _must_be_ready(context, host)
            context.undo_result = f"{host.name} has its previous files back, and is Ready; {files.ADVICE}"
        files.forget(context, host, "node")


def _must_be_ready(context: StepContext, host: Host) -> None:
    why = retry_until_done(context.clock, partial(why_not_ready, context, host), timeout=READY_SECONDS, every=1.0)
    if why:
        raise StepError(f"{why} {limit_text(READY_SECONDS)} after its restart{failing_units(context, host)}")


class UpdateMarks(Step):
    """Ensure that the Nodes have the labels and taints of the inventory."""

    name = "marks_updated"
    title = "Set labels and taints"
    phase = "Configure nodes"
    words = "set labels and taints"
    tags = (Tag.SETS_MARKS,)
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
        annotations = files.settings_in(context.plan).annotations

        def finish(host: Host) -> None:
            if "node" in files.change_on(context, host).rolling:
                files.forget(context, host, "node")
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
