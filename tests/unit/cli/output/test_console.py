from __future__ import annotations

import io
import sys
from contextlib import redirect_stdout
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from hypothesis import given
from hypothesis import strategies as st

from scaler.cli.output.console import err, out, paragraph
from scaler.cli.output.progress import ProgressPrinter
from scaler.cli.output.report import Output, Report
from scaler.engine.events import Event
from tests.unit.cli.command_tree import during

if TYPE_CHECKING:
    import pytest

TEXT = "fd00:b:c::1 [red]web[/red] :warning: " + "word " * 99 + "end"


def test_text_is_printed_as_it_is_and_never_wrapped_in_a_pipe(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    out().print(TEXT)
    out(soft_wrap=False).print(TEXT)
    err().print(TEXT)
    assert capsys.readouterr() == (f"{TEXT}\n" * 2, f"{TEXT}\n")


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def on_terminal(text: str, columns: int) -> list[str]:
    with redirect_stdout(Terminal()) as terminal, during("status -c prod"):
        console = out()
        console.size = (columns, 25)
        paragraph(console, text)
    return terminal.getvalue().splitlines()


def test_a_terminal_gets_lines_that_end_between_words() -> None:
    assert on_terminal("  4. Start: kube-apiserver, kube-controller-manager, kube-scheduler", 60) == [
        "  4. Start: kube-apiserver, kube-controller-manager,",
        "     kube-scheduler",
    ]


def test_a_command_is_never_wrapped() -> None:
    hint = "next:  continue it: scaler runs resume 20260301-020000-1f3c; or read: journalctl -u kubelet -n 50"
    assert on_terminal(hint, 40) == [
        "next:  continue it:",
        "       scaler runs resume 20260301-020000-1f3c --cluster prod;",
        "       or read:",
        "       journalctl -u kubelet -n 50",
    ]


@given(st.text("ab-夜 \n", max_size=120), st.integers(20, 40))
def test_wrapping_keeps_every_word_whole(text: str, columns: int) -> None:
    lines = on_terminal(text, columns)
    assert " ".join(lines).split() == text.split()
    assert all(len(line.rstrip()) <= columns or len(line.split()) == 1 for line in lines)


def test_the_spinner_shows_the_elapsed_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stderr", terminal := Terminal())
    monkeypatch.setenv("TERM", "xterm")
    report, now = Report("init", Output.text), 1000.0
    report.err.get_time = lambda: now
    progress, at = ProgressPrinter(report), datetime.now(UTC)
    progress.on_event(Event(kind="step-intent", at=at, run="r", step="nodes_drained", hosts=("n1",)))
    now += 89
    progress.on_event(Event(kind="run-ended", at=at, run="r"))
    assert " 89 s" in terminal.getvalue()
