"""Check that the cluster starts pods, before a drain depends on it."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from scaler.clients.clock import wait_while
from scaler.clients.kube import each_node, nodes, resources
from scaler.clients.timeouts import limit_text
from scaler.drain.steps.waiting_nodes import SILENT_NODES
from scaler.errors import StepError
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.smoke_tests.admission import Admission
from scaler.smoke_tests.namespace import NotAllowedError, RefusedError, ScratchNamespace, describe_namespace
from scaler.smoke_tests.objects import free_pods

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.context import RunContext
    from scaler.model.clouds import ManagedCluster
    from scaler.model.inventory import Settings, Subject
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.step import Failures
    from scaler.model.state import Taint

START_SECONDS = 60.0
PODS = 3


class CheckPodStart(NoUndo):
    """Ensure that the cluster admits, schedules and starts a new pod on a node that stays."""

    name = "pods_start"
    title = "Check that pods start"
    phase = "Prepare"
    words = "check that pods start elsewhere"
    tags = (Tag.CHECKS_POD_START, Tag.DEPENDS_ON_PODS)

    def describe(self, plan: AnyPlan, settings: Settings | ManagedCluster) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Start a pod on a node that stays, {describe_namespace(settings.verify_pods)}, and delete it."]

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Create a few pods for the scheduler to place; it is enough if one of them starts."""
        plan = context.plan
        # If the nodes return, as after a reboot, only the hosts of this batch are unavailable.
        nodes_return = plan.drain is not None and plan.drain.nodes_return
        drained = hosts if nodes_return else plan.hosts
        leaving = {host.name for host in drained} - set(plan.joins)
        avoided = leaving | context[SILENT_NODES]
        taints = _taints_to_tolerate(context, avoided)
        scratch = _namespace(context, context.run)
        try:
            scratch.open()
        except NotAllowedError as e:
            # The drain itself waits for the replacements.
            message = f"whether the cluster starts pods was not checked before the drain: {e.message}"
            context.warn(Finding.note("pod-start-unchecked", message))
            return {}
        try:
            _create_pods(scratch, context.verify_image, avoided, taints)
            _must_start(scratch)
        finally:
            # An earlier run that was killed may have left its namespace.
            for run in context.runs:
                if leftover := _namespace(context, run).clean_up():
                    context.warn(leftover)
        return {}


def _taints_to_tolerate(context: RunContext, leaving: set[str]) -> list[Taint]:
    """Return the taints of the usable nodes that stay; none if one of them takes pods without tolerations.

    Raises StepError if no node that stays is Ready and schedulable.
    """
    usable = []
    for node in each_node(context.kube):
        if node.name in leaving or not node.ready or node.spec.unschedulable:
            continue
        if node.takes_pods:
            return []
        usable.append(node)
    if not usable:
        raise StepError(
            "no node that stays takes pods",
            hint="uncordon one of these: scaler kubectl -- get nodes; nothing was evicted",
        )
    taints = [taint for node in usable for taint in node.spec.taints]
    return list(dict.fromkeys(taints))


def _create_pods(scratch: ScratchNamespace, image: str, leaving: set[str], taints: Sequence[Taint]) -> None:
    """Create up to PODS test pods that avoid the ``leaving`` nodes and tolerate ``taints``."""
    admission = Admission(scratch, image)
    build = free_pods(leaving)
    pods = admission.admit(build, admission.place(taints=taints))
    # A quota may allow only one.
    with suppress(RefusedError):
        for number in range(1, PODS):
            pods += admission.admit(build, admission.place(number=number, taints=taints))
    scratch.create(pods)


def _namespace(context: RunContext, run: str) -> ScratchNamespace:
    return ScratchNamespace(context.kube, context.clock, f"{run}-drain", context.verify_pods)


def _must_start(scratch: ScratchNamespace) -> None:
    """Wait until one of the pods has started; raises StepError with what the API reports about them."""
    seen: list[dict[str, Any]] = []

    def none_started() -> bool:
        """Read the test pods and their events; return whether no pod has started yet."""
        nonlocal seen
        objects = scratch.kube.get((resources.PODS, resources.EVENTS), namespace=scratch.namespace)
        # The name of an event begins with that of its pod.
        seen = [body for body in objects if body["metadata"]["name"].startswith(scratch.prefix)]
        return not any(_has_started(body) for body in seen)

    if wait_while(scratch.clock, none_started, timeout=START_SECONDS, every=0.3):
        reasons = [scratch.why(body) for body in seen if body["kind"] == "Pod"]
        assigned = {body["spec"].get("nodeName", "") for body in seen if body["kind"] == "Pod"} - {""}
        placed_on = nodes(scratch.kube, assigned) if assigned else []
        down = [f"{node.name} is not Ready" for node in placed_on if not node.ready]
        why = "; ".join(down or dict.fromkeys(reasons))
        raise StepError(
            f"the cluster starts no new pod within {limit_text(START_SECONDS)}: {why}",
            hint="repair that first, since evicted pods would not start again: see scaler status; nothing was evicted",
        )


def _has_started(data: dict[str, Any]) -> bool:
    """Return whether a pod has its sandbox and its network: the kubelet pulls images only after that.

    The step does not wait for the image: a node that cannot pull it may still have those of the evicted pods.
    """
    if data["kind"] == "Event":
        return bool(data["reason"] == "Pulling")
    return bool(data.get("status", {}).get("podIP"))


CHECK_POD_START = CheckPodStart()
