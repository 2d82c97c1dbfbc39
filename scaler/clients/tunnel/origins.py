"""List the machines that can forward a connection to an API server, in the order in which they are tried."""

from __future__ import annotations

from contextlib import suppress
from ipaddress import ip_address
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ssh import JumpHostError
from scaler.clients.ssh.hops import hop_of

if TYPE_CHECKING:
    from scaler.model.inventory import Host

# Of the hosts that are no masters, only so many are tried.
_OTHER_HOSTS = 3


class Origin(NamedTuple):
    """A machine whose sshd opens the connection: ``host``, or with ``is_jump`` its last jump host.

    A host that ``may_be_target`` bypasses its own firewall, and reaches a VIP that no other machine may reach.
    """

    host: Host
    is_jump: bool = False
    may_be_target: bool = False

    @property
    def name(self) -> str:
        """The name in messages, which also identifies the machine."""
        return self.jump_name if self.is_jump else self.host.name

    @property
    def jump_name(self) -> str:
        """The name of the host's last jump host; empty if it has none."""
        # The login reports a broken SSH configuration.
        with suppress(JumpHostError):
            if jump := hop_of(self.host.connection).via:
                return f"jump host {jump}"
        return ""


class SiteHosts(NamedTuple):
    """The running hosts of a cluster; a host can be in several fields."""

    masters: tuple[Host, ...] = ()
    balancers: tuple[Host, ...] = ()
    others: tuple[Host, ...] = ()

    def is_proxied(self) -> bool:
        """Return whether a master may need a jump host or a ProxyCommand."""
        with suppress(JumpHostError):
            return not all(hop_of(master.connection).is_direct for master in self.masters)
        return True

    def origins_for(self, address: str) -> list[Origin]:
        """Return the jump hosts, then the masters, then other hosts, and last those that may have ``address``."""
        others = [host for host in (*self.others, *self.balancers) if host not in self.masters]
        hosts = {host.name: _without_sudo(host) for host in (*self.masters, *others[:_OTHER_HOSTS])}
        if is_own_address(address):
            # This is a node's local load balancer, or a master's API server; never a port of the jump host.
            return [Origin(host) for host in hosts.values()]
        owners = [master for master in self.masters if address in master.aliases] or self.balancers
        owner_names = {host.name for host in owners}
        jumps = [Origin(host, is_jump=True) for host in hosts.values()]
        distinct_jumps = {jump.name: jump for jump in jumps if jump.name}
        on_hosts = [Origin(host, may_be_target=name in owner_names) for name, host in hosts.items()]
        return [*distinct_jumps.values(), *sorted(on_hosts, key=lambda origin: origin.may_be_target)]


def is_own_address(address: str) -> bool:
    """Return whether ``address`` means the machine that connects to it."""
    with suppress(ValueError):
        parsed = ip_address(address)
        parsed = getattr(parsed, "ipv4_mapped", None) or parsed
        return parsed.is_loopback or parsed.is_unspecified
    return "localhost" in address.lower().split(".")


def _without_sudo(host: Host) -> Host:
    """Drop the password for sudo: forwarding needs none, and a further wrong attempt could lock the user."""
    return host.model_copy(update={"connection": host.connection.model_copy(update={"sudo_password": None})})
