"""Replace and spread the DNS pods. Kubernetes places them apart when it creates them, but never moves them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes
from scaler.clients.timeouts import limit_text
from scaler.errors import ScalerError, StepError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Right, Tag
from scaler.nodes.join.steps.flush import flush_nodes
from scaler.smoke_tests import dns_placement

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node
    from scaler.smoke_tests.dns_placement import DnsPlacement, DnsPod

# The new node may have to pull the image.
START_SECONDS = 90.0
_TAINT_SECONDS = 10.0
_CONDITION_TAINTS = {"node.kubernetes.io/unschedulable", "node.kubernetes.io/not-ready"}


class SpreadDns(NoUndo):
    """Spread the DNS pods of the nodes that the plan names, and warn if DNS still runs on one node."""

    name = "dns_spread"
    title = "Spread DNS over nodes"
    phase = "DNS"
    words = "spread CoreDNS over nodes"
    tags: tuple[Tag, ...] = (Tag.EVICTS_DNS, Tag.DEPENDS_ON_PODS, Tag.ACTS_ELSEWHERE)
    rights: tuple[Right, ...] = (Right.EVICT_DNS,)
    description = (
        "If all CoreDNS pods run on one node, evict one at a time, and wait until its replacement is Ready.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Spread the DNS pods if they all run on one node; an error fails no host, since the hosts work."""
        try:
            _wait_until_schedulable(context, hosts)
            placement = dns_placement.read(context.kube)
            if placement and len(placement.nodes) == 1:
                all_nodes = nodes(context.kube)
                placement = _spread(context, placement, all_nodes)
                # These have just unpacked the image of CoreDNS.
                receivers = [host for host in hosts if host.name in placement.nodes]
                flush_nodes(context, receivers)
                context.changed_hosts.update(host.name for host in receivers)
                if problem := placement.on_one_node(all_nodes):
                    when = "once the nodes are verified, " if context.untested else ""
                    context.warn(Finding.action("dns-on-one-node", problem.message, fix=f"{when}run: {problem.next}"))
        except ScalerError as e:
            fix = e.hint or "see: scaler status"
            context.warn(Finding.action("dns-on-one-node", f"DNS may run on one node: {e.message}", fix=fix))
        if context.plan.dns_nodes and not context.changed_hosts:
            context.step_result = "No DNS pod moved"
        return {}


def _spread(context: StepContext, placement: DnsPlacement, all_nodes: Sequence[Node]) -> DnsPlacement:
    """Move each pod for which a node is free; another pod is Ready all the time.

    The last pod moves too. It is usually on the first master, and while the only master is down, nothing takes its pod
    out of the Service.
    """
    # Only complete smoke tests show that a replacement can be created, and that other nodes reach it.
    if context.untested:
        return placement
    for pod in placement.pods:
        can_spare_one = placement.all_ready and len(placement.pods) > 1
        if pod.node in context.plan.dns_nodes and can_spare_one and placement.free_nodes(all_nodes):
            placement = _replace(context, placement, pod)
        if len(placement.nodes) == 1:
            break
    return placement


def replace_pods(context: StepContext) -> None:
    """Replace the DNS pods of the nodes that the plan names, one at a time; an error fails no host.

    After a restore, CoreDNS can answer from the old data for minutes: it waits longer after each failed watch.
    """
    if not context.plan.dns_nodes or context.untested:
        return
    try:
        if placement := dns_placement.read(context.kube):
            _replace_each(context, placement)
    except ScalerError as e:
        message = f"DNS may answer from the old data for a few minutes: {e.message}"
        context.warn(Finding.note("dns-not-restarted", message))


def _replace_each(context: StepContext, placement: DnsPlacement) -> None:
    if not placement.all_ready or len(placement.pods) == 1:
        raise StepError("too few of its pods are Ready to replace one")
    # A restored pod counts as Ready for a while, also if its host is off.
    for node in placement.nodes:
        context.kube.within(5).probe_kubelet(node)
    for pod in placement.pods:
        if pod.node in context.plan.dns_nodes:
            placement = _replace(context, placement, pod)


def _wait_until_schedulable(context: StepContext, hosts: Sequence[Host]) -> None:
    """Wait until the node controller has removed its taints, which it does a moment after the uncordon."""

    def tainted() -> bool:
        """Return whether an uncordoned node still has a taint of the node controller."""
        new_nodes = nodes(context.kube, [host.name for host in hosts])
        uncordoned = [node for node in new_nodes if not node.spec.unschedulable]
        return any(taint.key in _CONDITION_TAINTS for node in uncordoned for taint in node.spec.taints)

    wait_while(context.clock, tainted, timeout=_TAINT_SECONDS, every=0.2)


def _replace(context: StepContext, placement: DnsPlacement, pod: DnsPod) -> DnsPlacement:
    """Evict ``pod``, and return the placement once its replacement is Ready."""

    def incomplete() -> bool:
        """Read the placement again; return whether the old pod still exists, or another one is not Ready."""
        nonlocal placement
        placement = dns_placement.read(context.kube) or placement
        return pod in placement.pods or not placement.all_ready

    context.say(f"evicting {pod.name} from {pod.node}")
    context.kube.evict(dns_placement.NAMESPACE, pod.name, pod.uid)
    context.changed_hosts.add(pod.node)
    if wait_while(context.clock, incomplete, timeout=START_SECONDS, every=0.25):
        raise StepError(
            f"the replacement of pod {pod.name} is not Ready after {limit_text(START_SECONDS)}",
            hint=f"see why: {dns_placement.KUBECTL} describe pods --selector k8s-app=kube-dns",
        )
    return placement


class CheckDns(SpreadDns):
    """Only warn, since the plan names no node from which pods may be evicted."""

    name = "dns_checked"
    title = "Check where DNS runs"
    words = "check where it runs"
    tags = (Tag.DEPENDS_ON_PODS, Tag.ACTS_ELSEWHERE)
    rights = ()
    description = ("Warn if all DNS pods run on one node.",)


SPREAD_DNS = SpreadDns()
CHECK_DNS = CheckDns()
