"""TKE's actions for existing CVMs.

The rules are from https://github.com/TencentCloud/tencentcloud-cli/blob/master/tccli/services/tke/v20180525/api.json
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from tests.servers.existing import VPC
from tests.servers.tke_checks import RefusedError

if TYPE_CHECKING:
    from tests.servers.base import Faults, Fleet
    from tests.servers.existing import Account


class ExistingCvms:
    """A part of TkeServer."""

    account: Account
    faults: Faults
    fleet: Fleet

    def attached_ids(self) -> set[str]:
        """Return the set of the machines that are in no scaling group."""
        raise NotImplementedError

    def charge_type(self, name: str) -> str:
        """Return how a machine is paid for."""
        raise NotImplementedError

    def properties(self) -> str:
        return json.dumps({"NodeNameType": self.account.node_name_type})

    def check_settings(self, params: dict[str, Any]) -> None:
        login = params.get("LoginSettings", {})
        if len(login) > 1 or len(login.get("KeyIds", ())) > 1:
            raise RefusedError("InvalidParameter", "a password or one key")
        if self.account.node_name_type == "hostname" and "HostName" not in params:
            raise RefusedError("InvalidParameter", "HostName is required")

    def _DescribeExistedInstances(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802 - the API's own name
        if "InstanceIds" in params and params.keys() & {"ClusterId", "Filters"}:
            raise RefusedError("InvalidParameter", "InstanceIds excludes ClusterId and Filters")
        filters = {each["Name"]: each["Values"] for each in params.get("Filters", ())}
        found = []
        for name in params.get("InstanceIds") or filters["instance-id"]:
            server = self.account.servers[name]
            if not server.exists or ("ClusterId" in params and server.vpc != VPC):
                continue
            cvm = {
                "InstanceId": name,
                "InstanceName": "old-database",
                "PrivateIpAddresses": ["10.0.0.9"],
                "Usable": server.running and not server.other_cluster,
                "UnusableReason": "" if server.running else "the CVM is stopped",
                "AlreadyInCluster": server.other_cluster,
                "InstanceChargeType": "SPOTPAID" if server.spot else self.charge_type(name),
                "CPU": server.cpus,
                "Memory": 8,
            }
            found.append(cvm)
        return {"TotalCount": len(found), "ExistedInstanceSet": found}

    def _AddExistedInstances(self, params: dict[str, Any]) -> dict[str, Any]:  # noqa: N802 - as above
        self.check_settings(params)
        if len(params.get("SecurityGroupIds", ())) > 1:
            raise RefusedError("InvalidParameter", "one security group")
        assert params["NodePool"]["AddToNodePool"]
        pool = self.fleet.pools[params["NodePool"]["NodePoolId"]]
        lists: dict[str, list[str]] = {"Succ": [], "Failed": [], "Timeout": []}
        for name in params["InstanceIds"]:
            server = self.account.servers[name]
            if name in self.faults.refuse or server.spot or not server.exists:
                lists["Failed"].append(name)
                continue
            lists["Timeout" if server.times_out else "Succ"].append(name)
            self.attached_ids().add(name)
            self.account.join(self.fleet, pool, name, params)
        ids = {f"{result}InstanceIds": names or None for result, names in lists.items()}
        return ids | {"FailedReasons": [f"{name} has protection on" for name in lists["Failed"]] or None}
