"""Check the jobs of a managed cluster, as lines of ``scaler pool check``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.cloud.check import AccessCheck
from scaler.errors import ScalerError
from scaler.jobs import config_file, readiness, service
from scaler.jobs.readiness import files
from scaler.jobs.readiness.pools import ManagedPools
from scaler.jobs.readiness.result import Passed
from scaler.jobs.timers import probe
from scaler.model.findings import Finding, FindingKind

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.cloud.session import CloudSession
    from scaler.jobs.readiness.result import JobCheck


def check_jobs(session: CloudSession) -> Iterator[AccessCheck]:
    """Yield whether the jobs can run at their times; a broken file of jobs is a failure."""
    if not config_file.find(session.cluster.directory):
        return
    now = session.clock.now()
    try:
        known = service.read(str(session.cluster.directory))
        pools = ManagedPools.read(session, kube.nodes(session.kube))
    except ScalerError as e:
        yield _as_line(Finding.unmet("invalid-jobs", e.message, fix=e.hint))
        return
    yield from map(_as_line, readiness.check_sizes(pools, known, known.enabled, now))
    yield from map(_as_line, files.check(known, known.enabled))
    yield from map(_as_line, probe.of_installed(known, known.enabled, now))


def _as_line(check: JobCheck) -> AccessCheck:
    if isinstance(check, Passed):
        return AccessCheck("job", "jobs", summary=check.message)
    if check.kind is FindingKind.note:
        return AccessCheck("job", "jobs", summary=str(check), is_tested=False)
    return AccessCheck("job", "jobs", problem=check)
