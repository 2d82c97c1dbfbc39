"""Check that Keepalived's priorities let the VIP leave a load balancer that has failed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding, FindingKind
from scaler.network.load_balancers.on_hosts import FIRST_PRIORITY, MAX_PRIORITY
from scaler.preflight import HostFinding, on_host, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.inventory import Cluster, Host

# What a failed check subtracts in templates/keepalived/keepalived.conf.j2. No priority falls below 1.
WEIGHT = 60


def of_inventory(cluster: Cluster, hosts: Iterable[Host]) -> dict[str, int]:
    """Return the keepalived_priority of those ``hosts`` that have one."""
    texts = {host.name: str(cluster.variables_of(host).get("keepalived_priority")) for host in hosts}
    return {name: int(text) for name, text in texts.items() if text.isdecimal()}


def of_new_cluster(cluster: Cluster) -> dict[str, int]:
    """Return the priorities that the load balancers get from ``scaler init``."""
    hosts = cluster.loadbalancers if cluster.settings.vip else ()
    return {host.name: FIRST_PRIORITY - rank for rank, host in enumerate(hosts)} | of_inventory(cluster, hosts)


def findings(before: Mapping[str, int], after: Mapping[str, int]) -> list[HostFinding]:
    """Return the finding about the priorities ``after`` a change; an action if they were no better ``before``."""
    if _excess(after) <= 0:
        return []
    lowest, *_, highest = sorted(after, key=after.__getitem__)
    finding = Finding(
        unmet_unless(_excess(after) <= _excess(before), FindingKind.action),
        "vip-would-not-move",
        f"keepalived_priority is {after[highest]} on {highest} and {after[lowest]} on {lowest}: "
        f"the VIP would not move to {lowest} if the load balancer on {highest} fails",
        f"choose priorities from {WEIGHT + 1} to {MAX_PRIORITY} that differ by less than {WEIGHT}",
    )
    return [on_host(highest, "balancer", finding)]


def _excess(priorities: Mapping[str, int]) -> int:
    """Return by how much the highest priority is too high for a failover to the lowest."""
    if len(priorities) <= 1:
        return 0
    highest = max(priorities.values())
    # The priority 255 marks the owner of an address, and never falls.
    after_failure = highest if highest > MAX_PRIORITY else max(1, highest - WEIGHT)
    return after_failure - min(priorities.values()) + 1
