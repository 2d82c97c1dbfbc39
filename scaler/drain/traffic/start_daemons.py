"""Let the DaemonSets that have clients start on a node only after its smoke tests, and wait for their pods."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes, pods
from scaler.clients.timeouts import Exact
from scaler.drain.steps import evicted
from scaler.drain.traffic import daemon_pods, end_daemons, placeholders, traffic
from scaler.drain.traffic.exposure import EXPOSURE
from scaler.model import traffic_signal
from scaler.model.drain import Drain
from scaler.model.plans.step import Step, Tag
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.smoke_tests import daemonsets

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.context import RunContext
    from scaler.model.inventory import Subject
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node
    from scaler.smoke_tests.daemonsets import SiteDaemonSet


def hold_until_tested(context: RunContext, names: Sequence[str]) -> None:
    """Keep the DaemonSets with clients on other nodes off the untested nodes, and let all others start.

    The kubelet's probes do not leave the node, so a pod becomes Ready, and gets requests, also on a faulty network.
    """
    existing = daemonsets.read_all(context.kube)
    if not existing:
        return
    held = [daemonset for daemonset in existing if _waits_for_tests(context, daemonset)]
    for node in nodes(context.kube, names):
        if not traffic_signal.is_out_of_service(node):
            continue
        if traffic.is_new(context, node):
            end_daemons.keep_off(context, node, [daemonset for daemonset in held if daemonset.selects(node)])
        else:
            placeholders.release(context.kube, node.name, but=held)


def _waits_for_tests(context: RunContext, daemonset: SiteDaemonSet) -> bool:
    # The tests themselves may need a DaemonSet that is Ready nowhere else.
    return daemonset.ready > 0 and context[EXPOSURE].has_remote_clients(daemonset.template)


class StartDaemonPods(Step):
    """Ensure that all DaemonSets may run on the nodes, and that those which load balancers reach are Ready."""

    name = "daemon_pods_started"
    title = "Start the pods of DaemonSets"
    phase = "Join the node"
    tags = (Tag.STARTS_SERVICE,)

    def describe(self, plan: AnyPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        lines = ["Let all DaemonSets start on the node. Wait for those with a hostPort or a NodePort."]
        if plan.joins:
            lines.append("Wait for each DaemonSet that is Ready on the node to replace.")
        return lines

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Delete the placeholders, then wait."""
        names = [host.name for host in hosts]
        existing = daemonsets.read_all(context.kube)
        if not existing:
            return {}
        for name in names:
            placeholders.release(context.kube, name)
        failures: Failures = {}
        joining = []
        for node in nodes(context.kube, names):
            if RUN_ANNOTATION in node.metadata.annotations:
                joining.append(node.name)
            else:
                failures |= _wait_after_maintenance(context, node, existing)
        if joining:
            failures |= _wait_after_join(context, joining, existing)
        return failures

    def undo(self, context: RunContext, host: Subject) -> None:
        """End the pods with clients again if the rollback resets the node."""
        for node in nodes(context.kube, [host.name]):
            if node.ready and traffic.is_new(context, node):
                existing = daemonsets.read_all(context.kube)
                with_clients = [daemonset for daemonset in existing if _waits_for_tests(context, daemonset)]
                end_daemons.end_pods(context, node, with_clients)


def _wait_after_maintenance(context: RunContext, node: Node, existing: Sequence[SiteDaemonSet]) -> Failures:
    """Wait for the entry points that were Ready on ``node`` before its drain."""
    if not traffic_signal.own_marks(node):
        # The node gets traffic already, and its DaemonSets may need pods that wait for the uncordon.
        return {}
    were_ready = {workload.owner.uid for workload in evicted.recorded(node)}
    returning = [daemonset for daemonset in existing if daemonset.metadata.uid in were_ready]
    awaited = [daemonset for daemonset in returning if context[EXPOSURE].is_entry_point(daemonset.template)]
    timeout = Exact((context.plan.drain or Drain()).timeout)
    failures = daemon_pods.require(context, [node.name], awaited, timeout=timeout)
    return {name: f"{why}\n{evicted.forget_hint(name)}" for name, why in failures.items()}


def _wait_after_join(context: RunContext, names: Sequence[str], existing: Sequence[SiteDaemonSet]) -> Failures:
    """Require the DaemonSets of the node that is replaced. Other entry points get time, but fail no join."""
    required = _ready_on_replaced_nodes(context, existing)
    awaited = [daemonset for daemonset in end_daemons.read_entry_points(context) if not _is_among(daemonset, required)]
    if not required and not awaited:
        return {}
    daemon_pods.admit_daemonsets(context.kube, names)
    failures = daemon_pods.require(context, names, required)
    for name in failures:
        context.held[name] = (
            "its node stays cordoned, and the node that it replaces still serves; "
            f"fix the cause, then continue: scaler runs resume {context.run}"
        )
    # The uncordon warns of the pods that have failed.
    daemon_pods.require(context, [name for name in names if name not in failures], awaited)
    return failures


def _is_among(daemonset: SiteDaemonSet, others: Sequence[SiteDaemonSet]) -> bool:
    return any(other.metadata.uid == daemonset.metadata.uid for other in others)


def _ready_on_replaced_nodes(context: RunContext, existing: Sequence[SiteDaemonSet]) -> list[SiteDaemonSet]:
    plan = context.plan
    replaced = [host.name for host in plan.hosts if plan.is_leaving(host.name) and host.name not in plan.dead]
    return ready_on(context, replaced, existing)


def ready_on(context: RunContext, names: Sequence[str], existing: Sequence[SiteDaemonSet]) -> list[SiteDaemonSet]:
    """Return those of the ``existing`` DaemonSets that have a Ready pod on one of the nodes ``names``."""
    ready_pods = []
    for name in names if existing else ():
        ready_pods += [pod for pod in pods.on_node(context.kube, name) if pod.ready]
    return [daemonset for daemonset in existing if any(map(daemonset.owns, ready_pods))]


START_DAEMON_PODS = StartDaemonPods()
