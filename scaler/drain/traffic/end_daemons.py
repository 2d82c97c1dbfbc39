"""End the pods of DaemonSets before their node stops: they leave their Services, and get preStop, SIGTERM and time."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import KubeError, nodes, pods
from scaler.clients.parallel import run_each
from scaler.clients.timeouts import Exact, scaled
from scaler.drain.forecast.annotations import loses_empty_dirs
from scaler.drain.node_agents import DaemonRole
from scaler.drain.traffic import daemon_pods, placeholders, traffic
from scaler.drain.traffic.exposure import EXPOSURE
from scaler.engine.host_identity import is_same
from scaler.errors import ScalerError, StepError
from scaler.model import traffic_signal
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag
from scaler.model.services import as_selector, is_serving
from scaler.smoke_tests import daemonsets

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.engine.context import RunContext
    from scaler.model.inventory import Subject
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.step import Failures
    from scaler.model.pods import Pod
    from scaler.model.state import Node
    from scaler.smoke_tests.daemonsets import SiteDaemonSet

# After a pod's grace period, the kubelet kills it and tears its network down.
CLEANUP_SECONDS = 30.0
# For a kubelet that a rollback has just started.
_REPORT_SECONDS = 20.0
_AT_ONCE = 8


class EndDaemonPods(Step):
    """Ensure that the pods of DaemonSets have ended on the nodes, and that no others start there."""

    name = "daemon_pods_ended"
    title = "End the pods of DaemonSets"
    phase = "Drain"
    words = "end DaemonSet pods"
    tags = (Tag.NEEDS_DRAIN, Tag.SKIPS_LOST_HOSTS, Tag.STOPS_SERVICE)

    def describe(self, plan: AnyPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        agents = "Storage agents, then network agents, go last."
        if plan.drain and plan.drain.nodes_return:
            agents = "Storage agents go last; network agents run until the host shuts down."
        elif plan.removes_from == "masters":
            agents = "Storage agents go last; network agents run until the host is reset."
        return [f"Delete the node's pods of DaemonSets, and wait for their grace periods. {agents}"]

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """End the pods on all nodes in parallel. Those of a node that is not Ready are in no Service."""
        names = [host.name for host in hosts]
        ready = {node.name: node for node in nodes(context.kube, names) if node.ready and is_same(context.plan, node)}
        if not ready:
            return {}
        existing = daemonsets.read_all(context.kube)
        for name in ready:
            _wait_for_successors(context, name, existing, leaving=names)
        traffic.stop_before_shutdown(context, list(ready))
        errors = run_each(list(ready), lambda name: end_pods(context, ready[name], existing), at_once=len(ready))
        return {name: error.with_hint for name, error in errors.items() if error}

    def undo(self, context: RunContext, host: Subject) -> None:
        """Start the pods again; the entry points get time to become Ready before the traffic returns."""
        placeholders.release(context.kube, host.name)
        entry_points = read_entry_points(context)
        if not entry_points or host.name in context.plan.dead:
            return
        if not wait_while(context.clock, partial(_is_down, context, host.name), timeout=_REPORT_SECONDS, every=1.0):
            for name, why in daemon_pods.require(context, [host.name], entry_points).items():
                fix = f"find the cause: scaler kubectl -- describe node {name}"
                context.warn(Finding.action("daemon-pods-down", why, fix=fix, subject=name))


def read_entry_points(context: RunContext) -> list[SiteDaemonSet]:
    """Return the DaemonSets that clients outside the cluster may reach, and that are Ready on some node."""
    running = [daemonset for daemonset in daemonsets.read_all(context.kube) if daemonset.ready]
    return [daemonset for daemonset in running if context[EXPOSURE].is_entry_point(daemonset.template)]


def end_pods(context: RunContext, node: Node, existing: Sequence[SiteDaemonSet]) -> None:
    """End the pods that the ``existing`` DaemonSets have on ``node``, role by role."""
    by_uid = {daemonset.metadata.uid: daemonset for daemonset in existing}
    by_role: dict[DaemonRole, list[SiteDaemonSet]] = {}
    for pod in pods.on_node(context.kube, node.name) if existing else ():
        daemonset = by_uid.pop(pod.owner.uid, None) if pod.owner else None
        if daemonset and not _is_left_running(context, node, daemonset, pod):
            by_role.setdefault(context[EXPOSURE].role_of(pod), []).append(daemonset)
    for role in sorted(by_role):
        keep_off(context, node, by_role[role])
        _wait_until_ended(context, node.name, by_role[role])


def end_before_reset(context: RunContext, name: str) -> None:
    """End the pods of DaemonSets on a new node whose join is rolled back. The rollback does not depend on it."""
    try:
        for node in nodes(context.kube, [name]):
            if node.ready and traffic.is_new(context, node):
                end_pods(context, node, daemonsets.read_all(context.kube))
    except ScalerError as error:
        message = f"the pods of DaemonSets end without their grace period: {error.message}"
        context.warn(Finding.note("daemon-pods-killed", message, subject=name))


def keep_off(context: RunContext, node: Node, unwanted: Sequence[SiteDaemonSet]) -> None:
    """Replace the pods of the ``unwanted`` DaemonSets with placeholders; only warn if the cluster refuses that."""
    by_key = {daemonset.template.key: daemonset for daemonset in unwanted}
    errors = run_each(list(by_key), lambda key: placeholders.hold(context, by_key[key], node), at_once=_AT_ONCE)
    for key, error in errors.items():
        if isinstance(error, KubeError | StepError):
            message = f"DaemonSet {key} may run there while it is out of service: {error.message}"
            context.warn(Finding.note("placeholder-refused", message, subject=node.name))
        elif isinstance(error, ScalerError):
            raise error


def _is_left_running(context: RunContext, node: Node, daemonset: SiteDaemonSet, pod: Pod) -> bool:
    """Return whether ``pod`` ends only with its host's reset or shutdown."""
    plan = context.plan
    if plan.removes_from == "masters" and plan.is_leaving(node.name):
        # The API server needs the network until it stops. After that, a kubelet that uses it can end no pod.
        return context[EXPOSURE].role_of(pod) is DaemonRole.network
    return _outlasts_reboot(context, node, daemonset, pod)


def _outlasts_reboot(context: RunContext, node: Node, daemonset: SiteDaemonSet, pod: Pod) -> bool:
    """Return whether ``pod`` is left to the host's shutdown, so that the kubelet starts it again."""
    drain = context.plan.drain or Drain()
    if not drain.nodes_return:
        return False
    # The node needs its network to become Ready. A taint that came after the pod would keep a new one away.
    if context[EXPOSURE].role_of(pod) is DaemonRole.network or not daemonset.selects(node):
        return True
    # A new pod would get the update that the DaemonSet has not given this node yet.
    if daemonset.is_outdated(pod):
        return True
    # The plan has refused this for a pod with remote clients, unless the pod is newer than the plan.
    return loses_empty_dirs(pod) and not drain.may_lose_empty_dirs


def _wait_until_ended(context: RunContext, name: str, ending: Sequence[SiteDaemonSet]) -> None:
    """Wait for the deleted pods. One that is past its grace period, or has lost its kubelet, ends with the host."""
    owners = {daemonset.metadata.uid for daemonset in ending}

    def terminating() -> list[Pod]:
        owned = [pod for pod in pods.on_node(context.kube, name) if pod.owner and pod.owner.uid in owners]
        return [pod for pod in owned if pod.metadata.deleted and not pod.finished]

    def awaited() -> str:
        keys = ", ".join(pod.key for pod in terminating())
        return "" if keys and _is_down(context, name) else keys

    deleted = terminating()
    if not deleted:
        return
    context.say(f"{name}: waiting for {', '.join(pod.key for pod in deleted)} to terminate")
    seconds = max(pod.spec.grace_seconds for pod in deleted) + scaled(CLEANUP_SECONDS)
    if keys := wait_while(context.clock, awaited, timeout=Exact(seconds), every=0.5):
        message = f"{keys} did not terminate in {seconds:.0f} s, and will end with the host"
        context.warn(Finding.note("daemon-pods-killed", message, subject=name))


def _is_down(context: RunContext, name: str) -> bool:
    """Return whether the Node is deleted, or its kubelet has stopped reporting."""
    return all(node.silent for node in nodes(context.kube, [name]))


def _wait_for_successors(
    context: RunContext, name: str, existing: Sequence[SiteDaemonSet], leaving: Collection[str]
) -> None:
    """Keep a DaemonSet's last serving pod while another one is starting; raises StepError after the drain's timeout."""
    drain = context.plan.drain or Drain()
    serving = [pod for pod in pods.on_node(context.kube, name) if is_serving(pod)] if existing else []
    for daemonset in existing:
        if not any(daemonset.owns(pod) and context[EXPOSURE].has_remote_clients(pod) for pod in serving):
            continue
        find_successor = partial(_starting_successor, context, daemonset, leaving)
        successor = wait_while(context.clock, find_successor, timeout=Exact(drain.timeout), every=1.0)
        if successor and not drain.allow_pending:
            describe = f"scaler kubectl -- -n {successor.metadata.namespace} describe pod {successor.metadata.name}"
            raise StepError(
                f"{name} has the last Ready pod of DaemonSet {daemonset.template.key}, "
                f"and the one on {successor.spec.node} is not Ready after {drain.timeout} s",
                hint=f"find the cause: {describe}; or accept the outage with --allow-pending",
            )


def _starting_successor(context: RunContext, daemonset: SiteDaemonSet, leaving: Collection[str]) -> Pod | None:
    """Return a pod that is starting on a node in service, unless one is Ready outside the ``leaving`` nodes."""
    namespace = daemonset.metadata.namespace
    if context[EXPOSURE].is_ready_elsewhere(namespace, daemonset.selector, leaving):
        return None
    for pod in pods.in_namespace(context.kube, namespace, as_selector(daemonset.selector)):
        if not daemonset.owns(pod) or not pod.spec.node or pod.spec.node in leaving:
            continue
        if any(traffic_signal.serves(node) for node in nodes(context.kube, [pod.spec.node])):
            context.say(f"waiting until {pod.key} is Ready on {pod.spec.node}")
            return pod
    return None


END_DAEMON_PODS = EndDaemonPods()
