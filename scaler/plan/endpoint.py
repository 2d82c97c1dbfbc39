"""Warn about an API endpoint that depends on one master, and describe the endpoint's move to another master."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from scaler import assets
from scaler.model.base import Value

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster

Setting = Literal["admin_kubeconfig", "api_endpoint"]


class EndpointMove(Value):
    """A change of HOST:PORT in one of scaler's own settings, since ``old`` belongs to the leaving ``master``."""

    setting: Setting
    master: str
    old: str
    new: str


def single_master_warnings(cluster: Cluster) -> list[str]:
    """Return a warning if ``api_endpoint`` is one master's own address, for a cluster with several masters."""
    settings = cluster.settings
    if settings.vip or settings.balancer_on_each_node:
        return []
    return [
        f"api_endpoint {settings.api_endpoint} is {master.name}'s own address: while {master.name} is down, workers "
        "and kubectl cannot reach the API, even with several masters. Use a VIP or a load balancer; "
        f"see {assets.page('reference/load-balancers.md')}"
        for master in cluster.masters
        if settings.api_host in {master.name, master.address, master.connection.address}
    ]
