"""Restart the pods whose addresses the CNI's restored records lack: the CNI would give these to other pods too."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import resources
from scaler.clients.ssh import host_script, on_each
from scaler.errors import ScalerError
from scaler.maintenance.restore.steps.nodes import report_repair
from scaler.maintenance.restore.steps.observe import READ_HOSTS, cni_clients, member_hosts
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.network import cni
from scaler.network.address_records import NetworkPod
from scaler.nodes.join import installed_node

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from scaler.network.address_records import AddressRecords

RESTART_SECONDS = 60.0


class RenewPodAddresses(NoUndo):
    """Ensure that no pod keeps an address that the CNI counts as free, or as another pod's."""

    name = "pod_addresses_renewed"
    title = "Compare the pods' addresses with the CNI's records"
    phase = "Start"
    words = "check pod addresses"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("Restart each pod whose address the restored records lack; it keeps its name and its volumes.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Terminate the sandboxes; the last step lists the pods that are left."""
        del hosts
        try:
            if _read_records(context):
                _restart_unrecorded(context)
        except ScalerError as e:
            # The last step compares again, and reports what is left then.
            context.warn(Finding.note("pods-not-restarted", f"no pod was restarted for a new address: {e.message}"))
        return {}


def _restart_unrecorded(context: StepContext) -> None:
    hosts = [host for host in member_hosts(context.cluster) if host.name in context[READ_HOSTS]]
    # The sandboxes come first: the records then have each one that has started since the restore.
    sandboxes = on_each(hosts, lambda host: installed_node.read_sandboxes(context.ssh, host))
    records = _read_records(context)
    # A kubelet terminates the pods that the data lacks by itself.
    pods = {pod.uid_on_host: pod for pod in context.kube.scan(resources.PODS, NetworkPod)}

    def restart(host: Host) -> None:
        found = sandboxes[host.name]
        if isinstance(found, ScalerError):
            raise found
        stale = {}
        for sandbox in found:
            pod = pods.get(sandbox.pod_uid)
            if records and pod and records.lacks(pod, sandbox.addresses):
                stale[pod.key] = sandbox
        if stale:
            _terminate_sandboxes(context, host, list(stale.values()))
            report_repair(context, host.name, f"restarted these pods for new addresses: {', '.join(stale)}")

    for name, error in on_each(hosts, restart).items():
        if error:
            context.warn(Finding.note("pods-not-restarted", error.message, subject=name))


def _terminate_sandboxes(context: StepContext, host: Host, sandboxes: Sequence[installed_node.Sandbox]) -> None:
    """Terminate ``sandboxes``; the kubelet starts their pods again, with new addresses."""
    request = {"pods": {sandbox.pod_uid: sandbox.pid for sandbox in sandboxes}}
    failed = "its pods cannot restart"
    host_script.change(context.ssh, host, "node.rejoin.terminate_sandboxes", request, Value, failed=failed)


def _read_records(context: StepContext) -> AddressRecords | None:
    return cni.driver_for(context.cluster.settings.cni).address_records(cni_clients(context))


def unrecorded_pods(context: StepContext) -> Iterator[Finding]:
    """Wait for the pods that restart; yield each pod that still has an unrecorded address."""

    def read_pods() -> list[NetworkPod]:
        running = list(context.kube.scan(resources.PODS, NetworkPod, fields="status.phase=Running"))
        records = _read_records(context)
        return [pod for pod in running if records and pod.holds_addresses and records.lacks(pod, pod.ips)]

    try:
        if not _read_records(context):
            return
        left = wait_while(context.clock, read_pods, timeout=RESTART_SECONDS, every=2.0)
    except ScalerError as e:
        message = f"the pods' addresses are not compared with the CNI's records: {e.message}"
        yield Finding.unmet("pod-addresses-not-compared", message, fix="find pods that share an address: scaler status")
        return
    for pod in left:
        command = f"scaler kubectl -- -n {pod.namespace} delete pod {pod.name}"
        message = f"the CNI may give its address {pod.ips[0]} to another pod"
        yield Finding.unmet("pod-address-unrecorded", message, fix=command, subject=f"Pod {pod.key}")


RENEW_POD_ADDRESSES = RenewPodAddresses()
