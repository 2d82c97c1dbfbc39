"""Format a plan as text: what is done on each host, in order, and what is not changed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler import steps
from scaler.cli.output.console import out, paragraph

if TYPE_CHECKING:
    from scaler.plan.plan import AnyPlan
    from scaler.plan.standby import Sizing


def show(plan: AnyPlan, settings: object) -> None:
    """Print ``plan`` to standard output."""
    console = out()
    planned = {host.name for host in plan.hosts}
    for name in plan.present:
        console.print(f"{name} is {_there(plan)} already" + ("" if name in planned else ": nothing to do"))
    for warning in plan.warnings:
        paragraph(console, f"warning: {warning}", "yellow")
    if plan.empty:
        return
    console.print(f"Plan: {plan.change} on cluster {plan.cluster}", style="bold")
    sizing: Sizing | None = getattr(plan, "sizing", None)
    reasons = sizing.chosen if sizing else {}
    for host in plan.hosts:
        console.print(f"  {host.display_name}" + (f": {reasons[host.name]}" if host.name in reasons else ""))
    if sizing and reasons:
        short = [f"{sizing.short} more should leave, and cannot"] if sizing.short else []
        for line in (*short, *sizing.staying):
            paragraph(console, f"  {line}", "yellow")
    names = set()
    for number, spec in enumerate(plan.steps, 1):
        step = steps.find(spec.step)
        console.print(f"{number:3}. {step.title}: {', '.join(spec.hosts)}")
        # The second master has the same steps as the first one, so they are only described once.
        for line in step.describe(plan, settings) if spec.step not in names else ():
            paragraph(console, f"       {line}", "dim")
        names.add(spec.step)
    if plan.untouched:
        console.print(f"Not touched: {plan.untouched}")


def _there(plan: AnyPlan) -> str:
    return "absent" if plan.leaves else "prefetched" if plan.change == "prefetch" else "there"
