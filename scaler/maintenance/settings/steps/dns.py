"""Give scaler's CoreDNS other name servers, while a pod with the old ones keeps answering."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.clients.ssh import host_script
from scaler.errors import StepError
from scaler.maintenance.rolling import dns
from scaler.maintenance.settings import corefile
from scaler.maintenance.settings.steps.files import SETTINGS
from scaler.model.coredns import NAME, NAMESPACE
from scaler.model.names import is_address
from scaler.model.plans.step import Failures, NoUndo, Tag
lazy from scaler.engine.host_context import StepContext

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.model.settings_change import ForwardChange

_RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"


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
        for host in hosts:
            if change := SETTINGS.change_on(context, host).dns:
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
        raise StepError(f"no name server of coredns_forward answers {host.name}: {result.error}", hint=SETTINGS.advice)


def _configure(context: StepContext, change: ForwardChange) -> None:
    settings = context.cluster.settings
    deployment = dns.read_deployment(context)
    previous = deployment.for_rollback()

    def start(forward: str) -> None:
        context.say(f"restarting CoreDNS, which forwards to {forward or 'no server'}")
        corefile.write(context.kube, settings, forward, change.before)
        dns.begin_rollout(context, deployment.image, previous)
        template = {"metadata": {"annotations": {_RESTARTED_AT: context.clock.now().isoformat()}}}
        context.kube.patch(resources.DEPLOYMENTS, NAME, {"spec": {"template": template}}, namespace=NAMESPACE)

    failure = dns.roll_out(context, start, change.before, change.after)
    dns.end_rollout(context, deployment.image, previous)
    corefile.write(context.kube, settings, change.before if failure else change.after, None)
    if failure:
        raise StepError(f"coredns_forward: {failure}\nit has its previous Corefile back", hint=SETTINGS.advice)


CONFIGURE_DNS = ConfigureDns()
