"""The part of a plan that moves the whole cluster to another API endpoint."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

from pydantic import Field

from scaler.model.base import Value
from scaler.model.endpoints import split_host_port
from scaler.model.names import Address, Endpoint, NodeName

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.inventory import Cluster, Host

# The fields with which another machine can repeat a move.
_SUMMARY_FIELDS = {"old", "new", "is_vip", "balancers", "installs_balancers", "on_masters"}


class EndpointOptions(Value):
    """The options that name a new endpoint: a VIP, the hosts of load balancers, or a load balancer of the site."""

    vip: Address | Literal[""] = ""
    balancers: tuple[str, ...] = ()
    address: Endpoint | Literal[""] = ""
    allow_runtime_restart: bool = False
    # Missing packages may be installed on the load balancers, as with --prepare.
    prepare: bool = False


class EndpointChange(Value):
    """The move from the ``old`` endpoint to the ``new`` one; both are equal if only late hosts are moved."""

    old: Endpoint
    new: Endpoint
    is_vip: bool = False
    # The whole group loadbalancers after the change.
    balancers: tuple[NodeName, ...] = ()
    former_balancers: tuple[NodeName, ...] = ()
    installs_balancers: bool = False
    # Later masters become load balancers too.
    on_masters: bool = False
    # The new endpoint may have clients that a rollback would not move back.
    confirmed: bool = False
    # The hosts whose container runtime may restart with a component.
    runtime_restarts: tuple[NodeName, ...] = ()
    # The hosts that could not be read, with the reason.
    away: dict[NodeName, str] = Field(default={})
    # By host: the kubeconfigs that change, and the services that restart.
    kubeconfigs: dict[NodeName, tuple[str, ...]] = Field(default={})
    restarts: dict[NodeName, tuple[str, ...]] = Field(default={})
    # As KIND NAMESPACE/NAME: the objects that change, and the workloads whose pods restart.
    objects: tuple[str, ...] = ()
    workloads: tuple[str, ...] = ()
    # The files that change on this machine.
    local_files: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """Return the host name or address of the new endpoint."""
        return split_host_port(self.new)[0]

    @property
    def command(self) -> str:
        """Return the command that moves late hosts."""
        balancers = "" if self.on_masters or not self.balancers else f" --loadbalancers {','.join(self.balancers)}"
        return "scaler set-endpoint" + (f" --vip {self.name}{balancers}" if self.is_vip else f" --address {self.new}")

    def applied_to(self, cluster: Cluster, new_hosts: Iterable[Host] = ()) -> Cluster:
        """Return ``cluster`` with the settings and the load balancers that it has after the change."""
        known = cluster.hosts() | {host.name: host for host in new_hosts}
        variables = {
            "api_endpoint": self.new,
            "vip": self.name if self.is_vip else None,
            "masters_are_loadbalancers": self.on_masters,
        }
        balancers = tuple(known[name] for name in self.balancers if name in known)
        return cluster.model_copy(
            update={"settings": cluster.settings.model_copy(update=variables), "loadbalancers": balancers}
        )


def summarize_move(plan: Mapping[str, Any]) -> EndpointChange | None:
    """Return what other machines must know of a new endpoint in the JSON of a ``plan``; None if it has none."""
    move = plan.get("endpoint")
    if not move or move["old"] == move["new"] or plan.get("rolls_back"):
        return None
    return EndpointChange.model_validate({key: value for key, value in move.items() if key in _SUMMARY_FIELDS})
