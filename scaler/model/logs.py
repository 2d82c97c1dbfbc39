"""Find the one line in the log of a unit that says why it fails."""

from __future__ import annotations

import re

_LONGEST = 600
# An older start may be that of an earlier installation.
_LAST_STARTS = 2
# Each start of the unit begins with one of these lines of systemd; old releases print only the unit's description.
_START = re.compile(r"(?m)^Start(?:ing|ed) (?:\S+\.service.*|.*\.)$")
_EXIT = re.compile(r"(?mi)^\S+\.service: main process exited, code=exited")
_COMMAND_FAILED = re.compile(r"(?mi)^\S+\.service: control process exited.*")
# systemd reports that a unit has failed, never why; Kubernetes components log all their flags.
_NOISE = re.compile(r"\S+\.service: (?!Failed (at step|to ))|(Failed to start|Stopp(ed|ing)) |-- |\s|.* FLAG: ")
_FATAL = re.compile(
    r"^(panic|Error|fatal error|ctr|containerd): |^F\d{4} |command failed|level\W+(fatal|panic)|\[emerg\]"
)
_TELLING = re.compile(
    r"(?i)Failed at step|x509:|unauthorized|proxyconnect|no space left|permission denied|address already in use"
)
_ERROR = re.compile(r"^E\d{4} |level\W+error|\[ALERT\]|\.service: Failed")
# A program goes on after these, whatever words they have.
_HARMLESS = re.compile(r"^[IW]\d{4} |level\W+(debug|info)")
_WHERE = re.compile(r"\w+\.go:\d+")


def cause(log: str) -> str:
    """Return the most decisive line of the last start that logged an error, or else the last line."""
    starts: list[str] = []
    for start in reversed(_START.split(log)):
        # If a command like ExecStartPre has failed, the program has not run, and its earlier errors are unrelated.
        failed_command = _COMMAND_FAILED.search(start)
        if _lines(start):
            starts.append(start)
        elif failed_command and not starts:
            return failed_command[0]
        if failed_command or len(starts) == _LAST_STARTS:
            break
    lines = [line for start in starts for line in _lines(start)]
    found = [*(line for start in starts for line in _errors(start)), *filter(_TELLING.search, lines), *lines, ""]
    return found[0].partition(',"stacktrace"')[0][:_LONGEST]


def before_restart(log: str) -> str:
    """Return the log up to the program's last exit, if the unit was started again since; else nothing."""
    exits = list(_EXIT.finditer(log))
    restart = _START.search(log, exits[-1].end()) if exits else None
    return log[: restart.start()] if restart else ""


def _lines(start: str) -> list[str]:
    """Return the program's own lines, the last one first."""
    return [line for line in reversed(start.splitlines()) if line and not _NOISE.match(line)]


def _errors(start: str) -> list[str]:
    """Return the errors of one start, the most decisive first."""
    lines = [line for line in _lines(start) if not _HARMLESS.search(line)]
    errors = list(filter(_ERROR.search, lines))
    # A program that exits logs why in its last error, unless it has gone on after the same one before.
    where = errors and _WHERE.search(errors[0])
    last = errors[:1] if where and _EXIT.search(start) and start.count(where[0]) == 1 else []
    return [*filter(_FATAL.search, lines), *last, *filter(_TELLING.search, lines), *errors]
