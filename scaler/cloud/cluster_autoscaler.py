"""Check whether an autoscaler resizes a pool: the cloud's own, or the Kubernetes Cluster Autoscaler.

The Cluster Autoscaler is found by the ConfigMap that it writes its status to.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import KubeError, resources
from scaler.cloud.pool_rules import AutoscaledError
from scaler.errors import InputError, NotOfferedError, ScalerError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.clients.kube import JsonObject
    from scaler.cloud.session import CloudSession
    from scaler.model.plans.pool_plan import Autoscaler, PoolPlan
    from scaler.model.pools import Pool

STATUS = "cluster-autoscaler-status"
# The Cluster Autoscaler writes its status every 10 seconds. It may be without a leader for up to this long.
FRESH = timedelta(minutes=15)
# The Cluster Autoscaler cannot be pinned or disabled from here, but it keeps to the min and max size of its group.
_KEEP = "use --autoscaler keep; or set its limits: scaler scale --pool {pool} --min SIZE --max SIZE"
_UPDATED = "cluster-autoscaler.kubernetes.io/last-updated"
_TIME = re.compile(r"(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)")
_GROUP = re.compile(r"^[ -]*name:\s*(\S+)", re.IGNORECASE | re.MULTILINE)


class ClusterAutoscalerStatus(NamedTuple):
    """The groups in a Cluster Autoscaler's status, when it was written, and whether that was ``recent``."""

    groups: frozenset[str]
    updated: datetime | None
    recent: bool

    def group_of(self, pool: Pool) -> str:
        """Return the group of ``pool`` that the status lists; empty if there is none."""
        return next((name for name in pool.groups if name in self.groups), "")

    def manages(self, pool: Pool) -> bool:
        """Return whether the autoscaler runs, and resizes ``pool``."""
        return self.recent and bool(self.group_of(pool))


def read_status(session: CloudSession) -> ClusterAutoscalerStatus | None:
    """Return the status; None if there is none, or the cloud reports its own autoscaler. Raises KubeError."""
    if "autoscaler" in session.cloud.offers:
        return None
    config_maps = session.kube.get(resources.CONFIG_MAPS, [STATUS], namespace="kube-system")
    if not config_maps:
        return None
    data = config_maps[0].get("data") or {}
    text = str(data.get("status", ""))
    updated = _last_update(config_maps[0])
    recent = updated is None or session.clock.now() - updated < FRESH
    return ClusterAutoscalerStatus(frozenset(_GROUP.findall(text)), updated, recent)


def managed_pools(session: CloudSession, pools: Collection[Pool]) -> tuple[frozenset[str], Finding | None]:
    """Return the IDs of the ``pools`` that a Cluster Autoscaler resizes, and an action if that cannot be read."""
    try:
        status = read_status(session)
    except ScalerError as e:
        return frozenset(), _unreadable(e)
    return frozenset(pool.id for pool in pools if status and status.manages(pool)), None


def _unreadable(error: ScalerError) -> Finding:
    message = f"cannot read whether a Cluster Autoscaler is running: {error.message}"
    fix = f"let the kubeconfig get the ConfigMap kube-system/{STATUS}"
    return Finding.action("cluster-autoscaler-unread", message, fix=fix)


def must_be_switchable(session: CloudSession, pool: Pool, autoscaler: Autoscaler) -> None:
    """Refuse ``--autoscaler pin`` or ``disable`` if there is no autoscaler to pin or disable.

    Raises NotOfferedError if the cloud has no autoscaler that can be switched on and off, InputError if the autoscaler
    to pin is off. An autoscaler that is off may be disabled: a resumed run finds it as the earlier run left it.
    """
    if autoscaler not in {"pin", "disable"}:
        return
    if "autoscaler" not in session.cloud.offers:
        raise NotOfferedError(
            f"--autoscaler {autoscaler}: an autoscaler that can be switched is not offered by this provider "
            f"({session.cloud.title})",
            hint=f"leave it out; if a Cluster Autoscaler resizes the pool: {_KEEP.format(pool=pool.name)}",
        )
    if autoscaler == "pin" and not pool.autoscaled:
        raise InputError(
            f"--autoscaler pin: no autoscaler resizes pool {pool.name}",
            hint=f"leave it out; or enable autoscaling: scaler pool autoscale {pool.name} --min SIZE --max SIZE",
        )


def with_warning(session: CloudSession, pools: Collection[Pool], plan: PoolPlan) -> PoolPlan:
    """Return ``plan`` with a note if the Cluster Autoscaler may change the size of one of ``pools`` again.

    This checks only clouds without an autoscaler of their own; the others report theirs. The Cluster Autoscaler manages
    a pool if its status names the pool's group, and may manage it if the status is recent. Raises GuardError if both
    are true and the plan resizes the pool, unless the operator used ``--autoscaler keep``. The same rule applies to a
    pool whose autoscaler the cloud reports.
    """
    if plan.empty or plan.wants.limits or not pools:
        return plan
    try:
        status = read_status(session)
    except KubeError as e:
        return plan.with_warnings(_unreadable(e))
    if status:
        for pool in pools:
            plan = _check_status(pool, plan, status)
    return plan


def _check_status(pool: Pool, plan: PoolPlan, status: ClusterAutoscalerStatus) -> PoolPlan:
    group = status.group_of(pool)
    source = f"status of {status.updated:%Y-%m-%d %H:%M} UTC" if status.updated else "status"
    if status.manages(pool) and not plan.wants.autoscaler and _resizes(plan, pool):
        raise AutoscaledError(
            f"a Cluster Autoscaler has {group} in its {source}: it may change the size of pool {pool.name} again",
            hint=_KEEP.format(pool=pool.name),
        )
    if group:
        message = f"a Cluster Autoscaler has {group} in its {source}: it may change the size again"
        return plan.with_warnings(Finding.impact("autoscaler-stays-on", message))
    if status.recent:
        message = f"a Cluster Autoscaler is running ({source}): it may change the size again if it manages the pool"
        return plan.with_warnings(Finding.note("cluster-autoscaler-runs", message))
    return plan


def _resizes(plan: PoolPlan, pool: Pool) -> bool:
    wants = plan.wants
    removes = any(machine.instance and machine.pool == pool.id for machine in wants.machines.values())
    return removes or (wants.size is not None and wants.size != wants.before)


def _last_update(status: JsonObject) -> datetime | None:
    match = _TIME.search((status["metadata"].get("annotations") or {}).get(_UPDATED, ""))
    return datetime.fromisoformat(f"{match[1]}T{match[2]}").replace(tzinfo=UTC) if match else None
