"""Try the credentials that jobs need: for the Kubernetes API, and for the cloud or the hosts. This only reads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube.errors import ForbiddenError, UnauthorizedError
from scaler.clients.ssh import AccessError, on_each
from scaler.cloud import check as cloud_check
from scaler.errors import CredentialsError, InputError, ScalerError
from scaler.jobs.actions import RemoveNode, Scale, ShowStatus, VerifyNodes
from scaler.jobs.readiness.result import (
    JobCheck,
    not_reached,
)
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.jobs.actions import Action
    from scaler.jobs.model import NamedJob
    from scaler.session.session import Session

CREDENTIALS = "credentials"
# Unlike an outage, these errors do not end by themselves.
_LASTING = (InputError, CredentialsError, UnauthorizedError, ForbiddenError, AccessError)


def of_error(error: ScalerError) -> Finding:
    """Return what a failed request means for the jobs."""
    if isinstance(error, _LASTING):
        return Finding.unmet("credentials", error.message, fix=error.hint)
    return not_reached("the access to the cluster", error)


def check_logins(session: Session, jobs: Sequence[NamedJob]) -> Iterator[JobCheck]:
    """Yield a problem if neither a master nor one of a few workers accepts the login; a single host may be broken."""
    if all(isinstance(named.job.action, VerifyNodes) for named in jobs):
        return
    session.require_known_hosts()
    errors = []
    for hosts in (session.cluster.masters, (*session.cluster.working(), *session.cluster.waiting())[:3]):
        for result in on_each(hosts, lambda host: session.ssh.run(host, ["true"])).values():
            if not isinstance(result, ScalerError):
                return
            errors.append(result)
    if errors:
        yield of_error(max(errors, key=lambda error: isinstance(error, _LASTING)))


def check_rights(session: CloudSession, jobs: Sequence[NamedJob]) -> Iterator[JobCheck]:
    """Yield the permissions in the cloud and the RBAC rights that each job lacks."""
    rights = cloud_check.rights(session)
    for named in jobs:
        needs = set(_needs(named.job.action))
        denied = [right for right in rights if right.state == "failed" and needs.intersection(right.needed_for)]
        if denied and (problem := denied[0].problem):
            message = f"job {named.name} needs {', '.join(right.subject for right in denied)}"
            yield Finding.unmet("rights", message, fix=problem.fix)


def _needs(action: Action) -> Iterator[str]:
    yield from ("read", "nodes")
    if action.changes:
        yield "lock"
    if isinstance(action, ShowStatus):
        yield "status"
    if isinstance(action, VerifyNodes) or (isinstance(action, Scale) and action.verify):
        yield "verify"
    if isinstance(action, Scale | RemoveNode) and action.autoscaler in {"pin", "disable"}:
        yield "set-autoscaling"
    removes = isinstance(action, RemoveNode)
    if isinstance(action, Scale):
        allowed = action.allowed_sizes
        removes = allowed.most is not None if allowed else action.change < 0
        # New nodes that fail the smoke tests are removed again.
        removes |= action.verify and action.rollback
        if action.change > 0 or (allowed and allowed.least):
            yield "set-size"
        if action.limits.is_set:
            yield "set-autoscaling"
    if removes:
        yield from ("drain", "remove-instances")
