"""Create the cluster-wide objects that joins depend on, and apply the manifests of the CNI."""

from __future__ import annotations

from typing import TYPE_CHECKING

import yaml

from scaler.clients.ansible.templates import render
from scaler.clients.clock import wait_while
from scaler.clients.kube import manifests
from scaler.clients.timeouts import limit_text
from scaler.errors import ScalerError
from scaler.install.binaries import kubectl_binary
from scaler.install.node_access import KUBELET_API_BINDING, allow_renewal, role_binding
from scaler.install.workers import bootstrap_binding
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


class CreateClusterObjects(NoUndo):
    """Allow kubelets to request and renew certificates, and API servers to connect to kubelets."""

    name = "cluster_objects"
    title = "Create cluster-wide objects"
    phase = "Set up"
    words = "create RBAC and DNS"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        lines = ["Bind the roles that let kubelets request and renew certificates, and API servers reach kubelets."]
        if settings.coredns_image:
            lines.append(f"Deploy CoreDNS ({settings.coredns_image}) as Service kube-dns at {settings.cluster_dns}.")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Apply the ClusterRoleBindings, and CoreDNS if the inventory has its image."""
        del hosts
        kubelet_api = role_binding(
            KUBELET_API_BINDING, "system:kubelet-api-admin", "User", "kube-apiserver-kubelet-client"
        )
        context.kube.apply([bootstrap_binding(), kubelet_api])
        allow_renewal(context.kube, (), create=True)
        settings = context.cluster.settings
        if settings.coredns_image:
            manifest = render("coredns/coredns.yaml.j2", **settings.model_dump(mode="json"))
            context.kube.apply(yaml.safe_load_all(manifest))
        return {}


CREATE_CLUSTER_OBJECTS = CreateClusterObjects()


# The API needs a moment for a kind that was just defined.
KINDS_SECONDS = 60.0


class InstallNetwork(NoUndo):
    """Ensure that the objects of the inventory's ``network_manifests`` are in the API."""

    name = "network_applied"
    title = "Install the network"
    phase = "Set up"
    words = "CNI"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Return the files that will be applied."""
        del plan
        return [f"Apply {', '.join(map(str, settings.network_manifests))}."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Apply all files; retry while the API does not know a kind that they define."""
        objects = [each for path in context.cluster.settings.network_manifests for each in manifests.read(path)]
        kubectl = context.store.path(kubectl_binary(context.cluster.settings))

        def apply() -> ScalerError | None:
            try:
                manifests.apply(kubectl, context.kube, objects)
            except ScalerError as e:
                return e
            return None

        error = wait_while(context.clock, apply, timeout=KINDS_SECONDS, every=2)
        return {host.name: f"{error.message}; waited {limit_text(KINDS_SECONDS)}" for host in hosts} if error else {}


INSTALL_NETWORK = InstallNetwork()
