"""Check whether an action is possible on a kind of cluster. If it is not, the jobs file has an error."""

from __future__ import annotations

from scaler.jobs.actions import Action, AddNode, Apply, Certs, Defrag, Reboot, Repair, SaveSnapshot, Scale
from scaler.model.clouds import BINARY


def why_unsupported(action: Action, kind: str, *, rolls_back: bool) -> str:
    """Return why a job cannot run ``action`` on a cluster of ``kind``, or an empty string if it can."""
    if kind == BINARY:
        return _why_only_managed(action)
    cluster = f"the cluster is of kind {kind}"
    why = ""
    match action:
        case Reboot() | Repair() | Apply() | SaveSnapshot() | Defrag() | Certs():
            why = f"action {action.do} is for self-managed clusters, and {cluster}"
        case AddNode():
            why = f"add-node takes hosts of self-managed clusters, and {cluster}; use scale with pool and to"
        case Scale() if action.workers is not None:
            why = f"scale with workers is for self-managed clusters, and {cluster}; use pool and to"
        case Scale(pool=None):
            why = f"scale without a pool is for self-managed clusters, and {cluster}; add pool"
        case Scale(partial=True):
            why = f"partial applies to hosts on standby, and {cluster}; leave it out"
        case _ if rolls_back:
            why = f"on_failure: roll-back is for self-managed clusters, and {cluster}; scale has rollback: true"
    return why


def _why_only_managed(action: Action) -> str:
    if not isinstance(action, Scale):
        return ""
    keys = action.model_dump(include={"min", "max", "autoscaler", "rollback", "verify"}, exclude_defaults=True)
    return f"{' and '.join(keys)}: for pools of managed clusters, and the cluster is of kind binary" if keys else ""
