"""Repair the lists of control-plane members: load balancer backends and ``--etcd-servers``.

update load balancer backends → restart the API servers with another --etcd-servers → verify control-plane membership

The load balancers come first, since an API server is restarted only while other backends serve. If a wrong list keeps
an API server from being ready, the restart comes first: a load balancer counts as updated only with all backends up.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.membership import RowKind
from scaler.plan.plan import Plan, StepSpec

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.errors import ScalerError
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.membership import MembershipRow

KINDS = {RowKind.BACKENDS: "balancers_updated", RowKind.ETCD_LIST: "etcd_lists_rolled"}
_SHOWN = 10


def difference(row: MembershipRow, cluster: Cluster) -> str:
    """Return how the hosts of ``row`` differ from the inventory; empty if they do not."""
    wanted = {host.name for host in (cluster.etcd if row.of_etcd else cluster.masters)}
    differences = {"adds": wanted - set(row.hosts), "removes": set(row.hosts) - wanted}
    return " and ".join(f"{verb} {', '.join(sorted(names))}" for verb, names in differences.items() if names)


def command(after: Plan, cluster: Cluster) -> str:
    """Return the command that repairs the backends ``after`` a plan; it names a master that stays."""
    leaving = {host.name for host in after.leaving}
    staying = next(host.name for host in (*cluster.masters, *after.joining) if host.name not in leaving)
    return f"scaler add-master {staying}"


def balancer_advice(after: Plan, cluster: Cluster, down: Mapping[str, ScalerError]) -> dict[str, str]:
    """Return the advice for each load balancer that is ``down``, unless its host leaves."""
    advice, shared = {}, {host.name for host in cluster.loadbalancers}
    for name in sorted(down.keys() - {host.name for host in after.leaving}):
        vip = ", and may take the VIP when it returns" if name in shared and cluster.settings.vip else ""
        lost = f"; if it is permanently lost: scaler remove-loadbalancer {name} --dead" if name in shared else ""
        lacks_peers = name in shared and after.batches("sets-peers", "serves-endpoint")
        update = f"scaler add-loadbalancer {name}" if lacks_peers else command(after, cluster)
        advice[name] = (
            f"its load balancer is left out: it keeps its backends{vip}; as soon as it runs again, update it: "
            f"{update}{lost}; cause: {down[name].with_hint.removeprefix(f'{name}: ')}"
        )
    return advice


def balancer_warnings(after: Plan, cluster: Cluster, down: Mapping[str, ScalerError]) -> list[str]:
    """Return the advice as warnings of a plan."""
    return [f"{name}: {advice}" for name, advice in balancer_advice(after, cluster, down).items()]


def plan(
    change: str,
    cluster: Cluster,
    hosts: Sequence[Host],
    wrong: Sequence[MembershipRow],
    *,
    all_ready: bool,
    later: Sequence[str],
) -> Plan:
    """Return the plan that repairs the ``wrong`` rows, for ``hosts`` that are members already; empty if no row is."""
    names = tuple(host.name for host in hosts)
    steps = [step for kind, step in KINDS.items() if any(row.kind is kind for row in wrong)]
    steps = [*(steps if all_ready else reversed(steps)), "sets_equal"] if steps else []
    repairs = [f"{row.title}: this run {difference(row, cluster)}" for row in wrong]
    more = [f"and {len(repairs) - _SHOWN} more lists are repaired"] if len(repairs) > _SHOWN else []
    return Plan(
        change=change,
        cluster=cluster.name,
        hosts=tuple(hosts) if steps else (),
        steps=tuple(StepSpec(step=step, hosts=names) for step in steps),
        present=names,
        warnings=(*repairs[:_SHOWN], *more, *later),
        untouched="etcd, and the load balancers and API servers whose lists are complete",
        on_failure="stop",
        adds_to="",
    )
