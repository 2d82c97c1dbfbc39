"""Prepared results for the commands of a job."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from scaler.clients.local.scaler_process import CommandResult, Envelope, ErrorDetail
from scaler.errors import UnmetError
from scaler.model.findings import Finding, FindingKind, of_kind
from tests.fakes.clock import BEGIN, FakeClock

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

STATUS = {
    "cluster": "prod",
    "at": BEGIN.isoformat(),
    "endpoint": "192.0.2.1:6443",
    "api": True,
    "nodes": [{"name": f"n{number}", "ready": True} for number in range(4)],
    "problems": [],
}


def success(**data: Any) -> CommandResult:
    return CommandResult(0, Envelope(exit_code=0, data=data))


def with_findings(*findings: Finding, **data: Any) -> CommandResult:
    """Return the result of a command whose steps have all succeeded."""
    unmet = of_kind(findings, FindingKind.unmet)
    error = ErrorDetail(kind=UnmetError.kind, message=unmet[0].problem) if unmet else None
    code = UnmetError.exit_code if unmet else 0
    return CommandResult(code, Envelope(exit_code=code, data=data, error=error, findings=findings))


@dataclass
class Scaler:
    """A scaler with prepared results; each result of a verb is returned once, the last one from then on."""

    clock: FakeClock
    answers: dict[str, list[CommandResult | Callable[[], CommandResult]]] = field(default_factory=dict)
    commands: list[str] = field(default_factory=list)
    seconds: float = 10.0
    stopped: int = 0

    def run(self, argv: Sequence[str], *, seconds: float) -> CommandResult:
        verb = " ".join(argv[:2]) if argv[0] in {"runs", "certs"} else argv[0] + (" --plan" if "--plan" in argv else "")
        self.commands.append(verb)
        self.clock.sleep(min(self.seconds, seconds))
        queued = self.answers.get(verb) or [success(**STATUS) if verb == "status" else success(changed=False)]
        answer = queued.pop(0) if len(queued) > 1 else queued[0]
        return answer() if callable(answer) else answer

    def stop(self) -> None:
        self.stopped += 1
