"""Test the permissions that scaler needs at Azure with the list of the caller's permissions on the cluster."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from scaler.cloud.driver_checks import Verdict, with_verdicts
from scaler.model.pools import Permission

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from scaler.model.clouds import Aks

_CLUSTERS = "Microsoft.ContainerService/managedClusters"
_NEEDED = (
    Permission(name=f"{_CLUSTERS}/agentPools/read", needed_for=("read",)),
    Permission(name=f"{_CLUSTERS}/agentPools/machines/read", needed_for=("read",)),
    Permission(name=f"{_CLUSTERS}/agentPools/write", needed_for=("set-size", "set-autoscaling", "create")),
    Permission(name=f"{_CLUSTERS}/agentPools/deleteMachines/action", needed_for=("remove-instances",)),
    Permission(name=f"{_CLUSTERS}/agentPools/delete", needed_for=("delete",)),
    Permission(name=f"{_CLUSTERS}/read", needed_for=("create",)),
    Permission(
        name="Microsoft.ContainerService/locations/operations/read",
        needed_for=("set-size", "set-autoscaling", "create", "delete", "remove-instances"),
        reason="it is needed on the subscription, and scaler tests only the cluster",
    ),
)
_JOIN = Permission(
    name="Microsoft.Network/virtualNetworks/subnets/join/action",
    needed_for=("set-size", "set-autoscaling", "create"),
    reason="it is needed only on a subnet of your own, and scaler tests only the cluster",
)


def permissions(cluster: Aks, read: Callable[[str], Mapping[str, Any]]) -> tuple[Permission, ...]:
    """Return all permissions, and whether a role of the caller has them; ``read`` returns the response for a URL."""

    def test() -> dict[str, Verdict]:
        group = f"/subscriptions/{cluster.subscription}/resourceGroups/{cluster.resource_group}"
        scope = f"{group}/providers/{_CLUSTERS}/{cluster.cluster_id}"
        url = f"{scope}/providers/Microsoft.Authorization/permissions?api-version=2022-04-01"
        roles: list[Mapping[str, Any]] = []
        while url:
            page = read(url)
            roles += page.get("value") or []
            url = page.get("nextLink") or ""
        verdicts = {}
        for permission in _NEEDED:
            granted = any(_allows(role, permission.name) for role in roles)
            verdicts[permission.name] = Verdict(granted, f"no role on cluster {cluster.cluster_id} has it")
        return verdicts

    return with_verdicts((*_NEEDED, _JOIN), test)


def _allows(role: Mapping[str, Any], action: str) -> bool:
    def is_in(field: str) -> bool:
        return any(fnmatchcase(action.lower(), pattern.lower()) for pattern in role.get(field) or ())

    return is_in("actions") and not is_in("notActions")
