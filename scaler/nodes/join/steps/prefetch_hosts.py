"""Prefetch a worker's binaries and images to standby hosts, so that a join does not have to send them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.install import installer
from scaler.model.plans.step import NoUndo
from scaler.nodes import send_ahead

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


class PrefetchHosts(NoUndo):
    """Ensure that the host's cache has exactly the binaries and images of a worker of this cluster."""

    name = "hosts_prefetched"
    title = "Prefetch binaries and images"
    phase = "Prepare"
    words = "copy binaries and images"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return installer.choose(settings).workers.describe_prefetch(settings)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the playbook on all hosts in parallel."""
        workers, settings = context.installer.workers, context.cluster.settings
        send_ahead.start(context, hosts, lambda host: workers.prefetch_files(context.store, settings.for_host(host)))
        return prefetch(context, "standby", hosts)


def prefetch(context: StepContext, group: str, hosts: Sequence[Host]) -> Failures:
    """Fill the caches of ``hosts`` of ``group``; files that are already installed on a host are not sent to it."""
    playbook, variables = context.installer.workers.prefetch_playbook()
    return send_ahead.install(context, playbook, group, hosts, {host.name: variables for host in hosts})


PREFETCH_HOSTS = PrefetchHosts()
