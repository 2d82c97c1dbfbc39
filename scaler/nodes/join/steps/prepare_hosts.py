"""Add names to /etc/hosts, turn swap off and install packages on new hosts. A rollback deletes only the names."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler import preflight
from scaler.clients.ssh import host_script
from scaler.engine.host_context import failures_on
from scaler.errors import StepError
from scaler.host.change.prepare import INSTALL, LOCK_SECONDS
from scaler.install import etc_hosts
from scaler.model import systems
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.plans.step import Step
from scaler.model.preparation import Preparation
from scaler.preflight import kernel_packages
lazy from scaler.model.plans.plan import AnyPlan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from scaler.model.preparation import Preparation

# The wait for the package manager's locks does not shorten the time for the installation.
_SECONDS = LOCK_SECONDS + 900


class _Result(Value):
    """The command that failed on the host, if any, and the end of its output."""

    command: str = ""
    output: str = ""


class PrepareHosts(Step):
    """Ensure that the hosts pass the preflight checks that asked for a preparation."""

    name = "hosts_prepared"
    title = "Prepare hosts"
    phase = "Prepare"
    words = "prepare the host"
    description = (
        "Add names to /etc/hosts, install packages and turn swap off, as listed for the host.",
        "Repeat the related preflight checks.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Prepare all hosts in parallel."""
        planned = planned_preparations(context.plan)
        return failures_on(hosts, lambda host: _prepare(context, host, planned[host.name]))

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the names from /etc/hosts; the packages stay, and swap stays off."""
        planned = planned_preparations(context.plan).get(host.name)
        if (planned is None or planned.hosts) and not context.was_member(host):
            etc_hosts.remove_site_names(context.ssh, host, context.warn)


def _prepare(context: StepContext, host: Host, planned: Preparation | None) -> None:
    """Prepare ``host`` as ``planned``; for a host that was off during planning, preflight decides now."""
    preparation = planned
    if preparation is None:
        preparation = preflight.preparations(_repeat_checks(context, host)).get(host.name)
        if preparation is None:
            return
        message = f"it needs a preparation that was not known before its boot: {preparation.text}"
        context.warn(Finding.note("prepared-after-boot", message, subject=host.name))
    # The package sources may need the names too.
    if preparation.hosts:
        etc_hosts.add_site_names(context.ssh, host, preparation.hosts, context.warn)
    if preparation.packages or preparation.swap_off:
        _apply_preparation(context, host, preparation)
    # Only now is it known which versions the packages have.
    _must_pass_checks(context, host)


def _repeat_checks(context: StepContext, host: Host) -> Sequence[preflight.HostFinding]:
    """Run the preflight checks again that have asked for a preparation of ``host``."""
    recheck = context.rechecks.get(host.name)
    return recheck() if recheck else []


def _apply_preparation(context: StepContext, host: Host, preparation: Preparation) -> None:
    """Install packages and turn swap off; raises StepError with the command that has failed."""
    request = {
        **preparation.model_dump(exclude={"hosts"}),
        "systems": {name: system.model_dump() for name, system in systems.systems().items()},
        "operating_system": context.cluster.variables_of(host).get("operating_system", ""),
    }
    failure = host_script.change(
        context.ssh,
        host,
        "prepare.apply",
        request,
        _Result,
        failed="cannot be prepared",
        timeout=_SECONDS,
    )
    if not failure.command:
        return
    hint = f"run on {host.name}: {failure.command}"
    if failure.command.startswith(tuple(INSTALL)):
        hint = f"check the host's package sources; {hint}"
        if newer_kernel := kernel_packages.newer_kernel_remedy(preparation.packages):
            hint += f"; {newer_kernel}"
    raise StepError(f"cannot be prepared: {failure.output}", hint=hint)


def _must_pass_checks(context: StepContext, host: Host) -> None:
    """Raise StepError if ``host`` still needs a preparation, or fails a check; report new warnings."""
    findings = _repeat_checks(context, host)
    errors = [finding for finding in findings if finding.preparation or finding.fails]
    if errors:
        why = "; ".join(f"{error.message} ({error.fix})" for error in errors)
        raise StepError(f"fails preflight after its preparation: {why}")
    context.warn(*preflight.warnings_in(findings))


def planned_preparations(plan: AnyPlan) -> dict[str, Preparation | None]:
    """Return the preparation of each host that ``plan`` prepares; None for a host that must boot first."""
    preparations = {}
    for spec in plan.steps:
        if spec.matches(PREPARE_HOSTS):
            for name in spec.hosts:
                # A host that is powered off cannot be inspected during planning, so it has no entry.
                preparations[name] = spec.preparations.get(name)
    return preparations


PREPARE_HOSTS = PrepareHosts()
