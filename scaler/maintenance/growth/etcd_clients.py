"""Refuse to give etcd TLS while that would cut off a client other than the API server."""

import json
import re
from urllib.parse import urlsplit
lazy from collections.abc import Iterator

from scaler.clients.kube import resources
from scaler.clients.ssh import host_script
from scaler.errors import GuardError
from scaler.install.reference.master import host_pattern
from scaler.maintenance.growth.etcd_settings import CA
from scaler.model.base import Value
from scaler.model.etcd import client_url
lazy from scaler.maintenance.growth.etcd_settings import Member
lazy from scaler.session.session import Session


class _FoundClients(Value):
    programs: tuple[str, ...]
    addresses: tuple[str, ...]
    files: tuple[str, ...]


def must_keep_working(session: Session, member: Member) -> None:
    """Raise GuardError with each client that uses one of the member's ``lost_urls``."""
    if not member.lost_urls:
        return
    clients = [*_clients_on_hosts(session, member), *_cron_jobs(session, member)]
    if not clients:
        return
    name = member.host.name
    local_way = f"point those on {name} at {member.kept_urls[0]}, and " if member.kept_urls else ""
    raise GuardError(
        "\n".join([f"etcd on {name} would no longer serve these clients at {', '.join(member.lost_urls)}:", *clients]),
        hint=f"{local_way}stop or disable the clients, then run the same command again; afterwards they need "
        f"{client_url(member.host)} and a certificate of the CA {CA}; nothing was changed",
    )


def _ports(member: Member) -> list[int]:
    return sorted({urlsplit(url).port or 2379 for url in member.lost_urls})


def _pattern(member: Member) -> str:
    """Return a regular expression for a text that uses one of the member's ``lost_urls``."""
    ports = "|".join(map(str, _ports(member)))
    on_network = rf"{host_pattern(member.host)}:(?:{ports})\b"
    if member.kept_urls:
        return on_network
    # etcdctl uses loopback by default.
    return rf"{on_network}|(?:127\.0\.0\.1|localhost|\[::1\]):(?:{ports})\b|\betcdctl\b"


def _clients_on_hosts(session: Session, member: Member) -> Iterator[str]:
    request = {
        "ports": _ports(member),
        "pattern": _pattern(member),
        "own_files": list(member.setup.files),
        "with_loopback": not member.kept_urls,
    }
    host = member.host
    found = host_script.read(
        session.ssh, host, "etcd.clients.read", request, _FoundClients, failed="the clients of etcd could not be read"
    )
    for name in (*found.programs, *found.files):
        yield f"{host.name}: {name}"
    names = {each.address: each.name for each in session.cluster.hosts().values()}
    for address in found.addresses:
        yield f"{names.get(address, address)}: a program or a pod that is connected"


def _cron_jobs(session: Session, member: Member) -> Iterator[str]:
    for job in session.kube.get(resources.CRON_JOBS):
        spec = job["spec"]
        if not spec.get("suspend") and re.search(_pattern(member), json.dumps(spec)):
            yield f"CronJob {job['metadata']['namespace']}/{job['metadata']['name']}"
