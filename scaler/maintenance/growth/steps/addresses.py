"""Add each master's own address to the serving certificate of its API server."""

lazy from collections.abc import Sequence

from scaler.maintenance.endpoint.steps.certificates import add_name, restore_certificate
from scaler.maintenance.growth.steps.last_host import is_last
from scaler.model.plans.step import Step, Tag
lazy from scaler.engine.host_context import StepContext
lazy from scaler.model.inventory import Host
lazy from scaler.model.plans.step import Failures


class AddAddresses(Step):
    """Ensure that new masters and load balancers can verify each running API server by its address."""

    name = "master_addresses_added"
    title = "Add the master's address to the API server's certificate"
    phase = "Certificates"
    words = "add the master's address"
    tags = (Tag.ACTS_ELSEWHERE, Tag.NEEDED_ONCE)
    description = (
        "Sign the certificate of each running master again with its address; its key, its end and its names stay.",
        "Wait until the API server has reloaded it.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Replace the certificates, one at a time."""
        del hosts
        for master in context.cluster.masters:
            add_name(context, master, master.address)
            context.changed_hosts.add(master.name)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the previous certificates."""
        if is_last(context, self, host):
            for master in context.cluster.masters:
                restore_certificate(context, master)


ADD_ADDRESSES = AddAddresses()
