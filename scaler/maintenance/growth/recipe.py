"""Prepare a running control plane for new masters. The steps belong to these, whose rollback undoes them too."""

lazy from collections.abc import Iterable, Sequence

from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.maintenance.growth.steps.addresses import ADD_ADDRESSES
from scaler.maintenance.growth.steps.etcd import MOVE_ETCD
from scaler.model.plans.plan import Plan
from scaler.model.plans.recipe import only_if, together
lazy from scaler.model.findings import Finding
lazy from scaler.model.inventory import Cluster, Host

CHANGE = "prepare-control-plane"


def plan(
    cluster: Cluster,
    hosts: Sequence[Host],
    *,
    adds_addresses: bool,
    restarts_etcd: bool,
    writes_client: bool,
    warnings: Iterable[Finding],
) -> Plan:
    """Return the plan that precedes the join of the masters ``hosts``; it is empty if they need nothing."""
    steps = (
        *only_if(adds_addresses, ADD_ADDRESSES),
        *only_if(restarts_etcd, SNAPSHOT_ETCD),
        *only_if(restarts_etcd or writes_client, MOVE_ETCD),
    )
    return Plan(
        change=CHANGE,
        cluster=cluster.name,
        hosts=tuple(hosts),
        steps=together([host.name for host in hosts], *steps),
        warnings=tuple(warnings),
        untouched="etcd's data, the cluster's CA, the workers and their pods",
        on_failure="undo-all",
        adds_to="masters",
    )
