"""Renew the certificates of this machine and of workers, and delete the previous ones at the end."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import on_each
from scaler.engine.host_context import hosts_except
from scaler.errors import ScalerError, UnreachableError
from scaler.maintenance.certs.steps import files
from scaler.maintenance.certs.steps.services import Restarts
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Step, Tag

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from datetime import datetime

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


class RenewLocalFiles(Step):
    """Ensure that the administrator's kubeconfig, pki_dir and the worker model have the new certificates."""

    name = "local_certs_renewed"
    title = "Renew certificates on this machine"
    phase = "Renew"
    words = "This machine: replace files"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Replace those that are due in {settings.admin_kubeconfig}, in pki_dir and in a worker model."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Replace the certificates."""
        del hosts
        files.replace(context, None)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the previous certificates."""
        del host
        files.restore(context, None)
        files.forget(context, None)


class RenewWorkers(Step):
    """Ensure that each worker that answers has its new certificates and uses them."""

    name = "worker_certs_renewed"
    title = "Renew certificates of workers"
    phase = "Renew"
    words = "Workers ({hosts}), in batches: replace files, restart"
    tags = (Tag.UNDO_RESTARTS_KUBELET,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        pods = "" if plan.renewal and plan.renewal.runtime_restarts else "; pods keep running"
        return [f"Replace the certificates, and restart the kubelet and kube-proxy if theirs are new{pods}."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Replace the certificates, and restart what uses previous ones."""
        files.signer_of(context)

        def renew(host: Host) -> None:
            files.replace(context, host)
            _restart(context, host)

        return on_reachable(context, hosts, renew)

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the previous certificates, and restart what uses the new ones."""
        files.restore(context, host)
        _restart(context, host)
        files.forget(context, host)


def _restart(context: StepContext, host: Host) -> None:
    restarts = Restarts(context, host)
    restarts.restart(restarts.pending)
    restarts.verify()


def on_reachable(
    context: StepContext,
    hosts: Sequence[Host],
    work: Callable[[Host], None],
    command: str = "scaler certs renew {host}",
) -> Failures:
    """Run ``work`` for all ``hosts``; one that does not answer stops no other, and is left for a later ``command``."""
    failures = {}
    for name, result in on_each(hosts, work).items():
        if isinstance(result, UnreachableError):
            fix = f"when it answers: {command.format(host=name)}"
            context.postpone(name, Finding.unmet("host-left-out", result.message, fix=fix))
        elif isinstance(result, ScalerError):
            failures[name] = result.with_hint
    return failures


class DeletePrevious(NoUndo):
    """Ensure that no host keeps the certificates that were replaced."""

    name = "previous_certs_deleted"
    title = "Delete the previous certificates"
    phase = "Renew"
    commits = "the previous certificates are deleted"
    description = ("Delete the copies that were kept for a rollback.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the records; a host that is left for later keeps its own, which has the restarts that it owes."""
        due = context.plan.renewal.due if context.plan.renewal else ()
        if ends := [each.ends for each in due if each.kind == "ca"]:
            context.warn(*_after_new_ca(min(ends)))
        files.forget(context, None, of_all_runs=True)
        reached = hosts_except(hosts, context.postponed)
        return on_reachable(context, reached, lambda host: files.forget(context, host, of_all_runs=True))


def _after_new_ca(old_end: datetime) -> Iterator[Finding]:
    """Yield what people must do for the clients that have the previous CA."""
    message = f"the previous one ends on {old_end:%Y-%m-%d}"
    copy = "until then, copy the new CA into kubeconfigs and other files that scaler does not know"
    yield Finding.action("old-ca-in-files", message, fix=copy, subject="CA")
    yield Finding.action("old-ca-in-pods", message, fix="until then, restart the pods that call the API", subject="CA")


RENEW_LOCAL_FILES = RenewLocalFiles()
RENEW_WORKERS = RenewWorkers()
DELETE_PREVIOUS = DeletePrevious()
