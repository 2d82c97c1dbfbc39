"""Run the operator's command on hosts, reboot them, and wait until they have another boot ID."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients import power
from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes
from scaler.clients.local.process import last_words
from scaler.clients.probes import running
from scaler.clients.ssh import host_script, is_away
from scaler.clients.timeouts import Exact, limit_text, scaled
from scaler.control_plane.etcd.health import retry_until_done
from scaler.control_plane.steps import detour
from scaler.engine.host_context import failures_on
from scaler.errors import StepError, UnreachableError
from scaler.host.change.power import BOOT_ID, LOG
from scaler.install import etc_hosts
from scaler.maintenance.reboot.steps.service import hold_api_server, must_be_spared, release_api_server
from scaler.model.base import Value
from scaler.model.journal_facts import RebootIntent
from scaler.model.plans.plan import Reboots
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.model.run_state import RunState
from scaler.session.units import api_endpoints, api_pause
from scaler.session.units import control as units
from scaler.session.units.control import failing_units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

READY_SECONDS = 300.0
_TIMED_OUT = {124, 137}
# The boot ID of each host before its reboot.
_BOOT_IDS = RunState[dict[str, str]](lambda _: {})
REPAIRED_ANNOTATION = "scaler.dev/rebooted-for-repair"


def _options(plan: Plan) -> Reboots:
    return plan.reboot or Reboots()


def _boot_id(context: StepContext, host: Host) -> str:
    result = context.ssh.run(host, ["cat", BOOT_ID], timeout=15)
    if result.status != 0:
        raise UnreachableError(f"its boot ID cannot be read: {result.err.strip()}")
    return result.out.strip()


class _CommandResult(Value):
    status: int
    output: str


def _run_command(context: StepContext, host: Host) -> None:
    """Run the operator's command; raises StepError with the end of its output if it fails."""
    options = _options(context.plan)
    seconds = options.command_timeout
    request = {"boot_id": _boot_id(context, host), "run": context.run, "seconds": seconds, "command": options.command}
    # It may have to wait for the command of a killed run first.
    timeout = Exact(2 * seconds + scaled(90))
    result = host_script.change(
        context.ssh,
        host,
        "power.run_command",
        request,
        _CommandResult,
        failed="the command did not finish",
        timeout=timeout,
    )
    if result.status == 0:
        return
    outcome = f"did not end within {seconds} s" if result.status in _TIMED_OUT else f"exited with {result.status}"
    output = last_words(result.output) or "no output"
    raise StepError(f"the command {outcome}: {output}", hint=f"see {LOG} on {host.name}")


class RunCommand(Step):
    """Run the command of ``--run`` as root."""

    name = "command_run"
    title = "Run the command"
    phase = "Reboot"
    words = "run the command"
    tags = (Tag.NEEDS_DRAIN,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"Run it as root for at most {_options(plan).command_timeout} s; its output is written to {LOG}."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run it on all hosts in parallel."""
        return failures_on(hosts, partial(_run_command, context))

    def undo(self, context: StepContext, host: Host) -> None:
        """Undo nothing; raises StepError if the node is not Ready any more, so that it stays cordoned."""
        for node in nodes(context.kube, [host.name]):
            if not node.ready:
                raise StepError(f"it is not Ready after the command: {node.why_not_ready}")


RUN_COMMAND = RunCommand()


class RequestReboot(NoUndo):
    """Ensure that each host reboots once; the journal has its old boot ID before that."""

    name = "reboot_requested"
    title = "Reboot hosts"
    phase = "Reboot"
    words = "reboot"
    tags = (Tag.NEEDS_DRAIN,)
    commits = "it was rebooted; its node is uncordoned only after it has passed the smoke tests"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"Record the boot ID, then {'cycle its power' if _options(plan).by_power else 'run systemctl reboot'}."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Reboot all hosts in parallel."""
        if context.plan.kind.repairs_nodes:
            if _options(context.plan).by_power:
                _must_have_own_bmc(context, hosts)
            _must_be_not_ready(context, hosts)
            # First: also after a kill, a repair must not reboot the host again.
            now = context.clock.now().isoformat(timespec="seconds")
            context.kube.annotate([host.name for host in hosts], {REPAIRED_ANNOTATION: now})
        return failures_on(hosts, partial(_reboot, context))


def _must_have_own_bmc(context: StepContext, hosts: Sequence[Host]) -> None:
    """Refuse to cut the power by a BMC whose system UUID is not that of the host's Node."""
    for node in nodes(context.kube, [host.name for host in hosts]):
        power.must_be_same_machine(context.cluster, context.plan.host(node.name), node.status.info.system_uuid)


def _must_be_not_ready(context: StepContext, hosts: Sequence[Host]) -> None:
    """Refuse to repair a node that has recovered since the plan: it has not been drained."""
    if ready := [node.name for node in nodes(context.kube, [host.name for host in hosts]) if node.ready]:
        raise StepError(f"{', '.join(ready)} is Ready again, and is left as it is")


def _reboot(context: StepContext, host: Host) -> None:
    how = _options(context.plan)
    if how.by_power:
        power.switch_off(context.cluster, host, context.clock)
        power.switch_on(context.cluster, host, context.clock)
        return
    etc_hosts.prepare_boot(context.ssh, host, context.warn)
    # Another member may have failed while the command ran.
    must_be_spared(context, host)
    old = context[_BOOT_IDS][host.name] = how.boot_ids.get(host.name) or _boot_id(context, host)
    context.note(RebootIntent(host=host.name, boot_id=old))
    stops_member = _has_shared_member(context, host)
    hold_api_server(context, host)
    if stops_member:
        api_pause.stop_for_reboot(context, host)
    if context.is_master(host):
        # Last, since the API server returns to the Service within seconds.
        api_endpoints.withdraw(context, host)
    # The connection may end before the response; the next step finds out what happened.
    with suppress(UnreachableError):
        result = host_script.run_change(context.ssh, host, "power.reboot", {"boot_id": old}, timeout=30)
        if result.status != 0:
            release_api_server(context, host)
            if stops_member:
                units.start(context, host, "etcd.service")
            why = host_script.cause(result)
            raise StepError(f"it does not reboot: {why}", hint=f"run systemd-inhibit --list on {host.name}")


def _has_shared_member(context: StepContext, host: Host) -> bool:
    """Return whether ``host`` has an etcd member, unless its API server uses only that one, and so must stop first."""
    if all(member.name != host.name for member in context.cluster.etcd):
        return False
    return len(running.read_flags(context.ssh, host).etcd_servers) != 1


REQUEST_REBOOT = RequestReboot()


class WaitForBoot(NoUndo):
    """Ensure that each host has another boot ID, and that its kubelet reports Ready with it."""

    name = "hosts_booted"
    title = "Wait for the hosts to boot"
    phase = "Reboot"
    words = "wait for a new boot ID"
    tags = (Tag.REBOOTS,)
    explains = ("bypasses-endpoint",)
    commits = RequestReboot.commits

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"Wait at most {_options(plan).boot_timeout} s for a new boot ID, then until the node is Ready."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait for all hosts in parallel."""
        return failures_on(hosts, partial(_wait, context))


def _wait(context: StepContext, host: Host) -> None:
    how = _options(context.plan)
    old = new = context[_BOOT_IDS].get(host.name) or how.boot_ids[host.name]

    def not_booted() -> str:
        nonlocal new
        # Otherwise SSH itself waits for the host, beyond the timeout.
        context.answered.discard(host.name)
        try:
            new = _boot_id(context, host)
        except UnreachableError as e:
            if not is_away(e):
                raise
            return e.message
        return "it still has its old boot ID" if new == old else ""

    def not_ready() -> str:
        for node in nodes(context.kube, [host.name]):
            # Until then, Ready is from before the reboot.
            if node.status.info.boot_id != new:
                return "its kubelet has not reported since the boot"
            return "" if node.ready else node.why_not_ready or "the kubelet gives no reason"
        return "its Node is deleted"

    context.say(f"{host.name}: waiting for a new boot ID")
    if why := wait_while(context.clock, not_booted, timeout=Exact(how.boot_timeout), every=1.0):
        is_worker = not context.plan.kind.repairs_nodes and host.name not in context.cluster.control_plane
        lost = f"; if it is lost: scaler replace-node {host.name} --dead" if is_worker else ""
        raise StepError(f"it has not booted after {how.boot_timeout} s: {why}", hint="check its console" + lost)
    context.answered.add(host.name)
    if context.is_master(host):
        detour.begin(context, host)
    if host.name in context.plan.identities and (
        why := retry_until_done(context.clock, not_ready, timeout=READY_SECONDS, every=1.0)
    ):
        why = f"it has booted, and is not Ready after {limit_text(READY_SECONDS)}: {why}{failing_units(context, host)}"
        raise StepError(why, hint=f"see journalctl --boot -u kubelet on {host.name}")


WAIT_FOR_BOOT = WaitForBoot()


class FenceHosts(NoUndo):
    """Ensure that the BMC of each host reports it as off."""

    name = "hosts_fenced"
    title = "Cut the power"
    phase = "Fence"
    words = "cut the power"
    description = ("Switch the host off without a shutdown, so that its pods cannot run twice.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Switch all hosts off."""
        _must_have_own_bmc(context, hosts)
        _must_be_not_ready(context, hosts)
        return failures_on(hosts, lambda host: power.switch_off(context.cluster, host, context.clock))


FENCE_HOSTS = FenceHosts()
