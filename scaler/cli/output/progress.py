"""Print the progress of a run: with a spinner on a terminal, plain lines elsewhere, JSON lines for programs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from rich.text import Text

from scaler import steps
from scaler.cli.output.console import paragraph
from scaler.cli.output.hints import for_cluster
from scaler.cli.output.report import Output

if TYPE_CHECKING:
    from collections.abc import Callable
    from datetime import datetime

    from rich.status import Status

    from scaler.cli.output.report import Report
    from scaler.engine.events import Event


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
    """An observer that prints the events of a run."""

    def __init__(self, report: Report) -> None:
        self._report = report
        self._status: Status | None = None
        self._label: _Elapsed
        self._began: datetime | None = None

    def on_event(self, event: Event) -> None:
        """Print one event."""
        if self._report.output is Output.jsonl:
            event = event.model_copy(update={"message": for_cluster(event.message)})
            self._report.line(event.model_dump(mode="json", exclude_defaults=True))
        elif self._report.output is Output.text:
            self._print(event)

    def _print(self, event: Event) -> None:
        who = ", ".join(event.hosts)
        if event.kind == "step-intent":
            self._began = event.at
            self._spin(f"{steps.find(event.step).title} ({who})")
        elif event.kind == "undo-intent":
            self._spin(f"rolling back: {steps.find(event.step).title} ({who})")
        elif event.kind == "step-progress" and self._status is not None:
            self._label.text = f"{steps.find(event.step).title}: {event.message}"
        elif event.kind == "notice":
            paragraph(self._report.err, event.message)
        else:
            self._print_outcome(event, who)

    def _print_outcome(self, event: Event, who: str) -> None:
        console = self._report.err
        if event.kind in {"step-done", "host-failed", "host-left", "run-ended"}:
            self._stop()
        if event.kind == "step-done" and event.hosts:
            seconds = (event.at - self._began).total_seconds() if self._began else 0.0
            console.print(f"✓ {steps.find(event.step).title}: {who} ({seconds:.1f} s)")
        elif event.kind in {"host-failed", "host-left"}:
            # The error at the end has the rest, such as the line of a log.
            first, _, _ = event.message.partition("\n")
            paragraph(console, f"✗ {who}: {first}", "red")
        elif event.kind == "host-undone":
            console.print(f"↩ {who}: this run's changes were rolled back")
        elif event.kind == "lease-left":
            paragraph(console, f"warning: {event.message}", "yellow")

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
