"""Decide the revision of the restored data, and which rebuilt master becomes a load balancer."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.etcd_data import Restore
    from scaler.model.inventory import Cluster


# A new revision follows the clock, so that it is above those of all earlier restores, also of unknown ones.
_REVISIONS_PER_SECOND = 100_000
# The members may take this many writes between the reading of their revisions and their stop.
_MARGIN = 1_000_000
# Only for data that is ahead of the clock already: the clock needs almost three hours to catch up with this,
# and until then a restore without a readable member would lower the revision.
_FALLBACK_BUMP = 1_000_000_000


def new_revision(restore: Restore, highest: int) -> int:
    """Return the revision at which etcd continues, above the ``highest`` known one: clients then list all again."""
    by_clock = int(restore.began.timestamp()) * _REVISIONS_PER_SECOND
    return by_clock if by_clock > highest + _MARGIN else highest + _FALLBACK_BUMP


def new_balancers(cluster: Cluster, restore: Restore) -> list[str]:
    """Return the rebuilt master if all load balancers are lost, and it was one of them or can take the VIP."""
    names = {host.name for host in cluster.loadbalancers}
    lost = names and names <= {*restore.fenced.values(), *restore.rebuilt}
    return [n for n in restore.rebuilt if lost and n in restore.masters and (cluster.settings.vip or n in names)]
