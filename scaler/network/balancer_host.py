"""Read a host that is a load balancer or becomes one."""

from __future__ import annotations

from ipaddress import ip_address, ip_interface
from typing import TYPE_CHECKING

from scaler.clients.ssh import host_script
from scaler.model.base import Value
from scaler.model.facts import Link, SystemFacts
from scaler.network import load_balancers
from scaler.network.load_balancers.on_hosts import KEEPALIVED_CONFIGURATION

if TYPE_CHECKING:
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host, Settings


class BalancerFacts(SystemFacts):
    """The load balancer of one host, and its network."""

    # Whether the host has scaler's receipt of a load balancer.
    installed: bool
    # The configuration of each program that runs or is enabled.
    files: dict[str, str]
    running: tuple[str, ...]
    # The unit or program that listens at each TCP port, and the clients of these ports.
    ports: dict[int, str]
    connections: tuple[tuple[int, str], ...]
    open_files: int
    links: tuple[Link, ...]
    # The rules of iptables, by their source.
    rules: dict[str, str]

    def ports_of(self, program: str) -> set[int]:
        """Return the ports at which the unit of ``program`` listens."""
        return {port for port, unit in self.ports.items() if unit == f"{program}.service"}

    def interface_with(self, address: str) -> str:
        """Return the interface that has ``address``, except the loopback interface; empty if there is none."""
        found = (link.name for link in self.links for each in link.addresses if each.partition("/")[0] == address)
        return next((name for name in found if name != "lo"), "")

    def vip_interface(self, host: Host) -> str:
        """Return the interface on which Keepalived puts the VIP."""
        return str(host.variables.get("keepalived_interface") or self.interface_with(host.address))

    def is_in_subnet(self, host: Host, vip: str) -> bool:
        """Return whether ``vip`` is a host address in an IPv4 subnet of the interface for the VIP."""
        own = (each for link in self.links if link.name == self.vip_interface(host) for each in link.addresses)
        subnets, address = [ip_interface(each).network for each in own if ":" not in each], ip_address(vip)
        return any(address in subnet and address not in {subnet[0], subnet[-1]} for subnet in subnets)


class _Owner(Value):
    mac: str


def inspect(ssh: Ssh, host: Host, settings: Settings) -> BalancerFacts:
    """Return the facts of ``host``; nothing is changed."""
    program = load_balancers.own_program(settings)
    request = {
        "programs": [program, "keepalived"] if settings.vip else [program],
        "files": {program: load_balancers.driver_for(program).configuration, "keepalived": KEEPALIVED_CONFIGURATION},
    }
    failed = "its load balancer cannot be read"
    return host_script.read(ssh, host, "balancer_host.read", request, BalancerFacts, failed=failed)


def find_owner(ssh: Ssh, host: Host, interface: str, address: str) -> str:
    """Return the MAC address of the neighbour of ``host`` that has ``address``; empty if the address is free."""
    request, failed = {"address": address, "interface": interface}, f"cannot check that {address} is free"
    return host_script.read(ssh, host, "balancer_host.read_owner", request, _Owner, failed=failed).mac
