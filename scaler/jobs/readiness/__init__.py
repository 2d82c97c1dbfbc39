"""Check whether jobs can run at their times, as the present user and in the present environment."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.jobs.readiness.result import (
    ABOUT_JOBS,
    PERMISSION,
    JobCheck,
    Passed,
    as_action,
    not_checked,
)
from scaler.model.inventory import Cluster
lazy from scaler.access.any_session import any_opened
lazy from scaler.clients import kube
lazy from scaler.cloud.session import CloudSession
lazy from scaler.jobs.readiness import access, files, obstacles, sizes
lazy from scaler.jobs.readiness.pools import ManagedPools, OwnPools

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import datetime

    from scaler.jobs.model import NamedJob
    from scaler.jobs.readiness.pools import FuturePools
    from scaler.jobs.service import ClusterJobs
    from scaler.model.clouds import CloudCluster
    from scaler.model.findings import Finding
    from scaler.session.session import Session


def check(known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime) -> list[JobCheck]:
    """Check files, programs, credentials, rights, sizes, hosts and unfinished runs."""
    found = list(files.check(known, jobs))
    # The request would fail for the same reason.
    if known.inventory is None or any(problem.cause == PERMISSION for problem in found):
        return found
    try:
        with any_opened(known.inventory) as session:
            found += _check_cluster(session, known, jobs, now)
    except ScalerError as e:
        found.append(access.of_error(e))
    if all(result.cause in {*ABOUT_JOBS, "notify"} for result in found):
        found.append(Passed("access", "files, programs and credentials work"))
    return found


def _check_cluster(
    session: Session | CloudSession, known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime
) -> Iterator[JobCheck]:
    if isinstance(session, CloudSession):
        nodes = kube.nodes(session.kube)
        managed = ManagedPools.read(session, nodes)
        cloud_pools = [future.pool for future in managed.pools]
        yield from check_sizes(managed, known, jobs, now)
        if managed.why_autoscaler_is_unknown:
            yield managed.why_autoscaler_is_unknown
        yield from access.check_rights(session, jobs)
    else:
        yield from access.check_logins(session, jobs)
        nodes = kube.nodes(session.kube)
        cloud_pools = []
        yield from check_sizes(OwnPools.of(session.cluster, nodes), known, jobs, now)
    yield from obstacles.check_hosts(known, jobs, nodes)
    session.download_journals()
    yield from obstacles.check_unfinished_runs(known, jobs, cloud_pools)


def check_offline(known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime, search_path: str = "") -> list[JobCheck]:
    """Check what needs no connection, with ``search_path`` as the PATH."""
    found = list(files.check(known, jobs, search_path))
    if isinstance(known.inventory, Cluster):
        found += check_sizes(OwnPools.of(known.inventory, None), known, jobs, now)
    return [*found, offline_note(known.inventory)]


def offline_note(cluster: Cluster | CloudCluster | None) -> Finding:
    """Return what a command cannot know about jobs if it contacts nothing."""
    limits = "the running nodes" if isinstance(cluster, Cluster) else "the pools' limits and autoscalers"
    what = f"the credentials of the jobs, and their sizes against {limits}"
    return not_checked(what, "where the jobs run: scaler job check")


def check_sizes(pools: FuturePools, known: ClusterJobs, jobs: Sequence[NamedJob], now: datetime) -> Iterator[JobCheck]:
    """Yield the result of each of ``jobs`` among all enabled ones; a disabled job fails no check."""
    scheduled = [named for named in known.jobs.named() if named.job.enabled or named in jobs]
    results = sizes.check(pools, scheduled, now)
    for named in jobs:
        if result := results.get(named.name):
            yield result if named.job.enabled else as_action(result)
