"""Read which cluster and which machines are behind the names in a plan, for its digest."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients import kube, pins
from scaler.errors import ScalerError
from scaler.model.plans.plan import AnyPlan, Plan
from scaler.session.session import Session

if TYPE_CHECKING:
    from scaler.engine.runner import Runner


def read_identities(session: Runner, plan: AnyPlan) -> dict[str, object]:
    """Return the IDs of the cluster, its CA, its machines and candidate Nodes, which go into the digest of ``plan``."""
    identities: dict[str, object] = {}
    if session.has_api and not plan.without_api:
        # If it cannot be read, the digest differs from every digest that has it, which is safe.
        with suppress(ScalerError):
            identities["cluster"] = kube.cluster_uid(session.kube)
    if not plan.creates_cluster:
        pin = pins.find(session.cluster.settings.admin_kubeconfig)
        if pin and pin.identity:
            identities["ca"] = pin.identity.ca_keys
    # Only self-managed clusters have these types; the machines of a cloud are not probed.
    if isinstance(session, Session) and isinstance(plan, Plan):
        identities["machines"] = {name: session.planning.machine_ids.get(name) for name in plan.named_hosts}
        nodes = kube.node_metadata(session.kube) if plan.candidates else ()
        identities["nodes"] = {node.name: node.metadata.uid for node in nodes if node.name in plan.candidates}
    return identities
