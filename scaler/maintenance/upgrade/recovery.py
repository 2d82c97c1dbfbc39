"""Plan how the API comes back, if an interrupted upgrade has left it down. Only SSH is used."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.maintenance.rolling.recovery import read_if_api_is_down
from scaler.maintenance.upgrade import checks, recipe
from scaler.maintenance.upgrade.hosts import read_components
from scaler.model.upgrade import API_SERVER, MEMBER, HostUpgrade, Upgrade
from scaler.model.versions import parts

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def prepare(session: Session, *, progress: Callable[[str], None]) -> Plan | None:
    """Return the plan; None if the API is ready, or if no member or API server is in the middle of its upgrade."""
    cluster = session.cluster
    read = partial(read_components, session.ssh, cluster, node=False)
    found = read_if_api_is_down(session, (*cluster.etcd, *cluster.masters), read, progress)

    interrupted = {}
    for name, installed in found.items():
        if components := tuple(component for component in (*MEMBER, *API_SERVER) if component in installed.unfinished):
            interrupted[name] = HostUpgrade(components=components, unfinished=components)
    if not interrupted:
        return None

    members = sorted(checks.found_versions(found, *MEMBER), key=parts) or [cluster.settings.etcd_version]
    upgrade = Upgrade(
        versions={"kubernetes": cluster.settings.kubernetes_version, "etcd": members[-1]},
        before={"etcd": checks.etcd_before(found, members[0])},
        hosts=interrupted,
    )
    return recipe.recovery(cluster, upgrade)
