"""Give scaler's CoreDNS a new image, while a pod with the old one keeps answering."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.gateways.clock import wait_while
from scaler.gateways.kube import resources
from scaler.gateways.timeouts import limit_text
from scaler.maintenance.upgrade.steps.components import upgrade_in
from scaler.maintenance.upgrade.steps.files import use_versions
from scaler.model import coredns
from scaler.model.coredns import NAME, NAMESPACE, PREVIOUS_ANNOTATION, DnsDeployment, PreviousDns
from scaler.steps.base import FixedDescription, NoUndo
from scaler.verify.dns_placement import KUBECTL

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.gateways.kube import JsonObject, Kube
    from scaler.model.inventory import Host, Settings
    from scaler.steps.base import Failures, StepContext

# A node may have to pull the image.
SECONDS_PER_POD = 90.0
_NEW_POD_FIRST = {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}}


def read_own(kube: Kube, settings: Settings) -> DnsDeployment | None:
    """Return the Deployment of CoreDNS, if scaler installed it."""
    return coredns.find_own(kube.get(resources.DEPLOYMENTS, [NAME], namespace=NAMESPACE), settings)


class UpgradeDns(FixedDescription, NoUndo):
    """Ensure that all CoreDNS pods run the new image, or else the previous one."""

    title = "Upgrade CoreDNS"
    description = (
        "Set the image of the Deployment coredns, wait until all its pods are Ready, and write it to the inventory.",
        "An old pod answers until a new one is Ready. After a failure, restore the previous image.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Roll the image out; raises StepError if its pods do not get Ready."""
        del hosts
        change = upgrade_in(context.plan).dns
        if change is None:
            raise StepError("the plan has no image for CoreDNS")
        deployment = read_deployment(context)
        previous = deployment.for_rollback()

        if _roll_out(context, change.image, previous):
            use_versions(context, context.cluster.settings.model_copy(update={"coredns_image": change.image}))
            end_rollout(context, change.image, previous)
            return {}

        failure = f"CoreDNS is not Ready with {change.image} after {limit_text(rollout_timeout(deployment))}"
        failure += why_pods_wait(context)
        if not _roll_out(context, previous.image, previous):
            raise StepError(
                f"{failure}\nnot all of its pods are Ready with {previous.image} either",
                hint=f"see why: {KUBECTL} describe pods --selector k8s-app=kube-dns",
            )
        end_rollout(context, previous.image, previous)
        raise StepError(
            f"{failure}\nit runs {previous.image} again",
            hint="check that the nodes can pull the new image, and that it accepts the Corefile; to keep the old one, "
            f"repeat the upgrade and add --with coredns={coredns.version_of(previous.image)}",
        )


def read_deployment(context: StepContext) -> DnsDeployment:
    """Return scaler's Deployment of CoreDNS; raises StepError without one."""
    deployment = read_own(context.kube, context.cluster.settings)
    if deployment is None:
        raise StepError("the Deployment coredns was deleted or replaced", hint="run the same command again")
    return deployment


def rollout_timeout(deployment: DnsDeployment) -> float:
    """Return the seconds in which all pods must be replaced."""
    return SECONDS_PER_POD * max(deployment.replicas, 1)


def _roll_out(context: StepContext, image: str, previous: PreviousDns) -> bool:
    """Set ``image``, and return whether all pods get Ready with it."""
    context.say(f"rolling out {image}")
    begin_rollout(context, image, previous)
    timeout = rollout_timeout(read_deployment(context))
    return not wait_while(context.clock, lambda: not read_deployment(context).is_rolled_out, timeout=timeout, every=1.0)


def begin_rollout(context: StepContext, image: str, previous: PreviousDns) -> None:
    """Set ``image`` and a strategy that keeps an old pod, and record the ``previous`` ones."""
    _update(context, image, _NEW_POD_FIRST if previous.strategy else None, previous)


def end_rollout(context: StepContext, image: str, previous: PreviousDns) -> None:
    """Restore the ``previous`` strategy, and delete its record."""
    _update(context, image, previous.strategy, None)


def _update(context: StepContext, image: str, strategy: JsonObject | None, previous: PreviousDns | None) -> None:
    """Write the image and the way back in one request; ``strategy`` only if it is given."""

    def attempt() -> None:
        for body in context.kube.get(resources.DEPLOYMENTS, [NAME], namespace=NAMESPACE):
            for container in body["spec"]["template"]["spec"]["containers"]:
                if container["name"] == NAME:
                    container["image"] = image
            if strategy:
                body["spec"]["strategy"] = strategy
            annotations = body["metadata"].setdefault("annotations", {})
            annotations.pop(PREVIOUS_ANNOTATION, None)
            if previous:
                annotations[PREVIOUS_ANNOTATION] = previous.model_dump_json()
            context.kube.replace(body)

    context.kube.retry_on_conflict(attempt)


def why_pods_wait(context: StepContext) -> str:
    """Return the reason of the first container that does not run: the rollback deletes its pod."""
    for pod in context.kube.get(resources.PODS, namespace=NAMESPACE, labels="k8s-app=kube-dns"):
        for container in pod.get("status", {}).get("containerStatuses", ()):
            if waiting := container.get("state", {}).get("waiting"):
                reason = ": ".join(filter(None, (waiting.get("reason"), waiting.get("message"))))
                return f"; on {pod['spec']['nodeName']}: {reason}"
    return ""


UPGRADE_DNS = UpgradeDns()
