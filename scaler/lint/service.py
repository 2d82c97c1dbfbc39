"""Check how hosts, or a single file, are set up, with known facts about versions of Kubernetes; nothing is changed."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from itertools import chain
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from cryptography import x509

from scaler.clients import kube as api
from scaler.clients.clock import SystemClock
from scaler.clients.kube import kubeconfig
from scaler.clients.local import safe_yaml
from scaler.clients.local.text import read as read_text
from scaler.clients.probes import running as running_facts
from scaler.clients.probes.components import collect, read
from scaler.clients.probes.components.model import Component, HostProperties, Location, Setting, Text
from scaler.clients.ssh import on_each
from scaler.control_plane.api_clients.departure import masters_by_alias
from scaler.errors import InputError, PartialError, PreflightError, ScalerError, UnreachableError
from scaler.install.reference.master import CONTROL_PLANE
from scaler.lint import etcd_trust, rules
from scaler.lint.rules import LintFinding, LintSubject
from scaler.model import skew, versions
from scaler.model.certificates import WARN
from scaler.model.findings import Finding, FindingKind
from scaler.model.versions import facts
from scaler.pki.approval import waiting
from scaler.preflight.parity import setups
from scaler.preflight.parity.compare import Comparison

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.clients.kube import Kube
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host

_API_SECONDS = 5
_WITH_CAS = frozenset({"etcd", "kube-apiserver", "kube-controller-manager", "kubelet"})
_OF_KUBERNETES = frozenset(read.NAMES) - {"etcd", "containerd"}


class LintReport(NamedTuple):
    """The findings for each component; ``away`` are the hosts that were not read, ``hints`` what to do about them."""

    target: str
    judged: dict[str, tuple[Component, ...]]
    findings: tuple[LintFinding, ...]
    away: dict[str, str]
    hints: tuple[str, ...] = ()

    def now(self, finding: LintFinding) -> bool:
        """Return whether ``finding`` is about the present version, and not a later one."""
        return any(finding.at == c.version for c in self.judged[finding.subject] if c.name == finding.component)


def choose(cluster: Cluster, names: Sequence[str]) -> tuple[Host, ...]:
    """Return the named hosts; without ``names``, all hosts that the cluster runs on."""
    known = cluster.hosts()
    for name in names:
        if name not in known:
            raise InputError(f"{name} is not in {cluster.hosts_file}")
    every = {host.name: host for host in (*cluster.masters, *cluster.etcd, *cluster.workers)}
    return tuple(known[name] for name in dict.fromkeys(names)) if names else tuple(every.values())


def must_know_target(target: str) -> None:
    """Refuse a target version that is not in the table of facts."""
    if target and not versions.supported(target):
        raise InputError(f"--for {target} is not one of 1.20 to 1.37")


def inspect(
    cluster: Cluster,
    ssh: Ssh,
    hosts: Sequence[Host],
    *,
    target: str,
    progress: Callable[[str], None],
    kube: Callable[[], Kube] | None = None,
) -> LintReport:
    """Read the units and files of ``hosts`` in parallel, and check them for the present version and a later one.

    The later one is ``target``, or the next minor. ``kube`` connects to the API, for the certificate requests that wait
    for approval; if the API does not answer, the files are checked without them.
    """
    progress(f"reading {', '.join(host.name for host in hosts)}")
    requests = _pending_requests(kube, cluster) if kube else {}
    setups_by_host = on_each(hosts, lambda host: collect.inspect(ssh, host))
    unreadable = {name: setup.message for name, setup in setups_by_host.items() if isinstance(setup, ScalerError)}
    wanted = cluster.settings.kubernetes_version
    findings, components = list[LintFinding](), dict[str, tuple[Component, ...]]()
    for name, setup in setups_by_host.items():
        if isinstance(setup, ScalerError):
            continue
        components[name] = tuple(_component(unit, cluster) for unit in setup.units)
        machine = setup.machine.model_copy(update={"serving_request": requests.get(name, "")})
        # The other nodes of an adopted cluster may have certificates for decades, so nobody expects these to expire.
        always = setup.receipt and cluster.settings.worker_model is not None
        findings += [
            each for unit in setup.units for each in _check_expiry(name, unit, SystemClock().now(), always=always)
        ]
        for component in components[name]:
            findings += judge(
                name,
                component,
                target=target,
                kubernetes=wanted,
                machine=machine,
                masters=masters_by_alias(cluster, name),
            )
    findings += _check_skew(components)
    findings += _compare_masters(ssh, hosts, components, unreadable, cluster.settings.control_plane_may_differ)
    setups_read = {name: setup for name, setup in setups_by_host.items() if not isinstance(setup, ScalerError)}
    for name, etcd, found in _check_etcd_trust(cluster, ssh, setups_read):
        findings += found
        if found and etcd not in components[name]:
            # An etcd in a container is listed only for these findings.
            components[name] += (etcd,)
    hints = dict.fromkeys(
        setup.hint for setup in setups_by_host.values() if isinstance(setup, ScalerError) and setup.hint
    )
    return LintReport(target, components, tuple(findings), unreadable, tuple(hints))


def own_findings(cluster: Cluster) -> list[Finding]:
    """Return the findings about this machine's access to the cluster."""
    expired = kubeconfig.expiry_message(cluster.settings.admin_kubeconfig)
    return [Finding.action("kubeconfig-expired", expired, fix="scaler certs renew")] if expired else []


def _pending_requests(kube: Callable[[], Kube], cluster: Cluster) -> dict[str, str]:
    """Return each node's request for a serving certificate that waits, and that scaler would approve."""
    with suppress(ScalerError):
        client = kube().within(_API_SECONDS)
        csrs = api.csrs(client)
        nodes = api.nodes(client) if any(csr.pending for csr in csrs) else ()
        return {name: each.request for name, each in waiting(csrs, nodes, cluster.hosts()).items() if not each.refusal}
    return {}


def _component(unit: collect.Unit, cluster: Cluster) -> Component:
    settings = cluster.settings
    assumed = {"etcd": settings.etcd_version, "containerd": settings.containerd_version or ""}
    component = read.of_unit(
        unit.component,
        unit.files,
        environment=unit.environment,
        configs=unit.configs,
        argv=unit.argv,
        version=unit.version or assumed.get(unit.component, settings.kubernetes_version),
        running=unit.running,
    )
    if unit.api is None:
        return component
    place = Location(file=unit.api.path, line=unit.api.line)
    return component.model_copy(
        update={"api": Setting(name="server", value=unit.api.server, source="field", place=place)}
    )


def inspect_file(path: Path, name: str, *, target: str) -> LintReport:
    """Check a single file for version ``target``."""
    if not target:
        raise InputError("the version that the file is for is missing", hint="use --for VERSION")
    try:
        text = Text(path=str(path), text=read_text(path))
    except OSError as e:
        raise InputError(f"{path} cannot be read: {e.strerror}") from e
    safe_yaml.check_limits(path, text.text)
    component = read.of_file(text, name)
    if component is None:
        raise InputError(f"{path} does not show its component", hint=f"use --component, one of {', '.join(read.NAMES)}")
    if component.name not in read.NAMES:
        raise InputError(f"--component {component.name} is none of {', '.join(read.NAMES)}")
    at = target if component.name in _OF_KUBERNETES else (versions.newest_row(facts().etcd_default, target) or "")
    if component.name == "containerd":
        at = versions.containerd_tested(target) or ""
    subject = LintSubject(component, at, at, target)
    judged = component.model_copy(update={"version": at})
    return LintReport(target, {"": (judged,)}, tuple(rules.examine("", subject)), {})


def judge(
    host: str,
    component: Component,
    *,
    target: str,
    kubernetes: str,
    machine: HostProperties | None = None,
    masters: Mapping[str, str] = MappingProxyType({}),
) -> list[LintFinding]:
    """Return the errors in ``component`` now, and further ones at ``target``, or at the next minor."""
    now = component.version
    found = rules.examine(host, LintSubject(component, now, now, kubernetes, machine, masters))
    known = {finding.key for finding in found}
    later = _later_version(component.name, now, target)
    if later:
        subject = LintSubject(component, later, now, target or kubernetes, machine, masters)
        found += [finding for finding in rules.examine(host, subject) if finding.key not in known]
    return found


def _later_version(name: str, now: str, target: str) -> str:
    """Return the later version to check a component for; empty if there is none, or it is not known."""
    if name == "containerd":
        return ""
    wanted = target or versions.next_minor(now)
    if name == "etcd":
        wanted = (versions.newest_row(facts().etcd_default, target) or "") if target else wanted
    elif not target and not versions.supported(wanted):
        return ""
    return wanted if versions.minor(wanted) > versions.minor(now) else ""


def _check_etcd_trust(
    cluster: Cluster, ssh: Ssh, setups_read: Mapping[str, collect.SetUp]
) -> Iterator[tuple[str, Component, list[LintFinding]]]:
    """Yield the host, the component and the findings of each etcd member.

    If the hosts that were read do not show what signs the kubelets' certificates, a master and a worker are read too.
    """
    installed = {name: _installed(setup, cluster) for name, setup in setups_read.items()}
    members = [(name, each) for name in installed for each in installed[name] if each.component.name == "etcd"]
    if not members:
        return
    every = list(chain.from_iterable(installed.values()))
    kubelets = etcd_trust.kubelet_certificates(every)
    if not kubelets.are_known:
        others = [host for host in (*cluster.masters[:1], *cluster.workers[:1]) if host.name not in setups_read]
        for setup in on_each(others, lambda host: collect.inspect(ssh, host)).values():
            every += [] if isinstance(setup, ScalerError) else _installed(setup, cluster)
        kubelets = etcd_trust.kubelet_certificates(every)
    for name, member in members:
        yield name, member.component, etcd_trust.check(name, member, kubelets)


def _installed(setup: collect.SetUp, cluster: Cluster) -> list[etcd_trust.Installed]:
    units = (*setup.units, *setup.containers)
    return [etcd_trust.Installed(_component(unit, cluster), unit) for unit in units if unit.component in _WITH_CAS]


def _check_skew(judged: dict[str, tuple[Component, ...]]) -> Iterator[LintFinding]:
    """Check whether the versions of all components support each other."""
    every = [(host, component) for host, components in judged.items() for component in components]
    servers = [c.running or c.version for _, c in every if c.name == "kube-apiserver"]
    for host, component in every:
        messages = list[str]()
        if component.name == "kube-apiserver" and component is next(c for _, c in every if c.name == component.name):
            messages += skew.of_apiservers(servers)
        elif component.name in _OF_KUBERNETES - {"kube-apiserver"}:
            messages += skew.beside_apiservers(component.name, component.running or component.version, servers)
        if component.name == "kube-proxy":
            kubelet = next((c.version for c in judged[host] if c.name == "kubelet"), "")
            messages += skew.beside_kubelet(component.version, kubelet)
        for message in messages:
            yield _comparison_finding(host, component, "skew", message)
        if component.running and component.running != component.version:
            message = f"{component.name} runs {component.running}, a restart would run {component.version}"
            yield _comparison_finding(host, component, "skew", message, error=False)


def _compare_masters(
    ssh: Ssh,
    hosts: Sequence[Host],
    components: Mapping[str, Sequence[Component]],
    unreadable: dict[str, str],
    allowed: Sequence[str] = (),
) -> Iterator[LintFinding]:
    """Compare the flags and files of the masters with the first one's: all must accept a token that one of them signed.

    A master that cannot be queried is added to ``away``; one whose API server does not run is skipped.
    """
    servers = [
        host for host in hosts if any(each.name == running_facts.APISERVER for each in components.get(host.name, ()))
    ]
    running = dict[str, setups.Setup]()
    for name, setup in (
        on_each(servers, lambda host: setups.read(ssh, host, CONTROL_PLANE)) if servers[1:] else {}
    ).items():
        if isinstance(setup, ScalerError):
            unreadable[name] = setup.message
        elif running_facts.APISERVER in setup.found.processes:
            running[name] = setup
    names = list(running)
    for name in names[1:]:
        first = names[0]
        for difference in Comparison(running.values(), allowed).differences(running[name], running[first]):
            component = next(
                (each for each in components[name] if each.name == difference.component), components[name][0]
            )
            instead = f"what {first} has, or change that first: scaler adds no master beside such a difference"
            yield _comparison_finding(name, component, "alike", str(difference), instead=instead)


def _comparison_finding(
    host: str, component: Component, check: str, message: str, *, instead: str = "", error: bool = True
) -> LintFinding:
    """Return a finding that results from a comparison with other components, at the present version."""
    found = rules.defect(message, component.place, instead=instead, warning=not error)
    return replace(found, cause=check, subject=host, component=component.name, at=component.version)


def error(lint_report: LintReport) -> ScalerError | None:
    """Return the error that the command ends with.

    None if all hosts were read, and nothing keeps a component from starting, now or at --for.
    """
    errors = [f for f in lint_report.findings if f.error and (lint_report.target or lint_report.now(f))]
    if lint_report.away and not lint_report.judged:
        return UnreachableError(
            "no host could be read: " + "; ".join(lint_report.away.values()),
            hint="; ".join(lint_report.hints) or "check this machine's network first",
        )
    if errors:
        count = "1 error" if len(errors) == 1 else f"{len(errors)} errors"
        return PreflightError(f"{count} in how the components are set up", hint="each has what to write instead")
    if lint_report.away:
        return PartialError(
            f"{', '.join(lint_report.away)} could not be read; the others are clean",
            hint="; ".join(lint_report.away.values()),
        )
    return None


def _check_expiry(host: str, unit: collect.Unit, now: datetime, *, always: bool) -> Iterator[LintFinding]:
    """Yield the certificates of ``unit`` that expire within 30 days, or ``always`` all of them."""
    for path, pem in unit.certificates.items():
        try:
            ends = x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc
        except ValueError:
            continue
        if always or ends - now < WARN:
            yield LintFinding(
                FindingKind.unmet if ends < now else FindingKind.action,
                "expiry",
                f"certificate {'expired' if ends < now else 'expires'} on {ends:%Y-%m-%d}",
                fix="a new certificate: scaler certs renew",
                subject=host,
                component=unit.component,
                file=path,
                at=unit.version,
            )
