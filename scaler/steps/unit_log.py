"""Read the line of a unit's log that shows the operator why a step failed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.model.logs import cause

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext


def log(context: StepContext, host: Host, unit: str) -> str:
    """Return the line of ``unit``'s log on ``host`` that matters; empty if the host is unreachable."""
    try:
        result = context.ssh.run(host, ["journalctl", "-u", unit, "-n", "1000", "--no-pager", "-o", "cat"], timeout=15)
    except ScalerError:
        return ""
    line = cause(result.out)
    return line and f"\njournalctl -u {unit} on {host.name}: {line}"
