"""Report the pods of DaemonSets that fail on new nodes; with ``verify_daemonsets: require``, wait for them."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.clock import wait_while
from scaler.gateways.kube import nodes, resources
from scaler.gateways.parallel import run_each
from scaler.gateways.timeouts import scaled
from scaler.model.state import STARTUP_TAINT
from scaler.model.summaries import host_list, shown
from scaler.plan.drain.scheduling import tolerates
from scaler.steps.workers import startup_taint
from scaler.verify import daemonsets

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.gateways.kube import Kube
    from scaler.steps.context import Failures, RunContext
    from scaler.verify.daemonsets import SiteDaemonSet, UnreadyPod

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
    """Warn of the pods that are not Ready on the nodes ``names``; wait only for pods that the taint has kept off."""
    found: dict[str, list[UnreadyPod]] = {}

    def is_starting() -> bool:
        found.update(_read(context.kube, running, names))
        return any(not pod.failed and pod.daemonset in kept_off for pods in found.values() for pod in pods)

    try:
        running = daemonsets.running(context.kube)
        kept_off = {each.template.key for each in running if not tolerates(each.template, startup_taint.TAINT)}
        wait_while(context.clock, is_starting, timeout=UNTAINTED_SECONDS if were_tainted else 0, every=0.5)
    except ScalerError as e:
        context.warn(f"the pods of DaemonSets are not checked on {shown(host_list(names))}: {e.message}")
    for name, pods in found.items():
        for pod in (each for each in pods if each.failed):
            see = f"scaler kubectl -- -n {pod.namespace} describe pod {pod.name}"
            context.warn(f"{name}: {_describe(pod)}; see: {see}")
        if starting := [pod.daemonset for pod in pods if not pod.failed]:
            see = f"scaler kubectl -- get pods -A --field-selector spec.nodeName={name}"
            context.warn(f"{name}: DaemonSets are still starting: {', '.join(starting)}; see: {see}")


def require(context: RunContext, names: Sequence[str]) -> Failures:
    """Wait until the pods stay Ready on the nodes ``names``; return the other nodes, with reasons and next steps."""
    found: dict[str, list[UnreadyPod]] = {}
    ready_since: dict[str, float] = {}
    first_failure: dict[str, float] = {}
    pending = list(names)

    def is_settled(name: str) -> bool:
        now = context.clock.monotonic()
        if not found[name]:
            return now - ready_since.setdefault(name, now) >= STABLE_SECONDS
        ready_since.pop(name, None)
        failed = any(pod.failed for pod in found[name])
        return failed and now - first_failure.setdefault(name, now) >= scaled(RETRY_SECONDS)

    def unsettled() -> list[str]:
        found.update(_read(context.kube, running, pending))
        pending[:] = [name for name in pending if not is_settled(name)]
        return pending

    try:
        if names and (running := daemonsets.running(context.kube)):
            context.say("waiting for the pods of DaemonSets")
            wait_while(context.clock, unsettled, timeout=START_SECONDS, every=1.0)
    except ScalerError as e:
        return _failures(found) | dict.fromkeys(pending, f"the pods of DaemonSets are not checked: {e.message}")
    return _failures(found)


def hold_failing(context: RunContext, names: Sequence[str]) -> Failures:
    """Return the joining nodes that fail ``require``; they stay cordoned, and are not rolled back."""
    # Every DaemonSet tolerates a cordon, but few tolerate the startup taint.
    context.kube.cordon(names)
    for name in names:
        context.kube.retry_changed(partial(_untaint, context.kube, name))
    failures = require(context, names)
    for name in failures:
        context.held[name] = (
            "its node stays cordoned; fix the cause, or set verify_daemonsets to warn; "
            f"then continue: scaler runs resume {context.run}"
        )
    return failures


def _untaint(kube: Kube, name: str) -> None:
    if node := kube.find(resources.NODES, name):
        kube.untaint(node, STARTUP_TAINT)


def _read(kube: Kube, running: Sequence[SiteDaemonSet], names: Sequence[str]) -> dict[str, list[UnreadyPod]]:
    if not (running and names):
        return {}
    by_name = {node.name: node for node in nodes(kube, names)}
    results = run_each(by_name, lambda n: daemonsets.unready_pods(kube, running, by_name[n]), at_once=_NODES_AT_ONCE)
    found = {}
    for name in names:
        result = results.get(name, ScalerError(f"the Node {name} was deleted"))
        if isinstance(result, ScalerError):
            raise result
        found[name] = result
    return found


def _failures(found: dict[str, list[UnreadyPod]]) -> Failures:
    failures = {}
    for name, pods in found.items():
        reasons = [_describe(pod) for pod in pods]
        for pod in (each for each in pods if each.failed):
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
