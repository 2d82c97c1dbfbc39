"""Report the pods of DaemonSets that fail on new nodes; with ``verify_daemonsets: require``, wait for them."""

from __future__ import annotations

from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes, resources
from scaler.clients.parallel import run_each
from scaler.clients.timeouts import scaled
from scaler.drain.traffic import placeholders
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.scheduling import tolerates
from scaler.model.state import STARTUP_TAINT
from scaler.model.summaries import host_list, shown
from scaler.smoke_tests import daemonsets, startup_taint

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import Kube
    from scaler.engine.context import RunContext
    from scaler.model.plans.step import Failures
    from scaler.smoke_tests.daemonsets import SiteDaemonSet, UnreadyPod

REQUIRED = "Wait until each DaemonSet that is Ready on another node is Ready on a new node too."
# A new node pulls all images first.
START_SECONDS = 300.0
# The kubelet tries a failed container or image again after 10 s.
RETRY_SECONDS = 30.0
# A container without a readiness probe is Ready until it crashes.
STABLE_SECONDS = 3.0
# For the pods that are created only when the startup taint is removed.
UNTAINTED_SECONDS = 5.0
_NODES_AT_ONCE = 12


def report(context: RunContext, names: Sequence[str], *, were_tainted: bool = False) -> None:
    """Warn of the pods of DaemonSets that are not Ready on the nodes ``names``.

    If the nodes had the startup taint, first wait for the pods that could not start until the taint was removed.
    """
    timeout = UNTAINTED_SECONDS if were_tainted else 0
    unready_by_node: dict[str, list[UnreadyPod]] = {}
    try:
        running_daemonsets = daemonsets.running(context.kube)

        def poll_for_delayed_pods() -> bool:
            """Read the unready pods again; return whether a pod that the taint has delayed is still starting."""
            unready_by_node.update(_read_unready(context.kube, running_daemonsets, names))
            return _any_delayed_by_taint(unready_by_node, running_daemonsets)

        # The pods are read at least once, even with a timeout of 0.
        wait_while(context.clock, poll_for_delayed_pods, timeout=timeout, every=0.5)
    except ScalerError as e:
        node_list = shown(host_list(names))
        message = f"the pods of DaemonSets are not checked on {node_list}: {e.message}"
        context.warn(Finding.action("daemonsets-unchecked", message, fix="see: scaler kubectl -- get daemonsets -A"))
    for name, pods in unready_by_node.items():
        _warn_of_pods(context, name, pods)


def _any_delayed_by_taint(unready_by_node: dict[str, list[UnreadyPod]], running: Sequence[SiteDaemonSet]) -> bool:
    """Return whether a ``running`` DaemonSet that does not tolerate the startup taint still has a starting pod."""
    unready_pods = chain.from_iterable(unready_by_node.values())
    starting_daemonsets = {pod.daemonset for pod in unready_pods if not pod.failed}
    for daemonset in running:
        daemonset_name = daemonset.template.key
        if daemonset_name in starting_daemonsets and not tolerates(daemonset.template, startup_taint.TAINT):
            return True
    return False


def _warn_of_pods(context: RunContext, name: str, pods: Sequence[UnreadyPod]) -> None:
    """Warn of each failed pod on the node ``name``, and once of all pods that are still starting there."""
    for pod in pods:
        if pod.failed:
            command = f"scaler kubectl -- -n {pod.namespace} describe pod {pod.name}"
            context.warn(Finding.action("daemonset-fails", _describe(pod), fix=f"see: {command}", subject=name))
    starting = [pod.daemonset for pod in pods if not pod.failed]
    if starting:
        message = f"DaemonSets are still starting: {', '.join(starting)}"
        context.warn(Finding.note("daemonsets-starting", message, subject=name))


def require(
    context: RunContext,
    names: Sequence[str],
    only: Sequence[SiteDaemonSet] | None = None,
    *,
    timeout: float = START_SECONDS,
) -> Failures:
    """Wait until the pods stay Ready on the nodes ``names``; return the other nodes, with reasons and next steps.

    Without ``only``, all DaemonSets count that are Ready on some node.
    """
    if not names:
        return {}
    wait = _PodWait(context, names)
    try:
        running = daemonsets.running(context.kube) if only is None else only
        if running:
            context.say("waiting for the pods of DaemonSets")
            wait_while(context.clock, lambda: wait.poll(running), timeout=timeout, every=1.0)
    except ScalerError as e:
        unchecked = dict.fromkeys(wait.pending, f"the pods of DaemonSets are not checked: {e.message}")
        return _failures(wait.unready) | unchecked
    return _failures(wait.unready)


class _PodWait:
    """Track the ``unready`` pods of DaemonSets by node; the ``pending`` nodes have neither passed nor failed."""

    def __init__(self, context: RunContext, names: Sequence[str]) -> None:
        self._context = context
        self.pending = list(names)
        self.unready: dict[str, list[UnreadyPod]] = {}
        self._ready_since: dict[str, float] = {}
        self._first_failure: dict[str, float] = {}

    def poll(self, running: Sequence[SiteDaemonSet]) -> list[str]:
        """Read the pods of the ``running`` DaemonSets again; return the nodes that are still pending."""
        self.unready |= _read_unready(self._context.kube, running, self.pending)
        self.pending = [name for name in self.pending if not self._is_settled(name)]
        return self.pending

    def _is_settled(self, name: str) -> bool:
        """Return whether the node's pods have stayed Ready, or one still fails after the kubelet's retries."""
        now = self._context.clock.monotonic()
        if not self.unready[name]:
            ready_since = self._ready_since.setdefault(name, now)
            return now - ready_since >= STABLE_SECONDS
        self._ready_since.pop(name, None)
        if not any(pod.failed for pod in self.unready[name]):
            return False
        first_failure = self._first_failure.setdefault(name, now)
        return now - first_failure >= scaled(RETRY_SECONDS)


def require_or_keep_cordoned(context: RunContext, names: Sequence[str]) -> Failures:
    """Return the joining nodes that fail ``require``; they stay cordoned, and are not rolled back."""
    admit_daemonsets(context.kube, names)
    failures = require(context, names)
    for name in failures:
        context.held[name] = (
            "its node stays cordoned; fix the cause, or set verify_daemonsets to warn; "
            f"then continue: scaler runs resume {context.run}"
        )
    return failures


def admit_daemonsets(kube: Kube, names: Sequence[str]) -> None:
    """Let all DaemonSets start on the tested nodes: a cordon, which they all tolerate, replaces the startup taint."""
    kube.cordon(names)
    for name in names:
        kube.retry_on_conflict(partial(_untaint, kube, name))
        placeholders.release(kube, name)


def _untaint(kube: Kube, name: str) -> None:
    """Remove the startup taint from the Node ``name``, if that exists."""
    if node := kube.find(resources.NODES, name):
        kube.untaint(node, STARTUP_TAINT)


def _read_unready(
    kube: Kube, running_daemonsets: Sequence[SiteDaemonSet], names: Sequence[str]
) -> dict[str, list[UnreadyPod]]:
    """Return, by node, the pods of ``running_daemonsets`` that are not Ready; raises the first error."""
    if not running_daemonsets or not names:
        return {}
    node_by_name = {node.name: node for node in nodes(kube, names)}

    def read_unready_pods(name: str) -> list[UnreadyPod]:
        return daemonsets.unready_pods(kube, running_daemonsets, node_by_name[name])

    pods_or_errors = run_each(list(node_by_name), read_unready_pods, at_once=_NODES_AT_ONCE)
    unready_by_node = {}
    for name in names:
        if name not in node_by_name:
            raise ScalerError(f"the Node {name} was deleted")
        result = pods_or_errors[name]
        if isinstance(result, ScalerError):
            raise result
        unready_by_node[name] = result
    return unready_by_node


def _failures(unready: dict[str, list[UnreadyPod]]) -> Failures:
    """Return the failure of each node with ``unready`` pods: their states, and how to restart the failed ones."""
    failures = {}
    for name, pods in unready.items():
        reasons = [_describe(pod) for pod in pods]
        failed_pods = [pod for pod in pods if pod.failed]
        for pod in failed_pods:
            # The kubelet waits up to five minutes before its next attempt.
            delete = f"scaler kubectl -- -n {pod.namespace} delete pod {pod.name} --ignore-not-found"
            reasons.append(f"once that is fixed, restart the pod: {delete}")
        if reasons:
            failures[name] = "\n".join(reasons)
    return failures


def _describe(pod: UnreadyPod) -> str:
    state = "fails" if pod.failed else "is not Ready"
    which = f"pod {pod.name}: " if pod.name else ""
    return f"DaemonSet {pod.daemonset} runs on other nodes, but {state} on this one: {which}{pod.reason}"
