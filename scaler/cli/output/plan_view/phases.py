"""Describe the steps of a plan: one by one, by phase, or in the order of their hosts."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING, NamedTuple

from scaler.cli.output import step_lines
from scaler.engine.change_view import format_count
from scaler.model.plans import known_steps
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.plans.step import DrainStep, Tag
lazy from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES
lazy from scaler.nodes.join.steps.uncordon import UNCORDON_NODES

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.engine.change_view import ChangeView
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import AnyPlan, StepSpec

# The phases that change one host at a time.
_SERIAL_PHASES = {"Join etcd", "Leave etcd", "Certificates", "Defragment"}


class _Phase(NamedTuple):
    """Consecutive steps that share a line of the plan; ``step_labels`` names each of them."""

    name: str
    for_leaving_hosts: bool
    step_labels: tuple[str, ...]


def all_steps(plan: AnyPlan, cluster: Cluster | CloudCluster) -> Iterator[str]:
    """Yield each step with its hosts and its description."""
    described = set()
    for number, spec in enumerate(plan.steps, 1):
        step = known_steps.find(spec.step)
        yield f"{number:3}. {step_lines.planned(step.title, spec.step, spec.hosts)}"
        # The second master has the same steps as the first one, so they are only described once.
        if spec.step not in described:
            for line in step.describe(plan, cluster.settings):
                yield f"       {line}"
        described.add(spec.step)


def summary(view: ChangeView) -> list[str]:
    """Return the short form of the steps: by host for a rolling change, otherwise by phase."""
    plan = view.plan
    command_specific_phases = view.phases()
    if command_specific_phases is not None:
        return _numbered("Phases:", command_specific_phases)
    if isinstance(plan, Plan) and plan.is_rolling:
        order = _host_order(view)
        return _numbered("Order:", order) if order else []
    return _numbered(_phases_title(plan), _phase_lines(view))


def _numbered(title: str, lines: Iterable[str]) -> list[str]:
    """Return ``title``, followed by ``lines`` numbered from 1."""
    numbered = [f"{number:3}. {line}" for number, line in enumerate(lines, 1)]
    return [title, *numbered]


def _phases_title(plan: AnyPlan) -> str:
    """Return the title of the phases, with the size of a batch if they are repeated for several batches."""
    batches = _batches(plan)
    # Only a plan that both adds and removes hosts fills ``joins``. Its hosts do not all pass the same phases.
    adds_and_removes_hosts = bool(plan.joins)
    if len(batches) <= 1 or adds_and_removes_hosts:
        return "Phases:"
    largest = max(len(batch) for batch in batches)
    return f"Phases, for {format_count(largest, 'host')} at a time:"


def _batches(plan: AnyPlan) -> set[tuple[str, ...]]:
    """Return the groups of hosts that pass the phases together.

    A plan repeats its steps for each batch, so each occurrence of the last step has the hosts of one batch.
    """
    # ``wants`` is the goal of a cloud plan, such as new sizes of pools, or the replacement of a pool.
    resizes_cloud_pool = isinstance(plan, PoolPlan) and bool(plan.wants.sizes) and not plan.wants.replacement
    if resizes_cloud_pool:
        # Such a plan terminates all machines together, so only the drains show the batches.
        return set(plan.batches(DrainStep))
    # Ignore the final hooks and shutdowns (tagged "leaves-no-trace"): they run after the change is complete.
    main_steps = [spec for spec in plan.steps if not spec.matches(Tag.LEAVES_NO_TRACE)]
    if not main_steps:
        return set()
    last_step_name = main_steps[-1].step
    return {spec.hosts for spec in main_steps if spec.step == last_step_name}


def _phase_lines(view: ChangeView) -> Iterator[str]:
    """Yield a line for each phase, such as "Join etcd (m2, m3), one at a time: start, catch up"."""
    all_hosts: set[str] = set()
    for spec in view.plan.steps:
        all_hosts.update(spec.hosts)
    earlier_labels: set[str] = set()
    for phase, names in _hosts_by_phase(view.plan).items():
        label = phase.name
        if names and set(names) != all_hosts:
            label += f" ({view.format_hosts(names)})"
        if phase.name in _SERIAL_PHASES and len(set(names)) > 1:
            label += ", one at a time"
        # A repeated phase continues the earlier one, except for hooks, which are independent of each other.
        if label in earlier_labels and phase.name != "Hooks":
            label += ", continued"
        earlier_labels.add(label)
        yield f"{label}: {', '.join(phase.step_labels)}"


def _hosts_by_phase(plan: AnyPlan) -> dict[_Phase, list[str]]:
    """Return the phases in order, with their hosts; a phase that is repeated for other hosts appears once."""
    hosts_by_phase: dict[_Phase, list[str]] = {}
    for phase, specs in _phases_to_print(plan):
        phase_hosts = hosts_by_phase.setdefault(phase, [])
        for spec in specs:
            phase_hosts.extend(step_lines.own_hosts(spec.step, spec.hosts))
    return hosts_by_phase


def _phases_to_print(plan: AnyPlan) -> Iterator[tuple[_Phase, list[StepSpec]]]:
    """Yield the phases that the summary lists, with their steps; a phase without labels has nothing to print.

    Steps tagged "guards-etcd" (health check, snapshot) are repeated between any two changes of etcd's members.
    The summary leaves these repetitions out.
    """
    previous_phase_name = ""
    for phase, specs in _split_into_phases(plan):
        # The serial phases, such as "Join etcd", change one etcd member at a time.
        follows_member_change = previous_phase_name in _SERIAL_PHASES
        repeats_etcd_guards = follows_member_change and all(spec.matches(Tag.GUARDS_ETCD) for spec in specs)
        if phase.step_labels and not repeats_etcd_guards:
            yield phase, specs
        previous_phase_name = phase.name


def _split_into_phases(plan: AnyPlan) -> Iterator[tuple[_Phase, list[StepSpec]]]:
    """Yield each phase with its consecutive steps; joining and leaving hosts never share a phase."""

    def phase_and_direction(spec: StepSpec) -> tuple[str, bool]:
        for_leaving_hosts = all(plan.is_leaving(name) for name in spec.hosts)
        return plan.kind.phase_of(known_steps.find(spec.step)), for_leaving_hosts

    for (phase_name, for_leaving_hosts), group in groupby(plan.steps, phase_and_direction):
        specs = list(group)
        step_labels = _distinct_labels(plan, specs)
        yield _Phase(phase_name, for_leaving_hosts, step_labels), specs


def _distinct_labels(plan: AnyPlan, specs: Iterable[StepSpec]) -> tuple[str, ...]:
    """Return the labels of the steps ``specs``, in order and without repetitions."""
    labels: list[str] = []
    for spec in specs:
        label = _step_label(plan, spec)
        if label and label not in labels:
            labels.append(label)
    return tuple(labels)


def _host_order(view: ChangeView) -> list[str]:
    """Return a line for the hosts that follow each other with the same steps, and in batches of the same size."""
    lines, specs = view.order_before_batches()
    actions_by_host: dict[str, list[str]] = {}
    batch_size: dict[str, int] = {}
    for spec in specs:
        if label := _step_label(view.plan, spec):
            for name in spec.hosts:
                actions_by_host.setdefault(name, []).append(label)
                batch_size[name] = len(spec.hosts)
    for (actions, size), group in groupby(actions_by_host, lambda name: (actions_by_host[name], batch_size[name])):
        names = list(group)
        pace = f", {size} at a time" if len(names) > 1 else ""
        lines.append(f"{view.format_hosts(names)}{pace}: {', '.join(actions)}")
    return lines


def _step_label(plan: AnyPlan, spec: StepSpec) -> str:
    """Return the label of a step in the plan's summary, such as "catch up"; empty if the step is left out."""
    label = plan.kind.words_for(known_steps.find(spec.step))
    if getattr(plan, "applies_inventory", False) and spec.matches(Tag.ADDS_TO_INVENTORY, Tag.REMOVES_FROM_INVENTORY):
        return "record the change"
    if isinstance(plan, PoolPlan) and any(plan.wants.kept.values()):
        if spec.matches(REMOVE_INSTANCES):
            label = "keep the instance" if all(plan.wants.kept.values()) else "keep or terminate the instance"
        if spec.matches(Tag.DELETES_POOL):
            label = "take the kept instances out, delete the pool with the others"
    if spec.matches(Tag.RUNS_HOOKS):
        if not spec.hooks:
            return ""
        hook_names = ", ".join(spec.hooks)
        return f"{label} ({hook_names})"
    # A command can override the default label of a step; ``kind.words`` has those labels by step name.
    has_default_label = known_steps.find(spec.step) not in plan.kind.words()
    if spec.matches(DrainStep) and has_default_label:
        return _drain_label(plan, spec)
    return "" if _has_no_effect(plan, spec) else label


def _drain_label(plan: AnyPlan, spec: StepSpec) -> str:
    """Return the label of a drain, with the number of pods that the whole plan evicts."""
    if set(spec.hosts) <= set(plan.dead):
        return "delete pods"
    evicted = [pod for pod in plan.pods if not pod.stays and pod.node not in plan.dead]
    if not evicted:
        return "no pods to evict"
    surging = sum(pod.surges for pod in evicted)
    return "evict " + format_count(len(evicted), "pod") + (f" ({surging} after a surge)" if surging else "")


def _has_no_effect(plan: AnyPlan, spec: StepSpec) -> bool:
    """Return whether the plan already shows that a step will change nothing."""
    all_hosts_are_lost = set(spec.hosts) <= set(plan.dead)
    if spec.matches(Tag.SKIPS_LOST_HOSTS) and all_hosts_are_lost:
        return True
    if not isinstance(plan, Plan):
        return False
    # In an adopted cluster, a new node copies an existing node (the model), including its cordon.
    new_node_stays_cordoned = plan.from_model is not None and plan.from_model.cordoned
    if new_node_stays_cordoned and spec.matches(UNCORDON_NODES):
        return True
    # A host that runs only etcd is no backend of the load balancers.
    return spec.matches(Tag.SETS_BACKENDS) and plan.only_adds_etcd
