"""What a change of 200 hosts prints: summaries with the exceptions, and everything with --verbose or for programs."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest
import typer

from scaler.cli.output import outcome, plan_view
from scaler.cli.output.progress import ProgressPrinter
from scaler.cli.output.report import Output, Report
from scaler.engine.events import Event
from scaler.engine.run import Outcome
from scaler.errors import PreflightError
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan, StepSpec
from scaler.preflight import as_text, on_host
from tests.declared_plans import ADD_NODE_STEPS
from tests.unit.examples import cluster, host

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.engine.events import Kind

NAMES = tuple(f"w{number:03}" for number in range(1, 201))
USUAL, EXCEPTION = "swap is on", "the disk is full"
REASONS = dict.fromkeys(NAMES, USUAL) | {"w117": EXCEPTION}


def plan(report: Report) -> None:
    wanted = Plan(
        change="add-node",
        cluster="prod",
        hosts=tuple(host(name, number) for number, name in enumerate(NAMES, 20)),
        steps=tuple(StepSpec(step=step, hosts=NAMES) for step in ADD_NODE_STEPS),
        warnings=tuple(Finding.impact("down", f"{why} on {name}", subject=name) for name, why in REASONS.items()),
    )
    plan_view.show(wanted, cluster(), verbose=report.verbose)


def preflight(report: Report) -> None:
    findings = [on_host(name, "system", Finding.unmet("broken", why)) for name, why in REASONS.items()]
    with pytest.raises(typer.Exit):
        report.fail(PreflightError(as_text(findings)))


def progress(report: Report) -> None:
    printer = ProgressPrinter(report)

    def send(kind: Kind, *hosts: str, message: str = "") -> None:
        at = datetime.now(UTC)
        printer.on_event(Event(kind=kind, at=at, run="r", step="worker_installed", hosts=hosts, message=message))

    send("run-started", *NAMES)
    send("step-intent", *NAMES)
    for name in NAMES[50:]:
        send("host-failed", name, message=REASONS[name])
    for name in NAMES[50:]:
        send("undo-intent", name)
        send("undo-intent", name)
        send("host-undone", name)
    send("step-done", *NAMES[:50])
    send("run-ended")


def failures(report: Report) -> None:
    run = Outcome("r", NAMES[:50], failed={name: REASONS[name] for name in NAMES[50:]})
    with pytest.raises(typer.Exit):
        report.result({}, lambda: outcome.show(run, verbose=report.verbose), outcome.error(run, {}))


def warnings(report: Report) -> None:
    report.warn(*(Finding.action("broken", why, fix=f"fix {name}", subject=name) for name, why in REASONS.items()))
    report.result({}, lambda: None)


@pytest.mark.parametrize("show", [plan, preflight, progress, failures, warnings])
def test_the_output_fits_on_a_screen_and_has_the_exception(
    show: Callable[[Report], None], capsys: pytest.CaptureFixture[str]
) -> None:
    show(Report("add-node", Output.text))
    lines = "".join(capsys.readouterr()).splitlines()
    assert len(lines) <= 24
    assert max(map(len, lines)) <= 120
    assert sum(USUAL in line for line in lines) == 1
    assert any("w[118:200]" in line for line in lines)
    assert any(line for line in lines if "w117" in line and EXCEPTION in line)

    show(Report("add-node", Output.text, verbose=True))
    assert "".join(capsys.readouterr()).count(USUAL) >= 149


def test_progress_names_the_hosts_that_were_rolled_back_and_those_that_succeeded(
    capsys: pytest.CaptureFixture[str],
) -> None:
    progress(Report("add-node", Output.text))
    *_, undone, done = capsys.readouterr().err.splitlines()
    assert undone.startswith("↩ 150 hosts w[051:200]")
    assert "50 hosts w[001:050]" in done


@pytest.mark.parametrize("show", [preflight, failures])
def test_programs_get_a_line_for_each_host(show: Callable[[Report], None], capsys: pytest.CaptureFixture[str]) -> None:
    show(Report("add-node", Output.json))
    lines = json.loads(capsys.readouterr().out)["error"]["message"].splitlines()
    assert tuple(line.partition(":")[0] for line in lines[-150:]) == NAMES[50:]
