"""Test the permissions that scaler needs at Google with testIamPermissions of the project, which only reads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.driver_checks import Verdict, with_verdicts
from scaler.cloud.providers.gke.rest import RestApi, RestResponse
from scaler.model.pools import Permission

if TYPE_CHECKING:
    from scaler.cloud.providers import DriverContext
    from scaler.cloud.retry import Calls
    from scaler.model.pools import Change

_OF_POOLS: tuple[Change, ...] = ("set-size", "set-autoscaling", "create", "delete")
_NEEDED = (
    Permission(name="container.clusters.get", needed_for=("read",)),
    Permission(name="compute.instanceGroupManagers.get", needed_for=("read",)),
    Permission(name="container.clusters.update", needed_for=_OF_POOLS),
    Permission(name="container.operations.get", needed_for=_OF_POOLS),
    Permission(name="compute.instanceGroupManagers.update", needed_for=("remove-instances",)),
    Permission(name="compute.zoneOperations.get", needed_for=("remove-instances",)),
    Permission(
        name="iam.serviceAccounts.actAs",
        needed_for=("create",),
        reason="it is needed on the nodes' service account, and scaler tests only the project",
    ),
)


class GrantedPermissions(RestResponse):
    """Those of the requested permissions that the caller has."""

    permissions: tuple[str, ...] = ()


def permissions(context: DriverContext, calls: Calls, project: str) -> tuple[Permission, ...]:
    """Return all permissions, and whether the caller has them on ``project``."""

    def test() -> dict[str, Verdict]:
        api = RestApi(context, "cloudresourcemanager", "/v1")
        path = f"/projects/{project}:testIamPermissions"
        names = [each.name for each in _NEEDED if not each.reason]
        granted = calls.read(lambda: api.send(GrantedPermissions, "POST", path, body={"permissions": names}))
        return {name: Verdict(name in granted.permissions, f"no role on project {project} has it") for name in names}

    return with_verdicts(_NEEDED, test)
