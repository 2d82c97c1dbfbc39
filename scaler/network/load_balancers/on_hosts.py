"""Share code between the load balancers that a playbook of scaler installs on hosts of the inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

from scaler.clients.ssh import haproxy, host_script, https, on_each
from scaler.clients.ssh.addresses import interface_of
from scaler.errors import ScalerError
from scaler.inventory import fenced
from scaler.model import edited_files
from scaler.network.load_balancers import Backend, Balancer, BalancerClients, ByConfiguration, host_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host


FIRST_PRIORITY, MAX_PRIORITY = 150, 254
KEEPALIVED_CONFIGURATION = "/etc/keepalived/keepalived.conf"
# What the roles write beside a load balancer's configuration.
KEEPALIVED_FILES = (KEEPALIVED_CONFIGURATION, "/usr/local/libexec/scaler-check-api")
UNIT_FILES = ("/etc/systemd/system/haproxy.service.d/scaler.conf", "/etc/systemd/system/kube-lb.service")

# Exits with 0 if SELinux enforces its policy and the boolean is off.
_CONFINED = 'test "$(getenforce 2>/dev/null)" = Enforcing && getsebool "$1" 2>/dev/null | grep -q "> off$"'


class OnHosts(ByConfiguration):
    """A load balancer that a playbook of scaler installs on hosts of the inventory."""

    title = ""
    configuration = ""
    everywhere = False
    playbook = "loadbalancer_install.yml"
    group = "loadbalancers"
    # This allows the program to connect to any port if SELinux enforces its policy.
    selinux_boolean = ""

    def balancers(self, cluster: Cluster) -> tuple[Balancer, ...]:
        """Return one for each host of the group."""
        return tuple(Balancer(host.name, host) for host in cluster.loadbalancers)

    def validate(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Run the playbook in check mode, in which the program validates the file that would be placed."""
        return self._play(clients, balancers, masters, check=True)

    def set_backends(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Run the playbook: the file is validated, replaced, and the unit reloaded."""
        return self._play(clients, balancers, masters, check=False)

    def probe(self, clients: BalancerClients, balancer: Balancer) -> str:
        """Request /readyz through the load balancer, from its own host."""
        settings, host = clients.cluster.settings, host_of(balancer)
        request = https.Request(address=host.address, port=settings.api_port, name=settings.api_host, ca=clients.ca)
        return https.send(clients.ssh, host, [request])[0].anonymous_error

    def variables(self, clients: BalancerClients, host: Host, masters: Sequence[Host]) -> dict[str, Any]:
        """Return the role's variables for ``host``."""
        values: dict[str, Any] = {"lb_masters": [{"name": m.name, "address": m.address} for m in masters]}
        if clients.cluster.settings.vip:
            values |= self._keepalived(clients, host)
        return values

    def _keepalived(self, clients: BalancerClients, host: Host) -> dict[str, Any]:
        cluster, text = clients.cluster, read_keepalived(clients.ssh, host)
        rank = [other.name for other in cluster.loadbalancers].index(host.name)
        priority, former = edited_files.priority(text), edited_files.peers(text)
        # An unfinished run may have started Keepalived on a host that is not in the group yet.
        unlisted = [other for other in (*cluster.masters, *cluster.standby) if other.address in former]
        others = [other.address for other in (*cluster.loadbalancers, *unlisted) if other.name != host.name]
        # Keepalived drops the VIP for seconds when it changes between unicast and multicast, which it uses without
        # peers. So a single load balancer keeps its former peers, or starts with the VIP as its peer.
        peers = list(dict.fromkeys([*others, *fenced.vrrp_peers(cluster)])) or (
            former if priority else [cluster.settings.api_host]
        )
        # Another priority could move the VIP.
        values: dict[str, Any] = {"keepalived_priority": priority or FIRST_PRIORITY - rank, "keepalived_peers": peers}
        if "keepalived_interface" not in host.variables:
            values["keepalived_interface"] = interface_of(clients.ssh, host, host.address)
        return {name: value for name, value in values.items() if name not in host.variables}

    def _play(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host], *, check: bool
    ) -> dict[str, str]:
        hosts = [host_of(balancer) for balancer in balancers]
        confined = on_each(
            hosts, lambda host: clients.ssh.run(host, ["sh", "-c", _CONFINED, "sh", self.selinux_boolean])
        )
        failures = {
            name: f"SELinux keeps {self.title} from port {clients.port}: setsebool -P {self.selinux_boolean} on"
            for name, result in confined.items()
            if not isinstance(result, ScalerError) and result.status == 0
        }
        free = [host for host in hosts if host.name not in failures]
        variables = {host.name: self.variables(clients, host, masters) for host in free}
        return failures | (clients.play(self.playbook, self.group, free, variables, check=check) if free else {})


def read_keepalived(ssh: Ssh, host: Host) -> str:
    """Return the configuration of Keepalived on ``host``; empty if it has none."""
    return ssh.run(host, ["cat", KEEPALIVED_CONFIGURATION]).out


class WithSocket(OnHosts):
    """HAProxy, whose running state is read and set by its admin socket."""

    socket = ""
    unit = ""

    def set_backends(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Place the configuration, and end the drain of each master in the running process, reloaded or not."""
        failures = super().set_backends(clients, balancers, masters)
        updated = [host_of(balancer) for balancer in balancers if balancer.name not in failures]
        for host, result in on_each(updated, lambda host: self._end_drains(clients, host, masters)).items():
            if isinstance(result, ScalerError):
                failures[host] = result.message
        return failures

    def _end_drains(self, clients: BalancerClients, host: Host, masters: Sequence[Host]) -> None:
        servers = haproxy.servers(clients.ssh, host, self.socket)
        if {_address(server, clients.port) for server in servers} == {master.address for master in masters}:
            for server in servers:
                haproxy.set_state(clients.ssh, host, self.socket, server.name, "ready")
            return
        # The file was right already, but the running process has other servers.
        failed = f"{self.unit} cannot be reloaded"
        host_script.must_change(clients.ssh, host, "units.reload", {"unit": self.unit}, failed=failed)

    def _set_state(self, clients: BalancerClients, host: Host, master: Host, state: Literal["ready", "drain"]) -> None:
        # The server may have been renamed by hand.
        names = [
            each.name
            for each in haproxy.servers(clients.ssh, host, self.socket)
            if _address(each, clients.port) == master.address
        ]
        for name in names or [master.name]:
            haproxy.set_state(clients.ssh, host, self.socket, name, state)

    def serving(self, clients: BalancerClients, balancer: Balancer) -> tuple[Backend, ...]:
        """Return the servers of the running process; one is up when its own check of /readyz has passed."""
        servers = haproxy.servers(clients.ssh, host_of(balancer), self.socket)
        return tuple(
            Backend(_address(server, clients.port), up=server.up, reason=server.status, disabled=server.disabled)
            for server in servers
        )

    def set_aside(self, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host], master: Host) -> None:
        """Drain the master: its connections stay, and new ones go to the others."""
        del masters
        self._set_state(clients, host_of(balancer), master, "drain")

    def enable(self, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host], master: Host) -> None:
        """End the drain."""
        del masters
        self._set_state(clients, host_of(balancer), master, "ready")


def _address(server: haproxy.Server, port: int) -> str:
    return server.address.removesuffix(f":{port}").strip("[]")
