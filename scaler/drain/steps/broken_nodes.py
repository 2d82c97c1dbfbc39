"""Terminate evicted pods over SSH on a node that is broken but reachable: its kubelet does not do it.

A pod is deleted from the API only after its processes have ended, so it never runs twice.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes, pods
from scaler.clients.silence import is_silent
from scaler.clients.ssh import host_script
from scaler.drain.steps import stop_kubelets
from scaler.errors import StepError, UnreachableError
from scaler.model.base import Value
from scaler.model.quorum import even_option
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.pods import Pod


class _Terminated(Value):
    """The UIDs of the pods that have no processes and no mounted volumes any more."""

    ended: tuple[str, ...]


class BrokenNode:
    """Do the kubelet's part of a drain, if the node turns out to be broken."""

    def __init__(self, context: StepContext, name: str) -> None:
        self._context, self._host = context, context.plan.host(name)
        self._stopped = False
        self._deadlines: dict[str, float] = {}

    def terminate(self, evicted: Sequence[Pod]) -> None:
        """Signal the ``evicted`` pods, and delete those that have ended; call it until none is left."""
        context, host = self._context, self._host
        if not evicted or not (self._stopped or self._is_broken(evicted)):
            return
        if not self._stopped:
            context.say(f"{host.name} is not Ready: stopping its kubelet and terminating its pods over SSH")
            # A kubelet that cannot reach the API would start the containers again.
            self._stop_kubelet()
            self._stopped = True
        signals = {pod.metadata.uid: self._next_signal(pod) for pod in evicted}
        failed = "its pods cannot be terminated"
        result = host_script.must_change(
            context.ssh, host, "node.pods.terminate", {"signals": signals}, failed=failed, timeout=120
        )
        ended = host_script.parse(host, result, _Terminated, failed=failed).ended
        pods.end_at_once(context.kube, [pod for pod in evicted if pod.metadata.uid in ended])

    def undo(self) -> None:
        """Start what was stopped, since the node stays."""
        if self._stopped:
            stop_kubelets.STOP_KUBELETS.undo(self._context, self._host)

    def _stop_kubelet(self) -> None:
        """Stop the kubelet; raises StepError if the host is down, since nothing can terminate its pods then."""
        context, host = self._context, self._host
        try:
            units.stop(context, host, *stop_kubelets.units_of(context, host))
        except UnreachableError as e:
            if not is_silent(e):
                raise
            raise StepError(
                f"it is not Ready and does not answer over SSH, so its pods cannot be terminated: {e.message}; "
                f"power it on; or, if it is permanently lost: {self._removal_command()}"
            ) from e

    def _removal_command(self) -> str:
        cluster, name = self._context.cluster, self._host.name
        if all(master.name != name for master in cluster.masters):
            return f"scaler remove-node {name} --dead"
        even = even_option(len(cluster.etcd) - 1) if cluster.has_stacked_etcd else ""
        return f"scaler remove-master {name} --dead{even}"

    def _is_broken(self, evicted: Sequence[Pod]) -> bool:
        """Return whether the kubelet has stopped reporting, or reports NotReady and has let a grace period pass."""
        now = self._context.clock.now()
        late = any(pod.metadata.deleted and pod.metadata.deleted < now for pod in evicted)
        found = nodes(self._context.kube, [self._host.name])
        states = {each.status for node in found for each in node.status.conditions if each.type == "Ready"}
        return "Unknown" in states or (late and "False" in states)

    def _next_signal(self, pod: Pod) -> str:
        now, uid = self._context.clock.monotonic(), pod.metadata.uid
        if uid not in self._deadlines:
            self._deadlines[uid] = now + pod.spec.grace_seconds
            return "TERM"
        return "KILL" if now >= self._deadlines[uid] else ""
