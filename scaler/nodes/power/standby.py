"""Power on hosts on standby before they join, and shut them down after they have left.

A host is shut down over SSH, never by its BMC: with a wrong address, that would switch off another machine.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.clients import power
from scaler.clients.clock import wait_while
from scaler.clients.ssh import LostError, host_script, is_away, is_unanswered
from scaler.clients.timeouts import Exact
from scaler.engine.host_context import failures_on, hosts_except
from scaler.errors import ScalerError, StepError, UnreachableError
from scaler.model.findings import Finding
from scaler.model.journal_facts import PowerOnIntent, facts_of_type
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.model.run_state import RunState
from scaler.nodes.rejoin.aside import FOUND_AFTER_BOOT, MOVE_ASIDE
from scaler.preflight import asides, refusals, warnings_in

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

# The key in a run's measures of the hosts that did not boot, or then failed preflight: others can take their place.
UNUSABLE = "unusable"
# A unit that hangs must not keep a host from joining.
_STARTUP_SECONDS = 60.0
# The hosts that this run, or a run that it continues, powered on.
_POWERED_ON = RunState[set[str]](
    lambda context: {fact.powered_on for fact in facts_of_type(PowerOnIntent, context.earlier_facts)}
)


class PowerOnHosts(Step):
    """Ensure that the hosts have booted and answer SSH."""

    name = "hosts_powered_on"
    title = "Power on hosts"
    phase = "Boot"
    words = "power on, wait for SSH"
    tags = (Tag.NEEDED_ONCE,)
    description = ("Power on the host if it is off. Wait until SSH answers, for at most the host's power_timeout.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Switch all hosts on first, then wait for them."""
        failures = failures_on(hosts, lambda host: _power_on(context, host))
        began = context.clock.monotonic()
        failures |= failures_on(hosts_except(hosts, failures), lambda host: _wait_for_boot(context, host, began))
        return _record_unusable(context, failures)

    def undo(self, context: StepContext, host: Host) -> None:
        """Shut down a host that this run powered on; one that did not boot stays on, so that its console shows why."""
        with suppress(ScalerError):
            if host.name in context[_POWERED_ON] and not _ssh_error(context, host):
                POWER_OFF_HOSTS.apply(context, [host])


class RunPreflight(NoUndo):
    """Ensure that the hosts pass preflight, which could not run on all of them before the plan."""

    name = "preflight_passed"
    title = "Run preflight"
    phase = "Boot"
    words = "run preflight"
    description = ("Run the preflight checks of a new worker.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Check all hosts, also those that were running: two of them may have the same identity."""
        if context.preflight is None:
            raise StepError("the plan was not made in this session", hint="run the same command again")
        findings = context.preflight(hosts)
        context.warn(*warnings_in(findings))
        with_fixes = [replace(finding, message=f"{finding.message} ({finding.fix})") for finding in findings]
        context[FOUND_AFTER_BOOT] = asides(findings)
        unplanned = context[FOUND_AFTER_BOOT].keys() - context.plan.hosts_of(MOVE_ASIDE)
        why = "leftovers: it has an earlier installation, and this plan moves nothing aside (add --prepare)"
        return _record_unusable(context, dict.fromkeys(unplanned, why) | refusals(with_fixes))


class PowerOffHosts(NoUndo):
    """Ensure that the hosts on standby with ``standby_power: off`` are off; a failure does not undo the removal."""

    name = "hosts_powered_off"
    title = "Shut down hosts"
    phase = "Power off"
    words = "shut down"
    tags = (Tag.LEAVES_NO_TRACE,)
    description = ("Run systemctl poweroff on the host if its BMC answers, and wait until that reports it as off.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Shut down the hosts as the inventory has them now: one may have got another role since the plan."""
        names = {host.name for host in hosts}
        idle = [host for host in context.cluster.waiting() if host.name in names and host.off_on_standby]
        for name, why in failures_on(idle, lambda host: _shut_down(context, host)).items():
            fix = "once its BMC works, run on the host: systemctl poweroff"
            context.postpone(name, Finding.unmet("not-shut-down", f"it may still be running: {why}", fix=fix))
        return {}


def _record_unusable(context: StepContext, failures: Failures) -> Failures:
    """Record the failed hosts in the run's measures, so that others can take their place; return ``failures``."""
    if failures:
        context.measures[UNUSABLE] = [*context.measures.get(UNUSABLE, ()), *failures]
    return failures


def _power_timeout(host: Host) -> int:
    return host.power.power_timeout if host.power else 0


def _ssh_error(context: StepContext, host: Host) -> str:
    """Return why SSH does not answer yet, empty if it does; raises an error that waiting does not end."""
    try:
        context.ssh.run(host, ["true"], timeout=20)
    except UnreachableError as e:
        if not is_away(e):
            raise
        return e.message
    return ""


def _answers(context: StepContext, host: Host) -> bool:
    """Return whether sshd answers; a host that refuses the login is running too."""
    try:
        context.ssh.run(host, ["true"], timeout=20)
    except UnreachableError as e:
        if not is_away(e):
            raise
        return not is_unanswered(e)
    return True


def _power_on(context: StepContext, host: Host) -> None:
    """Switch ``host`` on if SSH does not answer and its BMC reports it as off."""
    if not _answers(context, host) and power.state(context.cluster, host) == "off":
        context[_POWERED_ON].add(host.name)
        context.note(PowerOnIntent(powered_on=host.name))
        power.switch(context.cluster, host, "on")


def _wait_for_boot(context: StepContext, host: Host, began: float) -> None:
    """Wait until ``host`` has power, answers SSH, and has started its units; its timeout counts from ``began``."""
    clock = context.clock
    cluster = context.cluster
    context.say(f"waiting for SSH on {host.name}, at most {_power_timeout(host)} s")

    def stays_off() -> bool:
        return power.read(cluster, host).state == "off" and bool(_ssh_error(context, host))

    def is_starting() -> bool:
        return context.ssh.run(host, ["systemctl", "is-system-running"]).out.strip() in {"initializing", "starting"}

    if wait_while(clock, stays_off, timeout=power.SECONDS, every=power.EVERY):
        raise power.ignored(host, "on")
    seconds_left = began + _power_timeout(host) - clock.monotonic()
    if why := wait_while(clock, lambda: _ssh_error(context, host), timeout=Exact(seconds_left), every=power.EVERY):
        raise StepError(
            f"did not boot within {_power_timeout(host)} s: {why}",
            hint=f"see its console, and check that {power.title(host)} switches this machine; or raise power_timeout",
        )
    wait_while(clock, is_starting, timeout=_STARTUP_SECONDS, every=1.0)


def _shut_down(context: StepContext, host: Host) -> None:
    """Shut ``host`` down over SSH, and wait until its BMC reports it as off."""
    cluster = context.cluster
    hint = "check that its power settings are those of this machine"
    # A host whose BMC does not work could not be powered on again.
    if power.state(cluster, host) == "off":
        if _answers(context, host):
            raise StepError(f"{power.title(host)} reports that it is off, but SSH answers", hint=hint)
        return
    # The host has no Node by now; this file is the source of a Node's system UUID.
    system_uuid = context.ssh.run(host, ["cat", "/sys/class/dmi/id/product_uuid"]).out.strip()
    power.must_be_same_machine(cluster, host, system_uuid)
    # The connection is expected to break, and is not waited for.
    context.answered.discard(host.name)
    with suppress(LostError):
        result = host_script.run_change(context.ssh, host, "power.shut_down", {})
        if result.status != 0:
            raise StepError(f"systemctl poweroff failed: {host_script.cause(result)}", hint="run it there by hand")
    context.say(f"waiting until {host.name} is off")
    if not power.wait_until_off(cluster, host, context.clock, Exact(_power_timeout(host))):
        raise StepError(f"{power.title(host)} does not report off after {_power_timeout(host)} s", hint=hint)


POWER_ON_HOSTS = PowerOnHosts()
RUN_PREFLIGHT = RunPreflight()
POWER_OFF_HOSTS = PowerOffHosts()
