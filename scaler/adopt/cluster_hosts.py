"""Read the hosts of a cluster: every master and etcd member, and a sample of the workers."""

from __future__ import annotations

lazy from collections.abc import Callable, Iterable
lazy from pathlib import Path

from scaler.adopt import etcd_members, hosts
from scaler.adopt.model import ClusterReading
from scaler.errors import PreflightError
lazy from scaler.adopt.hosts import Accept, Login
lazy from scaler.adopt.model import HostReading
lazy from scaler.clients.ssh import SshFiles
lazy from scaler.errors import ScalerError
lazy from scaler.model.inventory import Cluster
lazy from scaler.setup.existing import ApiReading

# At most this many workers are read; all others are in the inventory too.
SAMPLE = 20


class ClusterHosts:
    """The hosts that are found through ``master``, by their addresses in the cluster.

    ``existing`` is the inventory that is refreshed: its masters and etcd members may be down.
    """

    def __init__(
        self,
        ssh: SshFiles,
        login: Login,
        api: ApiReading,
        master: HostReading,
        *,
        known_hosts: Path,
        accept: Accept,
        progress: Callable[[str], None],
        existing: Cluster | None,
    ) -> None:
        self._login = login
        self._ssh = ssh
        self._api = api
        self._first = master.address
        self._known_hosts = known_hosts
        self._accept = accept
        self._progress = progress
        self._listed = {host.address: name for name, host in existing.control_plane.items()} if existing else {}
        self._nodes = {node.internal_ip: node.name for node in api.nodes if node.internal_ip}
        self._contacted = {master.address}
        self._readings = {master.address: master}
        self._unreachable: dict[str, ScalerError] = {}
        self._unreadable: dict[str, str] = {}

    def read(self, reference: str) -> tuple[ClusterReading, dict[str, dict[str, str]], Login]:
        """Return the hosts, the inventory's groups, and the login with the addresses at which SSH has answered.

        The sample of workers begins with ``reference``.
        """
        masters = list(dict.fromkeys([self._first, *self._api.masters]))
        # These are usually all members, so one confirmation of host keys and one round of reading are enough.
        servers = etcd_members.used_by([self._readings[self._first]])
        workers = [address for address in self._nodes if address not in masters]
        self._trust([*masters, *servers, *workers])
        self._must_not_have_failed(masters)
        reachable = [address for address in workers if address not in self._unreachable]
        sample = sorted(reachable, key=lambda address: self._nodes[address] != reference)[:SAMPLE]
        self._read([*masters, *servers, *sample], digests_of=next(iter(sample), ""))
        members = self._etcd_members(masters)
        self._must_not_have_failed([*masters, *members])
        reasons = {address: error.message for address, error in self._unreachable.items()} | self._unreadable
        snapshot = ClusterReading(
            api=self._api,
            masters=self._named(masters),
            etcd=self._named(members),
            workers=self._named(sample),
            away={self._name(each): reasons[each] for each in (*masters, *members, *workers) if each in reasons},
        )
        roles = {"masters": masters, "etcd": members, "workers": workers, "standby": []}
        groups = {role: {self._name(each): each for each in every} for role, every in roles.items()}
        return snapshot, groups, self._login

    def _etcd_members(self, masters: Iterable[str]) -> list[str]:
        """Return the addresses of etcd's members, after reading their hosts."""
        servers = etcd_members.used_by(self._readings[address] for address in masters if address in self._readings)
        self._trust(servers)
        self._read(servers)
        members = etcd_members.find(self._ssh, self._login, servers, self._readings)
        if not members:
            self._progress("etcd cannot be queried: taking its members from the API servers' --etcd-servers")
            return servers
        self._trust(members)
        self._read(members)
        return members

    def _name(self, address: str) -> str:
        """Return the name of a host; one that is no Node has only the name that it gives itself."""
        if address in self._nodes:
            return self._nodes[address]
        if address in self._readings:
            return self._readings[address].facts.hostname
        return self._listed.get(address, address)

    def _named(self, addresses: Iterable[str]) -> tuple[HostReading, ...]:
        readings = (self._readings[address] for address in addresses if address in self._readings)
        return tuple(host.model_copy(update={"name": self._name(host.address)}) for host in readings)

    def _trust(self, addresses: Iterable[str]) -> None:
        """Find the addresses for SSH and the host keys of those hosts that were not contacted yet."""
        new = {self._name(address): address for address in addresses if address not in self._contacted}
        self._contacted.update(new.values())
        tried = {
            name: hosts.candidates(self._login, name, address, self._api.node_at(address), self._first)
            for name, address in new.items()
        }
        answered, errors = hosts.trust(self._login, tried, self._known_hosts, self._accept)
        self._login = self._login.with_targets({new[name]: target for name, target in answered.items()})
        self._unreachable |= {new[name]: error for name, error in errors.items()}

    def _read(self, addresses: Iterable[str], digests_of: str = "") -> None:
        """Read the hosts that were not tried yet; the binaries are those of ``digests_of``, or of the first."""
        tried = {*self._readings, *self._unreachable, *self._unreadable}
        new = {self._name(address): address for address in addresses if address not in tried}
        if not new:
            return
        self._progress(f"reading {', '.join(new)}")
        wanted = [self._login.host(name, address) for name, address in new.items()]
        readings, away = hosts.read_each(self._ssh, wanted, self._nodes.get(digests_of, wanted[0].name))
        for host in readings.values():
            hosts.must_be_the_node(self._login, host, self._api.node_at(host.address))
            self._readings[host.address] = host
        self._unreadable |= {new[name]: why for name, why in away.items()}

    def _must_not_have_failed(self, addresses: Iterable[str]) -> None:
        for address in (each for each in addresses if each not in self._listed):
            if error := self._unreachable.get(address):
                raise hosts.unreachable_error(self._name(address), error)
            if why := self._unreadable.get(address):
                raise PreflightError(why, hint="every master and etcd member must be readable")
