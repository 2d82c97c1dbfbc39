"""Install and start the first etcd member and the first master, and wait until the API answers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.bootstrap import end_bootstrap
from scaler.control_plane.load_balancers.steps import keepalived
from scaler.control_plane.steps.place_files import install_hosts
from scaler.engine.host_context import failures_on
from scaler.install.binaries import etcd_binaries, master_binaries
from scaler.inventory.role_files import roles_in
from scaler.model.etcd import client_url
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

PLAYBOOK = "master_install.yml"
SECONDS = 60.0


def _end_bootstrap(context: StepContext, hosts: Sequence[Host]) -> Failures:
    return failures_on(hosts, lambda host: end_bootstrap(context.ssh, host))


class InstallEtcd(NoUndo):
    """Ensure that etcd runs on its own host."""

    name = "etcd_installed"
    title = "Install etcd on its own host"
    phase = "Create"
    words = "etcd"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        binaries = ", ".join(f"{b.name} {b.version}" for b in etcd_binaries(settings))
        return [f"Install {binaries}, with etcd's certificates and unit."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Install and start etcd."""
        return install_hosts(context, hosts, None, group="etcd", first=True) or _end_bootstrap(context, hosts)


INSTALL_ETCD = InstallEtcd()


class InstallMaster(NoUndo):
    """Ensure that etcd and the control plane run on the host."""

    name = "master_installed"
    title = "Install etcd and the control plane"
    phase = "Create"
    words = "the control plane"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        binaries = ", ".join(f"{b.name} {b.version}" for b in master_binaries(settings))
        return [
            f"Install {binaries}.",
            f"Write the certificates, units and configuration of {', '.join(roles_in(PLAYBOOK))}.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Issue the credentials and run the playbook."""
        # With external etcd, the first member is already running on its own host.
        urls = [] if context.has_stacked_etcd else [client_url(member) for member in context.cluster.etcd]
        lists = {host.name: urls for host in hosts}
        failures = install_hosts(context, hosts, None, etcd_servers=lists, group="masters", first=True)
        return failures or _end_bootstrap(context, hosts if context.has_stacked_etcd else ())


INSTALL_MASTER = InstallMaster()


class WaitForApi(NoUndo):
    """Ensure that /readyz is ok through the load balancer."""

    name = "api_answers"
    title = "Wait for the API"
    phase = "Set up"
    words = "wait for the API"
    tags = (Tag.AWAITS_FIRST_API,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Wait until https://{settings.api_endpoint}/readyz answers."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Query /readyz until it is ok; only then can Keepalived's check pass."""
        why = wait_while(context.clock, context.kube.why_not_ready, timeout=SECONDS, every=0.5)
        if not why:
            keepalived.must_pass(context, context.cluster, context.cluster.loadbalancers)
        return {host.name: f"timed out after {limit_text(SECONDS)} waiting for the API: {why}" for host in hosts if why}


WAIT_FOR_API = WaitForApi()
