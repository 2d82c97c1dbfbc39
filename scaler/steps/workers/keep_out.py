"""Keep nodes out of the cluster once their Nodes are deleted."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.facts import credentials, node_parts
from scaler.gateways.kube import KubeError
from scaler.install import node_access
from scaler.steps.host_identity import recorded_identity

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext


def keep_out(context: StepContext, hosts: Sequence[Host]) -> None:
    """Deny the kubelets of ``hosts`` their Nodes and new certificates; if the API refuses that, only warn."""
    by_name, plan, cluster = {host.name: host for host in hosts}, context.plan, context.cluster

    def fingerprints(name: str) -> Sequence[str]:
        if name in plan.dead or not plan.leaves:
            return ()
        try:
            parts = node_parts.inspect(context.ssh, by_name[name])
            return credentials.fingerprints(context.ssh, by_name[name], parts, f"system:node:{name}")
        except ScalerError as e:
            context.warn(f"a copy of {name}'s certificate can still create its Node: {e.message}")
            return ()

    try:
        node_access.deny(
            context.kube,
            by_name,
            members={host.name for host in (*cluster.masters, *cluster.workers)} - {host.name for host in plan.hosts},
            lost_machines={name: recorded_identity(plan, name).machine_id for name in plan.dead},
            fingerprints=fingerprints,
        )
    except KubeError as e:
        context.warn(f"{', '.join(by_name)}: its certificate may still create its Node, and be renewed: {e.message}")
