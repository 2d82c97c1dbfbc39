"""Keep the pod network's list of etcd members equal to the voting members."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers import cni
from scaler.errors import StepError
from scaler.gateways.kube import resources
from scaler.model.etcd_list import RESTART_ANNOTATION
from scaler.steps.etcd.client_pods import ClientPods, PodRestart
from scaler.steps.etcd.health import client_url, peer_url

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.gateways.kube import JsonObject, Kube
    from scaler.model.etcd_list import EtcdList
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class UpdateEtcdClients:
    """Ensure that the network's pods run with exactly the voting members that stay."""

    title = "Update the CNI's list of etcd members"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [
            f"Write the new list of etcd's voting members into the ConfigMap of {settings.cni}.",
            "Restart the pods that read the list, and wait until they are Ready, except on nodes that are down.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Write the list if it differs, and restart the pods that have an older one."""
        del hosts
        _update(context, context.plan.leaving)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Put all members that still vote back into the list; a new member votes, so it stays in the list."""
        if context.plan.removes(host):
            _update(context, ())


def _update(context: StepContext, leaving: Sequence[Host]) -> None:
    driver = cni.driver_for(context.cluster.settings.cni)
    clients = cni.CniClients(context.cluster, context.kube, context.ssh, context.etcd, context.plan.hosts)
    voting = {url for member in context.etcd.members() if not member.learner for url in member.peer_urls}
    hosts = (host for host in (*context.cluster.etcd, *context.plan.joining) if peer_url(host) in voting)
    urls = {client_url(host) for host in hosts if host.name not in {each.name for each in leaving}}
    found = driver.etcd_list(clients)
    if found is None or not found.difference(urls):
        return
    if why := found.obstacle if urls else "no host of the inventory is a voting member":
        raise StepError(f"{found.title} is not updated: {why}", hint="see what differs: scaler status")
    if changed := not found.equals(urls):
        context.note({"etcd_endpoints": sorted(urls), "etcd_endpoints_before": sorted(found.copies[0])})
        driver.set_etcd_list(clients, found, urls)
    context.later[found.tool] = found.tool_update(urls)
    ClientPods(context, _restart_for(context.kube, found)).restart(everywhere=changed)


def _restart_for(kube: Kube, found: EtcdList) -> PodRestart:
    """Return the restart of the pods that have the list in their environment."""

    def reads_list(pod: JsonObject) -> bool:
        containers = (*pod["spec"].get("initContainers", ()), *pod["spec"].get("containers", ()))
        sources = (
            each.get("valueFrom", {}).get("configMapKeyRef", {}) for c in containers for each in c.get("env", ())
        )
        return any((each.get("name"), each.get("key")) == (found.config_map, found.key) for each in sources)

    def mark(until: str | None) -> None:
        changes = {"metadata": {"annotations": {RESTART_ANNOTATION: until}}}
        kube.patch(resources.CONFIG_MAPS, found.config_map, changes, namespace=found.namespace)

    return PodRestart(found.title, found.namespace, reads_list, mark, found.restart_until, found.max_unavailable)


UPDATE_ETCD_CLIENTS = UpdateEtcdClients()
