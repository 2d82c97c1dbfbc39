"""Give scaler's CoreDNS a new image, while a pod with the old one keeps answering."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.maintenance.rolling import dns
from scaler.maintenance.upgrade.steps.files import use_versions
from scaler.maintenance.upgrade.steps.rollout import upgrade_in
from scaler.model import coredns
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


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
        change = upgrade_in(context.plan).dns
        if change is None:
            raise StepError("the plan has no image for CoreDNS")
        previous = dns.read_deployment(context).for_rollback()

        def start(image: str) -> None:
            context.say(f"rolling out {image}")
            dns.begin_rollout(context, image, previous)

        if failure := dns.roll_out(context, start, previous.image, change.image):
            dns.end_rollout(context, previous.image, previous)
            raise StepError(
                f"{failure}\nit runs {previous.image} again",
                hint="check that the nodes can pull the new image, and that it accepts the Corefile; to keep the old "
                f"one, repeat the upgrade and add --with coredns={coredns.version_of(previous.image)}",
            )
        use_versions(context, context.cluster.settings.model_copy(update={"coredns_image": change.image}))
        dns.end_rollout(context, change.image, previous)
        return {}


UPGRADE_DNS = UpgradeDns()
