"""Install a worker's files as one bundle and start its units, on all hosts in parallel."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.discovery import found
from scaler.drivers import cni
from scaler.errors import StepError
from scaler.gateways.local.files import sha256
from scaler.steps.base import played, roles_of, worker_binaries
from scaler.steps.workers.issue_credentials import drop_used_token
from scaler.steps.workers.network import pod_cidrs

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

PLAYBOOK = "worker_install.yml"
REMOVAL = "worker_remove.yml"


class WorkerInstalled:
    """Ensure that the host has the exact binaries, units and configuration, and that the units run."""

    title = "Install and start the node's services"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        mode = plan.follows.get("kube_proxy_mode", settings.kube_proxy_mode)
        roles = [role for role in roles_of(PLAYBOOK) if _acts(role, settings, mode)]
        binaries = ", ".join(f"{b.name} {b.version}" for b in worker_binaries(settings))
        return [f"write {binaries}", f"write configuration of, and start: {', '.join(roles)}"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the playbook on all hosts in parallel."""
        variables = {host.name: _variables(context, host) for host in hosts}
        failures = played(context, PLAYBOOK, "workers", hosts, variables)
        for name in failures:
            # If the host cannot be reset later, it must not keep a valid token for the cluster.
            drop_used_token(context, name)
        return failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Stop the units and restore the host's previous state."""
        failures = played(context, REMOVAL, "workers", [host], {host.name: {"scaler_pod_networks": pod_cidrs(context)}})
        if failures:
            raise StepError(f"{host.name} could not be cleaned: {failures[host.name]}")


def _acts(role: str, settings: Settings, proxy_mode: str) -> bool:
    acting = set(cni.of(settings.cni).roles)
    others = {role for driver in found("scaler.drivers.cni", "DRIVER").values() for role in driver.roles} - acting
    idle = {
        "bird": settings.cni_routing == "static",
        "kube_proxy": proxy_mode == "none",
        "kube_lb": settings.loadbalancer != "local",
        "images": not settings.images,
        "cni_plugins": settings.cni_plugins_version is None,
    }
    return role not in others and not idle.get(role, False)


def claim(context: StepContext, host: Host) -> dict[str, str]:
    """Return what the receipt on ``host`` says about whose node it is."""
    ca = sha256(context.secrets(host.name) / "ca.crt")
    return {"cluster": context.cluster.name, "node": host.name, "run": context.run, "ca": ca}


def _variables(context: StepContext, host: Host) -> dict[str, Any]:
    directory = context.secrets(host.name)
    return {
        # The values of the existing nodes; an inventory with other values has already been refused.
        **context.plan.follows,
        "scaler_fresh": host.name in context.fresh,
        "node_name": host.name,
        "node_ip": host.address,
        "node_pod_cidr": context.pod_cidrs.get(host.name, ""),
        "ca_certificate": directory / "ca.crt",
        "kubelet_bootstrap_kubeconfig": directory / "kubelet-bootstrap.kubeconfig",
        "kube_proxy_kubeconfig": directory / "kube-proxy.kubeconfig",
        "scaler_claim": claim(context, host),
        "lb_masters": [{"name": master.name, "address": master.address} for master in context.masters],
        # On a master, the local API server takes the place of a worker's local load balancer.
        "kube_lb_wanted": context.cluster.settings.loadbalancer == "local" and not context.is_master(host),
    }


INSTALL_WORKER = WorkerInstalled()
