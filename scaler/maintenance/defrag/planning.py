"""Find the members of etcd that need to be defragmented, and plan that."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.etcd import health
from scaler.errors import PreflightError
from scaler.maintenance.defrag import recipe, steps
from scaler.model import quorum
from scaler.model.etcd import Database, peer_url
from scaler.model.findings import Finding
from scaler.session.refused_commands import must_have_etcd_tls

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def prepare(session: Session, *, progress: Callable[[str], None]) -> Plan:
    """Read the database of each member, and return the plan; nothing is changed.

    Raises GuardError if etcd would lose quorum, or stay full because of a learner. Raises PreflightError if a disk is
    too small, or if only members with an unsafe version need it.
    """
    must_have_etcd_tls(session.cluster, "defrag")
    progress("reading etcd's members")
    etcd = session.etcd
    state = health.with_quotas(etcd, etcd.inspect())
    steps.must_allow(state)
    if state.is_full:
        steps.must_have_no_full_learner(session.cluster, state)
    hosts = {member.id: host for host in session.cluster.etcd if (member := state.at(peer_url(host)))}
    databases = {member: _database(state, member, hosts.get(member.id)) for member in state.members}
    chosen = [member for member, each in databases.items() if not each.skipped]
    steps.must_allow(state, chosen)
    omissions = list(_omissions(state, databases, hosts))
    unsafe = any(each.cause == "etcd-unsafe-to-defragment" for each in omissions)
    if not chosen and (unsafe or state.is_full):
        raise PreflightError(
            "\n".join(["no member of etcd can be defragmented:", *(each.description for each in databases.values())]),
            hint="upgrade etcd, then run the same command again" if unsafe else "scaler status",
        )
    # How much a full etcd needs is only known after the compaction; the step checks it.
    for member in () if state.is_full else chosen:
        steps.must_have_room(session.ssh, hosts[member.id], databases[member].used_bytes)
    found = sorted(databases.values(), key=lambda each: each.member)
    warnings = [*_effects(state, found), *omissions]
    return recipe.plan(session.cluster, found, full=state.is_full, warnings=warnings)


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    del plan
    return prepare(session, progress=progress)


def _database(state: EtcdState, member: Member, host: Host | None) -> Database:
    name, status = host.name if host else member.called, state.status.get(member.id)
    if member.learner or status is None or member.id not in state.healthy:
        return Database(member=name, skipped="it is a learner" if member.learner else "it is not healthy")
    database = Database(
        member=name,
        leader=member == state.leader,
        version=status.version,
        size_bytes=status.db_size,
        unused_bytes=max(status.db_size - status.db_size_in_use, 0),
        quota_bytes=health.quota_of(state, member),
    )
    why = "" if state.is_full else recipe.why_needless(database) or recipe.why_unsafe(database)
    return database.model_copy(update={"skipped": why if host else "its host is not in the inventory's group etcd"})


def _omissions(state: EtcdState, databases: Mapping[Member, Database], hosts: Mapping[int, Host]) -> Iterator[Finding]:
    """Yield a finding for each skipped member that needs a defragmentation, or may need one."""
    for member, database in databases.items():
        name, message = database.member, f"it is not defragmented: {database.skipped}"
        if not database.skipped:
            continue
        if member.learner:
            # etcd defragments no learner; one that would raise the alarm again was refused before.
            yield Finding.note("learner-not-defragmented", message, subject=name)
        elif member.id not in state.healthy or member.id not in state.status:
            fix = "fix the cause, then: scaler defrag"
            yield Finding.unmet("member-unhealthy", message, fix=fix, subject=name)
        elif recipe.why_needless(database) and not state.is_full:
            continue
        elif member.id not in hosts:
            yield Finding.unmet("member-not-listed", message, fix="list it there, then: scaler defrag", subject=name)
        else:
            fix = "upgrade etcd, then: scaler defrag"
            yield Finding.unmet("etcd-unsafe-to-defragment", message, fix=fix, subject=name)


def _effects(state: EtcdState, databases: Sequence[Database]) -> Iterator[Finding]:
    chosen = [each for each in databases if not each.skipped]
    if state.is_full:
        yield Finding.impact(
            "etcd-full", "etcd is full and takes no writes; until the alarm is disarmed, only this machine is locked"
        )
        for each in chosen:
            if why := recipe.why_unsafe(each):
                yield Finding.impact("unsafe-defragmentation", f"{why}; a snapshot is taken first", subject=each.member)
        return
    count = len(state.voting_members)
    if chosen and not quorum.tolerance(count):
        yield Finding.impact(
            "api-outage",
            f"etcd tolerates no failure (voting members: {count}): the API waits while a member is defragmented",
        )
    for each in databases:
        if recipe.is_near_quota(each, each.used_bytes):
            message = f"the data in use takes {each.used_bytes / each.quota_bytes:.0%} of the quota"
            yield Finding.action("etcd-near-quota", message, fix=steps.MORE_SPACE, subject=each.member)
