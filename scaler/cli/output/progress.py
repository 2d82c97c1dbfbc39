"""Print the progress of a run: with a spinner on a terminal, plain lines elsewhere, JSON lines for programs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from rich.text import Text

from scaler.cli.output import step_lines
from scaler.cli.output.console import paragraph
from scaler.cli.output.hints import add_cluster_option
from scaler.cli.output.report import Output
from scaler.clients.local import terminal
from scaler.engine.events import ANNOUNCED
from scaler.engine.lease import UNLOCK
from scaler.model.findings import Finding
from scaler.model.plans import known_steps
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import Tag
from scaler.model.summaries import FEW, by_host, host_list, shown, without_name

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from datetime import datetime

    from rich.status import Status

    from scaler.cli.output.report import Report
    from scaler.engine.events import Event

# Without a terminal, the rollback of many hosts has one line for this many.
_UNDONE_PER_LINE = 25
# For the spinner and the elapsed time.
_SPINNER_COLUMNS = 8


class _Elapsed:
    """The text beside a spinner, with the seconds since it started."""

    def __init__(self, text: str, now: Callable[[], float]) -> None:
        self.text = text
        self._now = now
        self._began = now()

    def __rich__(self) -> Text:
        """Return the text for this refresh."""
        seconds = self._now() - self._began
        return Text.assemble(self.text, (f" {seconds:.0f} s", "dim"))


class ProgressPrinter:
    """An observer that prints the events of a run.

    With more than a few hosts, and without --verbose, it prints what happened to single hosts as a summary: failures
    before the next other event, rollbacks when the last one has ended.
    """

    def __init__(self, report: Report) -> None:
        self._report = report
        self._spinner: Status | None = None
        # Assigned whenever a spinner starts.
        self._spinner_label: _Elapsed
        self._step_started_at: datetime | None = None
        # True in a run with many hosts: their failures and rollbacks are collected, and printed when the step ends.
        self._summarizes_hosts = False
        self._applies_inventory = False
        self._unprinted_failures: list[Event] = []
        self._unprinted_undone_hosts: list[str] = []
        self._hosts_in_rollback: set[str] = set()

    def on_event(self, event: Event) -> None:
        """Print one event."""
        if self._report.output is Output.jsonl:
            event = event.model_copy(update={"message": add_cluster_option(event.message)})
            self._report.line(event.model_dump(mode="json", exclude_defaults=True))
        elif self._report.output is Output.text:
            self._print(event)

    def _print(self, event: Event) -> None:
        """Print one event for people."""
        if event.kind == "run-started":
            self._summarizes_hosts = len(event.hosts) > FEW and not self._report.verbose
            self._applies_inventory = bool(event.data.get("applies_inventory"))
        elif event.kind == "step-intent":
            # An "intent" event announces work that is about to start.
            self._step_started_at = event.at
            self._start_spinner(self._step_with_hosts(event))
        elif event.kind == "undo-intent":
            self._print_undo(event)
        elif event.data.get(ANNOUNCED):
            paragraph(self._report.err, event.message, "yellow")
        elif event.kind == "step-progress" and self._spinner_shows_step():
            self._update_spinner(event)
        elif event.kind == "notice":
            paragraph(self._report.err, event.message)
        elif event.kind == "lease-left":
            self._report.warn(Finding.action("lease-left", event.message, fix=f"then: {UNLOCK}"))
        else:
            self._print_outcome(event)

    def _update_spinner(self, event: Event) -> None:
        """Show the progress of a step beside the spinner; without the step's title if the line would be cut off."""
        if not event.message:
            self._spinner_label.text = self._step_with_hosts(event)
            return
        with_title = f"{self._title_of(event.step)}: {event.message}"
        fits = len(with_title) + _SPINNER_COLUMNS <= self._report.err.width
        self._spinner_label.text = with_title if fits else event.message

    def _print_undo(self, event: Event) -> None:
        """Show that a step is being undone; a summary shows only the start of each host's rollback."""
        if not self._summarizes_hosts:
            self._start_spinner(f"rolling back: {self._step_with_hosts(event)}")
        elif not self._hosts_in_rollback.issuperset(event.hosts):
            self._print_rollback_start(event.hosts)

    def _print_rollback_start(self, hosts: Sequence[str]) -> None:
        """Show that ``hosts`` are rolled back next; without a terminal, print one line for many hosts."""
        done_count = len(self._hosts_in_rollback)
        self._hosts_in_rollback.update(hosts)
        text = f"rolling back {self._format_hosts(hosts)}"
        if done_count:
            text += f" ({done_count} done)"
        else:
            # The failures come before the first rollback.
            self._flush_host_results()
        if self._report.err.is_terminal or done_count % _UNDONE_PER_LINE == 0:
            self._start_spinner(text)

    def _print_outcome(self, event: Event) -> None:
        """Print that a host has failed or was rolled back, or that a step is done.

        When a run with many hosts is summarized, the results of the hosts are held back until the step or the run
        ends.
        """
        if event.kind in {"host-failed", "host-left"}:
            # "host-left" means that the host was left partly changed.
            self._unprinted_failures.append(event)
        elif event.kind == "host-undone":
            self._unprinted_undone_hosts += event.hosts

        if event.kind in {"step-done", "run-ended"}:
            self._flush_host_results()
            self._stop_spinner()
            self._hosts_in_rollback.clear()
        elif not self._summarizes_hosts:
            self._flush_host_results()

        if event.kind == "step-done" and event.hosts:
            self._print_step_done(event)

    def _print_step_done(self, event: Event) -> None:
        """Print a finished step with its hosts and its duration."""
        seconds = (event.at - self._step_started_at).total_seconds() if self._step_started_at else 0.0
        line = step_lines.done(self._title_of(event.step), event, verbose=self._report.verbose)
        self._report.err.print(f"✓ {line} ({seconds:.1f} s)")

    def _flush_host_results(self) -> None:
        """Print the hosts that have failed or were rolled back since the last call."""
        if self._unprinted_failures:
            self._stop_spinner()
            paragraph(self._report.err, _describe_failures(self._unprinted_failures), "red")
        if self._unprinted_undone_hosts:
            self._report.err.print(
                f"↩ {self._format_hosts(self._unprinted_undone_hosts)}: this run's changes were rolled back"
            )
        self._unprinted_failures = []
        self._unprinted_undone_hosts = []

    def _title_of(self, step: str) -> str:
        """Return the title of ``step``; a run that applies the inventory does not write it."""
        if self._applies_inventory and step_matches(step, Tag.ADDS_TO_INVENTORY, Tag.REMOVES_FROM_INVENTORY):
            return "Record the change"
        return known_steps.find(step).title

    def _step_with_hosts(self, event: Event) -> str:
        """Return a text like "Drain nodes (n1, n2)"."""
        title = self._title_of(event.step)
        hosts = step_lines.own_hosts(event.step, event.hosts)
        return f"{title} ({self._format_hosts(hosts)})" if hosts else title

    def _format_hosts(self, hosts: Iterable[str]) -> str:
        """Return the names of ``hosts`` as text; a long list is shortened, except with --verbose."""
        return shown(host_list(hosts), verbose=self._report.verbose)

    def _start_spinner(self, text: str) -> None:
        """Show ``text`` beside a new spinner; without a terminal, print it as a line."""
        self._stop_spinner()
        if self._report.err.is_terminal:
            self._spinner_label = _Elapsed(text, self._report.err.get_time)
            self._spinner = self._report.err.status(self._spinner_label)
            self._spinner.start()
            terminal.SPINNERS.add(self._spinner)
        else:
            self._report.err.print(f"… {text}")

    def _spinner_shows_step(self) -> bool:
        """Return whether a spinner is running for a step, and not for a rollback."""
        return self._spinner is not None and not self._hosts_in_rollback

    def _stop_spinner(self) -> None:
        if self._spinner is not None:
            terminal.SPINNERS.discard(self._spinner)
            self._spinner.stop()
            self._spinner = None


def _describe_failures(failures: Sequence[Event]) -> str:
    """Return the first line of each failure; the failures of many hosts are summarized."""
    host_lines = []
    for failure in failures:
        hosts = ", ".join(failure.hosts)
        # The error at the end has the other lines, such as the line of a log.
        reason = without_name(hosts, failure.message).partition("\n")[0]
        host_lines.append((hosts, f"✗ {hosts}: {reason}"))
    return shown(by_host(host_lines, ""))
