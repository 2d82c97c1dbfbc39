"""Describe the plan of new settings: the changed lines, the restarts and the drains, once for hosts that are alike."""

from __future__ import annotations

from collections import defaultdict
from itertools import groupby
from typing import TYPE_CHECKING, Any

from scaler.engine.change_view import NO_ROLLBACK, ChangeView, PlannedEdit, format_count, section
from scaler.host.unit_paths import reloaded_units
from scaler.maintenance.settings import recipe
from scaler.maintenance.settings.steps.dns import CONFIGURE_DNS
from scaler.maintenance.settings.steps.files import settings_in
from scaler.maintenance.settings.steps.unhealthy import CONFIGURE_UNHEALTHY_HOSTS
from scaler.model.plans import known_steps
from scaler.model.plans.step import DrainStep, Tag

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.engine.run import Outcome
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan, StepSpec
    from scaler.model.settings_change import HostChange, ServiceGroup


class SettingsView(ChangeView):
    """The view of a rollout of settings."""

    plan: Plan

    def result(self, cluster: Cluster, arrow: str) -> Iterator[str]:
        """Yield how many hosts change."""
        del cluster, arrow
        if hosts := self.listed_hosts():
            yield f"new settings on {format_count(len(hosts), 'host')}"
        else:
            yield "no settings change"

    def listed_hosts(self) -> list[Host]:
        """Return the hosts that get more than an annotation."""
        names = {name for name, change in self.plan.marks_changes.items() if change.lines()}
        names.update(settings_in(self.plan).hosts)
        return [host for host in self.plan.hosts if host.name in names]

    def details(self) -> list[str]:
        """Return the changed lines of each file, and the changed labels and taints."""
        hosts_by_difference = defaultdict(list)
        for name, change in settings_in(self.plan).hosts.items():
            for file in change.files:
                hosts_by_difference[f"{file.action} {file.path}", file.lines].append(name)
        for name, marks in self.plan.marks_changes.items():
            if marks.lines():
                hosts_by_difference["labels and taints", tuple(marks.lines())].append(name)
        lines = []
        for (subject, changed_lines), names in hosts_by_difference.items():
            lines.append(f"{self.format_hosts(names)}: {subject}")
            lines += [f"  {line}" for line in changed_lines]
        for change in settings_in(self.plan).hosts.values():
            if change.dns:
                lines.append("CoreDNS: change the name servers in its Corefile")
                lines += [f"  -{change.dns.before or '(none)'}", f"  +{change.dns.after or '(none)'}"]
        return section("Settings:", lines)

    def order_before_batches(self) -> tuple[list[str], Sequence[StepSpec]]:
        """Return a line for each step of the control plane, and the steps of the nodes."""
        lines = []
        node_steps: list[StepSpec] = []
        for step, specs in groupby(self.plan.steps, lambda spec: known_steps.find(spec.step)):
            if step is CONFIGURE_DNS:
                lines.append(self.plan.kind.words_for(step))
                continue
            if step is CONFIGURE_UNHEALTHY_HOSTS:
                lines += [f"{self.format_hosts(spec.hosts)}: {self.plan.kind.words_for(step)}" for spec in specs]
                continue
            if step not in recipe.CONTROL_PLANE_STEPS.values():
                node_steps += specs
                continue
            names = [spec.hosts[0] for spec in specs]
            pace = ", 1 at a time" if len(names) > 1 else ""
            lines.append(f"{self.format_hosts(names)}{pace}: {self.plan.kind.words_for(step)}")
        return lines, node_steps

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Add the drains with their reasons, the restarts, and the annotations."""
        del cluster
        settings = settings_in(self.plan)
        hosts_by_text = defaultdict(list)
        for name in self.plan.hosts_of(DrainStep):
            hosts_by_text[f"drain: {self._drain_reason(name)}"].append(name)
        for name, change in settings.hosts.items():
            if change.dns:
                hosts_by_text["replace its pods in turn"].append("CoreDNS")
            if change.stale_state_files and "node" in change.restarts:
                hosts_by_text[f"delete {', '.join(change.stale_state_files)}"].append(name)
            for group in change.restarts:
                text = _describe_restarts(change, group)
                if group in change.unfinished:
                    text += ", to finish an interrupted run"
                hosts_by_text[text].append(name)
        for text, names in hosts_by_text.items():
            yield list(dict.fromkeys(names)), text
        yield (
            list({**settings.annotations, **self.plan.marks_changes}),
            "record the settings in annotations of the Node",
        )
        yield from common

    def _drain_reason(self, name: str) -> str:
        change = settings_in(self.plan).hosts.get(name)
        marks = self.plan.marks_changes.get(name)
        if change and change.drain_reason:
            return change.drain_reason
        if marks and marks.evicts_pods:
            return "a new taint would evict its pods all at once"
        return "an interrupted run has cordoned it"

    def rollback(self) -> str:
        """Return what a failure leaves."""
        return "a host that fails gets its previous settings back, and the run stops; verified changes stay"

    def result_data(self, outcome: Outcome | None) -> dict[str, Any]:
        """Return the hosts that got more than an annotation, and the skipped hosts with their reasons."""
        succeeded = set(outcome.succeeded) if outcome else set()
        unhealthy = still_unhealthy(self.plan, outcome) if outcome else {}
        succeeded -= unhealthy.keys()
        configured = [host.name for host in self.listed_hosts() if host.name in succeeded]
        return {"configured": configured, "skipped": self.plan.skipped | unhealthy}


class SettingsRecoveryView(ChangeView):
    """The view of the run that brings the API back after a change of settings."""

    plan: Plan

    def result(self, cluster: Cluster, arrow: str) -> Iterator[str]:
        """Yield the goal of the run."""
        del cluster, arrow
        yield "the API answers again"

    def details(self) -> list[str]:
        """Return the changed lines of each file."""
        return SettingsView(self.plan, verbose=self.verbose).details()

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Add the services that start, and the hosts that the command may change afterwards."""
        for name, change in settings_in(self.plan).hosts.items():
            for group, units in change.restarts.items():
                yield [name], f"start {_service_names(units) or group}; if that fails, restore the previous files"
        yield [host.name for host in cluster.loadbalancers], "enable each ready master as a backend"
        yield list(cluster.hosts()), "apply the inventory where that is needed, with a second plan"
        yield from common

    def rollback(self) -> str:
        """Return that no step is undone."""
        return NO_ROLLBACK


def still_unhealthy(plan: Plan, outcome: Outcome) -> dict[str, str]:
    """Return the hosts that were down before the run, and that it has not brought up to date, with the reasons."""
    return {name: outcome.later[name] for name in plan.hosts_of(Tag.CONFIGURES_UNHEALTHY) if name in outcome.postponed}


def _describe_restarts(change: HostChange, group: ServiceGroup) -> str:
    """Return how the services of ``group`` get their new settings, like "restart kubelet; reload kube-lb"."""
    units = change.restarts[group]
    paths = [file.path for file in change.files if file.group == group]
    reloaded = [] if group in change.unhealthy else reloaded_units(group, units, paths)
    restarted = [unit for unit in units if unit not in reloaded]
    units_by_verb = {"restart": restarted, "reload": reloaded}
    actions = [f"{verb} {_service_names(names)}" for verb, names in units_by_verb.items() if names]
    return "; ".join(actions) or "write files that need no restart"


def _service_names(units: Iterable[str]) -> str:
    return ", ".join(unit.removesuffix(".service") for unit in units)
