"""Verify that this machine reaches the same cluster at the new endpoint."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import resources
from scaler.clients.timeouts import limit_text
from scaler.control_plane.load_balancers.steps.backends import UP_SECONDS
from scaler.control_plane.steps.move_endpoint import failure_at
from scaler.errors import StepError
from scaler.maintenance.endpoint.steps.edits import change_in
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


class WaitForEndpoint(NoUndo):
    """Ensure that the API of this cluster accepts scaler's credentials at the new endpoint."""

    name = "endpoint_answers"
    title = "Test the new endpoint"
    phase = "Test"
    words = "use the new endpoint from this machine"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("Wait until this machine reaches the API at the new endpoint, and finds the same cluster there.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Query the API at both endpoints."""
        del hosts
        new = change_in(context.plan).new
        if why := wait_while(context.clock, lambda: failure_at(context.kube, new), timeout=UP_SECONDS, every=1.0):
            raise StepError(
                f"this machine cannot use the API at {new}: {why}; waited {limit_text(UP_SECONDS)}",
                hint="check routes and firewalls; the networks of most clouds drop packets for a VIP",
            )
        if _cluster_uid(context.kube.at(new)) != _cluster_uid(context.kube):
            raise StepError(f"another cluster answers at {new}", hint="check the backends of its load balancer")
        return {}


class ConfirmEndpoint(WaitForEndpoint):
    """Ensure that the new endpoint still serves, now with the hosts as its clients."""

    name = "endpoint_confirmed"
    title = "Confirm the new endpoint"
    phase = "Finish"
    words = "confirm the endpoint"
    tags = (Tag.ACTS_ELSEWHERE,)
    commits = "pods and this machine may use the new endpoint already"
    description = ("Test the new endpoint again, before pods and this machine depend on it.",)


def _cluster_uid(kube: Kube) -> object:
    return (kube.find(resources.NAMESPACES, "kube-system") or {}).get("metadata", {}).get("uid")


WAIT_FOR_ENDPOINT = WaitForEndpoint()
CONFIRM_ENDPOINT = ConfirmEndpoint()
