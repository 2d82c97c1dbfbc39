"""Find what keeps a job from running until somebody acts: a host that does not exist, or a person's unfinished run."""

from __future__ import annotations

import shlex
from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.clients.parallel import catch_error
from scaler.engine import history
from scaler.jobs.actions import RemoveNode, Scale
from scaler.jobs.check import unknown_hosts
from scaler.jobs.running import unfinished
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.errors import ScalerError
    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs
    from scaler.model.pools import Pool
    from scaler.model.state import Node


def check_hosts(known: ClusterJobs, jobs: Sequence[NamedJob], nodes: Sequence[Node]) -> Iterator[Finding]:
    """Yield each host of a job that is neither a Node nor in the inventory."""
    names = {node.name for node in nodes}
    for named in jobs:
        action = named.job.action
        for host in unknown_hosts(action, known.inventory, names):
            message = f"job {named.name} names {host}, and the cluster has no such host"
            if isinstance(action, RemoveNode):
                # An earlier run of the job may have removed it.
                yield Finding.action("hosts", message, fix="correct its hosts in jobs.yaml")
            else:
                yield Finding.unmet("hosts", message, fix="correct its hosts in jobs.yaml")


def check_unfinished_runs(known: ClusterJobs, jobs: Sequence[NamedJob], pools: Sequence[Pool]) -> Iterator[Finding]:
    """Yield each job whose hosts or cloud pool a person's run blocks; the runs of jobs are closed by jobs."""
    journals = history.History(history.runs(known.cluster))
    # A run that is still going on ends by itself.
    not_by_hand = {run.name for run in journals.unfinished() if run.job or run.running}
    for named in jobs:
        action = named.job.action
        if not action.changes:
            continue
        changed = list(action.named_hosts)
        if isinstance(action, Scale):
            changed += [pool.id for pool in pools if action.pool in {pool.id, pool.name}]
        if refusal := find_blocking_run(known, named, journals, changed, plan={}, ignored=not_by_hand):
            yield Finding.unmet("no-unfinished", f"job {named.name} is blocked: {refusal.message}", fix=refusal.hint)


def find_blocking_run(
    known: ClusterJobs,
    named: NamedJob,
    journals: history.History,
    hosts: Iterable[str],
    *,
    plan: Mapping[str, Any],
    ignored: Collection[str],
) -> ScalerError | None:
    """Return the job's refusal if an unfinished run, but no ``ignored`` one, blocks ``hosts`` or a pool of ``plan``."""
    blockers = unfinished.blockers(journals, named, known.inventory)
    blockers = [blocker for blocker in blockers if blocker.run.name not in ignored]
    cluster = shlex.quote(str(known.directory))
    return catch_error(partial(unfinished.must_not_overlap, blockers, hosts, plan, cluster))
