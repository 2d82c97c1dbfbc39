"""Stop and start units on a host, and read from a unit's log why a step failed."""

from __future__ import annotations

from contextlib import nullcontext
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.probes.running import APISERVER, ETCD
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import seconds_for
from scaler.errors import ScalerError, StepError
from scaler.install.installer import node_installer
from scaler.model.base import Value
from scaler.model.logs import before_restart, cause
from scaler.model.redaction.forms import redact
from scaler.model.redaction.known import SECRETS
from scaler.model.run_state import RunState
from scaler.session.units import api_endpoints, api_pause, etcd_start_timeout

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host


SECONDS = 120
RESTART_SECONDS = 200.0
# A unit that runs now counts as failing if systemd has restarted it this often, the last time within these seconds.
_RESTARTS = 3
_RECENT_SECONDS = 60
# A restarted unit must keep its process for this long, within the timeout.
_STABLE_SECONDS = 3.0
_STABLE_TIMEOUT_SECONDS = 20.0
# The units that this run stopped, by host.
STOPPED_UNITS = RunState[dict[str, tuple[str, ...]]](lambda _: {})


class _ActiveUnits(Value):
    units: list[str]


class _RecentRestart(Value):
    restarted: bool


class _UnitState(Value):
    up: bool
    pid: int
    restarts: int


class _UnitStates(Value):
    states: dict[str, _UnitState]


def active_units(context: StepContext, host: Host, *units: str) -> list[str]:
    """Return the ``units`` that run or are enabled."""
    failed = "the state of its units cannot be read"
    active = host_script.read(
        context.ssh, host, "units.read_active", {"units": units}, _ActiveUnits, failed=failed, timeout=SECONDS
    )
    return active.units


def stop(context: StepContext, host: Host, *units: str) -> None:
    """Stop and disable ``units`` in this order; record in ``STOPPED_UNITS`` which of them ran or were enabled."""
    # The state is read separately: if the response to the stop is lost, its repetition finds nothing running.
    active = active_units(context, host, *units)
    recorded = context[STOPPED_UNITS].get(host.name, ())
    unrecorded = [unit for unit in active if unit not in recorded]
    context[STOPPED_UNITS][host.name] = (*recorded, *unrecorded)
    failed = f"{host.name}: {', '.join(units)} cannot be stopped"
    host_script.must_change(context.ssh, host, "units.stop", {"units": units}, failed=failed, timeout=SECONDS)


def start(context: StepContext, host: Host, *units: str) -> None:
    """Enable and start ``units``; etcd gets the time that its database needs."""
    failed = f"{host.name}: {', '.join(units)} cannot be started again"
    etcd_unit = f"{ETCD}.service"
    longer_timeout = etcd_start_timeout.extended(context.ssh, host, etcd_unit) if etcd_unit in units else nullcontext(0)
    with longer_timeout as database_bytes:
        timeout = seconds_for(database_bytes, SECONDS)
        host_script.must_change(context.ssh, host, "units.start", {"units": units}, failed=failed, timeout=timeout)


def restart(context: StepContext, host: Host, name: str, unit: str) -> str:
    """Restart the ``unit`` of the component called ``name``; return systemctl's error, or nothing."""
    if name == APISERVER:
        api_endpoints.withdraw(context, host)
    failed = f"{name} was not restarted"
    longer_timeout = etcd_start_timeout.extended(context.ssh, host, unit) if name == ETCD else nullcontext(0)
    with longer_timeout as database_bytes:
        timeout = seconds_for(database_bytes, RESTART_SECONDS)
        request: dict[str, object] = {"name": name, "unit": unit}
        if name == ETCD:
            request["has_begun"] = api_pause.begin_restart(context, host, unit)
        attempt = host_script.change(
            context.ssh, host, "units.restart", request, host_script.ErrorReport, failed=failed, timeout=timeout
        )
    return attempt.error


def reload(context: StepContext, host: Host, unit: str) -> str:
    """Reload ``unit``, or start it if it does not run; return systemctl's error, or nothing."""
    failed = f"{unit} was not reloaded"
    attempt = host_script.change(
        context.ssh,
        host,
        "units.reload_or_start",
        {"unit": unit},
        host_script.ErrorReport,
        failed=failed,
        timeout=SECONDS,
    )
    return attempt.error


def must_stay_up(context: StepContext, host: Host, units: Sequence[str]) -> None:
    """Wait until each of ``units`` has kept its process for some seconds; raises StepError with its log otherwise."""
    if not units:
        return

    def read_states() -> dict[str, _UnitState]:
        failed = "the state of its units cannot be read"
        return host_script.read(
            context.ssh, host, "units.read_states", {"units": units}, _UnitStates, failed=failed
        ).states

    def error_for(unit: str) -> StepError:
        return StepError(f"{unit} does not stay up after its restart{log_excerpt(context, host, unit)}")

    readings = [read_states()]

    def find_unstable() -> list[str]:
        context.clock.sleep(_STABLE_SECONDS)
        previous = readings[-1]
        current = read_states()
        readings.append(current)
        for unit in units:
            # A single exit can be a race with another unit that is starting.
            if current[unit].restarts - readings[0][unit].restarts > 1 and not current[unit].up:
                raise error_for(unit)
        return [unit for unit in units if not current[unit].up or current[unit] != previous[unit]]

    if unstable := wait_while(context.clock, find_unstable, timeout=_STABLE_TIMEOUT_SECONDS, every=0.1):
        raise error_for(unstable[0])


def _has_just_restarted(context: StepContext, host: Host, unit: str) -> bool:
    """Return whether systemd has restarted ``unit`` in the last minute; False if that cannot be read."""
    request = {"unit": unit, "seconds": _RECENT_SECONDS}
    failed = f"the restarts of {unit} cannot be read"
    try:
        recent = host_script.read(
            context.ssh, host, "units.read_restarted", request, _RecentRestart, failed=failed, timeout=15
        )
    except ScalerError:
        return False
    return recent.restarted


def log_excerpt(context: StepContext, host: Host, unit: str) -> str:
    """Return the line of ``unit``'s log on ``host`` that matters; empty if the host is unreachable."""
    try:
        result = context.ssh.run(host, ["journalctl", "-u", unit, "-n", "1000", "--no-pager", "-o", "cat"], timeout=15)
    except ScalerError:
        return ""
    log = result.out
    # A process that systemd has just restarted has not reached its error yet.
    log_until_exit = before_restart(log)
    if log_until_exit and _has_just_restarted(context, host, unit):
        log = log_until_exit
    line = redact(cause(SECRETS.hide(log)))
    return f"\njournalctl -u {unit} on {host.name}: {line}" if line else ""


def failing_units(context: StepContext, host: Host) -> str:
    """Return the node's units on ``host`` that have failed or keep exiting, each with its last error; or nothing."""
    units = node_installer(context.plan).units
    try:
        result = context.ssh.run(host, ["systemctl", "show", "--property=Id,ActiveState,SubState,NRestarts", *units])
    except ScalerError:
        return ""
    report = ""
    # systemctl prints a block of NAME=VALUE lines for each unit.
    for block in result.out.split("\n\n"):
        properties = dict(line.split("=", 1) for line in block.splitlines() if "=" in line)
        if _is_failing(context, host, properties):
            unit = properties["Id"]
            report += f"\n{unit} fails on {host.name}{log_excerpt(context, host, unit)}"
    return report


def _is_failing(context: StepContext, host: Host, properties: dict[str, str]) -> bool:
    """Return whether the unit with systemd's ``properties`` has failed, or keeps exiting."""
    if properties.get("ActiveState") == "failed" or properties.get("SubState") == "auto-restart":
        return True
    restarts = int(properties.get("NRestarts") or 0)
    return restarts >= _RESTARTS and _has_just_restarted(context, host, properties["Id"])
