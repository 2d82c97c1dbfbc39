"""A lab host as a bastion, and a network namespace that reaches nothing but its port 22."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from scaler.clients.local.process import run
from scaler.lab.keys import ensure_key
from scaler.lab.network import SUBNETS
from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.lab.machine import LabMachine

USER = "nosudo"
# The two ends of the cable between the namespace and the bastion.
ADDRESS = "10.213.255.1"
CONTROLLER = "10.213.255.2"
# As most firewalls do, it drops packets without an answer.
FIREWALL = f"""
iptables -t raw -A PREROUTING -i outer -d {ADDRESS} -p tcp --dport 22 -j ACCEPT
iptables -t raw -A PREROUTING -i outer -j DROP
"""
SSH_CONFIG = """
Host gate
  HostName {address}
  User {user}
  IdentityFile {key}
Host * !gate
  ProxyJump gate
"""


@dataclass(frozen=True)
class Bastion:
    """``key`` opens only this host, and ``prefix`` runs a command in the namespace."""

    host: LabMachine
    key: Path
    prefix: tuple[str, ...]

    @contextmanager
    def in_inventory(self) -> Iterator[None]:
        """Give the lab's inventory an SSH configuration that reaches every host through the bastion."""
        config = self.key.with_name("ssh_config")
        config.write_text(SSH_CONFIG.format(address=ADDRESS, user=USER, key=self.key))
        variables = self.host.lab.inventory / "group_vars" / "all.yml"
        line = f"use_ssh_config: {config}\n"
        variables.write_text(variables.read_text() + line)
        try:
            yield
        finally:
            variables.write_text(variables.read_text().replace(line, ""))

    def authorize(self, options: str = "") -> None:
        """Let the key log in, with these ``options`` of authorized_keys."""
        line = f"{options} {ensure_key(self.key, 'bastion')}\n"
        self.host.exec(["tee", f"/home/{USER}/.ssh/authorized_keys"], stdin=line.lstrip())

    def client_ports(self) -> set[str]:
        """Return the ports of the open connections from the namespace."""
        listing = self.host.exec(["ss", "-Htn", "state", "established", "dst", CONTROLLER]).out
        return {line.split()[-1].rpartition(":")[2] for line in listing.splitlines()}

    def close_connections(self) -> None:
        """End the open connections, as a restart of the bastion does."""
        ports = self.client_ports()
        assert ports
        pids = self.host.exec(["pgrep", "--uid", USER, "sshd"]).out.split()
        self.host.exec(["kill", "-KILL", *pids], check=False)
        wait_until(lambda: ports.isdisjoint(self.client_ports()), "the connections end", timeout=30)

    def silence_connections(self) -> None:
        """Drop all packets of the open connections, as a firewall does that has forgotten them."""
        ports = self.client_ports()
        assert ports
        for port in ports:
            for match in (f"PREROUTING -i outer -p tcp --sport {port}", f"OUTPUT -o outer -p tcp --dport {port}"):
                self.host.exec(["iptables", "-t", "raw", "-I", *match.split(), "-j", "DROP"])

    def listening_addresses(self) -> set[str]:
        """Return the addresses on which programs in the namespace listen."""
        listing = run([*self.prefix, "ss", "-Hltn"]).out
        return {line.split()[3].rpartition(":")[0] for line in listing.splitlines()}


@contextmanager
def bastion_on(host: LabMachine, directory: Path) -> Iterator[Bastion]:
    """Make the empty ``host`` a bastion, with its key in ``directory``; it is empty again afterwards."""
    namespace = f"scaler-outside-{host.lab.name}"
    run(["ip", "netns", "delete", namespace], check=False)
    run(["ip", "netns", "add", namespace])
    try:
        commands = (
            f"link add eth0 type veth peer name outer netns {host.leader}",
            f"address add {CONTROLLER}/30 dev eth0",
            "link set lo up",
            "link set eth0 up",
            f"route add {SUBNETS} via {ADDRESS}",
        )
        run(["ip", "-netns", namespace, "-batch", "-"], stdin="\n".join(commands))
        host.exec(["sh", "-ec", f"{FIREWALL} ip address add {ADDRESS}/30 dev outer; ip link set outer up"])
        # Unlike "ip netns exec", nsenter mounts no other /sys.
        bastion = Bastion(host, directory / "bastion-key", ("nsenter", f"--net=/run/netns/{namespace}"))
        bastion.authorize()
        with host.lab.known_hosts.open("a") as known_hosts:
            known_hosts.write(f"{ADDRESS} {host.public_key}\n")
        yield bastion
    finally:
        run(["ip", "netns", "delete", namespace])
        host.reset()
        host.power_on()
