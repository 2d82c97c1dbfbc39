"""Check what the host's components need: a load balancer, the worker model's packages, a supported version."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import skew, systems, versions
from scaler.model.findings import Finding, FindingKind
from scaler.model.preparation import Preparation
from scaler.model.worker_model import NodeValues
from scaler.preflight import Check, HostFinding, NewHost

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.model.facts import SystemFacts
    from scaler.model.inventory import Cluster, Host

_OLDEST_BALANCERS = {"haproxy": "1.8", "nginx": "1.14", "keepalived": "2.0"}


def balancer_programs(cluster: Cluster, host: Host, *, worker: bool) -> list[str]:
    """Return the programs of load balancers that scaler configures on ``host``."""
    settings = cluster.settings
    if settings.loadbalancer == "local":
        return ["haproxy"] if worker and not settings.worker_model else []
    if settings.loadbalancer in _OLDEST_BALANCERS and host.name in {each.name for each in cluster.loadbalancers}:
        return [settings.loadbalancer, *(["keepalived"] if settings.vip else [])]
    return []


def balancer_violations(variables: Mapping[str, object], facts: SystemFacts) -> Iterator[Finding]:
    """Yield a violation for each program that is missing or too old."""
    for name, version in facts.balancers.items():
        if not version:
            system = systems.of_host(variables, facts)
            yield HostFinding(
                FindingKind.unmet,
                "program-missing",
                f"/usr/sbin/{name} is not installed, or does not run",
                system.install_command(name),
                preparation=system.installation(name),
            )
        elif versions.parts(version) < versions.parts(_OLDEST_BALANCERS[name]):
            yield Finding.unmet(
                "program-too-old",
                f"has {name} {version}, {_OLDEST_BALANCERS[name]} or newer is needed",
                fix=f"install a newer one as /usr/sbin/{name}, or set loadbalancer: external",
            )


def wrong_nginx_paths(variables: Mapping[str, object], facts: SystemFacts) -> Iterator[Finding]:
    """Yield a violation if a new nginx would get Debian's user, which its host lacks."""
    if "nginx" not in facts.balancers or facts.has_www_data or variables.keys() & {"operating_system", "nginx_user"}:
        return
    family = systems.of_host(variables, facts).family
    if family not in {"", systems.DEFAULT}:
        yield Finding.unmet(
            "wrong-operating-system",
            f"runs {facts.os_id}, but nginx would get Debian's user and modules",
            fix=f"set operating_system: {family} for it",
        )


def _check_model(subject: NewHost) -> Iterator[Finding]:
    """Check that the host has the packages and the host name that the worker model of an adopted cluster needs."""
    model, facts, host = subject.model, subject.facts, subject.host
    if model is None:
        return
    for path, package in model.packages.items():
        if path not in facts.files:
            installable = subject.system.family and package[:1].isalnum()
            yield HostFinding(
                FindingKind.unmet,
                "package-missing",
                f"{path} is missing, which {model.reference} uses",
                f"install the package {package}",
                preparation=Preparation(packages=(package,)) if installable else None,
            )
    if model.kubelet.uses_hostname and facts.hostname.lower() != host.name:
        yield Finding.unmet(
            "wrong-host-name",
            f"its host name is {facts.hostname}, and this cluster's kubelets register with their host name",
            fix=f"hostnamectl set-hostname {host.name}, or add it as {facts.hostname.lower()}",
        )
    # The files of an earlier installation are reported as leftovers.
    is_new = not (subject.ours or facts.leftovers)
    replaced = [path for path in model.paths_on(NodeValues(host.name, host.address)) if path in facts.files]
    if is_new and replaced:
        yield Finding.note(
            "files-replaced",
            f"has files that the worker model replaces: {', '.join(replaced)}; those that differ are kept in "
            "/var/lib/scaler/worker.kept until the node is removed",
        )


def _check_skew(subject: NewHost) -> Iterator[Finding]:
    """Check that kubernetes_version is within the version skew of each API server that reports its version."""
    wanted = subject.cluster.settings.kubernetes_version
    servers = [reach.version for reach in subject.facts.reach if reach.version]
    for message in skew.beside_apiservers("kubelet", wanted, servers):
        yield Finding.unmet(
            "version-skew", message, fix="finish the upgrade of the masters first, or correct kubernetes_version"
        )
    if subject.becomes == "masters":
        for message in skew.of_apiservers([wanted, *servers]):
            yield Finding.unmet("version-skew", message, fix="finish the upgrade of the masters first")


def _check_balancer(subject: NewHost) -> Iterator[Finding]:
    """Check that a host with a load balancer has at least HAProxy 1.8 or nginx 1.14, and Keepalived 2.0 for a VIP."""
    return balancer_violations(subject.variables, subject.facts)


CHECKS = [
    Check("balancer", _check_balancer),
    Check("model", _check_model, of_nodes=True),
    Check("skew", _check_skew, of_nodes=True),
]
