"""Move the earlier installation of a new host aside; a rollback restores it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.ssh import host_script
from scaler.engine.host_context import failures_on
from scaler.engine.host_identity import recorded_identity
from scaler.model.aside import DIRECTORY, Aside
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag
from scaler.model.run_state import RunState
lazy from scaler.model.plans.plan import AnyPlan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

# What preflight has found on the hosts that were off during planning.
FOUND_AFTER_BOOT = RunState[dict[str, Aside]](lambda _: {})
_SECONDS = 180


class _Restored(Value):
    stay: tuple[str, ...]


class MoveAside(Step):
    """Ensure that no file or service of an earlier installation is in the way."""

    name = "installations_moved_aside"
    title = "Move earlier installations aside"
    phase = "Prepare"
    words = "move an earlier installation aside"
    tags = (Tag.NEEDED_ONCE,)
    description = (
        "Verify that no pod and no component of Kubernetes runs. Stop and disable the services that are in the way.",
        f"Move the files to {DIRECTORY}, or to .scaler-aside at the mount point of another file system.",
        "Restart containerd, if it runs.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Move the files on all hosts in parallel."""
        asides = planned_asides(context.plan) | context[FOUND_AFTER_BOOT]
        occupied = [host for host in hosts if asides[host.name].actions]
        return failures_on(occupied, lambda host: _move(context, host, asides[host.name]))

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore what this run, and the runs that it continues, have moved; the latest first."""
        failed = f"the earlier installation of {host.name} cannot be restored"
        for run in (context.run, *reversed(context.earlier.get(host.name, ()))):
            restored = host_script.change(
                context.ssh, host, "node.aside.restore", {"run": run}, _Restored, failed=failed, timeout=_SECONDS
            )
            if restored.stay:
                message = f"another installation has the place of these files: {', '.join(restored.stay)}"
                fix = "restore or delete them by hand"
                context.warn(Finding.unmet("files-stay-aside", message, fix=fix, subject=host.name))


def _move(context: StepContext, host: Host, aside: Aside) -> None:
    request = {"run": context.run, **aside.model_dump(exclude={"is_requested"})}
    failed = "its earlier installation cannot be moved aside"
    host_script.must_change(context.ssh, host, "node.aside.move", request, failed=failed, timeout=_SECONDS)


def record_removal(context: StepContext, host: Host) -> None:
    """Record on ``host`` that it has left this cluster, so that any controller may move its files aside later."""
    machine_id = recorded_identity(context.plan, host.name).machine_id
    request = {"cluster_uid": kube.cluster_uid(context.kube), "machine_id": machine_id}
    failed = "its removal cannot be recorded"
    host_script.must_change(context.ssh, host, "node.aside.record_removal", request, failed=failed)


def planned_asides(plan: AnyPlan) -> dict[str, Aside]:
    """Return what ``plan`` moves aside, by host; it has no actions yet for a host that must boot first."""
    asides: dict[str, Aside] = {}
    for spec in plan.steps:
        asides |= spec.asides
    return asides


MOVE_ASIDE = MoveAside()
