"""Free space in etcd: compact its history, defragment a member, and disarm the alarm NOSPACE."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.etcd import etcdctl_line
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import seconds_for
from scaler.control_plane import may_stop
from scaler.control_plane.etcd import health
from scaler.control_plane.steps.restart import MEMBER_SECONDS, HostRestart
from scaler.errors import GuardError, PreflightError, StepError
from scaler.model.base import Value
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.journal_facts import CompactIntent
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.ssh import Ssh
    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.step import Failures

# The pause after a member, in which its clients connect again.
PAUSE_SECONDS = 5.0
# Beside the copy, etcd needs room for the next file of its write-ahead log.
SPARE_BYTES = 64 << 20
MORE_SPACE = "raise quota-backend-bytes on each member and restart it, or delete objects that are not needed"


class _Disk(Value):
    path: str
    free: int


def must_allow(state: EtcdState, members: Sequence[Member] = ()) -> None:
    """Raise GuardError if etcd cannot be defragmented at all, or if one of ``members`` may not stop answering."""
    if refusal := may_stop.refuse_stop(state, None, may_stop.DEFRAG):
        raise GuardError(f"cannot defragment etcd: {refusal.message}", hint=refusal.fix)
    for member in members:
        if refusal := may_stop.refuse_stop(state, member, may_stop.DEFRAG):
            raise GuardError(f"cannot defragment {member.called}: {refusal.message}", hint=refusal.fix)


def must_have_room(ssh: Ssh, host: Host, used_bytes: int) -> None:
    """Raise PreflightError if the disk of the member on ``host`` has no room for a copy of its data."""
    disk = host_script.read(ssh, host, "running.etcd_disk", {}, _Disk, failed="etcd's free disk space cannot be read")
    if disk.free < (needed := used_bytes + SPARE_BYTES):
        raise PreflightError(
            f"{host.name}: {disk.path} has {disk.free >> 20} MiB free, "
            f"{needed >> 20} MiB are needed for a copy of etcd's database",
            hint="free or add space, then run the same command again",
        )


def must_have_no_full_learner(cluster: Cluster, state: EtcdState) -> None:
    """Raise GuardError if a learner would raise the alarm again: etcd does not defragment learners."""
    for learner in (member for member in state.members if member.learner and member.id in state.status):
        size, quota = state.status[learner.id].db_size, health.quota_of(state, learner)
        if 0 < quota <= size:
            host = _healthy_host(cluster, state)
            raise GuardError(
                f"etcd stays full while it has the learner {learner.called}, which cannot be defragmented: "
                f"its database has {size >> 20} MiB, and a quota of {quota >> 20} MiB",
                hint=f"remove the learner, which does not count for quorum; as root on {host.name}:\n"
                f"    {etcdctl_line(cluster.settings, host)} member remove {learner.hex}\n"
                "then: scaler defrag",
            )


def _healthy_host(cluster: Cluster, state: EtcdState) -> Host:
    """Return the host of a healthy voting member; the first host if the inventory has none of them."""
    for host in cluster.etcd:
        member = state.at(peer_url(host))
        if member and member.id in state.healthy:
            return host
    return cluster.etcd[0]


class CompactEtcd(NoUndo):
    """Ensure that etcd keeps no history before its current revision."""

    name = "etcd_compacted"
    title = "Compact etcd"
    phase = "Prepare"
    words = "compact"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("Delete the history before the current revision. Clients that watch an older one list again.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Compact, and wait until the old revisions are deleted from the database."""
        del hosts
        state = context.etcd.inspect()
        must_allow(state)
        revision = max(status.header.revision for status in state.status.values())
        context.note(CompactIntent(revision=revision))
        context.etcd.compact(revision)
        return {}


class DefragmentMember(NoUndo):
    """Ensure that a member's database has no unused pages, and that the member serves again."""

    name = "member_defragmented"
    title = "Defragment the member"
    phase = "Defragment"
    words = "rewrite the database, catch up"
    description = (
        "Check quorum and disk space again, then rewrite the database. The member answers no request meanwhile.",
        f"Wait until it is healthy and has caught up, and {PAUSE_SECONDS:g} s more before the next member.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Defragment the member, and wait for it."""
        (host,) = hosts
        state = context.etcd.inspect()
        member = state.at(peer_url(host))
        if member is None or member.id not in state.healthy:
            raise StepError(f"{host.name} is no healthy member of etcd any more", hint="scaler status")
        before = state.status[member.id]
        must_have_room(context.ssh, host, before.db_size_in_use)
        # A member that has fallen far behind gets the whole database from the leader.
        seconds = seconds_for(before.db_size, MEMBER_SECONDS)
        # No process ends, so the master stays in the load balancers.
        pause = HostRestart(context, host, may_stop.DEFRAG, stops_member=True, member_seconds=seconds)

        pause.wait_until_safe_to_stop()
        context.say(f"{host.name}: rewriting {before.db_size_in_use >> 20} MiB")
        context.etcd.defragment(member)
        pause.wait_for_member()

        after = context.etcd.status([member]).get(member.id, before)
        context.measures.setdefault("freed_bytes", {})[host.name] = max(before.db_size - after.db_size, 0)
        context.say(f"the database of {host.name} had {before.db_size >> 20} MiB, and has {after.db_size >> 20} MiB")
        if not state.is_full and host != context.plan.hosts[-1]:
            context.clock.sleep(PAUSE_SECONDS)
        return {}


class DisarmAlarm(NoUndo):
    """Ensure that etcd takes writes again."""

    name = "alarm_disarmed"
    title = "Disarm the alarm NOSPACE"
    phase = "Finish"
    words = "disarm the alarm NOSPACE"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = ("Check that the database of each member is below its quota, then disarm the alarm.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Disarm the alarm, unless the next write would raise it again."""
        del hosts
        state = health.with_quotas(context.etcd, context.etcd.inspect())
        # etcdctl disarms all kinds of alarms.
        must_allow(state)
        must_have_no_full_learner(context.cluster, state)
        for member in (m for m in state.members if m.id in state.status):
            size, quota = state.status[member.id].db_size, health.quota_of(state, member)
            fill = f"the database of {member.called} has {size >> 20} MiB, and a quota of {quota >> 20} MiB"
            if 0 < quota <= size:
                raise StepError(
                    f"etcd is still full and takes no writes: {fill}", hint=f"{MORE_SPACE}; then: scaler defrag"
                )
            if health.is_nearly_full(size, quota):
                advice = "remove this learner, which cannot be defragmented" if member.learner else MORE_SPACE
                context.warn(Finding.action("etcd-near-quota", f"etcd will soon be full again: {fill}", fix=advice))
        context.etcd.disarm()
        return {}


COMPACT_ETCD = CompactEtcd()
DEFRAGMENT_MEMBER = DefragmentMember()
DISARM_ALARM = DisarmAlarm()
