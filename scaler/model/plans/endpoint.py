"""Find the one host on which the API endpoint depends, and describe the endpoint's move to another master."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.status import SinglePoint

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Cluster, Host

Setting = Literal["admin_kubeconfig", "api_endpoint"]


class EndpointMove(Value):
    """A change of HOST:PORT in one of scaler's own settings, since ``old`` belongs to the leaving ``master``."""

    setting: Setting
    master: str
    old: str
    new: str


def find_single_point(
    cluster: Cluster, addresses: Collection[str] = (), new_masters: Sequence[Host] = ()
) -> SinglePoint | None:
    """Return the host without which nodes cannot reach ``api_endpoint``, once ``new_masters`` have joined.

    ``addresses`` are those of the endpoint's DNS name. A load balancer outside the inventory counts as redundant.
    """
    settings = cluster.settings
    if settings.balancer_on_each_node:
        return None
    masters = [host.name for host in (*cluster.masters, *new_masters)]
    joining = new_masters if settings.masters_are_loadbalancers else ()
    balancers = list(dict.fromkeys(host.name for host in (*cluster.loadbalancers, *joining)))
    grow = ["add two masters: scaler add-master HOST HOST"] if len(masters) == 1 else []
    if owner := find_owner((*cluster.masters, *cluster.loadbalancers), settings.api_host, addresses):
        cause, steps = f"{owner}'s own address", [redundant_endpoint_hint(cluster), *grow]
    elif settings.vip and len(balancers) == 1:
        owner = balancers[0]
        second = next((name for name in masters if name != owner and owner in masters), "HOST")
        cause, steps = f"a VIP that only {owner} can hold", [f"add a load balancer: scaler add-loadbalancer {second}"]
        steps = grow if grow and settings.masters_are_loadbalancers else [*steps, *grow]
    else:
        return None
    message = f"api_endpoint {settings.api_endpoint} is {cause}, so {owner} is a single point of failure"
    return SinglePoint(host=owner, message=message, next="; then ".join(steps))


def single_point_warnings(
    cluster: Cluster, addresses: Collection[str] = (), new_masters: Sequence[Host] = ()
) -> list[Finding]:
    """Return the result of ``find_single_point`` as an action."""
    found = find_single_point(cluster, addresses, new_masters)
    return [Finding.action("single-point-of-failure", found.message, fix=found.next)] if found else []


def find_owner(hosts: Sequence[Host], name: str, addresses: Collection[str]) -> str:
    """Return the host that has the address or DNS name ``name``, or all its ``addresses``; empty if there is none."""
    return next((h.name for h in hosts if name in h.aliases or (addresses and h.aliases.issuperset(addresses))), "")


def redundant_endpoint_hint(cluster: Cluster) -> str:
    """Return the next step that gives ``cluster`` an endpoint that several hosts serve."""
    if cluster.settings.loadbalancer in {"external", "local"}:
        return "move the endpoint to your load balancer: scaler set-endpoint --address HOST:PORT"
    hint = "move the endpoint to a VIP: scaler set-endpoint --vip ADDRESS"
    names = [host.name for host in cluster.loadbalancers]
    if names and cluster.settings.loadbalancer != "haproxy":
        # Only scaler's own HAProxy can add a VIP while it has clients.
        return f"{hint} --loadbalancers NEW_HOST,NEW_HOST"
    if {host.name for host in cluster.masters}.issuperset(names):
        return hint
    return f"{hint} --loadbalancers {','.join(names if len(names) > 1 else [*names, 'HOST'])}"
