"""Print the plan and the result of a command with several rounds, and the differences that apply --check finds."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from scaler.applied.groups import names_by_group
from scaler.cli.output import findings_view, outcome, plan_view, renewal_notice
from scaler.cli.output.console import out, paragraph
from scaler.engine.change_view import format_count, section
from scaler.errors import AbortedError, DiffersError, PartialError, ScalerError
from scaler.model.findings import FindingKind, of_kind
from scaler.model.summaries import as_lines, by_host, host_list, shown

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Mapping, Sequence

    from scaler.change.change import CombinedResult
    from scaler.cli.output.report import Report
    from scaler.engine.run import Outcome
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import CombinedPlan

_LABELS = {"masters": "masters", "etcd": "etcd members", "loadbalancers": "load balancers", "workers": "workers"}


def show_plan(plan: CombinedPlan, clusters: Sequence[Cluster], *, verbose: bool, plan_only: bool = True) -> None:
    """Print each round of ``plan``; ``clusters`` has the cluster before each round, and after the last one."""
    console = out()
    if plan.rounds:
        rounds = format_count(len(plan.rounds), "round")
        console.print(f"Plan: {plan.change} on cluster {plan.cluster}, in {rounds}", style="bold")
    arrow = "->" if console.options.ascii_only else "→"
    counts = ", ".join(_changed_counts(clusters[0], clusters[-1], arrow))
    if counts and len(plan.rounds) > 1:
        paragraph(console, f"Result: {counts}", "bold")
    for number, (part, cluster) in enumerate(zip(plan.rounds, clusters, strict=False), start=1):
        console.print()
        subject = "settings" if part.applies_inventory and part.kind.effect == "maintenance" else part.change
        plan_view.show(part, cluster, verbose=verbose, title=f"Round {number}: {subject}")
    # Each round has printed its own impact.
    own_findings = plan.model_copy(update={"rounds": ()}).findings
    for line in section("Impact:", findings_view.impact(own_findings, verbose=verbose)):
        paragraph(console, line, "yellow")
    if plan.rounds and plan.skipped:
        console.print()
    if not (plan.rounds or plan_only):
        # There is nothing to confirm, and the error that follows names the hosts that are left out.
        return
    for line in shown(_host_lines(plan.skipped), verbose=verbose).splitlines():
        paragraph(console, f"left out: {line}", "yellow")


def _changed_counts(before: Cluster, after: Cluster, arrow: str) -> Iterator[str]:
    """Yield a text like "workers 2 → 3" for each group whose hosts change."""
    old = names_by_group(before)
    new = names_by_group(after)
    for group, label in _LABELS.items():
        if old[group] != new[group]:
            yield f"{label} {len(old[group])} {arrow} {len(new[group])}"


def report_result(report: Report, result: CombinedResult, cluster: Cluster, *, plan_only: bool) -> None:
    """Report all runs as one result."""
    data = _result_data(result)
    expiries = [renewal_notice.earliest_expiry(cluster, run) for _, run in result.runs]
    earliest_expiry = min(filter(None, expiries), default=None)
    if earliest_expiry:
        data["renew_before"] = earliest_expiry.isoformat()
        report.warn(renewal_notice.finding(cluster, earliest_expiry))

    def show() -> None:
        for run in _runs_to_show(result, data):
            # Only the last table of control-plane membership is still true.
            is_outdated = run.measures.get("sets") is not data["measures"].get("sets")
            measures = {key: value for key, value in run.measures.items() if key != "sets" or not is_outdated}
            outcome.show(replace(run, measures=measures), verbose=report.verbose)
        if result.plan.empty and not result.skipped and not of_kind(report.findings, FindingKind.unmet):
            out().print(f"cluster {cluster.name}: nothing to do")

    report.result(data, show, None if plan_only else _error(result))


def _runs_to_show(result: CombinedResult, data: Mapping[str, Any]) -> list[Outcome]:
    """Return each run of apply; the runs of a command that adds the hosts it names count as one."""
    runs = [run for _, run in result.runs]
    if not (runs and result.plan.adds_to):
        return runs
    hosts = data["added"] or runs[-1].succeeded
    return [replace(runs[-1], succeeded=tuple(hosts), seconds=data["seconds"], measures=data["measures"])]


def _result_data(result: CombinedResult) -> dict[str, Any]:
    """Return the keys of a single change, with the hosts, warnings and measures of all runs."""
    data: dict[str, Any] = outcome.data(result.plan, None, {}) | {"runs": [], "skipped": result.skipped}
    for plan, run in result.runs:
        part = outcome.data(plan, run, {})
        if plan.applies_settings:
            # The repair of the endpoint has another key for its hosts.
            part.setdefault(result.plan.result, run.succeeded)
        for key in filter(None, ("added", "removed", result.plan.result, "repaired", "warnings")):
            data[key] = list(dict.fromkeys([*data[key], *part.get(key, ())]))
        for key in ("failed", "left", "later", "measures"):
            data[key] |= part[key]
        for step, seconds in part["seconds"].items():
            data["seconds"][step] = round(data["seconds"].get(step, 0) + seconds, 3)
        data["changed"] |= part["changed"] or not run.failed
        data["run"] = run.run
        data["runs"].append(run.run)
    return data


def _error(result: CombinedResult) -> ScalerError | None:
    """Return the error of a round that failed; it is a PartialError if hosts have succeeded before."""
    outcomes = [run for _, run in result.runs]
    error = result.error
    if outcomes and not error:
        plan, run = result.runs[-1]
        error = outcome.error(run, {})
        if error and plan.applies_settings and not run.left:
            error.hint = "correct the inventory, or repair the host; then run the same command again"
    # A rollback undoes the preparation for a join too.
    has_changed = bool(result.error) or any(run.succeeded for run in outcomes)
    if error is None or isinstance(error, AbortedError) or not has_changed:
        return error
    if result.error:
        error.message = as_lines(["the earlier rounds are done; in the next one:", error.message])
    return error.recast(PartialError)


def report_differences(
    report: Report, cluster: str, reasons: Mapping[str, str], unread: Container[str], next_step: str
) -> None:
    """Report the result of --check; ``reasons`` has the hosts that differ, and the ``unread`` ones."""
    data = {"changed": False, "differs": list(reasons), "differences": dict(reasons), "warnings": []}
    if not reasons:
        report.result(data, lambda: out().print(f"cluster {cluster} matches its inventory"))
        return
    # The history of a job shows only the first line.
    if differing := [name for name in reasons if name not in unread]:
        first_line = f"cluster {cluster} differs from its inventory on {shown(host_list(differing))}"
    else:
        first_line = f"cluster {cluster} could not be compared with its inventory on {shown(host_list(reasons))}"
    message = as_lines([first_line, _host_lines(reasons)])
    report.result(data, lambda: None, DiffersError(message, hint=next_step))


def _host_lines(reasons: Mapping[str, str]) -> str:
    """Return a line for each host; many similar lines have one summary."""
    lines = {}
    for name, reason in reasons.items():
        prefix = f"{name}: "
        lines[name] = prefix + reason.removeprefix(prefix)
    return by_host(lines.items())
