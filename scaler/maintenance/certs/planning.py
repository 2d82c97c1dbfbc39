"""Plan the renewal of certificates, also on a cluster where they have expired and nothing answers but SSH."""

from __future__ import annotations

import os
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.clock import wait_while
from scaler.clients.kube import node_metadata
from scaler.clients.probes.certificates import needs_restart
from scaler.control_plane import may_stop
from scaler.control_plane.load_balancers import plan_checks
from scaler.engine.journal import state_dir
from scaler.errors import GuardError, InputError, PreflightError, ScalerError, UnreachableError
from scaler.host.common import CONTROL_PLANE
from scaler.host.read.certificates import SERVICES
from scaler.install.certificates import etcd_and_masters, signer_for, survey
from scaler.maintenance.certs import recipe
from scaler.maintenance.certs.listing import choose_hosts
from scaler.maintenance.rolling import standby_nodes
from scaler.model.certificates import HERE, DueCertificate, Renewal
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.summaries import by_host, host_list, shown, without_name
from scaler.network import load_balancers
from scaler.pki.certificates import BACKDATE, LEAF_LIFE

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
    from datetime import datetime

    from scaler.clients.probes.certificates import FoundCertificate
    from scaler.install.certificates import Survey
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.pki.renewal import Signer
    from scaler.session.session import Session

# A host whose clock is further behind would find a new certificate "not yet valid".
CLOCK_SECONDS = BACKDATE.total_seconds() / 2
_API_SECONDS = 3.0
_NAMED = 4
_RENEW_CA = "scaler certs renew --ca"


class RenewalOptions(NamedTuple):
    """What is renewed: what ends ``within`` this time, or ``everything``; CAs only with ``ca``.

    ``planned`` are the fingerprints that an earlier run was to renew. ``runtime_restarts`` are the hosts whose
    container runtime may restart. ``command`` is the command that has these options, for hints.
    """

    within: timedelta
    everything: bool = False
    ca: bool = False
    planned: Collection[str] = ()
    runtime_restarts: Collection[str] = ()
    command: str = "scaler certs renew"


def prepare(
    session: Session, names: Sequence[str], options: RenewalOptions, *, progress: Callable[[str], None]
) -> Plan:
    """Read the named hosts, or all, and return the plan; nothing is changed."""
    if names and options.ca:
        raise InputError("--ca takes no HOST: every host has a copy of the CA", hint=_RENEW_CA)
    return _plan(session, choose_hosts(session.cluster, names), options, progress, named=bool(names))


def replan(session: Session, intended: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Return the plan for the certificates of ``intended`` that are still in place, and for what it has left to do."""
    names = {host.name for host in intended.hosts}
    hosts = [host for host in choose_hosts(session.cluster, ()) if host.name in names]
    renewal = intended.renewal or Renewal()
    planned = {each.fingerprint for each in renewal.due}
    options = RenewalOptions(timedelta(), planned=planned, runtime_restarts=renewal.runtime_restarts)
    return _plan(session, hosts, options, progress, named=True)


def _plan(
    session: Session, hosts: Sequence[Host], options: RenewalOptions, progress: Callable[[str], None], *, named: bool
) -> Plan:
    cluster = session.cluster
    progress("reading the certificates of " + host_list(host.name for host in (*etcd_and_masters(cluster), *hosts)))
    read = survey(session.ssh, session.clock, cluster, hosts, state_dir() / cluster.name)
    skipped_hosts = unusable_hosts(cluster, read)
    chosen = {HERE, *(host.name for host in hosts)} - skipped_hosts.keys()
    selection = _Selection(read, signer_for(session.ssh, session.clock, cluster, read), options, session.clock.now())
    selection.choose(chosen, all_here=not named)
    restarts = {name: units for name in chosen if (units := selection.restarts(name))}
    changed = {*restarts, *(each.entry.host for each in selection.due)}
    changed |= {name for name in chosen if read.found[name].unfinished}
    planned = [host for host in hosts if host.name in changed]
    runtimes = _check_runtimes(selection, planned, options)
    renewal = Renewal(
        due=tuple(_as_due(each, new_ends=selection.new_end(each)) for each in selection.due),
        restarts={host.name: restarts[host.name] for host in hosts if host.name in restarts},
        left=tuple(selection.not_renewable.values()),
        away={host.name: skipped_hosts[host.name] for host in hosts if host.name in skipped_hosts},
        runtime_restarts=tuple(each.subject for each in runtimes),
    )
    broken, without_api = _diagnose(session, selection, changed) if changed or selection.not_renewable else ([], False)
    if not broken and not without_api:
        _must_allow_etcd_restart(session, planned, renewal, read)
    warnings = [
        *selection.unmet(selection.not_renewable),
        *_left_out(renewal.away, options.command),
        *_outages(cluster, renewal, broken),
        *runtimes,
        *_network_copies(selection),
    ]
    if cluster.standby and not named and not without_api:
        warnings += _standby_warnings(session)
    plan = recipe.plan(
        cluster, planned, renewal, here=HERE in changed, broken=broken, without_api=without_api, warnings=warnings
    )
    return plan_checks.add_to_plan(session, plan)


def _must_allow_etcd_restart(session: Session, hosts: Sequence[Host], renewal: Renewal, read: Survey) -> None:
    """Raise GuardError if the first etcd member that the renewal restarts may not stop."""
    members = [host for host in hosts if "etcd" in renewal.restarts.get(host.name, ())]
    # After an interrupted run, a member may still be starting; the step waits for it.
    if not members or any(read.found[host.name].unfinished for host in hosts):
        return
    first = members[0]
    if not read.found[first.name].services["etcd"].started:
        return
    state = session.etcd.inspect()
    if refusal := may_stop.refuse_stop_at(state, peer_url(first), may_stop.RESTART):
        raise GuardError(
            f"{first.name}: etcd cannot restart for the new CA: {refusal.message}",
            hint=f"nothing was changed; {refusal.fix}",
        )


def unusable_hosts(cluster: Cluster, read: Survey) -> dict[str, str]:
    """Return the hosts that are left out, with the reason; raises an error without a master, or for a wrong clock."""
    if all(master.name in read.away for master in cluster.masters):
        reasons = by_host((master.name, read.away[master.name].with_hint) for master in cluster.masters)
        raise UnreachableError("no master was read:\n" + reasons, hint="nothing was changed")
    clocks = {
        name: f"{name}: its clock differs from this machine's by {offset:.0f} s"
        for name, offset in read.offsets.items()
        if offset > CLOCK_SECONDS
    }
    if wrong := [clocks[host.name] for host in etcd_and_masters(cluster) if host.name in clocks]:
        raise PreflightError("\n".join(wrong), hint="set up chrony or systemd-timesyncd on both; nothing was changed")
    return {name: e.with_hint for name, e in read.away.items()} | clocks


class _Selection:
    """Decide which certificates are ``due``, and which should be renewed but are ``not_renewable``."""

    def __init__(self, read: Survey, signer: Signer, options: RenewalOptions, now: datetime) -> None:
        self.read, self.now, self._signer, self._options = read, now, signer, options
        self.due: list[FoundCertificate] = []
        self.not_renewable: dict[tuple[str, str], DueCertificate] = {}
        self._obstacles: dict[tuple[str, str], Finding] = {}
        self._restarts: dict[str, set[str]] = {}
        # What a process serves is renewed in its file.
        self.every = [each for each in read.certificates() if each.entry.source == "file" or each.entry.kind != "leaf"]

    def choose(self, hosts: Collection[str], *, all_here: bool) -> None:
        """Decide about the certificates of ``hosts``; ``everything`` includes this machine's only with ``all_here``."""
        own = [each for each in self.every if each.entry.host in hosts]
        issuers = {each.entry.issuer for each in self.every if each.entry.kind == "leaf"}
        for each in own:
            if each.entry.kind == "ca":
                self._choose_ca(each, signs=each.entry.subject in issuers)
        for each in own:
            everything = self._options.everything and (all_here or each.entry.host != HERE)
            if each.entry.kind != "ca" and (everything or self._is_due(each) or self._ends_with_old_ca(each)):
                self._add(each, None if each.entry.kind == "loopback" else self._why_not(each))

    def restarts(self, host: str) -> tuple[str, ...]:
        """Return the services of ``host`` that are restarted, in order."""
        found = self.read.found[host]
        names = found.stale | self._restarts.get(host, set())
        return tuple(name for name in SERVICES if name in names and found.services[name].unit)

    def new_end(self, each: FoundCertificate) -> datetime | None:
        """Return the end of a due certificate's successor; the API server decides that of its loopback certificate."""
        if each.entry.kind == "ca":
            return self._signer.renew_ca(each.parsed).not_valid_after_utc
        return self._signer.planned_end(each.parsed) if each.entry.kind == "leaf" else None

    def expired(self) -> set[str]:
        """Return the hosts that have or serve an expired certificate; an old CA in a bundle does no harm."""
        cas = {each.entry.fingerprint for each in self.due} | {each.fingerprint for each in self.not_renewable.values()}
        served = [each for host in self.read.found.values() for each in host.certificates if each.entry.stale]
        entries = (each.entry for each in (*self.every, *served) if each.entry.ends < self.now)
        return {each.host for each in entries if each.kind != "ca" or each.fingerprint in cas}

    def unmet(self, keys: Iterable[tuple[str, str]]) -> Iterator[Finding]:
        """Yield a finding for each reason why certificates are left; ``keys`` are those of ``not_renewable``."""
        by_obstacle: dict[Finding, list[DueCertificate]] = {}
        for key in keys:
            by_obstacle.setdefault(self._obstacles[key], []).append(self.not_renewable[key])
        for obstacle, certificates in by_obstacle.items():
            yield replace(obstacle, message=f"{_not_renewed(certificates)}: {obstacle.message}")

    def _is_due(self, each: FoundCertificate) -> bool:
        return each.entry.fingerprint in self._options.planned or each.entry.ends < self.now + self._options.within

    def _ends_with_old_ca(self, each: FoundCertificate) -> bool:
        issuer = self._signer.issuer(each.parsed)
        return issuer is not None and issuer in self._signer.due and each.entry.ends >= issuer.not_valid_after_utc

    def _choose_ca(self, each: FoundCertificate, *, signs: bool) -> None:
        options, entry, newest = self._options, each.entry, self._signer.newest(each.parsed)
        if newest != each.parsed:
            # A host was off when its CA was renewed, or a run was interrupted. A bundle may have both on purpose.
            neighbours = self.read.found[entry.host].certificates
            if any(other.parsed == newest and other.entry.what == entry.what for other in neighbours):
                return
        # In its last year, a CA shortens the life of what it signs.
        ending = newest.not_valid_after_utc < self.now + max(options.within, LEAF_LIFE)
        wanted = entry.fingerprint in options.planned or (options.ca and (ending or options.everything))
        if newest != each.parsed or (wanted and self._signer.can_sign(newest)):
            self._add(each, None)
        elif signs and (wanted or self._is_due(each)) and ("", entry.fingerprint) not in self.not_renewable:
            is_ca = Finding.unmet("ca-not-renewed", "it is a CA", fix=_RENEW_CA)
            self._leave(("", entry.fingerprint), each, is_ca if self._signer.can_sign(newest) else _no_key(each))

    def _why_not(self, each: FoundCertificate) -> Finding | None:
        if not self._signer.can_sign(each.parsed):
            return _no_key(each)
        end, day = self._signer.end(each.parsed), timedelta(days=1)
        if end < self.now + LEAF_LIFE - day and end < max(self.now, each.entry.ends) + day:
            message = f"no certificate outlasts its CA, which ends on {end:%Y-%m-%d}"
            return Finding.unmet("ca-ends-first", message, fix=_RENEW_CA)
        return None

    def _leave(self, key: tuple[str, str], each: FoundCertificate, obstacle: Finding) -> None:
        self.not_renewable[key] = _as_due(each, str(obstacle))
        self._obstacles[key] = obstacle

    def _add(self, each: FoundCertificate, obstacle: Finding | None) -> None:
        entry, services = each.entry, self.read.found[each.entry.host].services
        if in_pods := [name for name in entry.used_by if not services[name].unit]:
            obstacle = Finding.unmet(
                "certificate-of-static-pod",
                f"{', '.join(in_pods)} has no systemd unit",
                fix="for static pods use: kubeadm certs renew all",
            )
        if entry.host == HERE and not os.access(Path(entry.what).resolve().parent, os.W_OK):
            obstacle = Finding.unmet(
                "certificate-not-writable",
                "this user cannot write to its directory",
                fix="run the same command as the directory's owner",
            )
        if obstacle and entry.kind == "ca" and self._options.ca:
            raise GuardError(f"{entry.host}: {entry.what} cannot be replaced: {obstacle}", hint="nothing was changed")
        if obstacle:
            self._leave((entry.host, f"{entry.what} {entry.fingerprint}"), each, obstacle)
            return
        self.due.append(each)
        self._signer.due.add(each.parsed)
        restarted = (name for name in entry.used_by if needs_restart(name, entry.kind))
        self._restarts.setdefault(entry.host, set()).update(restarted)


def _no_key(each: FoundCertificate) -> Finding:
    message = f"the key of {each.entry.issuer} is neither in pki_dir nor on the control plane"
    return Finding.unmet("ca-key-missing", message, fix="copy it into pki_dir")


def _as_due(each: FoundCertificate, reason: str = "", new_ends: datetime | None = None) -> DueCertificate:
    fields = each.entry.model_dump(include=set(DueCertificate.model_fields))
    return DueCertificate(**fields, reason=reason, new_ends=new_ends)


def _check_runtimes(selection: _Selection, hosts: Iterable[Host], options: RenewalOptions) -> list[Finding]:
    """Return a finding for each host whose container runtime restarts; raises GuardError if that is not allowed."""
    findings = []
    for host in hosts:
        restarts = selection.restarts(host.name)
        # The run also restarts a component of the control plane that is down.
        causes = [
            f"{' and '.join(service.runtimes)} with {service.unit}"
            for name, service in selection.read.found[host.name].services.items()
            if service.runtimes and (name in restarts or (name in CONTROL_PLANE and not service.started))
        ]
        if causes:
            message = f"systemd restarts {', '.join(causes)}, which can stop all pods there"
            findings.append(Finding.impact("runtime-restarts", message, subject=host.name))
    if refused := [(each.subject, each.problem) for each in findings if each.subject not in options.runtime_restarts]:
        raise GuardError(
            by_host(refused),
            hint="nothing was changed; change the runtime's dependency to Wants=, or drain each node before you "
            f"renew it by name; to accept the restart: {options.command} --allow-runtime-restart",
        )
    return findings


def _diagnose(session: Session, selection: _Selection, changed: Collection[str]) -> tuple[list[str], bool]:
    """Return the hosts of the control plane that may be out of service, and whether the API does not answer.

    Raises an error if it does not, and the renewal would not bring it back.
    """
    members, found = [host.name for host in etcd_and_masters(session.cluster)], selection.read.found
    expired = selection.expired() & {HERE, *members}
    probe = session.kube.within(_API_SECONDS).why_not_ready
    why = wait_while(session.clock, probe, timeout=0 if expired else _API_SECONDS, every=1)
    interrupted = {name for name in members if why and name in found and (found[name].unfinished or found[name].stale)}
    broken = [name for name in members if name in changed and name in {*expired, *interrupted}]
    if not why or not (changed or expired):
        return broken, False
    left = selection.not_renewable
    hopeless = [key for key, each in left.items() if each.ends < selection.now and each.host in expired]
    if hopeless and not (broken or HERE in expired & set(changed)):
        raise PreflightError(
            "\n".join([f"the API does not answer: {why}", *map(str, selection.unmet(hopeless))]),
            hint="nothing was changed",
        )
    if others := [name for name in members if name in expired and name not in changed]:
        raise PreflightError(
            f"the API does not answer, and certificates have also expired on {', '.join(others)}",
            hint="name no host: scaler certs renew",
        )
    if not broken and HERE not in expired:
        raise UnreachableError(
            f"the API does not answer, and no certificate of the control plane has expired: {why}",
            hint="find the cause: scaler status",
        )
    return broken, True


def _not_renewed(certificates: Sequence[DueCertificate]) -> str:
    """Return a summary of ``certificates``; the plan has each one."""
    paths = list(dict.fromkeys(certificate.what for certificate in certificates))
    named = ", ".join(paths[:_NAMED])
    if len(paths) > _NAMED:
        named += f" and {len(paths) - _NAMED} more"
    hosts = shown(host_list(certificate.host for certificate in certificates))
    first_end = min(certificate.ends for certificate in certificates)
    return f"not renewed, first end {first_end:%Y-%m-%d}: {named} on {hosts}"


def _standby_warnings(session: Session) -> list[Finding]:
    """Return the warning about nodes on standby; none if the API does not answer, which a renewal does not need."""
    try:
        nodes = node_metadata(session.kube.within(_API_SECONDS))
    except ScalerError:
        return []
    return standby_nodes.warnings(standby_nodes.find(session.cluster, nodes))


def _network_copies(selection: _Selection) -> Iterator[Finding]:
    due = (each.entry for each in selection.due)
    if entries := [each for each in due if each.what in selection.read.found[each.host].of_network]:
        paths = ", ".join(sorted({each.what for each in entries}))
        first_end = min(each.ends for each in entries)
        yield Finding.action(
            "cni-certificate-copy",
            f"the CNI plugin's {paths} is renewed only on the hosts",
            fix="if a Secret such as calico-etcd-secrets has a copy, put the new file into it and restart its pods "
            f"before {first_end:%Y-%m-%d}",
        )


def _left_out(reasons: Mapping[str, str], command: str) -> Iterator[Finding]:
    """Yield a finding for each host in ``reasons``: nobody knows when its certificates end."""
    for name, reason in reasons.items():
        yield Finding.unmet(
            "host-left-out",
            f"its certificates are not renewed: {without_name(name, reason)}",
            fix=f"fix the cause, then: {command}",
            subject=name,
        )


def _outages(cluster: Cluster, renewal: Renewal, broken: Collection[str]) -> Iterator[Finding]:
    restarted = {service for name, services in renewal.restarts.items() if name not in broken for service in services}
    balanced = cluster.masters[1:] and load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)
    if "kube-apiserver" in restarted and not balanced:
        yield Finding.impact(
            "api-outage", "no load balancer has a second master: the API does not answer while its API server restarts"
        )
    if "etcd" in restarted and not cluster.etcd[2:]:
        yield Finding.impact(
            "etcd-outage", "etcd has fewer than 3 members: it takes no writes while one of them restarts"
        )
