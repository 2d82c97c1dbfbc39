"""Refuse a host that cannot resolve or reach a server that a running host can."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.model.endpoints import join_host_port
from scaler.model.findings import Finding, FindingKind
from scaler.model.preparation import Preparation
from scaler.preflight import HostFinding

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.destinations import ComparedDestination
    from scaler.preflight import NewHost


def check(subject: NewHost) -> Iterator[Finding]:
    """Check that the host reaches the registries, webhooks and other servers that running hosts of its role reach."""
    failing: dict[tuple[str, int], ComparedDestination] = {}
    # A running host whose /etc/hosts has the name shows the remedy.
    for each in sorted(filter(fails_only_here, subject.reachability.destinations), key=lambda each: not each.lines):
        failing.setdefault((each.here.host, each.here.port if each.here.addresses else 0), each)
    yield from map(_describe, failing.values())
    for error in subject.reachability.errors:
        yield Finding.note("running-nodes-unread", f"not all of its connections are compared: {error}")


def fails_only_here(compared: ComparedDestination) -> bool:
    """Return whether the running host resolves or reaches the destination, and the new one does not."""
    there, here = compared.there, compared.here
    if not here.addresses:
        return bool(there.addresses) and (there.host == here.host or not there.error)
    if compared.destination.opens_at_join and _is_same_server(compared):
        return False
    return bool(here.error) and not there.error


def _describe(compared: ComparedDestination) -> HostFinding:
    destination, here = compared.destination, compared.here
    server = urlsplit(destination.url).hostname
    purpose = destination.purpose if here.host == server else f"the proxy for {server}, {destination.purpose}"
    if here.addresses:
        cause = "destination-unreached"
        at = "" if here.addresses == (here.host,) else f" at {', '.join(here.addresses)}"
        message = f"cannot connect to {join_host_port(here.host, here.port)} ({purpose}){at}: {here.error}"
    else:
        cause = "name-unresolved"
        message = f"cannot resolve {here.host} ({purpose}): {here.error}"
    difference, fix = _difference(compared)
    adds_lines = compared.lines and not compared.is_listed_here and not _is_same_server(compared)
    preparation = Preparation(hosts=compared.lines) if adds_lines else None
    return HostFinding(FindingKind.unmet, cause, f"{message}; {difference}", fix, preparation=preparation)


def _difference(compared: ComparedDestination) -> tuple[str, str]:
    """Return what is different on the running host, and the remedy."""
    destination, running, there, here = compared[:4]
    if _is_same_server(compared):
        return f"{running} can", f"give the host the routes and the firewall permissions of {running}"
    if compared.lines:
        lines = ", ".join(f"'{line}'" for line in compared.lines)
        fix = f"replace its line for {here.host}" if compared.is_listed_here else "add that to its /etc/hosts"
        return f"{running} has {lines} in /etc/hosts", fix
    if there.host != here.host:
        fix = f"give {destination.program} the proxy settings that it has on {running}"
        return f"{running} connects to {join_host_port(there.host, there.port)} instead", fix
    fix = f"give the host the name servers and search domains of {running}"
    return f"on {running}, it is {', '.join(there.addresses)}", fix


def _is_same_server(compared: ComparedDestination) -> bool:
    return not set(compared.there.addresses).isdisjoint(compared.here.addresses)
