"""Change an HAProxy, nginx or Keepalived that somebody else set up: only the lines that name masters."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.clients.ansible.playbooks import Lost
from scaler.clients.ssh import host_files, host_script, https, is_unanswered, on_each
from scaler.clients.ssh.addresses import interfaces
from scaler.errors import ScalerError, StepError
from scaler.model import backend_lines, real_servers
from scaler.model.base import Value
from scaler.model.endpoints import API_SERVER_PORT, join_host_port
from scaler.model.server_lines import resolve
from scaler.network import frontends
from scaler.network.frontends import Frontend
from scaler.network.load_balancers import Backend, Balancer, BalancerClients, host_of

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host

SAVED = "/var/lib/scaler/saved"


class RunningBalancer(Value):
    """A running load balancer: its files, the command that validates them, and the shell line that reloads it."""

    unit: str
    files: dict[str, str]
    check: tuple[str, ...]
    reload: str
    # The port of the API servers.
    port: int = API_SERVER_PORT
    # What the host finds for the names of its API servers.
    addresses: dict[str, tuple[str, ...]] = Field(default={})

    def with_names(self, known: Mapping[str, str]) -> dict[str, str]:
        """Return the ``known`` addresses by name, also by the DNS names that the load balancer has for them."""
        resolved = {name: each for name, found in self.addresses.items() for each in found if each in known.values()}
        return {**known, **{name.rstrip("."): address for name, address in resolved.items()}}

    def backends(self, path: str, known: Mapping[str, str]) -> list[str]:
        """Return the active API servers that the file ``path`` has beside one of the ``known`` masters."""
        return backend_lines.backends(self.files[path], self.with_names(known), port=self.port)

    def frontends_of(self, path: str, known: Mapping[str, str]) -> list[Frontend]:
        """Return where it accepts connections for the ``known`` masters, which the file ``path`` lists."""
        sections = backend_lines.section_names(self.files[path], self.with_names(known), self.port)
        return frontends.find("\n".join(self.files.values()), sections)

    def must_be_reloadable(self, host: Host) -> None:
        """Raise StepError if only a restart would apply a new configuration."""
        if not self.reload:
            raise StepError(f"{self.unit} cannot be reloaded: it has no ExecReload", hint=f"add one on {host.name}")


class _RunningBalancers(Value):
    running: tuple[RunningBalancer, ...]


def find(ssh: Ssh, host: Host, known: Mapping[str, str], port: int) -> list[tuple[RunningBalancer, str]]:
    """Return each load balancer on ``host`` with the file that has a backend at ``port`` of a ``known`` host."""
    found = host_script.read(
        ssh, host, "balancer.read", {"port": port}, _RunningBalancers, failed="its load balancer could not be read"
    )
    running = [each.model_copy(update={"port": port}) for each in found.running]
    return [(each, path) for each in running for path in each.files if each.backends(path, known)]


class InPlace:
    """The load balancers on the hosts of the group ``loadbalancers``."""

    title = "existing load balancers"
    configuration = ""
    everywhere = False

    def balancers(self, cluster: Cluster) -> tuple[Balancer, ...]:
        """Return one for each host of the group."""
        return tuple(Balancer(host.name, host) for host in cluster.loadbalancers)

    def files_on(self, clients: BalancerClients, host: Host) -> list[str]:
        """Return the files on ``host`` that name masters."""
        return [path for _, path in _must_find(clients, host)]

    def validate(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Let each program validate the file that it would get."""
        return _failures(
            on_each(map(host_of, balancers), lambda host: _write(clients, host, masters, only_validate=True))
        )

    def set_backends(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Add and delete lines, validate, and reload."""
        return _failures(on_each(map(host_of, balancers), lambda host: _write(clients, host, masters)))

    def serving(self, clients: BalancerClients, balancer: Balancer) -> tuple[Backend, ...]:
        """Return the servers in the files, and whether each answers this host."""
        host, known = host_of(balancer), clients.masters_by_name
        running = _must_find(clients, host)
        clients.frontends[host.name] = _frontends_of(running, known)
        addresses = dict.fromkeys(address for program, path in running for address in program.backends(path, known))
        server_name = clients.server_name
        requests = [
            https.Request(address=address, port=clients.port, name=server_name, ca=clients.ca) for address in addresses
        ]
        responses = zip(addresses, https.send(clients.ssh, host, requests, seconds=3), strict=True)
        return tuple(
            Backend(address, up=not each.anonymous_error, reason=each.anonymous_error, no_answer=not each.status)
            for address, each in responses
        )

    def set_aside(self, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host], master: Host) -> None:
        """Comment out the line of ``master``, so that it returns as it was."""
        _write(clients, host_of(balancer), masters, aside=[master.address])

    def enable(self, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host], master: Host) -> None:
        """Restore the line."""
        del master
        _write(clients, host_of(balancer), masters)

    def probe(self, clients: BalancerClients, balancer: Balancer) -> str:
        """Request /readyz through each load balancer of the host, from that host, where its configuration listens."""
        host, known = host_of(balancer), clients.masters_by_name
        assumed = _frontends_by_inventory(clients.cluster, host)
        configured = clients.frontends.get(host.name)
        configured = configured or _frontends_of(find(clients.ssh, host, known, clients.port), known)
        errors = [_probe(clients.ssh, host, places or assumed) for places in configured or [assumed]]
        return "; ".join(filter(None, errors))


def _frontends_of(running: Sequence[tuple[RunningBalancer, str]], known: Mapping[str, str]) -> list[list[Frontend]]:
    return [program.frontends_of(path, known) for program, path in running]


def _frontends_by_inventory(cluster: Cluster, host: Host) -> list[Frontend]:
    """Return where to probe a load balancer whose configuration does not show that; it may listen only at the VIP."""
    settings = cluster.settings
    if host in cluster.loadbalancers:
        return [Frontend(address, settings.api_port) for address in (host.address, settings.vip) if address]
    return [Frontend("127.0.0.1", settings.local_api_port)]


def _probe(ssh: Ssh, host: Host, places: Sequence[Frontend]) -> str:
    """Return the error of each place, unless the API answers at one: the others may admit only certain clients."""
    wildcards = {frontends.ANY_IPV4: (host.address, "127.0.0.1"), frontends.ANY_IPV6: ("::1", host.address)}
    errors = []
    for place in places:
        for address in wildcards.get(place.address, (place.address,)):
            (response,) = https.send(ssh, host, [https.Request(address=address, port=place.port)])
            if not response.anonymous_error:
                return ""
            errors.append(f"{join_host_port(address, place.port)}: {response.anonymous_error}")
    return "; ".join(errors)


def _must_find(clients: BalancerClients, host: Host) -> list[tuple[RunningBalancer, str]]:
    found = find(clients.ssh, host, clients.masters_by_name, clients.port)
    if not found:
        raise StepError(
            f"{host.name}: no running HAProxy, nginx or Keepalived has a server at a master's port {clients.port}",
            hint="start it with a valid configuration; if it lists only former masters, add a current master",
        )
    return found


def _write(
    clients: BalancerClients,
    host: Host,
    masters: Sequence[Host],
    *,
    aside: Sequence[str] = (),
    only_validate: bool = False,
) -> None:
    wanted = {master.name: master.address for master in masters}
    for program, path in _must_find(clients, host):
        program.must_be_reloadable(host)
        old, known = program.files[path], program.with_names(clients.masters_by_name)
        _must_have_vips(clients, host, old, masters)
        new = backend_lines.with_backends(old, known, wanted, aside, port=clients.port)
        change = host_files.TextChange(path, old, new)
        if only_validate:
            host_files.validate(clients.ssh, host, change, program.check)
            continue
        change = change._replace(new=_with_own_lines(clients, host, change, known, wanted))
        reload = ["sh", "-ec", program.reload]
        host_files.replace(clients.ssh, host, change, check=program.check, reload=reload, unit=program.unit)


def _must_have_vips(clients: BalancerClients, host: Host, text: str, masters: Sequence[Host]) -> None:
    """Refuse a new real server that would drop its connections: Keepalived's health checks do not notice that."""
    vips = real_servers.vips_on_servers(text, clients.masters_by_name, clients.port)
    present = backend_lines.hosts(text, clients.port)
    for master in (master for master in masters if vips and master.address not in present):
        if lacking := ", ".join(sorted(vips - interfaces(clients.ssh, master).keys())):
            raise StepError(
                f"Keepalived on {host.name} routes directly to its real servers, and {master.name} lacks {lacking}",
                hint=f"give {master.name} that address and the ARP settings, as the other masters have them",
            )


def _with_own_lines(
    clients: BalancerClients,
    host: Host,
    change: host_files.TextChange,
    known: Mapping[str, str],
    wanted: Mapping[str, str],
) -> str:
    """Return the new text. A deleted line that is unlike the others is kept in a copy, and returns in a rollback."""
    before, after = ({resolve(each, known) for each in backend_lines.hosts(text, clients.port)} for text in change[1:])
    present = {master.name: master.address for master in clients.cluster.masters if master.address in before}
    copy = f"{SAVED}/{change.path.strip('/').replace('/', '_')}.before-removal"
    with_backends = partial(backend_lines.with_backends, port=clients.port)
    if before - after:
        restored = with_backends(change.new, known, present)
        if sorted(restored.split("\n")) != sorted(change.old.replace(real_servers.ASIDE, "").split("\n")):
            host_files.save(clients.ssh, host, change.path, copy)
    elif after - before:
        former = host_files.read(clients.ssh, host, copy)
        if former and with_backends(former, known, present) == change.old:
            return with_backends(former, known, wanted)
    return change.new


def _failures(results: Mapping[str, ScalerError | None]) -> dict[str, str]:
    return {name: Lost(e.message) if is_unanswered(e) else e.message for name, e in results.items() if e}
