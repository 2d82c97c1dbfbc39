"""Find the drains that earlier runs have begun and not ended; a removed node is known only to their journals."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine import history
from scaler.engine.open_runs import open_runs_by_host
from scaler.model.journal_facts import DrainBegun, DrainedNode, DrainEnded

if TYPE_CHECKING:
    from scaler.model.plans.pool_plan import PoolPlan


def read(plan: PoolPlan) -> dict[str, DrainedNode]:
    """Return the open drains of the unfinished runs that ``plan`` takes over, by node."""
    all_runs = history.runs(plan.cluster)
    own_hosts = {host.name for host in plan.hosts}
    taken_over: set[str] = set()
    for host, runs in open_runs_by_host(all_runs).items():
        continues_last_run = runs[-1].name in {plan.resumes, plan.rolls_back}
        if host in own_hosts or continues_last_run:
            taken_over.update(run.name for run in runs)

    drains: dict[str, DrainedNode] = {}
    for run in all_runs:
        is_taken_over = run.name in taken_over
        if not drains and not is_taken_over:
            # It can neither begin nor end one of these drains.
            continue
        for fact in run.facts:
            if isinstance(fact, DrainEnded):
                drains.pop(fact.drain_ended, None)
            elif isinstance(fact, DrainBegun) and is_taken_over:
                node = fact.drain_begun
                # A journal from the cluster is not trusted with what a hook acts on.
                drains[node.name] = DrainedNode(name=node.name) if run.is_copy else node
    return drains
