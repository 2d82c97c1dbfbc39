"""Print a plan: its result, warnings, phases, the changes on existing hosts, and until when it is rolled back."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING

from scaler.cli.output import findings_view
from scaler.cli.output.console import out, paragraph
from scaler.cli.output.plan_view import notes, phases, result, rollback
from scaler.cli.output.plan_view.edits import planned_edits
from scaler.engine.change_view import section, view_of
from scaler.engine.undo import has_undo
from scaler.model.inventory import Cluster
from scaler.model.plans import candidates, known_steps
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.plans.step import Tag
from scaler.model.summaries import by_host, shown

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.engine.change_view import ChangeView, PlannedEdit
    from scaler.model.clouds import CloudCluster
    from scaler.model.plans.plan import AnyPlan, StepSpec
    from scaler.runs.rollback import PreparedRollback


__all__ = ["planned_edits", "show", "show_rollback"]


def show(plan: AnyPlan, cluster: Cluster | CloudCluster, *, verbose: bool = False, title: str = "") -> None:
    """Print ``plan`` to standard output, section by section; ``title`` replaces the usual first line.

    With ``verbose``, print every step in place of a summary, and do not shorten lists of hosts.
    """
    view = view_of(plan, verbose=verbose)
    _show_hosts_already_in_wanted_state(view)
    if not plan.empty:
        _show_heading(view, cluster, title)
    _print(view.details())
    _print(section("Impact:", findings_view.impact(plan.findings, verbose=verbose)), "yellow")
    if plan.empty:
        return

    _print(notes.risks(view), "yellow")
    _print(section("Inherited labels and taints:", notes.inherited_marks(view)))
    _print(phases.all_steps(plan, cluster) if verbose else phases.summary(view))
    _print(section("Preparation, of which only /etc/hosts is rolled back:", notes.preparations(view)))
    if isinstance(plan, Plan) and isinstance(cluster, Cluster) and not plan.creates_cluster:
        _show_changes_on_existing_hosts(view, plan, cluster)
        _print(notes.file_sources(plan, cluster))
    _show_unchanged_and_later_changes(plan)
    _print(rollback.describe(view))


def _show_hosts_already_in_wanted_state(view: ChangeView) -> None:
    """Print the requested hosts that are in the wanted state already; some of them still get steps, as a repair."""
    hosts_with_steps = {host.name for host in view.plan.hosts}
    already_in_wanted_state = view.plan.present
    for has_steps, group in groupby(already_in_wanted_state, lambda name: name in hosts_with_steps):
        names = list(group)
        verb = "is" if len(names) == 1 else "are"
        ending = "" if has_steps else ": nothing to do"
        out().print(f"{view.format_hosts(names)} {verb} {view.present_state()} already{ending}")


def _show_heading(view: ChangeView, cluster: Cluster | CloudCluster, title: str) -> None:
    """Print the plan's title, its result and its hosts."""
    plan = view.plan
    command = plan.command if isinstance(plan, PoolPlan) else plan.change
    title = title or f"Plan: {command} on cluster {plan.cluster}"
    resumed_run_id = plan.resumes
    if resumed_run_id:
        title += f", the rest of run {resumed_run_id}"
    rolled_back_run_id = plan.rolls_back
    if rolled_back_run_id:
        title += f", of run {rolled_back_run_id}"
    console = out()
    console.print(title, style="bold")
    if not isinstance(cluster, Cluster):
        paragraph(console, f"Cloud: {cluster.location}")
    arrow = "->" if console.options.ascii_only else "→"
    summary = ", ".join(result.describe(view, cluster, arrow))
    if summary:
        paragraph(console, f"Result: {summary}", "bold")
    _print(result.host_lines(view))


def _show_unchanged_and_later_changes(plan: AnyPlan) -> None:
    """Print the things that the run leaves unchanged, and the changes that later runs of the command may make."""
    # Some commands need several runs; the candidates are the hosts that the later runs may change.
    later_changes = plan.candidates if isinstance(plan, Plan) else {}
    description_of_unchanged = plan.not_changed
    if description_of_unchanged:
        label = "Not changed by this run" if later_changes else "Not changed"
        _print([f"{label}: {description_of_unchanged}"])
    title = "This command may make these changes in further runs, without a prompt:"
    _print(section(title, candidates.describe(later_changes)))


def show_rollback(prepared: PreparedRollback, cluster: Cluster, *, verbose: bool = False) -> None:
    """Print the steps that a rollback will undo, in order, and the hosts that it will not change."""
    view = view_of(prepared.plan, verbose=verbose)
    out().print(f"Plan: roll back run {prepared.run.name} on cluster {prepared.plan.cluster}", style="bold")
    _print(f"  also roll back run {run}, which this run continued" for run in prepared.earlier)
    _print(_undo_lines(view, prepared))
    kept = by_host((name, f"host {name} is not changed: {why}") for name, why in prepared.keeps.items())
    for line in shown(kept, verbose=verbose).splitlines():
        paragraph(out(), f"  {line}", "yellow")
    _print(section("Impact:", findings_view.impact(prepared.plan.findings, verbose=verbose)), "yellow")
    edits = planned_edits(prepared.undone_plan, _undone_steps(prepared), cluster)
    _print(section("Changes on existing hosts that are undone:", _edit_lines(view, edits)))


def _undo_lines(view: ChangeView, prepared: PreparedRollback) -> Iterator[str]:
    """Yield the titles of the steps to undo, the last step first; hosts with the same steps share a line."""
    hosts_by_steps: dict[tuple[str, ...], list[str]] = {}
    for host in prepared.rolled_back:
        begun = reversed(prepared.begun[host.name])
        listed_steps = tuple(step for step in begun if view.verbose or has_undo([step]))
        hosts_by_steps.setdefault(listed_steps, []).append(host.display_name)
    for listed_steps, names in hosts_by_steps.items():
        titles = "; ".join(known_steps.find(step).title for step in listed_steps) or "nothing: no step changed it"
        yield f"  {view.format_hosts(names)}: roll back {titles}"


def _undone_steps(prepared: PreparedRollback) -> list[StepSpec]:
    """Return the steps of the run that the rollback undoes on any host, except for restarts of API servers."""
    undone: set[str] = set()
    for host in prepared.rolled_back:
        undone.update(step for step in prepared.begun[host.name] if has_undo([step]))
    return [
        spec
        for spec in prepared.undone_plan.steps
        if spec.step in undone and not spec.matches(Tag.RESTARTS_API_SERVERS)
    ]


def _show_changes_on_existing_hosts(view: ChangeView, plan: Plan, cluster: Cluster) -> None:
    """Print the section about the changes on hosts that are in the cluster already."""
    edits = planned_edits(plan, plan.steps, cluster)
    edit_lines = _edit_lines(view, edits)
    # The command's view adds the title of the section, and can add lines of its own.
    section_lines = view.effects(edit_lines)
    _print(section_lines)


def _edit_lines(view: ChangeView, edits: Iterable[PlannedEdit]) -> list[str]:
    """Return a line "HOSTS: CHANGE" for each of ``edits``."""
    return [f"{view.format_hosts(names)}: {text}" for names, text in edits]


def _print(lines: Iterable[str], style: str = "") -> None:
    console = out()
    for line in lines:
        paragraph(console, line, style)
