"""Describe the risks of a plan, and what its new hosts get beside their installation."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.drain import flag
from scaler.model.node_marks import Marks
from scaler.model.plans import pods
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.plans.step import Tag
from scaler.nodes.join.steps.prepare_hosts import planned_preparations
lazy from scaler.control_plane.steps.stage_master import STAGE_MASTER
lazy from scaler.nodes.join.steps.prefetch_hosts import PREFETCH_HOSTS

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.engine.change_view import ChangeView
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import AnyPlan

_AFTER_BOOT = "after its boot, add names to /etc/hosts, turn swap off and install packages, if needed"


def risks(view: ChangeView) -> Iterator[str]:
    """Yield the lines about the risks of a plan: risky options, endangered pods, and other notes."""
    plan = view.plan
    if options := _risky_options(plan):
        yield f"Options: {', '.join(options)}"
    yield from view.notes()
    leaving_pods = [pod for pod in plan.pods if not pod.stays]
    at_risk = [pod for pod in leaving_pods if _is_at_risk(pod)]
    if at_risk:
        yield "Pods that are lost, lose data, or may not start again:"
        for line in pods.as_lines(at_risk):
            yield f"  {line}"
    if isinstance(plan, PoolPlan):
        yield from _kept_instances(plan)
    if isinstance(plan, Plan) and plan.from_model and plan.from_model.cordoned:
        # In an adopted cluster, new nodes are copied from an existing node, the model.
        yield f"New nodes stay cordoned, as {plan.from_model.compared} is"


def _risky_options(plan: AnyPlan) -> list[str]:
    """Return the options with which the user accepts a loss; a reviewer must see them, even if no pod needs them."""
    names = plan.drain.risky_options if plan.drain else []
    if plan.allow_untested:
        names.append("allow_untested")
    return [flag(name) for name in names]


def _is_at_risk(pod: pods.Leaving) -> bool:
    """Return whether an evicted pod is lost, loses data or work, or may not start on another node."""
    if not pod.starts_elsewhere:
        return pod.fate is not pods.Fate.operated
    loses_work = pod.owner.startswith("Job/")
    may_not_move = pod.tight or pod.reason or pod.tolerates_cordon
    return bool(pod.loses or loses_work or may_not_move)


def _kept_instances(plan: PoolPlan) -> Iterator[str]:
    """Yield which instances of a managed cluster are kept, and which are terminated."""
    for is_kept, label in ((True, "kept"), (False, "terminated")):
        if instances := [instance for instance, kept in plan.wants.kept.items() if kept is is_kept]:
            yield f"Instances that are {label}: {', '.join(instances)}"


def _describe_labels_and_taints(marks: Marks) -> Iterator[str]:
    """Yield a text like "labels a=b, c=d" if there are labels, and one like "taints e:NoSchedule" for the taints."""
    if marks.labels:
        formatted_labels = Marks(labels=marks.labels).words
        yield "labels " + ", ".join(formatted_labels)
    if marks.taints:
        formatted_taints = Marks(taints=marks.taints).words
        yield "taints " + ", ".join(formatted_taints)


def inherited_marks(view: ChangeView) -> Iterator[str]:
    """Yield lines like "n1, n2: labels a=b" for the labels and taints that joining nodes inherit.

    A node inherits them from the node that it replaces, or has kept them while it was on standby.
    """
    plan = view.plan
    if not isinstance(plan, Plan):
        return
    hosts_by_text: dict[str, list[str]] = {}
    for host in plan.joining:
        marks = plan.marks.get(host.name, Marks())
        for text in _describe_labels_and_taints(marks):
            hosts_by_text.setdefault(text, []).append(host.name)
    for text, names in hosts_by_text.items():
        yield f"{view.format_hosts(names)}: {text}"


def preparations(view: ChangeView) -> Iterator[str]:
    """Yield a line "HOSTS: PREPARATION" for each group of hosts that get the same preparation."""
    hosts_by_text: dict[str, list[str]] = {}
    preparation_by_host = planned_preparations(view.plan)
    for name, preparation in preparation_by_host.items():
        # The preparation of a host that must boot first is not known yet.
        text = preparation.text if preparation else _AFTER_BOOT
        hosts_by_text.setdefault(text, []).append(name)
    for text, names in hosts_by_text.items():
        yield f"{view.format_hosts(names)}: {text}"


def file_sources(plan: Plan, cluster: Cluster) -> Iterator[str]:
    """Yield the line that says which hosts serve binaries and images to the new hosts, if any do."""
    new_hosts = plan.hosts_of(Tag.ADDS_NODE, STAGE_MASTER, PREFETCH_HOSTS)
    # A host that joins again may still have its files.
    downloading = [name for name in new_hosts if not plan.keeps_files(name)]
    # For each CPU architecture, the plan can name one running worker as the source.
    sources = list(plan.file_sources.values())
    if len(downloading) > 1:
        sources.append("each other")
    if sources and cluster.settings.peer_transfer:
        port = cluster.settings.peer_transfer_port
        yield f"New hosts download missing binaries and images from {' and '.join(sources)} (port {port})"
