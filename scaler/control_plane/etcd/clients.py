"""Keep the pod network's list of etcd members equal to the voting members."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.control_plane.etcd.client_pods import ClientPods, PodRestart
from scaler.engine.host_context import hosts_except
from scaler.errors import StepError
from scaler.model.etcd import client_url, peer_url
from scaler.model.journal_facts import EtcdEndpointsChanged
from scaler.model.plans.step import Step, Tag
from scaler.network import cni
from scaler.network.etcd_list import RESTART_ANNOTATION, tool_action

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures
    from scaler.network.etcd_list import EtcdList


class UpdateEtcdClients(Step):
    """Ensure that the network's pods run with exactly the voting members that stay."""

    name = "etcd_clients_updated"
    title = "Update the CNI's list of etcd members"
    phase = "Reconfigure"
    words = "update the CNI's list of etcd members"
    tags = (Tag.ACTS_ELSEWHERE,)
    also_changes = ("nodes",)
    explains = ("cni-etcd-list-differs",)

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
    """Write the voting members, except the ``leaving`` ones, into the CNI's list, and restart its pods."""
    driver = cni.driver_for(context.cluster.settings.cni)
    clients = cni.CniClients(context.cluster, context.kube, context.ssh, context.etcd, context.plan.hosts)
    urls = _voting_urls(context, leaving)
    etcd_list = driver.etcd_list(clients)
    if etcd_list is None or not etcd_list.difference(urls):
        return
    obstacle = etcd_list.obstacle if urls else "no host of the inventory is a voting member"
    if obstacle:
        raise StepError(f"{etcd_list.title} is not updated: {obstacle}", hint="see what differs: scaler status")
    # If the list is right already, an earlier run has left only the restart.
    changed = not etcd_list.equals(urls)
    if changed:
        context.note(
            EtcdEndpointsChanged(etcd_endpoints=sorted(urls), etcd_endpoints_before=sorted(etcd_list.copies[0]))
        )
        driver.set_etcd_list(clients, etcd_list, urls)
    context.retract(etcd_list.tool)
    context.postpone(etcd_list.tool, tool_action(etcd_list, urls))
    ClientPods(context, _restart_for(context.kube, etcd_list)).restart(everywhere=changed)


def _voting_urls(context: StepContext, leaving: Sequence[Host]) -> set[str]:
    """Return the client URLs of the voting members on known hosts, except the ``leaving`` ones."""
    voting_peers: set[str] = set()
    for member in context.etcd.members():
        if not member.learner:
            voting_peers.update(member.peer_urls)
    hosts = (*context.cluster.etcd, *context.plan.joining)
    staying = hosts_except(hosts, {host.name for host in leaving})
    return {client_url(host) for host in staying if peer_url(host) in voting_peers}


def _restart_for(kube: Kube, etcd_list: EtcdList) -> PodRestart:
    """Return the restart of the pods that have the list in their environment."""

    def reads_list(pod: JsonObject) -> bool:
        """Return whether a container of ``pod`` takes a variable from the list's key in the ConfigMap."""
        containers = (*pod["spec"].get("initContainers", ()), *pod["spec"].get("containers", ()))
        for container in containers:
            for variable in container.get("env", ()):
                source = variable.get("valueFrom", {}).get("configMapKeyRef", {})
                if source.get("name") == etcd_list.config_map and source.get("key") == etcd_list.key:
                    return True
        return False

    def mark(until: str | None) -> None:
        """Record in the ConfigMap that pods created up to ``until`` need a restart; None deletes the record."""
        changes = {"metadata": {"annotations": {RESTART_ANNOTATION: until}}}
        kube.patch(resources.CONFIG_MAPS, etcd_list.config_map, changes, namespace=etcd_list.namespace)

    return PodRestart(
        etcd_list.title, etcd_list.namespace, reads_list, mark, etcd_list.restart_until, etcd_list.max_unavailable
    )


UPDATE_ETCD_CLIENTS = UpdateEtcdClients()
