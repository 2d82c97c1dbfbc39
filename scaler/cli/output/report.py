"""Print the output of one command: text for people, json for one envelope at the end, jsonl for each event at once.

The envelope: ``{"schema": "scaler/v1", "command": …, "ok": …, "exit_code": …, "data": {…}}``, with ``"error": {"kind",
"message", "hint"}`` if the command failed, and ``"findings": […]`` if it has any.
Results go to standard output, everything else to standard error.
"""

from __future__ import annotations

import json
import sys
import traceback
from contextlib import contextmanager
from enum import StrEnum
from typing import Any
lazy from collections.abc import Callable, Collection, Iterator, Sequence

import typer
from typer._click.globals import get_current_context
lazy from rich.console import Console

from scaler.cli import typed, unused_options
from scaler.cli.output import findings_view, hints, streams
from scaler.clients import pins
from scaler.errors import NOT_WRITABLE_ERRNOS, AbortedError, FileError, NotNowError, ScalerError, UnmetError
from scaler.model.findings import Finding, FindingKind, as_error, later_of, of_kind, warnings_of
from scaler.model.redaction.known import SECRETS
from scaler.model.summaries import shown
lazy from scaler.change.change import PlanDigest
lazy from scaler.cli.output.console import err
lazy from scaler.clients.local import user_files
lazy from scaler.inventory.installers.update import Update
lazy from scaler.model.base import Detail, Gauge
lazy from scaler.model.plans.plan import AnyPlan

SCHEMA = "scaler/v1"
_CLEAR_TO_END_OF_LINE = "\x1b[K"


class Output(StrEnum):
    """Formats of --output."""

    text = "text"
    json = "json"
    jsonl = "jsonl"


class Report:
    """The output of a command, while it runs and when it ends."""

    def __init__(self, command: str, output: Output, *, verbose: bool = False, reports_commit: bool = False) -> None:
        self.command = command
        self.output = output
        self.verbose = verbose
        self._prints_file = False
        self.findings: list[Finding] = []
        # With --plan nothing is to be done, so no finding changes the exit code.
        self.is_plan_only = False
        # The hash of the plan; a user passes it to --expect to run only the plan that was reviewed.
        self.digest: PlanDigest | None = None
        # The plan that --expect refused.
        self.unexpected_plan: AnyPlan | None = None
        # The plan that was approved to run.
        self.confirmed_plan: AnyPlan | None = None
        # Advice on updating the installer that built the cluster; it is printed after a result or an error.
        self.installer_update: Update | None = None
        # The ID of the commit that --commit made, or why it failed.
        self.commit_id = ""
        self.commit_error: ScalerError | None = None
        # Whether --commit was given, so that the JSON result reports the commit.
        self._reports_commit = reports_commit
        self._console: Console | None = None

    @property
    def err(self) -> Console:
        """Return the console on standard error, which is only created when needed (rich takes time to import)."""
        if self._console is None:
            self._console = err()
        return self._console

    def say(self, message: str) -> None:
        """Print a progress message; with --output json, print nothing.

        In text output, two subclasses of str are special: a ``Gauge`` overwrites the current line, and a ``Detail``
        is printed only with --verbose.
        """
        if self.output is Output.jsonl:
            self.line({"kind": "progress", "message": hints.add_cluster_option(message)})
        elif self.output is Output.text:
            if isinstance(message, Gauge):
                self._overwrite_line(message)
            elif self.verbose or not isinstance(message, Detail):
                self.err.print(self._format_for_people(message), style="dim")

    def _overwrite_line(self, message: str) -> None:
        """On a terminal, show ``message`` in the current line, where the next output replaces it."""
        if self.err.is_terminal:
            one_line = SECRETS.hide(message)[: self.err.width - 1]
            self.err.file.write(f"{one_line}{_CLEAR_TO_END_OF_LINE}\r")
            self.err.file.flush()

    def warn(self, *findings: Finding) -> None:
        """Keep ``findings`` for the result; their kinds decide what ``result`` does with them."""
        self.findings = list(dict.fromkeys([*self.findings, *findings]))

    def retract(self, findings: Collection[Finding]) -> None:
        """Drop ``findings``, which a later run has made needless."""
        self.findings = [each for each in self.findings if each not in findings]

    def preview(self, planned: Sequence[Finding]) -> None:
        """Print the findings so far and the ``planned`` ones, for a person who is about to confirm a change."""
        self._print_findings([*self.findings, *planned], to_stderr=False)

    def _print_findings(self, findings: Sequence[Finding], *, to_stderr: bool) -> None:
        # A plan has printed its impact already.
        others = [each for each in findings if not each.is_impact]
        for line in findings_view.lines(others, verbose=self.verbose):
            # Not wrapped, so that commands can be copied.
            typer.secho(hints.add_cluster_option(line), fg="yellow", err=to_stderr)

    def line(self, value: dict[str, Any]) -> None:
        """Write one JSON line."""
        streams.write_verbatim(json.dumps(value if self._prints_file else SECRETS.hide_json(value)) + "\n")

    def result(self, data: dict[str, Any], show: Callable[[], None], error: ScalerError | None = None) -> None:
        """Print the result: call ``show`` for text output, or print ``data`` as JSON.

        The exit code is that of ``error``, else that of a failed --commit, else 2 if a finding says that a part of the
        request is not done.
        """
        if error and self.commit_error:
            self.warn(Finding.unmet("commit-failed", self.commit_error.message, fix=self.commit_error.hint))
        if self.installer_update:
            self.warn(*self.installer_update.findings)
        error = error or self.commit_error or self._error_of_findings()
        if error:
            self.warn(*error.earlier_findings, *error.findings)
            # ``data["run"]`` is the ID of the run, if one was started.
            self._extend_hint(error, has_run=bool(data.get("run")))
        if self.output is Output.text:
            self._print_text(show, error)
        else:
            self.line(self.envelope(data, error))
        if error is not None:
            raise typer.Exit(error.exit_code)

    def _error_of_findings(self) -> ScalerError | None:
        unmet = of_kind(self.findings, FindingKind.loss, FindingKind.unmet)
        if self.is_plan_only or not unmet:
            return None
        return as_error(unmet, UnmetError)

    def file_result(self, data: dict[str, Any], text: str) -> None:
        """Print a file that the user has requested, like a kubeconfig; it would not work with a placeholder."""
        self._prints_file = True
        self.result(data, lambda: streams.write_verbatim(text))

    def _extend_hint(self, error: ScalerError, *, has_run: bool) -> None:
        """Add advice to ``error`` if the command cannot simply be repeated: it has a relative size, or --expect."""
        error.hint = hints.for_relative_size(error.hint, self.confirmed_plan)
        if has_run and self.digest and self.digest.is_expected:
            error.hint += "\nthe rest of the change may have another digest: get it with --plan in place of --expect"

    def _print_text(self, show: Callable[[], None], error: ScalerError | None) -> None:
        """Print the result for people with ``show``, then the error, and last the findings."""
        show()
        self._print_ending()
        sys.stdout.flush()
        if error is not None:
            self._print_error(error)
        in_error = set(error.findings) if error else set()
        others = [each for each in self.findings if each not in in_error]
        self._print_findings(others, to_stderr=self._prints_file)

    def fail(self, error: ScalerError) -> None:
        """Print only ``error``, and end the command with its exit code."""
        self.result({}, lambda: None, error)

    def envelope(self, data: dict[str, Any], error: ScalerError | None) -> dict[str, Any]:
        """Return the JSON object that programs get as the result; the commands in its hints name the cluster."""
        envelope: dict[str, Any] = {
            "schema": SCHEMA,
            "command": self.command,
            "ok": error is None,
            "exit_code": error.exit_code if error else 0,
            "data": self._complete_data(data),
        }
        if error is not None:
            envelope["error"] = {"kind": error.kind, "message": error.message, "hint": error.hint}
        if self.findings:
            envelope["findings"] = [each.to_json() for each in self.findings]
        return {key: hints.in_data(value, key=key) for key, value in envelope.items()}

    def _complete_data(self, result: dict[str, Any]) -> dict[str, Any]:
        """Return a command's ``result`` with the keys that commands share: digest, warnings, commit and installer."""
        data = dict(result)
        if self.unexpected_plan:
            data = {"plan": self.unexpected_plan.to_json(), "changed": False}
        # A command that fails without a result gets neither a digest nor warnings.
        if data:
            if self.digest:
                data["digest"] = self.digest.value
            data |= self._texts_of_findings(data)
        if self._reports_commit:
            data["commit"] = self.commit_id or None
        if update := self.installer_update:
            data["installer"] = hints.in_data(update.model_dump(), key="later")
            if update.state == "planned":
                data["warnings"] = [*data.get("warnings", ()), f"{update.name}: {update.text}"]
            else:
                data["later"] = {**data.get("later", {}), update.name: update.text}
        return data

    def _texts_of_findings(self, data: dict[str, Any]) -> dict[str, Any]:
        """Return ``warnings`` and ``later`` for the result ``data``; a warning that its plan has is not repeated."""
        texts: dict[str, Any] = {}
        in_plan = set((data.get("plan") or {}).get("warnings", ()))
        if warnings := [text for text in warnings_of(self.findings) if text not in in_plan]:
            texts["warnings"] = list(dict.fromkeys([*warnings, *data.get("warnings", ())]))
        # A job's record has a list of its own under that key.
        is_by_subject = isinstance(data.get("later", {}), dict)
        if is_by_subject and (later := later_of(self.findings)):
            texts["later"] = {**data.get("later", {}), **later}
        return texts

    def _print_ending(self) -> None:
        """Print the last lines of a result: the plan's digest, the commit, and an edit for the installer."""
        # The digest of a plan that does not run is printed, so that the user can pass it to --expect after a review.
        if self.digest and self.digest.is_for_review:
            typer.echo(f"digest: {self.digest.value}")
        if self.commit_id:
            typer.echo(f"committed the inventory as {self.commit_id[:12]}; to share it: git push")
        if self.installer_update and self.installer_update.state == "done":
            typer.echo(f"{self.installer_update.name}: {self.installer_update.edit_text}")

    def _format_for_people(self, message: str) -> str:
        """Return ``message`` for people: long lists shortened unless --verbose, and the cluster added to commands."""
        shortened = shown(message, verbose=self.verbose)
        return hints.add_cluster_option(shortened)

    def _print_error(self, error: ScalerError) -> None:
        """Print the message of ``error``, and its hint as the next step."""
        label, style = ("skipped", "yellow") if isinstance(error, NotNowError) else ("error", "red")
        self.err.print(f"{label}: {self._format_for_people(error.message)}", style=style)
        if error.hint:
            first, *others = self._format_for_people(error.hint).split("\n")
            self.err.print(f"next:  {first}")
            # Further lines can be commands or lines of a file, which must not be wrapped.
            self.err.file.writelines(f"{line}\n" for line in others)


@contextmanager
def reporting(command: str, output: Output, *, verbose: bool = False, reports_commit: bool = False) -> Iterator[Report]:
    """Provide the output of ``command``; an exception is printed and becomes the exit code."""
    report = Report(command, output, verbose=verbose, reports_commit=reports_commit)
    user_files.forget()
    with streams.guarded(), _printing_errors(report):
        _check_command_line(report)
        # A kubeconfig may be edited during the command; stay with the cluster that it named when it was first read.
        with pins.for_command():
            yield report


@contextmanager
def _printing_errors(report: Report) -> Iterator[None]:
    try:
        yield
    except ScalerError as e:
        report.fail(e)
    except typer.Exit:
        raise
    except typer.Abort:
        report.fail(AbortedError("aborted: no answer"))
    except Exception as e:  # noqa: BLE001 - a program that reads JSON must not be left without an answer
        if isinstance(e, OSError) and e.filename and e.errno in NOT_WRITABLE_ERRNOS:
            # fail() ends the command, so this error gets no traceback.
            report.fail(FileError.of(e))
        traceback.print_exc()
        report.fail(ScalerError(f"internal error: {type(e).__name__}: {e}", hint="please report it with the above"))
    except KeyboardInterrupt:
        # An interruption before or after a run: the engine handles those during a run.
        report.fail(AbortedError("interrupted", hint="if a run had started, the same command continues it"))


def _check_command_line(report: Report) -> None:
    """Warn of options that are repeated or have no effect; raises InputError for an ambiguous value."""
    context = get_current_context(silent=True)
    if context is None:
        return
    # The module ``typed`` checks the command line as the user typed it.
    report.warn(*typed.check(context))
    report.warn(*unused_options.warnings(report.command, context))
