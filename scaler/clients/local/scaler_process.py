"""Run scaler commands in a process of their own, and read the exit code and the JSON envelope."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from pydantic import BaseModel, ConfigDict, Field, ValidationError

import scaler
from scaler.clients import pins
from scaler.errors import ScalerError, UnmetError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Sequence

JOB_VARIABLE = "SCALER_JOB"
# scaler finishes the running step before it ends; the longest one waits until an etcd member has caught up.
GRACE_SECONDS = 600.0
_LAST_LINES = 5


def runs_as_job() -> bool:
    """Return whether a scheduled job has started this command."""
    return bool(os.environ.get(JOB_VARIABLE))


class ErrorDetail(BaseModel):
    """The field ``error`` of an envelope."""

    model_config = ConfigDict(frozen=True, extra="ignore")

    kind: str = "error"
    message: str = ""
    hint: str = ""


class Envelope(BaseModel):
    """What a command prints with ``--output json``."""

    model_config = ConfigDict(frozen=True, extra="ignore")

    command: str = ""
    exit_code: int
    data: dict[str, Any] = Field(default={})
    error: ErrorDetail | None = None
    findings: tuple[Finding, ...] = ()


class CommandResult(NamedTuple):
    """The result of a command; ``late`` means that it was stopped because of its timeout."""

    exit_code: int
    envelope: Envelope | None = None
    err: str = ""
    late: bool = False

    @property
    def data(self) -> dict[str, Any]:
        """Return the envelope's data, {} if there is none."""
        return self.envelope.data if self.envelope else {}

    @property
    def findings(self) -> tuple[Finding, ...]:
        """Return the envelope's findings."""
        return self.envelope.findings if self.envelope else ()

    @property
    def has_failed(self) -> bool:
        """Return whether it has ended with an error, other than findings that are unmet after all steps succeeded."""
        return self.exit_code != 0 and self.error.kind != UnmetError.kind

    @property
    def error(self) -> ErrorDetail:
        """Return the envelope's error, an empty one if there is none."""
        return (self.envelope.error if self.envelope else None) or ErrorDetail(kind="")

    @property
    def message(self) -> str:
        """Return why it failed, empty if it did not."""
        if self.error.message or not self.exit_code:
            return self.error.message
        ended = f"it was killed by signal {-self.exit_code}" if self.exit_code < 0 else f"exit code {self.exit_code}"
        lines = self.err.strip().splitlines()
        return f"{ended}: {' / '.join(lines[-_LAST_LINES:])}" if lines else ended


class ChildProcess(Protocol):
    """A running command."""

    def wait(self, seconds: float | None = None) -> CommandResult:
        """Wait for its end; after ``seconds`` stop it, as ``stop`` does."""

    def stop(self) -> None:
        """Stop it as Ctrl-C does: it finishes the running step and ends."""


class ScalerProcess:
    """scaler in a session of its own, so that it does not get signals to the process group of this process.

    With ``job``, its runs are recorded with the name of this job, and its standard error is kept for the job record.
    """

    def __init__(self, argv: Sequence[str], *, job: str = "") -> None:
        try:
            self._process = subprocess.Popen(
                [*program(), *argv],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE if job else None,
                text=True,
                errors="replace",
                env={**os.environ, **pins.environment(), **({JOB_VARIABLE: job} if job else {})},
                start_new_session=True,
            )
        except OSError as e:
            raise ScalerError(
                f"scaler {' '.join(argv)} cannot be started: {e.strerror}", hint="check how scaler is installed"
            ) from e

    def wait(self, seconds: float | None = None) -> CommandResult:
        """Wait for its end; after ``seconds`` stop it, and kill it if it has not ended GRACE_SECONDS later."""
        late = False
        with self._process as process:
            try:
                out, err = process.communicate(timeout=seconds)
            except subprocess.TimeoutExpired:
                late = True
                process.terminate()
                try:
                    out, err = process.communicate(timeout=GRACE_SECONDS)
                except subprocess.TimeoutExpired:
                    process.kill()
                    out, err = process.communicate()
        return CommandResult(process.returncode, envelope(out), err or "", late)

    def stop(self) -> None:
        """Stop it as Ctrl-C does: it finishes the running step and ends."""
        self._process.terminate()


class Commands:
    """Runs the commands of one job, one after another."""

    def __init__(self, job: str) -> None:
        self._job = job
        self._running: ScalerProcess | None = None

    def run(self, argv: Sequence[str], *, seconds: float) -> CommandResult:
        """Run ``scaler`` with ``argv``; stop it after ``seconds``."""
        self._running = ScalerProcess(argv, job=self._job)
        try:
            return self._running.wait(max(1.0, seconds))
        finally:
            self._running = None

    def stop(self) -> None:
        """Stop the running command, if there is one; a signal handler may call this."""
        if running := self._running:
            running.stop()


def envelope(out: str) -> Envelope | None:
    """Return the last envelope in the output of a command, None if there is none."""
    for line in reversed(out.splitlines()):
        with suppress(ValueError, ValidationError):
            parsed = json.loads(line)
            return Envelope.model_validate(parsed) if isinstance(parsed, dict) and "exit_code" in parsed else None
    return None


def program() -> list[str]:
    """Return the command line of this installation of scaler, without arguments."""
    beside = Path(sys.executable).with_name("scaler")
    return [str(beside)] if beside.is_file() else [sys.executable, "-c", "from scaler.cli.main import main; main()"]


def directories() -> list[Path]:
    """Return the directories with the code of scaler and its Python."""
    return [Path(sys.prefix), Path(sys.base_prefix), Path(scaler.__file__).parents[1]]
