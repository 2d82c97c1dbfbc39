"""Defragment etcd's members one at a time, the leader last.

    [snapshot] → [compact] → defragment each member → [disarm the alarm → take the Lease]

The steps in brackets are for an etcd that is full. It takes no writes, so the Lease can only be taken at the end.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.maintenance.certs.steps.control_plane import TAKE_LEASE
from scaler.maintenance.defrag.steps import COMPACT_ETCD, DEFRAGMENT_MEMBER, DISARM_ALARM
from scaler.model import etcd_versions
from scaler.model.plans.plan import Plan
from scaler.model.plans.recipe import only_if, together
from scaler.status.health import FULL

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.etcd import Database
    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster

CHANGE = "defrag"
# OpenShift's etcd operator has the same limits.
MIN_BYTES, MIN_UNUSED = 100 << 20, 0.45
MIN_UNUSED_NEAR_QUOTA = 0.1


def is_near_quota(database: Database, size: int) -> bool:
    """Return whether ``size`` bytes are more of the member's quota than ``status`` accepts."""
    return 0 < FULL * database.quota_bytes < size


def why_needless(database: Database) -> str:
    """Return why it does not pay to defragment ``database``; empty if it does."""
    if is_near_quota(database, database.size_bytes):
        helps = database.unused >= MIN_UNUSED_NEAR_QUOTA or not is_near_quota(database, database.used_bytes)
        return "" if helps else f"less than {MIN_UNUSED_NEAR_QUOTA:.0%} is unused"
    if database.size_bytes < MIN_BYTES:
        return f"smaller than {MIN_BYTES >> 20} MiB"
    return "" if database.unused >= MIN_UNUSED else f"less than {MIN_UNUSED:.0%} is unused"


def why_unsafe(database: Database) -> str:
    """Return why the member's version does not defragment safely; empty if it does."""
    needed = etcd_versions.needed_to_defragment(database.version)
    return needed and f"etcd {database.version} can damage its database while it defragments (fixed in {needed})"


def plan(cluster: Cluster, databases: Sequence[Database], *, full: bool, warnings: Iterable[Finding] = ()) -> Plan:
    """Return the plan for the ``databases`` that are not skipped; ``full`` is whether etcd has the alarm NOSPACE."""
    chosen = sorted((each for each in databases if not each.skipped), key=lambda each: (each.leader, each.member))
    names, hosts = [each.member for each in chosen], {host.name: host for host in cluster.etcd}
    snapshot = any(map(why_unsafe, chosen))
    # The steps for the whole cluster need a host, too.
    steps = (
        *together(names[:1], *only_if(snapshot, SNAPSHOT_ETCD), *only_if(full, COMPACT_ETCD)),
        *(spec for name in names for spec in together([name], DEFRAGMENT_MEMBER)),
        *together(names[-1:], *only_if(full, DISARM_ALARM, TAKE_LEASE)),
    )
    return Plan(
        change=CHANGE,
        cluster=cluster.name,
        hosts=tuple(hosts[name] for name in names),
        steps=steps,
        adds_to="",
        on_failure="stop",
        without_api=full,
        warnings=tuple(warnings),
        untouched="the current value of each key",
        databases=tuple(databases),
    )
