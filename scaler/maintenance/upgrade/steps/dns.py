"""Give scaler's CoreDNS a new image, while a pod with the old one keeps answering."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.gateways.clock import wait_while
from scaler.gateways.timeouts import limit_text
from scaler.maintenance.rolling.dns import (
    begin_rollout,
    end_rollout,
    read_deployment,
    rollout_timeout,
    why_pods_wait,
)
from scaler.maintenance.upgrade.steps.components import upgrade_in
from scaler.maintenance.upgrade.steps.files import use_versions
from scaler.model import coredns
from scaler.plan.step import NoUndo, Tag
from scaler.steps.drain.waiting_nodes import taint_silent_nodes
from scaler.verify.dns_placement import KUBECTL

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.coredns import PreviousDns
    from scaler.model.inventory import Host
    from scaler.plan.step import Failures
    from scaler.steps.base import StepContext


class UpgradeDns(NoUndo):
    """Ensure that all CoreDNS pods run the new image, or else the previous one."""

    name = "dns_upgraded"
    title = "Upgrade CoreDNS"
    phase = "Upgrade"
    words = "upgrade CoreDNS"
    tags = (Tag.ACTS_ELSEWHERE, Tag.RESTARTS_DNS)
    description = (
        "Set the image of the Deployment coredns, wait until all its pods are Ready, and write it to the inventory.",
        "An old pod answers until a new one is Ready. After a failure, restore the previous image.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Roll the image out; raises StepError if its pods do not get Ready."""
        del hosts
        taint_silent_nodes(context)
        change = upgrade_in(context.plan).dns
        if change is None:
            raise StepError("the plan has no image for CoreDNS")
        deployment = read_deployment(context)
        previous = deployment.for_rollback()

        if _roll_out(context, change.image, previous):
            use_versions(context, context.cluster.settings.model_copy(update={"coredns_image": change.image}))
            end_rollout(context, change.image, previous)
            return {}

        failure = f"CoreDNS is not Ready with {change.image} after {limit_text(rollout_timeout(deployment))}"
        failure += why_pods_wait(context)
        if not _roll_out(context, previous.image, previous):
            raise StepError(
                f"{failure}\nnot all of its pods are Ready with {previous.image} either",
                hint=f"see why: {KUBECTL} describe pods --selector k8s-app=kube-dns",
            )
        end_rollout(context, previous.image, previous)
        raise StepError(
            f"{failure}\nit runs {previous.image} again",
            hint="check that the nodes can pull the new image, and that it accepts the Corefile; to keep the old one, "
            f"repeat the upgrade and add --with coredns={coredns.version_of(previous.image)}",
        )


def _roll_out(context: StepContext, image: str, previous: PreviousDns) -> bool:
    """Set ``image``, and return whether all pods get Ready with it."""
    context.say(f"rolling out {image}")
    begin_rollout(context, image, previous)
    timeout = rollout_timeout(read_deployment(context))
    return not wait_while(context.clock, lambda: not read_deployment(context).is_rolled_out, timeout=timeout, every=1.0)


UPGRADE_DNS = UpgradeDns()
