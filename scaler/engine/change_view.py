"""The parts of a printed plan, and of a result, that a change can describe in its own way."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from scaler.engine.run import Outcome
    from scaler.model.inventory import Cluster, Subject
    from scaler.model.plans.plan import AnyPlan, StepSpec


# The names of hosts, and the text that says what changes on them.
PlannedEdit = tuple[Sequence[str], str]
NO_ROLLBACK = "none; after a failure, run the same command again"


class ChangeView:
    """The view of most changes; the others name a subclass in their ``ChangeKind``.

    The methods are in the order of the printed plan. Where one returns None, the text is derived from the steps.
    """

    def __init__(self, plan: AnyPlan, *, verbose: bool = False) -> None:
        self.plan = plan
        self.verbose = verbose

    def format_hosts(self, names: Iterable[str]) -> str:
        """Return the host ``names`` as text; a long list is shortened unless the view is verbose."""
        # This string also carries a summary, such as "200 hosts w[001:200]"; ``shown`` picks one of the two forms.
        text_with_summary = host_list(names)
        return shown(text_with_summary, verbose=self.verbose)

    def present_state(self) -> str:
        """Return the word for a host that needs no change, as in "n1 is absent already"."""
        if self.plan.removes_from:
            return "absent"
        if isinstance(self.plan, PoolPlan) and self.plan.wants.pool and not self.plan.wants.servers:
            size = self.plan.wants.size
            return "set up as requested" if size is None else f"at size {size}"
        return self.plan.kind.result or "there"

    def result(self, cluster: Cluster, arrow: str) -> Iterable[str] | None:
        """Return None for the default "Result" line; a subclass can return the parts of its own line.

        ``arrow`` is the symbol to print between an old and a new value.
        """
        del cluster, arrow
        return None

    def listed_hosts(self) -> Sequence[Subject]:
        """Return the hosts that are listed below the result."""
        return self.plan.hosts

    def host_remarks(self) -> Mapping[str, str] | None:
        """Return None for the default remarks after the listed hosts; a subclass can return its own, by host name."""
        return None

    def details(self) -> Iterable[str]:
        """Return no lines; a subclass can return lines to print before the warnings, even for an empty plan."""
        return ()

    def notes(self) -> Iterable[str]:
        """Return no lines; a subclass can list what is lost by the change, to print after the warnings."""
        return ()

    def phases(self) -> Iterable[str] | None:
        """Return None for the default summary of the steps; a subclass can return a line for each of its phases."""
        return None

    def order_before_batches(self) -> tuple[list[str], Sequence[StepSpec]]:
        """For a rolling change, return the lines for the steps before the first batch, and the remaining steps."""
        return [], self.plan.steps

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterable[PlannedEdit]:
        """Return the edits on existing hosts: by default only ``common``, to which a subclass can add its own.

        ``common`` are the edits by steps that several commands share.
        """
        del cluster
        return common

    def effects(self, edits: Sequence[str]) -> Iterable[str]:
        """Return the section that follows the steps; ``edits`` has a line for each change on existing hosts."""
        return section("Changes on existing hosts:", edits)

    def rollback(self) -> str | None:
        """Return None for the default "Rollback" line; a subclass can return its own text."""
        return None

    def result_data(self, outcome: Outcome | None) -> dict[str, Any]:
        """Return no keys; a subclass can add its own to the JSON result. ``outcome`` is None if nothing was run."""
        del outcome
        return {}

    def next_commands(self, run: str, begun: Collection[str]) -> str | None:
        """Return None for the default advice about an unfinished ``run``, which has ``begun`` these steps."""
        del run, begun
        return None


def view_of(plan: AnyPlan, *, verbose: bool = False) -> ChangeView:
    """Return the view of ``plan``; each kind of change names the class of its view."""
    view_class: type[ChangeView] = plan.kind.view() if plan.kind.view else ChangeView
    return view_class(plan, verbose=verbose)


def section(title: str, lines: Iterable[str]) -> list[str]:
    """Return ``title`` with the indented ``lines`` below it; nothing if there are no lines."""
    indented = [f"  {line}" for line in lines]
    return [title, *indented] if indented else []


def format_count(number: int, noun: str) -> str:
    """Return the number with its noun: "1 host", "2 hosts"."""
    return f"1 {noun}" if number == 1 else f"{number} {noun}s"
