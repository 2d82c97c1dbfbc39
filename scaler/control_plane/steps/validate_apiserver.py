"""Start the new API server against the existing voting members of etcd, and test it before anything else changes.

No load balancer and no Service leads to it, and the etcd member on its host does not vote yet. So any error is found
while it harms no client, and while everything can still be undone.
"""

from __future__ import annotations

from contextlib import nullcontext
from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.clients.probes import running
from scaler.clients.ssh import host_script, https, is_unanswered, on_each
from scaler.control_plane.etcd.watch import extending_stable_period
from scaler.control_plane.load_balancers.steps.backends import ca_of, serving_balancers
from scaler.control_plane.steps import abilities, inherited
from scaler.control_plane.steps.api_servers import client_for, must_be_ready
from scaler.control_plane.steps.place_files import APISERVER, install_hosts, other_member_urls
from scaler.engine.host_context import failures_on, hosts_except
from scaler.errors import ScalerError, StepError
from scaler.host.change.api_start import HIDDEN_FLAG
from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

NAMESPACE = "kube-system"


class ApiserverValidated(Step):
    """Ensure that the API server is ready, set up like the others, reachable by every name, and reads and writes."""

    name = "apiserver_rehearsed"
    title = "Test-start the API server"
    phase = "Prepare"
    words = "test-start the API server"
    description = (
        "Wait until the host reaches the pods and Services that the running masters reach.",
        "Start the API server with etcd's voting members. No load balancer and no Service leads to it.",
        "Compare its flags, environment, files and certificate names with those of the running masters.",
        "Test TLS to the API server under each of its names, and from each master and load balancer.",
        "Verify that it reaches the aggregated APIs, and has loaded its OIDC issuers.",
        "Create a ConfigMap through the new API server, read it through the API endpoint, and delete it.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start the API servers and test them, in parallel."""

        def prepare(host: Host) -> None:
            abilities.must_reach_network(context, host)
            failed = f"{host.name}: its API server cannot be kept out of the Service 'kubernetes'"
            host_script.must_change(context.ssh, host, "api_start.begin_test", {}, failed=failed)

        def test(host: Host) -> None:
            must_be_ready(context, host)
            inherited.must_equal_the_others(context, host, [running.APISERVER], may_differ=[HIDDEN_FLAG])
            _must_answer_under_every_name(context, host)
            new_masters = hosts_except(context.plan.joining, failures)
            _must_be_reachable(context, host, new_masters)
            abilities.must_make_calls(context, host)
            must_read_and_write(context, host)
            end_test(context, host)

        failures = failures_on(hosts, prepare)
        prepared_hosts = hosts_except(hosts, failures)
        # Each API server gets the client URLs of the etcd members on the other hosts.
        etcd_servers = {host.name: other_member_urls(context, host) for host in prepared_hosts}
        # With stacked etcd, the new members are added next.
        with extending_stable_period(context) if context.has_stacked_etcd else nullcontext():
            failures |= install_hosts(context, prepared_hosts, [APISERVER], etcd_servers=etcd_servers)
            return failures | failures_on(hosts_except(hosts, failures), test)

    def undo(self, context: StepContext, host: Host) -> None:
        """Stop and disable the API server."""
        end_test(context, host)
        failed = f"{host.name}: its API server does not stop"
        host_script.must_change(context.ssh, host, "units.stop", {"units": [APISERVER]}, failed=failed, timeout=120)


def end_test(context: StepContext, host: Host) -> None:
    """Stop the API server of ``host`` if it runs for its test; its next start is an ordinary one."""
    failed = f"{host.name}: its API server does not stop after its test"
    host_script.must_change(context.ssh, host, "api_start.end_test", {}, failed=failed)


def _must_answer_under_every_name(context: StepContext, host: Host) -> None:
    """Raise StepError unless the API server of ``host`` is ready under each name that its certificate must have."""
    installer = context.installer.masters
    ca = ca_of(context)
    # A wildcard is tested with one name that it matches.
    names = [name.replace("*", "scaler") for name in installer.api_server_names(context.cluster, host)]
    requests = [
        https.Request(address=host.address, port=context.cluster.settings.api_server_port, name=name, ca=ca)
        for name in names
    ]
    responses = https.send(context.ssh, host, requests)
    for name, response in zip(names, responses, strict=True):
        if error := installer.readyz_error(response):
            raise StepError(f"{host.name}: its API server does not answer as {name}: {error}")


def _must_be_reachable(context: StepContext, host: Host, new_masters: Sequence[Host]) -> None:
    """Connect to the API server of ``host`` from each present and new master, and from each load balancer."""
    # balancer.host is None if scaler does not know where the load balancer runs.
    balancer_hosts = [balancer.host for balancer in serving_balancers(context) if balancer.host]
    client_hosts = [*context.masters, *new_masters, *balancer_hosts]
    other_hosts_by_name = {client.name: client for client in client_hosts if client.name != host.name}
    request = https.Request(address=host.address, port=context.cluster.settings.api_server_port, ca=ca_of(context))

    def connect_from(client_host: Host) -> None:
        response = https.send(context.ssh, client_host, [request])[0]
        if error := context.installer.masters.readyz_error(response):
            raise StepError(
                f"{client_host.name} does not reach the API server of {host.name}: {error}",
                hint=f"check firewalls for {host.address}:{context.cluster.settings.api_server_port}",
            )

    workers = {worker.name for worker in context.cluster.working()}
    for name, failure in on_each(other_hosts_by_name.values(), connect_from).items():
        # The update of the backends leaves out a worker that is down.
        is_worker_down = name in workers and is_unanswered(failure)
        if failure and not is_worker_down:
            raise failure


def must_read_and_write(context: StepContext, host: Host) -> None:
    """Create a ConfigMap through the API server of ``host``, read it through the load balancer, and delete it."""
    name = f"scaler-write-{context.run}-{host.name}"
    direct_client = client_for(context, host)
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": NAMESPACE}}
    try:
        direct_client.create([config_map])
        try:
            # context.kube connects to api_endpoint, the address of the load balancer.
            if not context.kube.find(resources.CONFIG_MAPS, name, namespace=NAMESPACE):
                raise StepError(f"a ConfigMap that was created through {host.name} is not found through api_endpoint")
        finally:
            direct_client.delete(resources.CONFIG_MAPS, [name], namespace=NAMESPACE)
    except ScalerError as e:
        raise StepError(f"{host.name}: its API server does not read and write: {e.message}") from e


VALIDATE_APISERVER = ApiserverValidated()
