"""Renew certificates, in this order: this machine, expired control-plane hosts, the other control plane, workers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.maintenance.certs.steps.control_plane import RECOVER_CONTROL_PLANE, RENEW_CONTROL_PLANE, TAKE_LEASE
from scaler.maintenance.certs.steps.renew import DELETE_PREVIOUS, RENEW_LOCAL_FILES, RENEW_WORKERS
from scaler.maintenance.certs.steps.verify import VERIFY_RENEWAL
from scaler.maintenance.rolling.restarts import restart_batches
from scaler.model.plans.plan import Plan
from scaler.model.plans.recipe import only_if, together

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.certificates import Renewal
    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host


def plan(
    cluster: Cluster,
    hosts: Sequence[Host],
    renewal: Renewal,
    *,
    here: bool,
    broken: Sequence[str] = (),
    without_api: bool = False,
    warnings: Iterable[Finding] = (),
) -> Plan:
    """Return the plan for ``hosts``, and with ``here`` for this machine; ``broken`` hosts may be out of service.

    The steps for this machine and for the whole cluster need a host, too: the first one.
    """
    members = {host.name for host in (*cluster.masters, *cluster.etcd)}
    names = [host.name for host in hosts]
    control, workers = [name for name in names if name in members], [name for name in names if name not in members]
    planned = tuple(hosts) or cluster.masters[: int(here)]
    first = [host.name for host in planned[:1]]
    # etcdctl needs valid certificates.
    snapshot = not broken and any(each.host in members and each.kind != "loopback" for each in renewal.due)
    batches = restart_batches(workers, renewal.runtime_restarts)
    steps = (
        *together(first, *only_if(here, RENEW_LOCAL_FILES)),
        *together(broken, RECOVER_CONTROL_PLANE),
        *together(first, *only_if(without_api, TAKE_LEASE), *only_if(snapshot, SNAPSHOT_ETCD)),
        *(spec for name in control for spec in together([name], RENEW_CONTROL_PLANE)),
        *(spec for batch in batches for spec in together(batch, RENEW_WORKERS)),
        *together(workers[:1] or control[:1], VERIFY_RENEWAL),
        *together([host.name for host in planned], DELETE_PREVIOUS),
    )
    return Plan(
        change="certs renew",
        cluster=cluster.name,
        hosts=planned,
        steps=steps,
        adds_to="",
        on_failure="stop",
        without_api=without_api and bool(steps),
        warnings=tuple(warnings),
        untouched="keys" if renewal.runtime_restarts else "keys, and the pods that run",
        renewal=renewal,
    )
