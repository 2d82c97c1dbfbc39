"""Check that the cluster starts pods, before a drain depends on it."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from scaler.errors import StepError
from scaler.gateways.clock import wait_while
from scaler.gateways.kube import each_node, resources
from scaler.gateways.timeouts import limit_text
from scaler.steps.context import NoUndo
from scaler.steps.workers.smoke_tests import describe_namespace
from scaler.verify.admission import Admission
from scaler.verify.namespace import NotAllowedError, RefusedError, ScratchNamespace
from scaler.verify.objects import free_pods

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.clouds import ManagedCluster
    from scaler.model.inventory import Settings, Subject
    from scaler.plan.plan import AnyPlan
    from scaler.steps.context import Failures, RunContext

START_SECONDS = 60.0
PODS = 3


class CheckPodStart(NoUndo):
    """Ensure that the cluster admits, schedules and starts a new pod on a node that stays."""

    title = "Check that pods start"

    def describe(self, plan: AnyPlan, settings: Settings | ManagedCluster) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Start a pod on a node that stays, {describe_namespace(settings.verify_pods)}, and delete it."]

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Create a few pods for the scheduler to place; it is enough if one of them starts."""
        plan = context.plan
        returning = plan.drain and plan.drain.nodes_return
        leaving = {host.name for host in (hosts if returning else plan.hosts)} - set(plan.joins)
        usable = []
        for node in each_node(context.kube):
            if node.name not in leaving and node.ready and not node.spec.unschedulable:
                usable.append(node)
                if node.takes_pods:
                    break
        if not usable:
            raise StepError(
                "no node that stays takes pods",
                hint="uncordon one of these: scaler kubectl -- get nodes; nothing was evicted",
            )
        # Tolerate the taints of masters and dedicated nodes only if there are no other nodes.
        taints = (
            () if any(node.takes_pods for node in usable) else dict.fromkeys(t for n in usable for t in n.spec.taints)
        )
        where = _namespace(context, context.run)
        try:
            where.open()
        except NotAllowedError as e:
            context.warn(f"whether the cluster starts pods was not checked before the drain: {e.message}")
            return {}
        try:
            admission, build = Admission(where, context.verify_image), free_pods(leaving)
            pods = admission.admit(build, admission.place(taints=taints))
            # A quota may allow only one.
            with suppress(RefusedError):
                for number in range(1, PODS):
                    pods += admission.admit(build, admission.place(number=number, taints=taints))
            where.create(pods)
            _must_start(where)
        finally:
            # An earlier run that was killed may have left its namespace.
            for run in context.runs:
                context.warn(_namespace(context, run).clean_up())
        return {}


def _namespace(context: RunContext, run: str) -> ScratchNamespace:
    return ScratchNamespace(context.kube, context.clock, f"{run}-drain", context.verify_pods)


def _must_start(where: ScratchNamespace) -> None:
    """Wait until one of the pods has started; raises StepError with what the API reports about them."""
    seen: list[dict[str, Any]] = []

    def none_started() -> bool:
        found = where.kube.get((resources.PODS, resources.EVENTS), namespace=where.namespace)
        # The name of an event begins with that of its pod.
        seen[:] = [each for each in found if each["metadata"]["name"].startswith(where.prefix)]
        return not any(map(_has_started, seen))

    if wait_while(where.clock, none_started, timeout=START_SECONDS, every=0.3):
        why = "; ".join(dict.fromkeys(where.why(each) for each in seen if each["kind"] == "Pod"))
        raise StepError(
            f"the cluster starts no new pod within {limit_text(START_SECONDS)}: {why}",
            hint="repair that first, since evicted pods would not start again; nothing was evicted",
        )


def _has_started(data: dict[str, Any]) -> bool:
    """Return whether a pod has its sandbox and its network: the kubelet pulls images only after that.

    The step does not wait for the image: a node that cannot pull it may still have those of the evicted pods.
    """
    if data["kind"] == "Event":
        return bool(data["reason"] == "Pulling")
    return bool(data.get("status", {}).get("podIP"))


CHECK_POD_START = CheckPodStart()
