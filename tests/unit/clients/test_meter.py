from __future__ import annotations

import io

import pytest
from rich.console import Console

from scaler.cli.output.report import Output, Report
from scaler.clients.meter import Meter
from scaler.model.base import Gauge


def test_bytes_and_the_time_left_are_reported_at_most_once_a_second() -> None:
    now, said = [100.0], list[str]()
    meter = Meter("sending files", said.append, lambda: now[0])
    now[0] += 60
    meter.expect(900_000_000)
    for _ in range(4):
        now[0] += 0.5
        meter.add(3_000_000)
    assert said == ["sending files: 6 of 900 MB (2 min 29 s left)", "sending files: 12 of 900 MB (2 min 28 s left)"]
    now[0] += 8
    meter.add(588_000_000)
    assert said[-1] == "sending files: 600 of 900 MB (5 s left)"
    meter.add(300_000_000)
    assert said[-1] == ""


def test_a_short_transfer_reports_nothing() -> None:
    said = list[str]()
    meter = Meter("kubelet", said.append, lambda: 0)
    meter.expect(2)
    meter.add(1)
    meter.add(1)
    assert said == []


@pytest.mark.parametrize("terminal", [True, False])
def test_only_a_terminal_shows_the_figures_and_they_leave_no_line(*, terminal: bool) -> None:
    report, screen = Report("add-node", Output.text), io.StringIO()
    report._console = Console(file=screen, force_terminal=terminal)
    for message in (Gauge("kubelet: 6 of 90 MB (14 s left)"), Gauge()):
        report.say(message)
    assert screen.getvalue() == ("kubelet: 6 of 90 MB (14 s left)\x1b[K\r\x1b[K\r" if terminal else "")
