"""Give scaler's CoreDNS other name servers, while a pod with the old ones keeps answering."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.gateways.clock import wait_while
from scaler.gateways.kube import resources
from scaler.gateways.ssh import host_script
from scaler.maintenance.rolling import dns
from scaler.maintenance.settings import corefile
from scaler.maintenance.settings.steps import files
from scaler.model.coredns import NAME, NAMESPACE
from scaler.model.names import is_address
from scaler.plan.step import Failures, NoUndo, Tag
from scaler.steps.drain.waiting_nodes import taint_silent_nodes
from scaler.verify.dns_placement import KUBECTL
lazy from scaler.steps.base import StepContext

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.model.settings_change import ForwardChange

_RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"
# CoreDNS may be Ready before it detects a forwarding loop, and exits.
_STABLE_SECONDS = 5.0


class ConfigureDns(NoUndo):
    """Ensure that all CoreDNS pods forward to the new name servers, or else to the previous ones."""

    name = "dns_configured"
    title = "Configure CoreDNS"
    phase = "Configure"
    words = "configure CoreDNS"
    tags = (Tag.ACTS_ELSEWHERE, Tag.RESTARTS_DNS)
    description = (
        "Check that one of the new name servers answers, write them to the Corefile, and replace the pods in turn.",
        "If the new pods do not stay Ready, restore the previous Corefile.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Make the change, which the plan has under one master."""
        taint_silent_nodes(context)
        for host in hosts:
            if change := files.change_on(context, host).dns:
                _must_answer(context, host, change)
                _configure(context, change)
        return {}


def _must_answer(context: StepContext, host: Host, change: ForwardChange) -> None:
    """Query new name servers that are plain addresses: CoreDNS gets Ready even if none of them exists."""
    addresses = change.after.split()
    if change.after == change.before or not addresses or not all(map(is_address, addresses)):
        return
    request = {"addresses": addresses}
    failed = "it cannot query the name servers"
    result = host_script.read(
        context.ssh, host, "settings.read_name_servers", request, host_script.ErrorReport, failed=failed
    )
    if result.error:
        raise StepError(f"no name server of coredns_forward answers {host.name}: {result.error}", hint=files.ADVICE)


def _configure(context: StepContext, change: ForwardChange) -> None:
    settings = context.cluster.settings
    deployment = dns.read_deployment(context)
    previous = deployment.for_rollback()

    def roll_out(forward: str) -> bool:
        context.say(f"restarting CoreDNS, which forwards to {forward or 'no server'}")
        corefile.write(context.kube, settings, forward, change.before)
        dns.begin_rollout(context, deployment.image, previous)
        return _restart(context, dns.rollout_timeout(deployment))

    def finish(forward: str) -> None:
        dns.end_rollout(context, deployment.image, previous)
        corefile.write(context.kube, settings, forward, None)

    if roll_out(change.after):
        finish(change.after)
        return
    failure = f"CoreDNS does not stay Ready with coredns_forward: {change.after}{dns.why_pods_wait(context)}"
    works_again = roll_out(change.before)
    finish(change.before)
    if works_again:
        raise StepError(f"{failure}\nit has its previous Corefile back", hint=files.ADVICE)
    raise StepError(
        f"{failure}\nnot all of its pods are Ready with the previous Corefile either",
        hint=f"see why: {KUBECTL} describe pods --selector k8s-app=kube-dns",
    )


def _restart(context: StepContext, timeout: float) -> bool:
    """Replace the pods, and return whether the new ones stay Ready."""
    now = context.clock.now().isoformat()
    template = {"metadata": {"annotations": {_RESTARTED_AT: now}}}
    context.kube.patch(resources.DEPLOYMENTS, NAME, {"spec": {"template": template}}, namespace=NAMESPACE)

    def is_rolled_out() -> bool:
        return dns.read_deployment(context).is_rolled_out

    # The first crash ends the wait, since the old pods would reload the Corefile after about a minute.
    wait_while(context.clock, lambda: not (is_rolled_out() or _has_crashed(context, now)), timeout=timeout, every=1.0)
    if is_rolled_out():
        context.clock.sleep(_STABLE_SECONDS)
    return is_rolled_out() and not _has_crashed(context, now)


def _has_crashed(context: StepContext, restarted_at: str) -> bool:
    containers = []
    for pod in context.kube.get(resources.PODS, namespace=NAMESPACE, labels="k8s-app=kube-dns"):
        if pod["metadata"].get("annotations", {}).get(_RESTARTED_AT) == restarted_at:
            containers += pod.get("status", {}).get("containerStatuses", ())
    return any(container.get("restartCount") for container in containers)


CONFIGURE_DNS = ConfigureDns()
