"""Read which cluster and which machines are behind the names in a plan, for its digest."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.app.session import Session
from scaler.errors import ScalerError
from scaler.gateways import kube, pins
from scaler.plan.plan import AnyPlan, Plan

if TYPE_CHECKING:
    from scaler.engine.runner import Runner


def read_identities(session: Runner, plan: AnyPlan) -> dict[str, object]:
    """Return the identities of the cluster, of new hosts and of candidates; the plan has those of other hosts."""
    found: dict[str, object] = {}
    if session.has_api and not plan.without_api:
        # Clusters can share a name, addresses and a CA. Without this UID, the digest equals no digest that has it.
        with suppress(ScalerError):
            namespace = session.kube.find(kube.resources.NAMESPACES, "kube-system")
            found["cluster"] = namespace and namespace["metadata"].get("uid")
    if not plan.creates_cluster and (pin := pins.find(session.cluster.settings.admin_kubeconfig)) and pin.identity:
        found["ca"] = pin.identity.ca_keys
    if isinstance(session, Session) and isinstance(plan, Plan):
        found["machines"] = {name: session.machine_ids.get(name) for name in plan.named_hosts}
        nodes = kube.node_metadata(session.kube) if plan.candidates else ()
        found["nodes"] = {node.name: node.metadata.uid for node in nodes if node.name in plan.candidates}
    return found
