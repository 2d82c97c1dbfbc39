"""Start the new API server against the existing voting members of etcd, and test it before anything else changes.

It is not a load balancer backend yet, and the etcd member on its host does not vote yet. So any error is found while
everything can still be undone.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers import lb
from scaler.errors import ScalerError, StepError
from scaler.facts import running
from scaler.gateways.ssh import https
from scaler.steps.control_plane import inherited, master_credentials
from scaler.steps.control_plane.api_servers import direct, must_be_ready
from scaler.steps.control_plane.place_files import APISERVER, other_members, place
from scaler.steps.load_balancers.backends import ca_of, reachable

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

NAMESPACE = "kube-system"


class ApiserverValidated:
    """Ensure that the API server is ready, set up like the others, reachable by every name, and reads and writes."""

    title = "Test-start the API server"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [
            "start it against the members that vote now, in no load balancer; /readyz three times",
            "compare its flags, environment, files and the names in its certificates with the running masters",
            "TLS under every name, from it, from each master and load balancer; write, read elsewhere, delete",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start the API server and test it."""
        for host in hosts:
            place(context, host, [APISERVER], etcd_servers=other_members(context, host))
            must_be_ready(context, host)
            inherited.must_equal_the_others(context, host, [running.APISERVER])
            _answers_under_every_name(context, host)
            _is_reached(context, host)
            _writes(context, host)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Stop it with SIGTERM, so that it removes its address from the Service ``kubernetes`` itself."""
        result = context.ssh.run(host, ["systemctl", "disable", "--now", APISERVER], timeout=120)
        if result.status != 0:
            raise StepError(f"{host.name}: its API server does not stop: {result.err.strip()}")


def _answers_under_every_name(context: StepContext, host: Host) -> None:
    subject, ca = master_credentials.apiserver_subject(context.cluster, host), ca_of(context)
    names = [*subject.dns, *subject.addresses]
    if context.reference:
        names = [host.address, context.cluster.settings.api_host, *context.cluster.settings.kube_apiserver_cert_sans]
    names = [name.replace("*", "scaler") for name in names]
    asks = [https.Request(address=host.address, port=lb.API_SERVER_PORT, name=name, ca=ca) for name in names]
    for name, answer in zip(names, https.send(context.ssh, host, asks), strict=True):
        if _fails(context, answer):
            raise StepError(f"{host.name}: its API server does not answer as {name}: {answer.error}")


def _fails(context: StepContext, answer: https.Answer) -> bool:
    """Return whether a request has failed; scaler's own load balancers need /readyz without credentials."""
    return bool(answer.anonymous_error if context.reference else answer.error)


def _is_reached(context: StepContext, host: Host) -> None:
    """Connect to it from each master and each load balancer host; load balancers on workers are not tested."""
    driver = lb.of(context.cluster.settings.loadbalancer)
    fronts = [] if driver.everywhere else [b.host for b in reachable(context) if b.host]
    everyone = {each.name: each for each in (*context.masters, *fronts) if each.name != host.name}
    ask = https.Request(address=host.address, port=lb.API_SERVER_PORT, ca=ca_of(context))
    for other in everyone.values():
        answer = https.send(context.ssh, other, [ask])[0]
        if _fails(context, answer):
            raise StepError(
                f"{other.name} does not reach the API server of {host.name}: {answer.error}",
                hint=f"check firewalls for {host.address}:{lb.API_SERVER_PORT}",
            )


def _writes(context: StepContext, host: Host) -> None:
    """Create a ConfigMap through it, read it through the load balancer, and delete it."""
    name = f"scaler-write-{context.run}-{host.name}"
    own = direct(context, host)
    made = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": NAMESPACE}}
    try:
        own.create([made])
        try:
            if not context.kube.get("configmaps", [name], namespace=NAMESPACE):
                raise StepError(f"what was written through {host.name} is not there elsewhere")
        finally:
            own.delete("configmaps", [name], namespace=NAMESPACE)
    except ScalerError as e:
        raise StepError(f"{host.name}: its API server does not read and write: {e.message}") from e


VALIDATE_APISERVER = ApiserverValidated()
