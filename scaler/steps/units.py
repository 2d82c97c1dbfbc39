"""Stop and start units on a host, and read from a unit's log why a step failed."""

from __future__ import annotations

from contextlib import nullcontext
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.facts.running import ETCD
from scaler.gateways.ssh import host_script
from scaler.gateways.timeouts import seconds_for
from scaler.install.installer import node_installer
from scaler.model.base import Value
from scaler.model.logs import before_restart, cause
from scaler.model.run_state import RunState
from scaler.steps.base import must_run
from scaler.steps.etcd import start_timeout

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext


SECONDS = 120
RESTART_SECONDS = 200.0
# Prints the units that run or are enabled, one per line. A command of its own, since the answer to the next one can be
# lost, and when that is repeated nothing runs any more.
ACTIVE = """
for unit in "$@"; do
  if systemctl is-active --quiet "$unit" || systemctl is-enabled --quiet "$unit"; then echo "$unit"; fi
done
"""
# Fails if a unit still runs. Units in /etc cannot be masked.
STOP = """
for unit in "$@"; do
  [ "$(systemctl show --property=LoadState "$unit")" = LoadState=loaded ] || continue
  systemctl disable --now "$unit" || exit 1
  if systemctl is-active --quiet "$unit"; then echo "$unit still runs" >&2; exit 1; fi
done
"""
# A unit that does not exist, such as kube-proxy's if it is not used, was not stopped either: skip it.
START = """
for unit in "$@"; do
  [ "$(systemctl show --property=LoadState "$unit")" = LoadState=not-found ] && continue
  systemctl enable --now "$unit" || exit 1
done
"""
# The units that this run stopped, by host.
STOPPED_UNITS = RunState[dict[str, tuple[str, ...]]](lambda _: {})


def active_units(context: StepContext, host: Host, *units: str) -> list[str]:
    """Return those of ``units`` that run or are enabled."""
    found = context.ssh.run(host, ["sh", "-c", ACTIVE, "active", *units], timeout=SECONDS).out.split()
    return [unit for unit in units if unit in found]


def stop(context: StepContext, host: Host, *units: str) -> None:
    """Stop and disable ``units`` in this order; record in ``STOPPED_UNITS`` which of them ran or were enabled."""
    # A unit that is stopped a second time was recorded the first time.
    known = context[STOPPED_UNITS].get(host.name, ())
    context[STOPPED_UNITS][host.name] = (
        *known,
        *(unit for unit in active_units(context, host, *units) if unit not in known),
    )
    must_run(
        context,
        host,
        ["sh", "-c", STOP, "stop", *units],
        failed=f"{host.name}: {', '.join(units)} cannot be stopped",
        timeout=SECONDS,
    )


def start(context: StepContext, host: Host, *units: str) -> None:
    """Enable and start ``units``; etcd gets the time that its database needs."""
    etcd = f"{ETCD}.service"
    extension = start_timeout.extended(context.ssh, host, etcd) if etcd in units else nullcontext(0)
    with extension as size_bytes:
        must_run(
            context,
            host,
            ["sh", "-c", START, "start", *units],
            failed=f"{host.name}: {', '.join(units)} cannot be started again",
            timeout=seconds_for(size_bytes, SECONDS),
        )


class _Restarted(Value):
    error: str


def restart(context: StepContext, host: Host, name: str, unit: str) -> str:
    """Restart the ``unit`` of the component called ``name``; return systemctl's error, or nothing."""
    request, failed = {"name": name, "unit": unit}, f"{name} was not restarted"
    extension = start_timeout.extended(context.ssh, host, unit) if name == ETCD else nullcontext(0)
    with extension as size_bytes:
        timeout = seconds_for(size_bytes, RESTART_SECONDS)
        result = host_script.read(
            context.ssh, host, "renewal.restart", request, _Restarted, failed=failed, timeout=timeout
        )
    return result.error


# A unit that runs now counts as failing if systemd has restarted it this often, the last time within these seconds.
_RESTARTS, _RECENT_SECONDS = 3, 60
# systemd's counter never goes down, so the age of the process decides. Arguments: the unit, and the seconds.
RECENT_RESTARTS = """
import subprocess, sys, time
show = ["systemctl", "show", "--property=NRestarts,ExecMainStartTimestampMonotonic", sys.argv[1]]
unit = dict(line.split("=") for line in subprocess.check_output(show).decode().split())
age = time.monotonic() - int(unit["ExecMainStartTimestampMonotonic"]) / 1e6
print(unit.get("NRestarts", 0) if age < float(sys.argv[2]) else 0)
"""


def _has_just_restarted(context: StepContext, host: Host, unit: str) -> bool:
    argv = [host.connection.python, "-c", RECENT_RESTARTS, unit, str(_RECENT_SECONDS)]
    try:
        return int(context.ssh.run(host, argv, timeout=15).out) > 0
    except (ScalerError, ValueError):
        return False


def log_excerpt(context: StepContext, host: Host, unit: str) -> str:
    """Return the line of ``unit``'s log on ``host`` that matters; empty if the host is unreachable."""
    try:
        result = context.ssh.run(host, ["journalctl", "-u", unit, "-n", "1000", "--no-pager", "-o", "cat"], timeout=15)
    except ScalerError:
        return ""
    # A process that systemd has just restarted has not reached its error yet.
    exited = before_restart(result.out)
    line = cause(exited if exited and _has_just_restarted(context, host, unit) else result.out)
    return line and f"\njournalctl -u {unit} on {host.name}: {line}"


def failing_units(context: StepContext, host: Host) -> str:
    """Return the node's units on ``host`` that have failed or keep exiting, each with its last error; or nothing."""
    units = node_installer(context.plan).units
    try:
        result = context.ssh.run(host, ["systemctl", "show", "--property=Id,ActiveState,SubState,NRestarts", *units])
    except ScalerError:
        return ""
    states = [dict(line.partition("=")[::2] for line in unit.splitlines()) for unit in result.out.split("\n\n")]
    return "".join(
        f"\n{state['Id']} fails on {host.name}{log_excerpt(context, host, state['Id'])}"
        for state in states
        if state.get("ActiveState") == "failed"
        or state.get("SubState") == "auto-restart"
        or (int(state.get("NRestarts") or 0) >= _RESTARTS and _has_just_restarted(context, host, state["Id"]))
    )
