"""Find the hosts of etcd's members. An API server may use only some of them, or still name a removed one."""

from __future__ import annotations

lazy from collections.abc import Iterable, Mapping, Sequence

from scaler.adopt import hosts, kubeconfigs, variables
from scaler.clients.etcd import Etcdctl
from scaler.clients.parallel import run_each
from scaler.errors import ScalerError
from scaler.model.endpoints import is_loopback
from scaler.model.inventory import EtcdClient
lazy from scaler.adopt.hosts import Login
lazy from scaler.adopt.model import HostReading
lazy from scaler.clients.ssh import SshFiles
lazy from scaler.model.etcd import Member


def used_by(masters: Iterable[HostReading]) -> list[str]:
    """Return the addresses of the hosts in the ``--etcd-servers`` of the running API servers."""
    addresses: list[str] = []
    for master in masters:
        if setting := master.setting("kube-apiserver", "etcd-servers"):
            addresses.extend(_address(url, master) for url in setting.items)
    return list(dict.fromkeys(addresses))


def find(ssh: SshFiles, login: Login, servers: Sequence[str], readings: Mapping[str, HostReading]) -> list[str]:
    """Return the addresses of the voting members that ``servers`` list; none if no server can be queried.

    ``readings`` are the hosts that were read, by address.
    """
    # A member may advertise another address than the one by which the cluster knows its host.
    names = {address: _member_name(readings[address]) for address in servers if address in readings}

    def listed_at(address: str) -> set[str]:
        host = readings[address]
        found: set[str] = set()
        for member in _voting_members(ssh, login, host):
            named = [server for server, name in names.items() if name and name == member.name]
            found.update(named or [_advertised_address(member, host)])
        return found

    lists = run_each(names, listed_at).values()
    members = {address for each in lists if not isinstance(each, ScalerError) for address in each}
    return [address for address in servers if address in members] + sorted(members.difference(servers))


def _voting_members(ssh: SshFiles, login: Login, host: HostReading) -> list[Member]:
    """Return the voting members of the etcd on ``host``; none if its certificates or etcdctl were not found."""
    client = EtcdClient().model_copy(update=variables.etcd_client_of(host))
    if client.bin_dir is None:
        return []
    etcd = Etcdctl(ssh, [login.host(host.name, host.address)], client.bin_dir, version="", client=client)
    return [member for member in etcd.members() if not member.learner]


def _member_name(host: HostReading) -> str:
    name = host.setting("etcd", "name", "name")
    return name.value if name else ""


def _advertised_address(member: Member, listed_by: HostReading) -> str:
    urls = (*member.client_urls, *member.peer_urls)
    reachable = (url for url in urls if not is_loopback(kubeconfigs.endpoint_of(url)[0]))
    return _address(next(reachable, urls[0]), listed_by)


def _address(url: str, used_on: HostReading) -> str:
    name = kubeconfigs.endpoint_of(url)[0]
    return used_on.address if is_loopback(name) else hosts.resolve_address(name)
