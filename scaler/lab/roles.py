"""The role of a lab's host, by its name: m1 is a master, lb1 a load balancer, e1 an etcd member, n1 a future worker."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Iterable

MASTER = "master"
LOADBALANCER = "load balancer"
ETCD = "etcd"
WORKER = "worker"
_PREFIXES = (("lb", LOADBALANCER), ("m", MASTER), ("e", ETCD))
# The number of host addresses in a lab's subnet. The last one is the VIP, if there is one.
_ADDRESSES = 253


class LabBalancer(StrEnum):
    """The load balancer in front of a lab's API servers."""

    haproxy = "haproxy"
    nginx = "nginx"
    local = "local"


@dataclass(frozen=True)
class Shape:
    """How many hosts of each role a lab has, and the load balancer in front of its API servers.

    With a VIP and without load balancer hosts, the masters are the load balancers.
    """

    masters: int = 1
    loadbalancers: int = 1
    workers: int = 3
    etcd: int = 0
    balancer: LabBalancer = LabBalancer.haproxy
    vip: bool = False

    def __post_init__(self) -> None:
        if self.vip and self.balancer is LabBalancer.local:
            why = "--vip and --loadbalancer local do not go together"
            raise InputError(why, hint="the VIP moves between hosts that are load balancers")
        if self.loadbalancers == 0 and self.balancer is LabBalancer.nginx and not self.vip:
            raise InputError("--loadbalancer nginx needs a host for it", hint="use --loadbalancers 1 or more")
        if self.vip and len(self.names()) >= _ADDRESSES:
            raise InputError(f"with --vip a lab has at most {_ADDRESSES - 1} hosts", hint="make a second lab")

    def names(self) -> list[str]:
        """Return the names of all hosts."""
        counts = (("lb", self.loadbalancers), ("m", self.masters), ("e", self.etcd), ("n", self.workers))
        return [f"{prefix}{number}" for prefix, count in counts for number in range(1, count + 1)]

    def virtual_machines(self, lists: Iterable[str], *, with_layout: bool = False) -> list[str]:
        """Return the hosts that ``lists`` name, each with commas; raises InputError if one is no node."""
        names = [name.strip().lower() for each in lists for name in each.split(",") if name.strip()]
        nodes = [name for name in self.names() if role_of(name) in {MASTER, WORKER}]
        if others := [name for name in names if name not in nodes]:
            raise InputError(
                f"--vm {','.join(others)}: only the lab's masters and workers can be virtual machines",
                hint=f"it has {', '.join(nodes)}; --masters and --workers set their numbers",
            )
        if with_layout and MASTER in map(role_of, names):
            raise InputError("with --layout, only workers can be virtual machines", hint="name only workers in --vm")
        return names


def role_of(name: str) -> str:
    """Return the role of the host called ``name``."""
    return next((role for prefix, role in _PREFIXES if name.removeprefix(prefix).isdigit()), WORKER)
