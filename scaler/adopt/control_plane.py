"""Find the load balancers of a cluster, whether scaler can change its control plane, and the keys of its CAs."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import TYPE_CHECKING, NamedTuple

from scaler.adopt.kubeconfigs import endpoint_of
from scaler.adopt.model import Variable
from scaler.drivers.lb import in_place
from scaler.errors import InputError, ScalerError
from scaler.gateways.local.files import write_atomically
from scaler.gateways.ssh import on_each
from scaler.gateways.ssh.addresses import interfaces
from scaler.install.reference import master, master_credentials
from scaler.install.reference.found import find
from scaler.model.endpoints import is_loopback
from scaler.pki.alike import key_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.adopt.hosts import Login
    from scaler.adopt.model import ClusterReading
    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Cluster, Host


class FoundBalancers(NamedTuple):
    """The variables about load balancers, their hosts, and why masters cannot be changed, if so."""

    variables: tuple[Variable, ...]
    hosts: dict[str, str]
    refusal: str = ""


def inspect(ssh: Ssh, login: Login, snapshot: ClusterReading, endpoint: str, named: Sequence[Host]) -> FoundBalancers:
    """Search the cluster's hosts, and those that the operator has ``named``, for load balancers."""
    masters = {host.name: host.address for host in snapshot.masters}
    hosts = {host.name: login.host(host.name, host.address) for host in snapshot.hosts} | {
        host.name: host for host in named
    }
    results = on_each(hosts.values(), lambda host: in_place.find(ssh, host, masters))
    files = {name: found[0][1] for name, found in results.items() if found and not isinstance(found, ScalerError)}
    for host in named:
        if host.name not in files:
            raise InputError(
                f"--loadbalancer {host.address}: {results[host.name] or 'no load balancer there names a master'}"
            )
    source = next((f"{path} on {name}" for name, path in files.items()), "no load balancer was found")
    servers = {h.name: endpoint_of(unit.api.server) for h in snapshot.hosts if (unit := h.unit("kubelet")) and unit.api}
    local = [
        port
        for name, (server, port) in servers.items()
        if is_loopback(server) and (name in files or name not in masters)
    ]
    variables = [
        Variable(name="masters_from_reference", value=True, source="another installer set up the control plane"),
        Variable(
            name="loadbalancer",
            value="existing-local" if local and files.keys() >= servers.keys() else "existing",
            source=source,
        ),
    ]
    balancers = {host.name: host.address for host in (named if local else map(hosts.__getitem__, files))}
    address, refusal = endpoint.rpartition(":")[0], ""
    if local:
        variables.append(Variable(name="local_api_port", value=local[0], source="the kubelets' kubeconfig"))
        if without := ", ".join(sorted(servers.keys() - files.keys())):
            refusal = f"the nodes use local load balancers, but no HAProxy or nginx runs as a service on {without}"
    elif address not in {alias for name in (*masters, *balancers) for alias in hosts[name].aliases}:
        if holder := next((name for name in balancers if address in interfaces(ssh, hosts[name])), ""):
            variables.append(Variable(name="vip", value=address, source=f"a second address of {holder}"))
        elif not named:
            refusal = f"the load balancers at {endpoint} are unknown: name each one with adopt --loadbalancer"
    return FoundBalancers(tuple(variables), balancers, refusal)


def fetch_keys(ssh: Ssh, cluster: Cluster) -> Iterator[str]:
    """Copy the CA keys that lie beside their certificates to pki_dir; yield a line about each CA."""
    parts = [
        master.read(ssh, cluster.etcd[0], [master.ETCD]),
        master.read(ssh, cluster.masters[0], master.CONTROL_PLANE),
    ]
    for ca in {each.name: each for each in master_credentials.issuers(parts).values()}.values():
        target, beside = cluster.settings.pki_dir / f"{ca.name}.key", f"{PurePosixPath(ca.path).parent}/*ca*key*"
        hosts = {host.name: host for host in (*cluster.masters, *cluster.etcd)}.values()
        found = (find(ssh, host, (), paths=[beside], secrets=True) for host in hosts)
        if target.exists():
            yield f"{_short(target)} exists, and stays"
        elif key := key_of(ca.certificate, (each.text(path) for each in found for path in each.files)):
            target.parent.mkdir(mode=0o700, exist_ok=True)
            write_atomically(target, key.encode("latin-1"), mode=0o600)
            yield f"copied the key of the CA {ca.path} to {_short(target)}"
        else:
            yield f"no master has the key of the CA {ca.path}: to add masters, provide it as {_short(target)}"


def _short(path: Path) -> str:
    return f"{path.parent.name}/{path.name}"
