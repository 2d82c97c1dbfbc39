"""Describe what will have changed when a round of a command begins, for a plan that is made in advance."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan


class EarlierRounds(NamedTuple):
    """The ``plans`` that run before the one that is being made; that one is made again once they have run."""

    plans: tuple[Plan, ...] = ()

    def joining(self, group: str) -> list[Host]:
        """Return the hosts that will have joined ``group``."""
        hosts: list[Host] = []
        for plan in self.plans:
            if group == "loadbalancers":
                hosts += map(plan.host, plan.hosts_of(Tag.ADDS_BALANCER))
            elif plan.adds_to == group and not plan.kind.precedes_join:
                hosts += plan.joining
        return hosts

    def adds_room(self, cluster: Cluster) -> bool:
        """Return whether a node that takes pods will have joined."""
        return bool(self.joining("workers") or (cluster.settings.master_is_worker and self.joining("masters")))

    def reconfigures(self, component: str) -> bool:
        """Return whether ``component``, like kube-apiserver, will have restarted with new settings."""
        return any(f"{component}.service" in plan.reconfigured_units for plan in self.plans)

    @property
    def moves_endpoint(self) -> bool:
        """Return whether a move to another API endpoint will have ended."""
        return any(plan.new_endpoint for plan in self.plans)

    @property
    def moves_etcd(self) -> bool:
        """Return whether the only member of etcd will have got TLS and the URLs that new members need."""
        return any(plan.has_step(Tag.MOVES_ETCD) for plan in self.plans)
