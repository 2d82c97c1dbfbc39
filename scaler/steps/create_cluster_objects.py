"""Create the cluster-wide objects that joins depend on."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import yaml

from scaler.gateways.templates import render
from scaler.steps.base import Irreversible
from scaler.steps.issue_credentials import binding

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class ClusterObjects(Irreversible):
    """Allow kubelets to request and renew certificates, and API servers to connect to kubelets."""

    title = "Create cluster-wide objects"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        lines = ["bind the roles for bootstrap, for kubelet certificate renewal, and for API server to kubelet"]
        if settings.coredns_image:
            lines.append(f"deploy CoreDNS ({settings.coredns_image}) as Service kube-dns at {settings.cluster_dns}")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Apply the ClusterRoleBindings, and CoreDNS if the inventory has its image."""
        del hosts
        context.kube.create(
            [
                binding(),
                renewal_binding(),
                _bind("scaler:kubelet-api", "system:kubelet-api-admin", "User", "kube-apiserver-kubelet-client"),
            ],
            apply=True,
        )
        settings = context.cluster.settings
        if settings.coredns_image:
            manifest = render("coredns/coredns.yaml.j2", **settings.model_dump(mode="json"))
            context.kube.create(yaml.safe_load_all(manifest), apply=True)
        return {}


def renewal_binding() -> dict[str, Any]:
    """Return the ClusterRoleBinding that lets each kubelet renew its own client certificate."""
    role = "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient"
    return _bind("scaler:node-certificate-renewal", role, "Group", "system:nodes")


def _bind(name: str, role: str, kind: str, subject: str) -> dict[str, Any]:
    group = "rbac.authorization.k8s.io"
    return {
        **binding(),
        "metadata": {"name": name},
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": role},
        "subjects": [{"apiGroup": group, "kind": kind, "name": subject}],
    }


STEP = ClusterObjects()
