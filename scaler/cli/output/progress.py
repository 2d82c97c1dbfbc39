"""Print the progress of a run: with a spinner on a terminal, plain lines elsewhere, JSON lines for programs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from rich.text import Text

from scaler import steps
from scaler.cli.output.console import paragraph
from scaler.cli.output.hints import for_cluster
from scaler.cli.output.report import Output
from scaler.model.summaries import FEW, by_host, host_list, shown

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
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
        return Text.assemble(self.text, (f" {self._now() - self._began:.0f} s", "dim"))


class ProgressPrinter:
    """An observer that prints the events of a run.

    With more than a few hosts, and without --verbose, it prints what happened to single hosts as a summary: failures
    before the next other event, rollbacks when the last one has ended.
    """

    def __init__(self, report: Report) -> None:
        self._report = report
        self._status: Status | None = None
        self._label: _Elapsed
        self._began: datetime | None = None
        self._summarizes = False
        self._failures: list[Event] = []
        self._undone: list[str] = []
        self._rolling_back: set[str] = set()

    def on_event(self, event: Event) -> None:
        """Print one event."""
        if self._report.output is Output.jsonl:
            event = event.model_copy(update={"message": for_cluster(event.message)})
            self._report.line(event.model_dump(mode="json", exclude_defaults=True))
        elif self._report.output is Output.text:
            self._print(event)

    def _print(self, event: Event) -> None:
        if event.kind == "run-started":
            self._summarizes = len(event.hosts) > FEW and not self._report.verbose
        elif event.kind == "step-intent":
            self._began = event.at
            self._spin(f"{steps.find(event.step).title} ({self._names(event.hosts)})")
        elif event.kind == "undo-intent":
            self._print_undo(event)
        elif event.kind == "step-progress" and self._status is not None and not self._rolling_back:
            self._show(steps.find(event.step).title, event)
        elif event.kind == "notice":
            paragraph(self._report.err, event.message)
        elif event.kind == "lease-left":
            paragraph(self._report.err, f"warning: {event.message}", "yellow")
        else:
            self._print_outcome(event)

    def _show(self, title: str, event: Event) -> None:
        """Show the progress of a step beside the spinner; without the step's title if the line would be cut off."""
        text = f"{title}: {event.message}" if event.message else f"{title} ({self._names(event.hosts)})"
        fits = len(text) + _SPINNER_COLUMNS <= self._report.err.width
        self._label.text = text if fits else event.message or text

    def _print_undo(self, event: Event) -> None:
        if not self._summarizes:
            self._spin(f"rolling back: {steps.find(event.step).title} ({self._names(event.hosts)})")
        elif not self._rolling_back.issuperset(event.hosts):
            if not self._rolling_back:
                self._print_results()
            done = len(self._rolling_back)
            self._rolling_back.update(event.hosts)
            if self._report.err.is_terminal or done % _UNDONE_PER_LINE == 0:
                self._spin(f"rolling back {self._names(event.hosts)}" + (f" ({done} done)" if done else ""))

    def _print_outcome(self, event: Event) -> None:
        if event.kind in {"host-failed", "host-left"}:
            self._failures.append(event)
        elif event.kind == "host-undone":
            self._undone += event.hosts
        if not self._summarizes or event.kind in {"step-done", "run-ended"}:
            self._print_results()
        if event.kind in {"step-done", "run-ended"}:
            self._stop()
            self._rolling_back.clear()
        if event.kind == "step-done" and event.hosts:
            seconds = (event.at - self._began).total_seconds() if self._began else 0.0
            result = event.message or steps.find(event.step).title
            self._report.err.print(f"✓ {result}: {self._names(event.hosts)} ({seconds:.1f} s)")

    def _print_results(self) -> None:
        """Print the hosts that have failed or were rolled back since the last call."""
        if self._failures:
            self._stop()
            # The error at the end has the rest, such as the line of a log.
            firsts = ((", ".join(each.hosts), each.message.partition("\n")[0]) for each in self._failures)
            paragraph(self._report.err, shown(by_host(((who, f"✗ {who}: {why}") for who, why in firsts), "")), "red")
        if self._undone:
            self._report.err.print(f"↩ {self._names(self._undone)}: this run's changes were rolled back")
        self._failures, self._undone = [], []

    def _names(self, hosts: Iterable[str]) -> str:
        return shown(host_list(hosts), verbose=self._report.verbose)

    def _spin(self, text: str) -> None:
        self._stop()
        if self._report.err.is_terminal:
            self._label = _Elapsed(text, self._report.err.get_time)
            self._status = self._report.err.status(self._label)
            self._status.start()
        else:
            self._report.err.print(f"… {text}")

    def _stop(self) -> None:
        if self._status is not None:
            self._status.stop()
            self._status = None
