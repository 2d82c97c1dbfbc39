"""Find the load balancers of a cluster, whether scaler can change its control plane, and the keys of its CAs."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import TYPE_CHECKING, NamedTuple

from scaler.adopt.kubeconfigs import endpoint_of
from scaler.adopt.model import Variable
from scaler.adopt.variables import api_server_port, node_local_server
from scaler.clients.local import git_ignore
from scaler.clients.local.files import write_atomically
from scaler.clients.ssh import on_each
from scaler.clients.ssh.addresses import interfaces
from scaler.errors import ScalerError
from scaler.install.reference import master, master_credentials
from scaler.install.reference.component_files import find
from scaler.model import entry_lines
from scaler.model.endpoints import is_loopback, join_host_port
from scaler.model.findings import Finding
from scaler.model.summaries import host_list
from scaler.network.load_balancers import in_place
from scaler.pki.alike import key_of
from scaler.session.refused_commands import ENDPOINT_ON_MASTER, UNKNOWN_BALANCERS, UNKNOWN_LOCAL_BALANCERS

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path

    from scaler.adopt.model import ClusterReading, HostReading
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.worker_model import WorkerModel

_EXTERNAL = "set loadbalancer: external and loadbalancer_command"


class FoundBalancers(NamedTuple):
    """The variables about load balancers, their hosts, and why masters cannot be changed, if so."""

    variables: tuple[Variable, ...]
    hosts: dict[str, str]
    refusal: Finding | None = None


def inspect(
    ssh: Ssh,
    host_of: Callable[[str, str], Host],
    snapshot: ClusterReading,
    endpoint: str,
    named: Sequence[Host],
    settings: Settings | None,
    model: WorkerModel | None,
) -> FoundBalancers:
    """Search the cluster's hosts, and those that the operator has ``named``, for load balancers.

    ``host_of`` returns a host by name and address. ``settings`` are from the cluster's inventory, if it has one.
    """
    masters = {host.name: host.address for host in snapshot.masters}
    hosts = {host.name: host_of(host.name, host.address) for host in snapshot.hosts} | {
        host.name: host for host in named
    }
    port = api_server_port(snapshot.masters[0])
    results = on_each(hosts.values(), lambda host: in_place.find(ssh, host, masters, port))
    files = {name: found[0][1] for name, found in results.items() if found and not isinstance(found, ScalerError)}
    source = next((f"{path} on {name}" for name, path in files.items()), "no load balancer was found")
    nodes = [host for host in snapshot.hosts if (unit := host.unit("kubelet")) and unit.api]
    # A load balancer that the kubelet of its master does not use serves only the API endpoint.
    with_local = files.keys() - {host.name for host in snapshot.masters if _bypasses_balancer(host)}
    local = [
        server
        for host in nodes
        if (server := node_local_server(snapshot, host)) and (host.name in with_local or host.name not in masters)
    ]
    direct = with_local.isdisjoint(masters) and all(map(_uses_own_server, snapshot.masters))
    without = [host.name for host in nodes if host.name not in files and not (direct and host.name in masters)]
    variables = [
        Variable(name="masters_from_reference", value=True, source="another installer set up the control plane"),
        Variable(
            name="loadbalancer",
            value="existing-local" if local and not without else "existing",
            source=source,
        ),
    ]
    balancers = {host.name: host.address for host in (named if local else map(hosts.__getitem__, files))}
    address, refusal = endpoint.rpartition(":")[0], None
    if local:
        variables.append(Variable(name="local_api_port", value=local[0][1], source="the kubelets' kubeconfig"))
        if without:
            refusal = Finding.action(
                UNKNOWN_LOCAL_BALANCERS,
                f"the nodes use local load balancers at {join_host_port(*local[0])}, but no HAProxy or nginx "
                f"with the masters runs as a service on {host_list(without)}",
                fix=f"move the nodes to a shared endpoint: scaler set-endpoint --vip ADDRESS; or {_EXTERNAL}",
            )
        elif direct:
            variables.append(Variable(name="local_balancer_on_masters", value=False, source="the masters' kubeconfigs"))
    elif address not in {alias for name in (*masters, *balancers) for alias in hosts[name].aliases}:
        if holder := next((name for name in balancers if address in interfaces(ssh, hosts[name])), ""):
            variables.append(Variable(name="vip", value=address, source=f"a second address of {holder}"))
        elif not (named or _is_accepted(endpoint, settings)):
            refusal = _endpoint_obstacle(endpoint, masters, model)
    return FoundBalancers(tuple(variables), balancers, refusal)


def _endpoint_obstacle(endpoint: str, masters: Mapping[str, str], model: WorkerModel | None) -> Finding:
    """Return why ``masters``, which are addresses by name, cannot change behind an endpoint without known hosts."""
    addresses_by_name = entry_lines.addresses_by_name(model.hosts if model else ())
    addresses = addresses_by_name.get(endpoint.rpartition(":")[0].lower(), ())
    if holders := [name for name, address in masters.items() if address in addresses]:
        return Finding.action(
            ENDPOINT_ON_MASTER,
            f"the workers reach the API at {endpoint}, which is a name of {host_list(holders)} in /etc/hosts",
            fix="give the API an endpoint of its own: scaler add-master HOST HOST --vip ADDRESS",
        )
    return Finding.action(
        UNKNOWN_BALANCERS,
        f"the load balancers at {endpoint} are unknown",
        fix=f"name each HAProxy or nginx: scaler adopt --refresh --loadbalancer ADDRESS; or {_EXTERNAL}",
    )


def _is_accepted(endpoint: str, settings: Settings | None) -> bool:
    """Return whether the inventory allows changes of masters behind ``endpoint``, as after set-endpoint --address."""
    return settings is not None and settings.api_endpoint == endpoint and "add-master" not in settings.refused_commands


def _bypasses_balancer(host: HostReading) -> bool:
    """Return whether the kubelet of a master uses a port of its host at which only the API server listens."""
    programs = {each.program for each in host.facts.listeners if each.port == api_server_port(host)}
    return _uses_own_server(host) and programs == {master.APISERVER}


def _uses_own_server(host: HostReading) -> bool:
    """Return whether the kubelet of a master uses the API server on the same host."""
    unit = host.unit("kubelet")
    server, port = endpoint_of(unit.api.server) if unit and unit.api else ("", 0)
    return port == api_server_port(host) and (server == host.address or is_loopback(server))


def fetch_keys(ssh: Ssh, cluster: Cluster, progress: Callable[[str], None]) -> list[Finding]:
    """Copy the CA keys that lie beside their certificates to pki_dir; return a finding for each that no host has."""
    git_ignore.ignore_credentials(cluster)
    missing = []
    parts = [
        master.read(ssh, cluster.etcd[0], [master.ETCD]),
        master.read(ssh, cluster.masters[0], master.CONTROL_PLANE),
    ]
    for ca in {each.name: each for each in master_credentials.issuers(parts).values()}.values():
        target, beside = cluster.settings.pki_dir / f"{ca.name}.key", f"{PurePosixPath(ca.path).parent}/*ca*key*"
        hosts = {host.name: host for host in (*cluster.masters, *cluster.etcd)}.values()
        found = (find(ssh, host, (), paths=[beside], secrets=True) for host in hosts)
        if target.exists():
            progress(f"{_short(target)} exists, and stays")
        elif key := key_of(ca.certificate, (each.text(path) for each in found for path in each.files)):
            target.parent.mkdir(mode=0o700, exist_ok=True)
            write_atomically(target, key.encode("latin-1"), mode=0o600)
            progress(f"copied the key of the CA {ca.path} to {_short(target)}")
        else:
            fix = f"to add masters, provide it as {_short(target)}"
            missing.append(Finding.unmet("ca-key-not-found", f"no master has the key of the CA {ca.path}", fix=fix))
    return missing


def _short(path: Path) -> str:
    return f"{path.parent.name}/{path.name}"
