"""Check the RBAC permissions of a new master's users: installers bind different roles to different users."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import PreflightError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import Kube


def must_reach_kubelets(kube: Kube, user: str, groups: Sequence[str]) -> None:
    """Raise PreflightError if kubelets would refuse an API server that authenticates as ``user``."""
    if not _may_create(kube, user, groups, resource="nodes", subresource="proxy"):
        raise PreflightError(
            f"the API server's user {user} may not use kubelets: kubectl logs and exec would fail",
            hint="scaler kubectl -- create clusterrolebinding kubelet-api "
            f"--clusterrole=system:kubelet-api-admin --user={user}",
        )


def may_renew(kube: Kube, node: str) -> bool:
    """Return whether the cluster approves a kubelet's request for its next client certificate."""
    attributes = {
        "group": "certificates.k8s.io",
        "resource": "certificatesigningrequests",
        "subresource": "selfnodeclient",
    }
    return _may_create(kube, f"system:node:{node}", ["system:nodes"], **attributes)


def _may_create(kube: Kube, user: str, groups: Sequence[str], **attributes: str) -> bool:
    return kube.allows(user, [*groups, "system:authenticated"], verb="create", **attributes)
