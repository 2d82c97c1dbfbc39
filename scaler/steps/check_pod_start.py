"""Check that the cluster starts pods, before a drain depends on it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.errors import StepError
from scaler.gateways.clock import wait_until
from scaler.gateways.kube import KubeError, nodes
from scaler.steps.context import Irreversible
from scaler.verify.manifests import Place
from scaler.verify.namespace import ScratchNamespace
from scaler.verify.objects import free_pod, space, verification_namespace

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Subject
    from scaler.plan.plan import AnyPlan
    from scaler.steps.context import Failures, RunContext

START_SECONDS = 60.0
PODS = 3
_FORBIDDEN = "(Forbidden)"


class PodsStart(Irreversible):
    """Ensure that the cluster admits, schedules and starts a new pod on a node that stays."""

    title = "Check that pods start"

    def describe(self, plan: AnyPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [
            "start a pod on a node that stays, in a namespace of the run's own, and delete it; nothing is evicted yet"
        ]

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Create a few pods for the scheduler to place; it is enough if one of them starts."""
        del hosts
        leaving = {host.name for host in context.plan.hosts} - set(context.plan.joins)
        staying = [node for node in nodes(context.kube) if node.name not in leaving]
        usable = [node for node in staying if node.ready and not node.spec.unschedulable]
        if not usable:
            raise StepError(
                "no node that stays takes pods",
                hint="uncordon one of these: scaler kubectl -- get nodes; nothing was evicted",
            )
        # Tolerate the taints of masters and dedicated nodes only if there are no other nodes.
        taints = () if any(node.takes_pods for node in usable) else {t for node in usable for t in node.spec.taints}
        where = _space(context, context.run)
        try:
            context.kube.create([space(where.namespace)])
        except KubeError as e:
            if _FORBIDDEN not in e.message:
                raise
            context.warn(f"whether the cluster starts pods was not checked before the drain: {e.message}")
            return {}
        try:
            places = [Place(where.namespace, "", number, context.verify_image) for number in range(PODS)]
            pods = [free_pod(place, leaving, taints) for place in places]
            where.create(pods)
            _must_start(where)
        finally:
            # An earlier run that was killed may have left its namespace.
            for run in context.runs:
                context.warn(_space(context, run).clean_up())
        return {}


def _space(context: RunContext, run: str) -> ScratchNamespace:
    return ScratchNamespace(context.kube, context.clock, f"{verification_namespace(run)}-drain")


def _must_start(where: ScratchNamespace) -> None:
    """Wait until one of the pods has started; raises StepError with what the API reports about them."""
    seen: list[dict[str, Any]] = []

    def started() -> bool:
        seen[:] = where.kube.get("pods,events", namespace=where.namespace)
        return any(map(_has_started, seen))

    if not wait_until(where.clock, started, timeout=START_SECONDS, every=0.3):
        why = "; ".join(dict.fromkeys(where.why(each) for each in seen if each["kind"] == "Pod"))
        raise StepError(
            f"the cluster starts no new pod within {START_SECONDS:g} s: {why}",
            hint="repair that first, since evicted pods would not start again; nothing was evicted",
        )


def _has_started(data: dict[str, Any]) -> bool:
    """Return whether a pod has its sandbox and its network: the kubelet pulls images only after that.

    The step does not wait for the image: a node that cannot pull it may still have those of the evicted pods.
    """
    if data["kind"] == "Event":
        return bool(data["reason"] == "Pulling")
    return bool(data.get("status", {}).get("podIP"))


STEP = PodsStart()
