"""Check that the host reaches the API with the cluster's CA: directly at a master, and through the load balancer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator


def _check(subject: Subject) -> Iterator[Violation]:
    endpoint = subject.cluster.settings.api_endpoint
    direct = [reach for reach in subject.facts.reach if reach.endpoint != endpoint]
    for reach in subject.facts.reach:
        if reach.endpoint == endpoint and reach.error:
            yield Violation(
                f"cannot reach the API through {endpoint}: {reach.error}", "check routes and firewalls from there"
            )
    for each in subject.facts.proxied:
        result = f"that fails: {each.error}" if each.error else "the node would depend on it"
        yield Violation(
            f"its services connect to {each.target} through the proxy {each.proxy} ({each.source}); {result}",
            f"add {each.target.rpartition(':')[0]} and the masters to NO_PROXY there, then systemctl daemon-reexec",
            warning=not each.error,
        )
    if direct and all(reach.error for reach in direct):
        text = "; ".join(f"{reach.endpoint}: {reach.error}" for reach in direct)
        yield Violation(f"cannot reach any master directly: {text}", "check routes and firewalls from there")


CHECK = Check("reach", _check, of_nodes=True)
