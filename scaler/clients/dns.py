"""Resolve the DNS names of hosts to their addresses in the cluster."""

from __future__ import annotations

import socket
from collections import deque
from contextlib import contextmanager, suppress
from ipaddress import ip_address
from typing import TYPE_CHECKING

from scaler.clients.parallel import run_each
from scaler.clients.timeouts import limit_text
from scaler.errors import InputError
from scaler.model.names import node_address

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from scaler.model.inventory import Cluster, Host, Settings

# For all names together. Longer than one retry of the system's resolver, which asks its second server after 5 s.
SECONDS = 8.0
_AT_ONCE = 64
# Each alias of an SSH configuration costs a process, and workers get their addresses from their Nodes anyway.
_MOST_WORKER_ALIASES = 50
# A process works on one cluster, so all threads use the last one.
_SITE_RESOLVERS: list[Callable[[str], list[str]]] = []


def lookup(name: str) -> list[str]:
    """Return the addresses of ``name``, from the system's resolver; raises InputError if it has none."""
    try:
        answers = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError) as e:
        raise InputError(f"{name} does not resolve on this machine: {getattr(e, 'strerror', None) or e}") from e
    return list(dict.fromkeys(str(answer[4][0]) for answer in answers))


@contextmanager
def site_resolver(resolver: Callable[[str], list[str]]) -> Iterator[None]:
    """Let ``lookup_in_site`` use ``resolver``."""
    _SITE_RESOLVERS.append(resolver)
    try:
        yield
    finally:
        _SITE_RESOLVERS.remove(resolver)


def lookup_in_site(name: str) -> list[str]:
    """Return the addresses that the cluster's hosts get for ``name``; none on a machine inside their site."""
    return _SITE_RESOLVERS[-1](name) if _SITE_RESOLVERS else []


def resolve(hosts: Iterable[Host], settings: Settings) -> list[Host]:
    """Return ``hosts``; each that has only a DNS name gets its address, or the reason why it has none.

    One host's name is no error for the others. Only addresses of the cluster's IP version count.
    """
    hosts = list(hosts)
    waiting = deque(host for host in hosts if host.by_dns and not host.unresolved)
    found = {host.name: _unresolved(host, f"DNS has no answer within {limit_text(SECONDS)}") for host in waiting}

    def work(_: str) -> None:
        with suppress(IndexError):
            while True:
                host = waiting.popleft()
                found[host.name] = resolve_with(lookup, host, settings)

    run_each(map(str, range(min(len(waiting), _AT_ONCE))), work, seconds=SECONDS)
    waiting.clear()
    return _reject_shared_addresses([found.get(host.name, host) for host in hosts])


def resolve_all(cluster: Cluster) -> Cluster:
    """Return ``cluster`` with the names of all its hosts resolved."""
    aliases = [host for host in cluster.workers if host.connection.ssh_config and host.by_dns]
    if len(aliases) > _MOST_WORKER_ALIASES:
        why = f"the SSH aliases of more than {_MOST_WORKER_ALIASES} workers are not resolved"
        control_plane = cluster.control_plane
        cluster = cluster.with_hosts(_unresolved(host, why) for host in aliases if host.name not in control_plane)
    return cluster.with_hosts(resolve(cluster.hosts().values(), cluster.settings))


def resolve_with(resolver: Callable[[str], list[str]], host: Host, settings: Settings) -> Host:
    """Return ``host`` with the address that ``resolver`` has for it, or with the reason why it has none."""
    version = ip_address(settings.cluster_dns).version
    try:
        name = _real_name(host)
        answers = resolver(name)
    except InputError as e:
        return _unresolved(host, e.message)
    usable = [answer for answer in answers if ip_address(answer).version == version]
    if not usable:
        return _unresolved(host, f"{name} has no IPv{version} address, only {', '.join(answers)}")
    if len(usable) > 1:
        return _unresolved(host, f"{name} has several addresses: {', '.join(sorted(usable))}")
    try:
        return host.at(node_address(usable[0]))
    except ValueError as e:
        return _unresolved(host, f"{name} resolves to {usable[0]}, which {e}")


def _real_name(host: Host) -> str:
    if not host.connection.ssh_config:
        return host.connection.address
    from scaler.clients.ssh.hops import real_address  # noqa: PLC0415 - paramiko takes long to load

    return real_address(host.connection)


def _reject_shared_addresses(hosts: list[Host]) -> list[Host]:
    """Reject an answer that is another host's address, as from a wildcard or a stale record."""
    owners = dict[str, list[str]]()
    for host in hosts:
        owners.setdefault(host.address, []).append(host.name)

    def check(host: Host) -> Host:
        other = next((name for name in owners[host.address] if name != host.name), None)
        if not (other and host.resolved_ip):
            return host
        return _unresolved(host, f"{host.connection.address} resolves to {host.address}, which {other} has too")

    return list(map(check, hosts))


def _unresolved(host: Host, why: str) -> Host:
    return host.model_copy(update={"resolved_ip": None, "unresolved": why})
