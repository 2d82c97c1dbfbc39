"""Detach the volumes of a permanently lost node at once, if its machine is off: two writers would corrupt them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import power
from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes, pods, resources
from scaler.clients.timeouts import limit_text
from scaler.engine.host_context import failures_on
from scaler.engine.host_identity import is_same
from scaler.errors import StepError
from scaler.model.findings import Finding
from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

OUT_OF_SERVICE = {"key": "node.kubernetes.io/out-of-service", "value": "scaler", "effect": "NoExecute"}
_SECONDS = 60.0


class ReleaseVolumes(Step):
    """Ensure that Kubernetes detaches the nodes' volumes without waiting for their kubelets."""

    name = "volumes_released"
    title = "Release volumes"
    phase = "Drain"
    words = "release volumes"
    description = (
        "Check again that the host is off. Taint its Node as out of service, and wait for volumes to detach.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Release the volumes of each host that is still off."""
        return failures_on(hosts, lambda host: _release(context, host))

    def undo(self, context: StepContext, host: Host) -> None:
        """Remove scaler's taint."""
        _set_taint(context, host, wanted=False)


def _release(context: StepContext, host: Host) -> None:
    found = [node for node in nodes(context.kube, [host.name]) if is_same(context.plan, node)]
    if not found:
        return
    if found[0].ready or power.state(context.cluster, host) != "off":
        raise StepError("it is no longer off, so its volumes are not released", hint="find out who powered it on")
    _set_taint(context, host, wanted=True)
    # Kubernetes before 1.26 ignores the taint, and waits for the kubelet to report this.
    context.kube.patch(resources.NODES, host.name, {"status": {"volumesInUse": None}}, subresource="status")
    if left := wait_while(context.clock, lambda: pods.attachments(context.kube, host.name), timeout=_SECONDS, every=1):
        why = f"{len(left)} volumes are still attached after {limit_text(_SECONDS)}"
        fix = "see: scaler kubectl -- get volumeattachments"
        context.postpone(host.name, Finding.unmet("volumes-attached", why, fix=fix))


def _set_taint(context: StepContext, host: Host, *, wanted: bool) -> None:
    def change() -> None:
        for node in context.kube.get(resources.NODES, [host.name]):
            others = [taint for taint in node["spec"].get("taints", []) if not OUT_OF_SERVICE.items() <= taint.items()]
            adds = wanted and all(taint["key"] != OUT_OF_SERVICE["key"] for taint in others)
            # The patch replaces the whole list, which controllers change too.
            version = {"resourceVersion": node["metadata"]["resourceVersion"]}
            taints = {"taints": [*others, *[OUT_OF_SERVICE] * adds]}
            context.kube.patch(resources.NODES, host.name, {"metadata": version, "spec": taints})

    context.kube.retry_on_conflict(change)


RELEASE_VOLUMES = ReleaseVolumes()
