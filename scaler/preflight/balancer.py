"""Check that a host has the programs of its load balancer, in versions that read scaler's files."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import systems, versions
from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.facts import SystemFacts
    from scaler.model.inventory import Cluster, Host

_OLDEST = {"haproxy": "1.8", "nginx": "1.14", "keepalived": "2.0"}


def programs(cluster: Cluster, host: Host, *, worker: bool) -> list[str]:
    """Return the programs of load balancers that scaler configures on ``host``."""
    settings = cluster.settings
    if settings.loadbalancer == "local":
        return ["haproxy"] if worker and not settings.worker_model else []
    if settings.loadbalancer in _OLDEST and host.name in {each.name for each in cluster.loadbalancers}:
        return [settings.loadbalancer, *(["keepalived"] if settings.vip else [])]
    return []


def violations(facts: SystemFacts) -> Iterator[Violation]:
    """Yield a violation for each program that is missing or too old."""
    for name, version in facts.balancers.items():
        if not version:
            install = systems.of(facts.os_id, facts.os_version).install_command(name)
            yield Violation(f"/usr/sbin/{name} is not installed, or does not run", install)
        elif versions.parts(version) < versions.parts(_OLDEST[name]):
            yield Violation(
                f"has {name} {version}, {_OLDEST[name]} or newer is needed",
                f"install a newer one as /usr/sbin/{name}, or set loadbalancer: external",
            )


def _check(subject: Subject) -> Iterator[Violation]:
    return violations(subject.facts)


CHECK = Check("balancer", _check)
