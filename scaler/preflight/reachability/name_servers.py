"""Compare the name servers to which a DNS pod on the new host would forward with those of the running nodes.

Nobody lists the names of a site, so a comparison can refute that two servers are equal more often than confirm it.
A host that lacks a name is refused. One with other servers, which no name of the site confirms, gets no DNS pod.
"""

from __future__ import annotations

from ipaddress import ip_address
from typing import TYPE_CHECKING

from scaler.model.coredns import NO_DNS_LABEL
from scaler.model.endpoints import is_ip
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.model.destinations import ComparedNameServers
    from scaler.preflight import NewHost

UNVERIFIED = "name-servers-unverified"
_MAX_LISTED = 3


def check(subject: NewHost) -> Iterator[Finding]:
    """Check that the host's name servers answer like those of a node that runs the cluster's DNS."""
    comparisons = subject.reachability.name_servers
    if not comparisons or any(not _failure(each) and _is_confirmed(each) for each in comparisons):
        return
    compared = min(comparisons, key=lambda each: bool(_failure(each)))
    own = f"its name servers ({_listed(compared.here.records)})"
    others = f"those of {compared.running} ({_listed(compared.there.records)})"
    fix = f"give it the name servers of {compared.running}"
    if failure := _failure(compared):
        yield Finding.unmet("name-servers-differ", f"{own} {failure}, unlike {others}", fix=fix)
        return
    node = subject.state.node(subject.host.name)
    if node and node.ready and not node.spec.unschedulable:
        # It is in service already, and may have DNS pods.
        return
    yield Finding.action(
        UNVERIFIED,
        f"{own} may lack names that {others} have, so it gets no DNS pod: "
        f"its Node gets the label {NO_DNS_LABEL}, which the cluster's DNS gets a node affinity against",
        fix=f"if they give the same answers, run after the join: "
        f"scaler kubectl -- label node {subject.host.name} {NO_DNS_LABEL}-",
    )


def needs_longer(compared: ComparedNameServers) -> bool:
    """Return whether a server of the new host has left a name unanswered that the running node has a response for."""
    answered = {name for by_name in compared.there.records.values() for name in by_name}
    silent = [by_name for by_name in compared.here.records.values() if answered - by_name.keys()]
    return bool(silent) and bool(_failure(compared) or not _is_confirmed(compared))


def _failure(compared: ComparedNameServers) -> str:
    """Return what all name servers of the new host fail to do; empty if nothing."""
    there, here = compared.there, compared.here
    if any(there.records.values()) and not any(here.records.values()) and not compared.is_partial:
        return "do not answer"
    missing = [name for name in compared.names if _addresses(there.of(name)) and not _addresses(here.of(name))]
    # A host's own name may be missing without harm; it only keeps DNS pods away.
    needed = [name for name in missing if name in compared.used]
    return f"do not resolve {_listed(needed)}" if needed and not compared.is_partial else ""


def _is_confirmed(compared: ComparedNameServers) -> bool:
    """Return whether the new host has only servers of the running node, or others with the same names of the site."""
    there, here = compared.there, compared.here
    if not there.records:
        return True
    if any(there.of(name) and not here.of(name) for name in compared.names):
        return False
    # Every server resolves public names, and a cloud's own server also those of the hosts.
    has_site_name = any(_private(there.of(name)) for name in compared.used)
    for server in here.records.keys() - there.records.keys():
        answers = here.records[server]
        if not has_site_name or not all(_is_same(there.of(name), answers.get(name, ())) for name in compared.names):
            return False
    return bool(here.records)


def _is_same(expected: set[str], found: Iterable[str]) -> bool:
    """Return whether ``found`` is as good as ``expected``; the addresses of a public name vary."""
    return not expected or (bool(found) and _private(expected) == _private(found))


def _addresses(records: Iterable[str]) -> set[str]:
    return set(filter(is_ip, records))


def _private(records: Iterable[str]) -> set[str]:
    return {each for each in _addresses(records) if not ip_address(each).is_global}


def _listed(words: Iterable[str]) -> str:
    listed = list(words)
    more = f" and {len(listed) - _MAX_LISTED} more" if len(listed) > _MAX_LISTED else ""
    return (", ".join(listed[:_MAX_LISTED]) or "none") + more
