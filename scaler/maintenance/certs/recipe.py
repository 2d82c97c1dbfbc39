"""Renew certificates, in this order: this machine, expired control-plane hosts, the other control plane, workers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.plan import Plan
from scaler.plan.recipes import only_if, together

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.certificates import Renewal
    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host

BATCH = 25


def restart_batches(workers: Sequence[str], runtime_restarts: Iterable[str]) -> list[list[str]]:
    """Return the batches of ``workers``. One goes first: an error then stops the run before it reaches many."""
    alone = {*workers[:1], *runtime_restarts}
    others = [name for name in workers if name not in alone]
    return [[name] for name in workers if name in alone] + [
        others[at : at + BATCH] for at in range(0, len(others), BATCH)
    ]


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
        *together(first, *only_if(here, "local_certs_renewed")),
        *together(broken, "control_plane_recovered"),
        *together(first, *only_if(without_api, "lease_taken"), *only_if(snapshot, "etcd_snapshot")),
        *(spec for name in control for spec in together([name], "control_plane_certs_renewed")),
        *(spec for batch in batches for spec in together(batch, "worker_certs_renewed")),
        *together(workers[:1] or control[:1], "renewal_verified"),
        *together([host.name for host in planned], "previous_certs_deleted"),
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
