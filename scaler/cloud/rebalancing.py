"""Plan to suspend a cloud's zone rebalancing while machines are removed, and find where a run left it suspended."""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Protocol

from scaler.cloud import losses
from scaler.cloud.providers import Rebalancing
from scaler.cloud.recipes import extra_steps
from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES
from scaler.engine import history
from scaler.migrations.rebalancing import read_changes
from scaler.model.findings import Finding
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.kube import Kube
    from scaler.cloud.providers import Cloud
    from scaler.model.drain import Drain
    from scaler.model.plans.pool_plan import PoolPlan
    from scaler.model.pools import Pool


class _Session(Protocol):
    @property
    def name(self) -> str: ...

    @property
    def cloud(self) -> Cloud: ...

    @property
    def kube(self) -> Kube: ...


def of_uneven_zones(session: _Session, pool: Pool, crowded: Sequence[str], drain: Drain) -> list[Finding]:
    """Return what follows if the zones of ``pool`` stay uneven; ``crowded`` are the nodes of its fuller zones."""
    uneven = f"the zones of pool {pool.name} will be uneven"
    is_rebalanced = isinstance(session.cloud, Rebalancing) and session.cloud.rebalancing_groups(pool.id)
    if not is_rebalanced:
        return [Finding.note("zones-uneven", uneven)]
    message = f"{uneven}: the cloud may terminate any of {host_list(crowded)} to balance them"
    risk = Finding.loss("zones-uneven", message, fix="remove nodes from the fuller zones first, or use replace-node")
    return losses.if_cloud_chooses(session.kube, crowded, drain, risk) or [Finding.impact("zones-uneven", message)]


def with_steps(session: _Session, plan: PoolPlan, pools: Iterable[Pool]) -> PoolPlan:
    """Return ``plan`` with the step before its first cordon, if the cloud may rebalance one of ``pools``."""
    rebalances = isinstance(session.cloud, Rebalancing) and any(len(pool.zones) > 1 for pool in pools)
    return extra_steps.suspend_rebalancing(plan) if rebalances and plan.has_step(REMOVE_INSTANCES) else plan


def left_suspended(session: _Session) -> list[str]:
    """Return the groups in which an earlier run may have suspended rebalancing, and that no run has resumed since."""
    if not isinstance(session.cloud, Rebalancing):
        return []
    runs = history.runs(session.name)
    if any(run.running for run in runs):
        # That run resumes them at its end.
        return []
    suspended: set[str] = set()
    for change in read_changes(chain.from_iterable(run.facts for run in runs)):
        suspended = change.apply_to(suspended)
    return sorted(suspended)


def with_warning(session: _Session, plan: PoolPlan) -> PoolPlan:
    """Return ``plan`` with a note on each group whose rebalancing an earlier run has left suspended."""
    message = "its zone rebalancing is still suspended: this run resumes it"
    notes = [Finding.note("rebalancing-resumed", message, subject=group) for group in left_suspended(session)]
    return plan.with_warnings(*notes)
