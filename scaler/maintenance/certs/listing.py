"""List the certificates of a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.journal import state_dir
from scaler.errors import InputError, PreflightError, UnreachableError
from scaler.install.certificates import etcd_and_masters, survey
from scaler.model.certificates import HERE, CertificateList
from scaler.model.findings import Finding, as_error
from scaler.model.summaries import host_list, without_name
from scaler.nodes import last_certificates

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.errors import ScalerError
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session

_AGAIN = "fix the cause, then run the same command again"


def choose_hosts(cluster: Cluster, names: Sequence[str]) -> list[Host]:
    """Return the named hosts, or all that have certificates: the control plane first."""
    members = {host.name: host for host in (*etcd_and_masters(cluster), *cluster.workers)}
    chosen = set()
    for name in names:
        host = cluster.host_named(name)
        if host is None or host.name not in members:
            raise InputError(
                f"{name} is no master, etcd member or worker in {cluster.hosts_file}",
                hint="list the hosts: scaler inventory show",
            )
        chosen.add(host.name)
    return [host for name, host in members.items() if not names or name in chosen]


def collect(
    session: Session, names: Sequence[str] = (), progress: Callable[[str], None] = lambda _: None
) -> CertificateList:
    """Return the certificates of the named hosts, or of all hosts and this machine; the API is not needed."""
    hosts = choose_hosts(session.cluster, names)
    session.require_known_hosts()
    progress("reading the certificates of " + host_list(host.name for host in hosts))
    read = survey(session.ssh, session.clock, session.cluster, hosts, state_dir() / session.name)
    shown = {host.name for host in hosts} | (set() if names else {HERE})
    entries = [each.entry for each in read.certificates() if each.entry.host in shown]
    found = CertificateList(
        at=session.clock.now(),
        certificates=tuple(sorted(entries, key=lambda each: (each.ends, each.host, each.source, each.what))),
        away={name: e.with_hint for name, e in read.away.items() if name in shown},
    )
    last_certificates.record(session.cluster, found)
    return found


def unread_hosts(found: CertificateList) -> Iterator[Finding]:
    """Yield a finding for each host whose certificates are not listed."""
    for name, reason in found.away.items():
        message = f"its certificates were not read: {without_name(name, reason)}"
        yield Finding.unmet("certificates-not-read", message, fix=_AGAIN, subject=name)


def error(found: CertificateList) -> ScalerError | None:
    """Return an error if a certificate has expired, or if no host was read."""
    if expired := [each.host for each in found.certificates if each.ends < found.at]:
        return PreflightError("certificates have expired on " + host_list(expired), hint="scaler certs renew")
    if found.away and all(each.host == HERE for each in found.certificates):
        return as_error(unread_hosts(found), UnreachableError)
    return None
