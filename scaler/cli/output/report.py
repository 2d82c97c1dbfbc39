"""Print the output of one command: text for people, json for one envelope at the end, jsonl for each event at once.

The envelope: ``{"schema": "scaler/v1", "command": …, "ok": …, "exit_code": …, "data": {…}}``, with ``"error": {"kind",
"message", "hint"}`` if the command failed. Results go to standard output, everything else to standard error.
"""

from __future__ import annotations

import errno
import json
import os
import sys
import traceback
from contextlib import contextmanager
from enum import StrEnum
from typing import TYPE_CHECKING, Any

import typer
from typer._click.globals import get_current_context

from scaler.cli import typed, unused_options
from scaler.cli.output import hints
from scaler.errors import AbortedError, ScalerError
from scaler.gateways import pins
from scaler.model.summaries import shown

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from rich.console import Console

    from scaler.drivers.installer.update import Update
    from scaler.plan.plan import AnyPlan

SCHEMA = "scaler/v1"
_NOT_WRITABLE = {errno.EACCES, errno.EPERM, errno.EROFS, errno.ENOSPC, errno.EDQUOT}


class Output(StrEnum):
    """Formats of --output."""

    text = "text"
    json = "json"
    jsonl = "jsonl"


class Report:
    """The output of a command, while it runs and when it ends; each flag is the option of that name."""

    def __init__(
        self,
        command: str,
        output: Output,
        *,
        plan: bool = False,
        expect: str | None = None,
        yes: bool = False,
        verbose: bool = False,
        commit: bool = False,
    ) -> None:
        self.command, self.output = command, output
        self.plan_only, self.yes, self.verbose, self.commit = plan, yes, verbose, commit
        self.expect, self.digest = expect, ""
        self.unexpected_plan: AnyPlan | None = None
        self.allow_untested = False
        self.pipe_closed = False
        self.prepare = False
        self.confirmed_plan: object = None
        self.warnings: list[str] = []
        # What the change means for the installer that built the cluster; any result ends with it, even an error.
        self.installer: Update | None = None
        # The ID of the commit that --commit made, or why it failed.
        self.committed = ""
        self.commit_error: ScalerError | None = None
        self._console: Console | None = None

    @property
    def err(self) -> Console:
        """Return the console on standard error, which is only created when needed (rich takes time to import)."""
        if self._console is None:
            from scaler.cli.output.console import err

            self._console = err()
        return self._console

    def say(self, message: str) -> None:
        """Report the progress."""
        from scaler.model.base import Detail, Gauge

        if self.output is Output.text and isinstance(message, Gauge):
            if self.err.is_terminal:
                self.err.file.write(f"{message[: self.err.width - 1]}\x1b[K\r")
                self.err.file.flush()
        elif self.output is Output.text and (self.verbose or not isinstance(message, Detail)):
            self.err.print(self._text(message), style="dim")
        elif self.output is Output.jsonl:
            self.line({"kind": "progress", "message": hints.for_cluster(message)})

    def warn(self, message: str) -> None:
        """Report a warning at once, and for programs also in the result, unless that is empty."""
        self.say("warning: " + message)
        self.warnings = list(dict.fromkeys([*self.warnings, message]))

    def line(self, value: dict[str, Any]) -> None:
        """Write one JSON line."""
        try:
            sys.stdout.write(json.dumps(value) + "\n")
            sys.stdout.flush()
        except BrokenPipeError:
            self._discard()

    def _discard(self) -> None:
        """Discard the rest of the output: the reader has closed the pipe, as head does, which does not end a run."""
        self.pipe_closed = True
        null = os.open(os.devnull, os.O_WRONLY)
        os.dup2(null, sys.stdout.fileno())
        os.close(null)

    def result(self, data: dict[str, Any], show: Callable[[], None], error: ScalerError | None = None) -> None:
        """Print the result: ``data`` for programs, ``show`` for people.

        An ``error`` ends the command with its exit code.
        """
        if error and self.commit_error:
            self.warn(self.commit_error.with_hint)
        error = error or self.commit_error
        if error:
            error.hint = hints.for_relative_size(error.hint, self.confirmed_plan)
            if self.expect and data.get("run"):
                error.hint += (
                    "\nthe rest of the change may have another digest: get it with --plan in place of --expect"
                )
        if self.output is Output.text:
            try:
                show()
                self._print_ending()
                sys.stdout.flush()
            except (BrokenPipeError, SystemExit):
                # rich ends the program when the pipe is closed.
                self._discard()
            if error is not None:
                self._print_error(error)
        else:
            self.line(self.envelope(data, error))
        if error is not None:
            raise typer.Exit(error.exit_code)

    def fail(self, error: ScalerError) -> None:
        """Print only ``error``, and end the command with its exit code."""
        self.result({}, lambda: None, error)

    def envelope(self, data: dict[str, Any], error: ScalerError | None) -> dict[str, Any]:
        """Return the envelope for programs."""
        if self.unexpected_plan:
            data = {"plan": self.unexpected_plan.to_json(), "changed": False}
        if self.digest and data:
            data = {**data, "digest": self.digest}
        if "warnings" in data or (data and self.warnings):
            data = {**data, "warnings": [*self.warnings, *data.get("warnings", ())]}
        if self.commit:
            data = {**data, "commit": self.committed or None}
        if self.installer:
            later = {**data.get("later", {}), **self._later()}
            data = {**data, "later": later, "installer": hints.in_data(self.installer.model_dump(), key="later")}
        envelope: dict[str, Any] = {
            "schema": SCHEMA,
            "command": self.command,
            "ok": error is None,
            "exit_code": error.exit_code if error else 0,
            "data": data,
        }
        if error is not None:
            envelope["error"] = {"kind": error.kind, "message": error.message, "hint": error.hint}
        return {key: hints.in_data(value, key=key) for key, value in envelope.items()}

    def _print_ending(self) -> None:
        if self.digest and (self.plan_only or self.unexpected_plan):
            typer.echo(f"digest: {self.digest}")
        if self.committed:
            typer.echo(f"committed the inventory as {self.committed[:12]}; to share it: git push")
        for name, why in self._later().items():
            # Not wrapped, so that its lines can be copied.
            typer.secho(f"later: {name}: {hints.for_cluster(why)}", fg="yellow")

    def _later(self) -> dict[str, str]:
        update = self.installer
        return {update.name: update.text} if update and update.state != "planned" else {}

    def _text(self, message: str) -> str:
        return hints.for_cluster(shown(message, verbose=self.verbose))

    def _print_error(self, error: ScalerError) -> None:
        self.err.print(f"error: {self._text(error.message)}", style="red")
        if error.hint:
            first, *others = self._text(error.hint).split("\n")
            self.err.print(f"next:  {first}")
            # Further lines can be commands or lines of a file, which must not be wrapped.
            self.err.file.writelines(f"{line}\n" for line in others)


@contextmanager
def reporting(
    command: str,
    output: Output,
    *,
    plan: bool = False,
    expect: str | None = None,
    yes: bool = False,
    verbose: bool = False,
    commit: bool = False,
) -> Iterator[Report]:
    """Provide the output of ``command``; an exception is printed and becomes the exit code."""
    report = Report(command, output, plan=plan, expect=expect, yes=yes, verbose=verbose, commit=commit)
    try:
        if context := get_current_context(silent=True):
            for warning in (*typed.check(context), *unused_options.warnings(command, context)):
                report.warn(warning)
        with pins.for_command():
            yield report
    except ScalerError as e:
        report.fail(e)
    except typer.Exit:
        raise
    except typer.Abort:
        report.fail(AbortedError("aborted: no answer"))
    except Exception as e:  # noqa: BLE001 - a program that reads JSON must not be left without an answer
        if isinstance(e, OSError) and e.filename and e.errno in _NOT_WRITABLE:
            report.fail(ScalerError(f"{e.filename}: {e.strerror}", hint="check its permissions and the free space"))
        traceback.print_exc()
        report.fail(ScalerError(f"internal error: {type(e).__name__}: {e}", hint="please report it with the above"))
    except KeyboardInterrupt:
        # An interruption before or after a run: the engine handles those during a run.
        report.fail(AbortedError("interrupted", hint="if a run had started, the same command continues it"))
