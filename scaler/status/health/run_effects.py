"""Decide which problems of a cluster are only effects of an unfinished run, and end with its resume or rollback."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans import known_steps
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.model.findings import Finding
    from scaler.model.status import RunTraces

# The causes of the problems of a host that the run is changing.
_OF_CHANGED_HOST = {"node-cordoned", "node-out-of-service", "pods-not-ready"}
# Those of a host that has not finished joining, or has begun to leave or to reboot.
_OF_ABSENT_HOST = {
    "api-server-down",
    "backend-down",
    "controllers-stopped",
    "etcd-member-behind",
    "etcd-member-unhealthy",
    "keepalived-check-fails",
    "node-deleting",
    "node-missing",
    "node-not-in-inventory",
    "node-not-ready",
    "part-unknown",
    "serving-request-pending",
}
# Those of a control plane that a restore has stopped.
_OF_HALT = {
    *_OF_ABSENT_HOST,
    "endpoint-down",
    "etcd-quorum-lost",
    "etcd-quorum-unknown",
    "etcd-without-leader",
    "membership-inconsistent",
    "no-backend-up",
    "vip-not-held",
}

# The problems that a run with one of these tags causes or repairs; a step ``explains`` further ones.
_BY_TAG: Mapping[str, tuple[Tag, ...]] = {
    "backend-disabled": (Tag.DISABLES_BACKEND, Tag.RESTARTS_API_SERVERS, Tag.SETS_BACKENDS),
    "worker-backends-differ": (Tag.STARTS_SERVICE, Tag.STOPS_SERVICE),
}


def explains(traces: RunTraces, problem: Finding) -> bool:
    """Return whether ``problem`` is an effect of the run with these ``traces``."""
    cause, subject = problem.cause, problem.subject
    if cause in _OF_CHANGED_HOST and subject in traces.changed:
        return True
    if cause in _OF_ABSENT_HOST and subject in traces.absent:
        return True
    if cause in _OF_HALT and traces.is_halted:
        return True
    for step in filter(None, map(known_steps.get, traces.steps)):
        if cause in step.explains or any(tag in step.tags for tag in _BY_TAG.get(cause, ())):
            return True
    return False
