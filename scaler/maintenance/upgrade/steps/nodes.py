"""Upgrade the container runtime, the kubelet and kube-proxy of nodes."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.kube import nodes
from scaler.gateways.timeouts import limit_text
from scaler.maintenance.rolling.readiness import READY_SECONDS, why_not_ready
from scaler.maintenance.upgrade.steps import components
from scaler.model.upgrade import NODE
from scaler.model.versions import parts
from scaler.plan.step import Step, Tag
from scaler.steps.base import failures_on, hosts_except
from scaler.steps.etcd.health import retry_until_done
from scaler.steps.units import failing_units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.facts.components.collect import Unit
    from scaler.model.inventory import Host
    from scaler.plan.step import Failures
    from scaler.steps.base import StepContext


class UpgradeNode(Step):
    """Ensure that the node's services run the new version, and that its kubelet reports Ready with it."""

    name = "node_upgraded"
    title = "Upgrade nodes"
    phase = "Upgrade nodes"
    words = "upgrade the node"
    tags = (Tag.NEEDS_DRAIN, Tag.UPGRADES_NODE)
    description = (
        "Keep the present files, install the new ones, and restart the node's services. Containers keep running.",
        "Wait until the kubelet reports its new version, and the node is Ready.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Upgrade all nodes in parallel."""

        def restart(host: Host) -> None:
            components.restart(context, host, NODE, new=True)
            _must_work(context, host)

        failures = components.install(context, hosts, NODE)
        return failures | failures_on(hosts_except(hosts, failures), restart)

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the previous files; raises StepError if the node does not work with them."""
        components.restore(context, host, NODE)
        _must_work(context, host)
        components.forget(context, host, NODE)
        context.undo_result = f"{host.name} has its previous files back, and is Ready"


def _must_work(context: StepContext, host: Host) -> None:
    """Wait until the node works with its installed versions; raises StepError if it does not."""
    why = retry_until_done(context.clock, partial(_why_not_working, context, host), timeout=READY_SECONDS, every=1.0)
    if not why:
        return
    # A unit that does not run explains more than the state of the Node.
    with suppress(ScalerError):
        why = _why_not_running(components.read_units(context, host, NODE)) or why
    raise StepError(f"{why} {limit_text(READY_SECONDS)} after its restart{failing_units(context, host)}")


def _why_not_working(context: StepContext, host: Host) -> str:
    """Return why the node does not work yet; its units are read over SSH only once the API shows it as Ready."""
    if why := why_not_ready(context, host):
        return why
    units = components.read_units(context, host, NODE)
    for node in nodes(context.kube, [host.name]):
        reported = node.status.info.kubelet_version
        if any(unit.component == "kubelet" and parts(unit.version) != parts(reported) for unit in units):
            return f"the Node still has the version {reported}"
    return _why_not_running(units)


def _why_not_running(units: Sequence[Unit]) -> str:
    """Return which of ``units`` does not run its installed version; empty if all do."""
    stopped = [unit.component for unit in units if not unit.running or unit.running != unit.version]
    return f"{stopped[0]} does not run" if stopped else ""


UPGRADE_NODE = UpgradeNode()
