"""Let scaler itself use a master that stays. The API client follows a changed kubeconfig, so the Lease does too."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import lease
from scaler.clients.kube.errors import TunnelError
from scaler.clients.timeouts import limit_text
from scaler.control_plane.steps.api_servers import READY_SECONDS
from scaler.errors import ScalerError, StepError
from scaler.inventory import api_endpoint, sources
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.endpoint import Setting
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


class EndpointMoved(Step):
    """Ensure that neither ``api_endpoint`` nor scaler's kubeconfig names a leaving master."""

    name = "endpoint_moved"
    title = "Move scaler's API endpoint"
    phase = "Reconfigure"
    words = "move scaler's API endpoint"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        names = {"api_endpoint": "api_endpoint", "admin_kubeconfig": f"the server in {settings.admin_kubeconfig}"}
        return [
            f"Verify that the API answers at {move.new}, then change {names[move.setting]} from {move.old} to it."
            for move in plan.endpoint_moves
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Verify the new servers, then change the files."""
        moves = [move for move in context.plan.endpoint_moves if move.master in {host.name for host in hosts}]
        for server in dict.fromkeys(move.new for move in moves):
            _must_answer(context, server)
        for move in moves:
            _change(context, move.setting, move.old, move.new)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Write the old values again, unless the host is permanently lost or its API server does not answer."""
        if host.name in context.plan.dead:
            return
        for move in reversed(context.plan.endpoint_moves):
            if move.master != host.name:
                continue
            try:
                _must_answer(context, move.old)
                _change(context, move.setting, move.new, move.old)
            except ScalerError as e:
                # The new value works too, so the rollback continues.
                message = f"{move.setting} is not changed back to {move.old}: {e.message}"
                context.warn(Finding.note("endpoint-not-restored", message))


def with_endpoint(cluster: Cluster, server: str) -> Cluster:
    """Return ``cluster`` with HOST:PORT as its ``api_endpoint``."""
    return cluster.model_copy(update={"settings": cluster.settings.model_copy(update={"api_endpoint": server})})


def failure_at(kube: Kube, server: str) -> str:
    """Return why the API server at HOST:PORT is not ready or rejects scaler's credentials; empty if it serves."""
    try:
        kube.at(server).within(10).must_be_ready()
        # /readyz may answer without credentials.
        lease.read(kube.at(server))
    except TunnelError:
        raise
    except ScalerError as e:
        return e.message
    return ""


def _must_answer(context: StepContext, server: str) -> None:
    if why := wait_while(context.clock, lambda: failure_at(context.kube, server), timeout=READY_SECONDS, every=1.0):
        raise StepError(
            f"this machine cannot use the API at {server}: {why}; waited {limit_text(READY_SECONDS)}",
            hint="check routes and firewalls",
        )


def _change(context: StepContext, setting: Setting, old: str, new: str) -> None:
    cluster = context.cluster
    unedited = sources.digest(cluster.hosts_file) == cluster.hosts_digest
    api_endpoint.change(cluster, setting, old, new)
    if setting == "api_endpoint":
        # The variable can be in the file with the hosts, which a later step writes only if nobody else has.
        digest = sources.digest(cluster.hosts_file) if unedited else cluster.hosts_digest
        context.cluster = with_endpoint(cluster, new).model_copy(update={"hosts_digest": digest})


MOVE_ENDPOINT = EndpointMoved()
