"""Read the line of a unit's log that shows the operator why a step failed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.model.logs import cause

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

_OF_NODES = tuple(
    f"{name}.service" for name in ("containerd", "kube-lb", "kubelet", "kube-proxy", "pod-routes", "pod-bird")
)
# A unit that runs now counts as failing if systemd has restarted it this often.
_RESTARTS = 3


def log(context: StepContext, host: Host, unit: str) -> str:
    """Return the line of ``unit``'s log on ``host`` that matters; empty if the host is unreachable."""
    try:
        result = context.ssh.run(host, ["journalctl", "-u", unit, "-n", "1000", "--no-pager", "-o", "cat"], timeout=15)
    except ScalerError:
        return ""
    line = cause(result.out)
    return line and f"\njournalctl -u {unit} on {host.name}: {line}"


def failing_units(context: StepContext, host: Host) -> str:
    """Return the node's units on ``host`` that have failed or keep exiting, each with its last error; or nothing."""
    model = context.plan.from_model
    units = dict.fromkeys((*_OF_NODES, *(model.model.units if model else ())))
    try:
        shown = context.ssh.run(host, ["systemctl", "show", "--property=Id,ActiveState,SubState,NRestarts", *units])
    except ScalerError:
        return ""
    states = [dict(line.partition("=")[::2] for line in unit.splitlines()) for unit in shown.out.split("\n\n")]
    return "".join(
        f"\n{state['Id']} fails on {host.name}{log(context, host, state['Id'])}"
        for state in states
        if state.get("ActiveState") == "failed"
        or state.get("SubState") == "auto-restart"
        or int(state.get("NRestarts") or 0) >= _RESTARTS
    )
