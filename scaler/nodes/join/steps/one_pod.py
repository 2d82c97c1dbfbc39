"""Verify a change of the control plane: the API servers reach a kubelet, and a pod starts there and gives its logs."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube as api
from scaler.clients.clock import wait_while
from scaler.clients.kube import ForbiddenError, resources
from scaler.clients.parallel import catch_error
from scaler.clients.timeouts import limit_text
from scaler.errors import StepError
from scaler.model.findings import Finding
from scaler.nodes.join.steps.smoke_tests import clean_up
from scaler.pki import approval
from scaler.smoke_tests import checks
from scaler.smoke_tests.checks import ClusterFeatures
from scaler.smoke_tests.namespace import RefusedError, ScratchNamespace
from scaler.smoke_tests.peers import PROBE_SECONDS, candidates, kubelet_fault
from scaler.smoke_tests.verification import Verification, reasons

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.state import Node

NODE_SECONDS = 90.0
_TRIED = 3
_NO_IMAGE = {"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull"}


class PodTest(NamedTuple):
    """The ``node`` on which the pod ran, or the ``failure``; both are empty if the cluster lets no pod run."""

    node: str = ""
    failure: str = ""


def start_pod(context: StepContext, names: Sequence[str], change: str) -> PodTest:
    """Run the pod on one of the nodes ``names``, or else on any node."""
    masters = {master.name for master in context.masters}
    preferred = sorted(names, key=masters.__contains__)[:_TRIED]
    nodes: list[Node] = []

    def faults() -> list[str]:
        approve_requests(context, names)
        nodes[:] = api.nodes(context.kube, preferred) if preferred else []
        return _move_usable_first(context, nodes)

    context.say(f"waiting for a node that can run the pod that verifies {change}")
    why = wait_while(context.clock, faults, timeout=NODE_SECONDS, every=1.0)
    if not any(node.ready for node in nodes):
        # These hosts are no nodes, or were not Ready before either.
        context.warn(*(Finding.note("node-unusable", fault) for fault in why))
        nodes[:] = [node for node in candidates(context.kube, (), ()) if node.ready][:_TRIED]
        why = _move_usable_first(context, nodes) if nodes else why
        if preferred and nodes and not why:
            context.warn(
                Finding.note("other-test-node", f"the pod that verifies {change} runs on {nodes[0].name} instead")
            )
    if why:
        why = [*why, f"waited {limit_text(NODE_SECONDS)}"]
        raise StepError(f"no node can run a pod: {'; '.join(why)}", hint="find the cause: scaler status")
    if not nodes:
        _report_unverified(context, change, "no node is Ready")
        return PodTest()
    # A master has room when all workers are full.
    substitutes = [
        node.name
        for node in (api.nodes(context.kube, masters) if masters else ())
        if node.ready and node.name != nodes[0].name
    ]
    return _run_pod(context, nodes[0].name, next(iter(substitutes), ""), change)


def _move_usable_first(context: StepContext, nodes: list[Node]) -> list[str]:
    """Put a node that can run a pod at the head of ``nodes``; if there is none, return the reason for each."""
    faults = []
    for node in nodes:
        if not (why := why_unusable(context, node)):
            nodes.sort(key=lambda other: other is not node)
            return []
        faults.append(f"node {node.name} {why}")
    return faults


def approve_requests(context: StepContext, names: Sequence[str]) -> None:
    """Approve the valid certificate requests of the kubelets of ``names``."""
    requests = [each for each in api.csrs(context.kube) if each.pending]
    asking = {each.spec.username.removeprefix("system:node:") for each in requests}.intersection(names)
    if asking:
        waiting = approval.waiting(requests, api.nodes(context.kube, asking), context.cluster.hosts())
        context.kube.approve(each.request for each in waiting.values() if not each.refusal)


def why_unusable(context: StepContext, node: Node) -> str:
    """Return why ``node`` cannot run a test pod, as the rest of a sentence about it; empty if it can."""
    if not node.ready:
        return f"is not Ready: {node.why_not_ready}"
    error = catch_error(lambda: context.kube.within(PROBE_SECONDS).probe_kubelet(node.name))
    if error is None or isinstance(error, ForbiddenError):
        return ""
    return f"has a kubelet that does not answer: {kubelet_fault(error)}"


def _run_pod(context: StepContext, node: str, substitute: str, change: str) -> PodTest:
    """Read the logs of a pod on ``node``, or if it cannot start there, on the ``substitute``."""
    where = ScratchNamespace(context.kube, context.clock, context.run, context.verify_pods)
    logs = checks.choose_checks(["logs-answer"])
    verification = Verification(where, ClusterFeatures(), logs, image=context.verify_image, quick=True)
    try:
        verification.begin()
        (result,) = verification.verify([node], [], lambda _: None)
        if result.not_run and substitute:
            message = f"the pod that verifies {change} runs on {substitute}, since {node}: {result.checks[0].reason}"
            context.warn(Finding.note("other-test-node", message))
            node = substitute
            (result,) = verification.verify([node], [], lambda _: None)
        # A policy or a missing image says nothing about the change.
        if result.failed and _lacks_image(where):
            _report_unverified(context, change, f"{node} cannot pull {context.verify_image}")
        elif result.failed:
            return PodTest(failure=reasons(result))
        elif result.checks[0].outcome == "not run":
            _report_unverified(context, change, f"{node}: {result.checks[0].reason}")
        else:
            return PodTest(node)
    except RefusedError as e:
        _report_unverified(context, change, e.message)
    finally:
        clean_up(context)
    return PodTest()


def _report_unverified(context: StepContext, change: str, why: str) -> None:
    message = f"no pod was started to verify {change}: {why}"
    context.warn(Finding.unmet("change-unverified", message, fix="once that is fixed: scaler verify"))


def _lacks_image(where: ScratchNamespace) -> bool:
    pods = where.kube.get(resources.PODS, namespace=where.namespace)
    own = (pod.get("status", {}) for pod in pods if pod["metadata"]["name"].startswith(where.prefix))
    states = (each.get("state", {}) for status in own for each in status.get("containerStatuses", ()))
    return any(state.get("waiting", {}).get("reason") in _NO_IMAGE for state in states)
