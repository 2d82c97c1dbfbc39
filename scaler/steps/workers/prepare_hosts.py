"""Turn swap off and install missing packages on new hosts. A rollback or a removal undoes neither."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler import preflight
from scaler.errors import StepError
from scaler.gateways.ssh import host_script
from scaler.model.base import Value
from scaler.plan.recipes import prepare_hosts
from scaler.steps.base import FixedDescription, NoUndo, failures_on

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.model.preparation import Preparation
    from scaler.steps.base import Failures, StepContext

# On a new machine, automatic updates may hold the package manager's lock for minutes.
_SECONDS = 900


class _Result(Value):
    """The command that failed on the host, if any, and the end of its output."""

    command: str = ""
    output: str = ""


class PrepareHosts(FixedDescription, NoUndo):
    """Ensure that the hosts pass the preflight checks that asked for a preparation."""

    title = "Prepare hosts"
    description = ("Install packages and turn swap off, as listed for the host. Repeat the related preflight checks.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Prepare all hosts in parallel."""
        planned = prepare_hosts.planned(context.plan)
        return failures_on(hosts, lambda host: _prepare(context, host, planned[host.name]))


def _prepare(context: StepContext, host: Host, planned: Preparation | None) -> None:
    recheck = context.rechecks.get(host.name, list)
    wanted = planned or preflight.preparations(recheck()).get(host.name)
    if wanted is None:
        return
    if not planned:
        context.warn(f"{host.name} needs a preparation that was not known before its boot: {wanted.text}")
    result = host_script.change(
        context.ssh, host, "prepare.apply", wanted.model_dump(), _Result, failed="cannot be prepared", timeout=_SECONDS
    )
    if result.command:
        sources = "check the host's package sources; " if result.command.startswith(("apt", "dnf", "yum")) else ""
        raise StepError(f"cannot be prepared: {result.output}", hint=f"{sources}run on {host.name}: {result.command}")
    # Only now is it known which versions the packages have.
    findings = recheck()
    if left := [each for each in findings if each.preparation or not each.warning]:
        why = "; ".join(f"{each.message} ({each.remedy})" for each in left)
        raise StepError(f"fails preflight after its preparation: {why}")
    for warning in preflight.warnings_in(findings):
        context.warn("" if warning in context.plan.warnings else warning)


PREPARE_HOSTS = PrepareHosts()
