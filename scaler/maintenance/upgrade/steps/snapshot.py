"""Find the versions that the snapshot before an upgrade needs for its restore."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.maintenance.upgrade.steps.rollout import upgrade_in
from scaler.model.upgrade import API_SERVER
from scaler.model.versions import parts, reached, release

if TYPE_CHECKING:
    from scaler.engine.host_context import StepContext


def minors_before_upgrade(context: StepContext) -> str:
    """Return the present minors of Kubernetes and etcd, if the run is about to leave one of them for good."""
    upgrade = upgrade_in(context.plan)
    kubernetes = upgrade.versions["kubernetes"]
    etcd = upgrade.versions["etcd"]
    # Once one API server is upgraded, the data is that of the new minor.
    if len(upgrade.with_any(API_SERVER)) == len(context.cluster.masters):
        kubernetes = context.kube.version()
    members = context.etcd.status(context.etcd.members()).values()
    etcd = min((member.version for member in members), key=parts, default=etcd)
    if reached(kubernetes, upgrade.versions["kubernetes"]) and reached(etcd, upgrade.versions["etcd"]):
        return ""
    return f"kubernetes={release(kubernetes)},etcd={release(etcd)}"
