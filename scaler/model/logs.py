"""Find the one line in the log of a unit that says why it fails."""

from __future__ import annotations

import re

_LONGEST = 600
# Each start of the unit begins with one of these lines of systemd.
_START = re.compile(r"(?m)^Start(?:ing|ed) \S+\.service.*$")
# systemd reports that a unit has failed, never why; Kubernetes components log all their flags.
_NOISE = re.compile(r"\S+\.service: (?!Failed (at step|to ))|(Failed to start|Stopp(ed|ing)) |-- |\s|.* FLAG: ")
# The most decisive kind first.
_KINDS = (
    re.compile(r"^(panic|Error|fatal error|ctr|containerd): |^F\d{4} |command failed|level\W+(fatal|panic)|\[emerg\]"),
    re.compile(
        r"(?i)Failed at step|x509:|unauthorized|proxyconnect|no space left|permission denied|address already in use"
    ),
    re.compile(r"^E\d{4} |level\W+error|\[ALERT\]|\.service: Failed"),
)


def cause(log: str) -> str:
    """Return the most decisive line of the last start that logged an error, or else the last line."""
    starts = [[line for line in part.splitlines() if line and not _NOISE.match(line)] for part in _START.split(log)]
    # An older start may be that of an earlier installation.
    newest = [lines[::-1] for lines in reversed(starts) if lines][:2]
    errors = (line for lines in newest for kind in _KINDS for line in lines if kind.search(line))
    line = next(errors, newest[0][0] if newest else "")
    return line.partition(',"stacktrace"')[0][:_LONGEST]
