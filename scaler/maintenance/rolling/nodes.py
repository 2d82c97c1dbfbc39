"""Change the services of nodes, and check that a node works after their restart."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.clients.parallel import catch_error
from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.health import retry_until_done
from scaler.engine.host_context import StepContext, failures_on
from scaler.errors import StepError
from scaler.model.plans.step import Failures, Step
from scaler.session.units.control import failing_units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.maintenance.rolling.rollout import Rollout
    from scaler.model.inventory import Host

READY_SECONDS = 90.0


class RollOutNodes(Step):
    """Ensure that the node's services run with the new files, and that the node is Ready."""

    rollout: Rollout

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all nodes in parallel; one that an earlier run has begun may have nothing left to change."""
        rollout = self.rollout
        changing = [host for host in hosts if "node" in rollout.change_on(context, host).rolling]
        variables = {}

        def keep(host: Host) -> None:
            variables[host.name] = rollout.keep(context, host, "node")

        def restart(host: Host) -> None:
            rollout.check_written(context, host, "node")
            rollout.activate(context, host, "node")
            self._must_work(context, host)

        # One failure rolls the whole batch back, so the other nodes need not go further.
        failures = failures_on(changing, keep) or rollout.write(context, changing, variables)
        return failures or failures_on(changing, restart)

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the previous files; raises StepError if the node does not work with them."""
        if self.rollout.restore(context, host, "node"):
            self._must_work(context, host)
            context.undo_result = f"{host.name} has its previous files back, and is Ready; {self.rollout.advice}"
        self.rollout.forget(context, host, "node")

    def _must_work(self, context: StepContext, host: Host) -> None:
        def read_fault() -> str:
            return why_not_ready(context, host) or self.rollout.why_node_is_behind(context, host)

        if why := retry_until_done(context.clock, read_fault, timeout=READY_SECONDS, every=1.0):
            raise StepError(f"{why} {limit_text(READY_SECONDS)} after its restart{failing_units(context, host)}")


def why_not_ready(context: StepContext, host: Host) -> str:
    """Return why the API does not show a working kubelet on ``host``; empty if it does."""
    # A Node stays Ready for a while after its kubelet has stopped.
    if error := catch_error(lambda: context.kube.within(5).probe_kubelet(host.name)):
        return f"the kubelet does not answer ({error.message})"
    node = next(iter(nodes(context.kube, [host.name])), None)
    if node is None:
        return "the Node is deleted"
    return "" if node.ready else f"the node is not Ready ({node.why_not_ready})"
