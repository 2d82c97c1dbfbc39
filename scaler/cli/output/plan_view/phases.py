"""Describe the steps of a plan: one by one, by phase, or in the order of their hosts."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING, NamedTuple

from scaler import steps
from scaler.app.change_view import format_count
from scaler.plan.catalog.steps import SERIAL_PHASES
from scaler.plan.plan import Plan
from scaler.plan.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.app.change_view import ChangeView
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import AnyPlan, StepSpec


class _Phase(NamedTuple):
    """Consecutive steps that share a line of the plan; ``words`` names each of them."""

    name: str
    for_leaving_hosts: bool
    words: tuple[str, ...]


def all_steps(plan: AnyPlan, cluster: Cluster | CloudCluster) -> Iterator[str]:
    """Yield each step with its hosts and its description."""
    described = set()
    for number, spec in enumerate(plan.steps, 1):
        step = steps.find(spec.step)
        yield f"{number:3}. {step.title}: {', '.join(spec.hosts)}"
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
    numbered = [f"{number:3}. {line}" for number, line in enumerate(lines, 1)]
    return [title, *numbered]


def _phases_title(plan: AnyPlan) -> str:
    """Return the title of the phases, with the size of a batch if they are repeated for several batches."""
    batches = _batches(plan)
    is_replacement = bool(plan.joins)
    if len(batches) <= 1 or is_replacement:
        return "Phases:"
    largest = max(len(batch) for batch in batches)
    return f"Phases, for {format_count(largest, 'host')} at a time:"


def _batches(plan: AnyPlan) -> set[tuple[str, ...]]:
    """Return the groups of hosts that pass the phases together: the hosts that share their last step."""
    if isinstance(plan, PoolPlan) and plan.wants.sizes and not plan.wants.replacement:
        # The plan resizes a cloud pool. It terminates all machines together, so only the drains show the batches.
        return set(plan.batches("drains"))
    # Ignore the final hooks and shutdowns (tagged "leaves-no-trace"): they run after the change is complete.
    main_steps = [spec for spec in plan.steps if not spec.has("leaves-no-trace")]
    if not main_steps:
        return set()
    last_step = main_steps[-1].step
    return {spec.hosts for spec in main_steps if spec.step == last_step}


def _phase_lines(view: ChangeView) -> Iterator[str]:
    """Yield a line for each phase, such as "Join etcd (m2, m3), one at a time: start, catch up"."""
    all_hosts: set[str] = set()
    for spec in view.plan.steps:
        all_hosts.update(spec.hosts)
    earlier_labels: set[str] = set()
    for phase, names in _hosts_by_phase(view.plan).items():
        label = phase.name
        if set(names) != all_hosts:
            label += f" ({view.format_hosts(names)})"
        if phase.name in SERIAL_PHASES and len(set(names)) > 1:
            label += ", one at a time"
        # A repeated phase continues the earlier one, except for hooks, which are independent of each other.
        if label in earlier_labels and phase.name != "Hooks":
            label += ", continued"
        earlier_labels.add(label)
        yield f"{label}: {', '.join(phase.words)}"


def _hosts_by_phase(plan: AnyPlan) -> dict[_Phase, list[str]]:
    """Return the phases in order, with their hosts; a phase that is repeated for other hosts appears once."""

    def phase_and_direction(spec: StepSpec) -> tuple[str, bool]:
        hosts_leave = plan.removes_all(*spec.hosts)
        return plan.kind.phase_of(spec.step), hosts_leave

    hosts_by_phase: dict[_Phase, list[str]] = {}
    previous_phase_name = ""
    for (phase_name, for_leaving_hosts), group in groupby(plan.steps, phase_and_direction):
        specs = list(group)
        step_labels = _distinct_words(plan, specs)
        phase = _Phase(phase_name, for_leaving_hosts, step_labels)
        # The wait for etcd after a change of its members is no phase of its own.
        follows_member_change = previous_phase_name in SERIAL_PHASES
        only_waits_for_etcd = follows_member_change and all(spec.has("guards-etcd") for spec in specs)
        previous_phase_name = phase_name
        if step_labels and not only_waits_for_etcd:
            for spec in specs:
                hosts_by_phase.setdefault(phase, []).extend(spec.hosts)
    return hosts_by_phase


def _distinct_words(plan: AnyPlan, specs: Iterable[StepSpec]) -> tuple[str, ...]:
    """Return the words that name the steps ``specs``, in order and without repetitions."""
    distinct: list[str] = []
    for spec in specs:
        words = _words(plan, spec)
        if words and words not in distinct:
            distinct.append(words)
    return tuple(distinct)


def _host_order(view: ChangeView) -> list[str]:
    """Return a line for the hosts that follow each other with the same steps, and in batches of the same size."""
    lines, specs = view.order_before_batches()
    actions_by_host: dict[str, list[str]] = {}
    batch_size: dict[str, int] = {}
    for spec in specs:
        if words := _words(view.plan, spec):
            for name in spec.hosts:
                actions_by_host.setdefault(name, []).append(words)
                batch_size[name] = len(spec.hosts)
    for (actions, size), group in groupby(actions_by_host, lambda name: (actions_by_host[name], batch_size[name])):
        names = list(group)
        pace = f", {size} at a time" if len(names) > 1 else ""
        lines.append(f"{view.format_hosts(names)}{pace}: {', '.join(actions)}")
    return lines


def _words(plan: AnyPlan, spec: StepSpec) -> str:
    """Return the words that name a step in the short plan; empty if the step is left out."""
    words = plan.kind.words_for(spec.step)
    if spec.has("runs-hooks"):
        return f"{words} ({', '.join(spec.hooks)})" if spec.hooks else ""
    command_overrides_words = spec.step in plan.kind.words
    if spec.has("drains") and not command_overrides_words:
        return _drain_words(plan, spec)
    return "" if _has_no_effect(plan, spec) else words


def _drain_words(plan: AnyPlan, spec: StepSpec) -> str:
    """Return the words for a drain, with the number of pods that the whole plan evicts."""
    if set(spec.hosts) <= set(plan.dead):
        return "delete pods"
    evicted = [pod for pod in plan.pods if not pod.stays and pod.node not in plan.dead]
    if not evicted:
        return "no pods to evict"
    return "evict " + format_count(len(evicted), "pod")


def _has_no_effect(plan: AnyPlan, spec: StepSpec) -> bool:
    """Return whether the plan already shows that a step will change nothing."""
    if spec.has("skips-lost-hosts") and set(spec.hosts) <= set(plan.dead):
        return True
    if not isinstance(plan, Plan):
        return False
    if spec.has("uncordons-new-node") and plan.from_model:
        # The new node is copied from a model node, and the plan says whether the copy stays cordoned.
        return plan.from_model.cordoned
    return spec.has("sets-backends") and plan.only_adds_etcd
