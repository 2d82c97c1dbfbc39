"""Wait until a learner has caught up with the leader, and promote it.

A learner answers no requests until it has the data that the leader had at the learner's start. Until then, what etcd
writes to disk shows its progress: a member that only gets the leader's heartbeats writes nothing.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.clock import wait_until
from scaler.install.reference.master import ETCD
from scaler.plan import quorum
from scaler.steps.base import Irreversible
from scaler.steps.control_plane import inherited
from scaler.steps.control_plane.place_files import ETCD_UNIT
from scaler.steps.etcd import health as etcd_health
from scaler.steps.etcd.health import peer_url, wait_until_stable
from scaler.steps.etcd.learner import limited
from scaler.steps.units import log

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


# etcd itself accepts nine tenths as "in sync": with ten million entries, that is a million behind.
CLOSE = 1000
SAMPLES = 3
EVERY = 0.5
# A learner that does not answer yet may write TIMES the database's size plus MORE_BYTES: etcd sends again what was not
# acknowledged in time, but not forever.
TIMES, MORE_BYTES = 20, 1 << 30
# Prints how many bytes the unit's main process has sent to storage (proc(5)); nothing if it does not run.
WRITTEN = f"sed -n 's/^write_bytes: //p' /proc/$(systemctl show --property=MainPID {ETCD_UNIT} | cut -d= -f2)/io"


class LearnerCaughtUp(Irreversible):
    """Ensure that the learner is close to the leader in three samples in a row.

    Close means at most a thousand entries behind, or one second of writes if that is more.
    """

    title = "Wait for the learner to catch up"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        stall = f"{settings.etcd_stall_seconds} s"
        return [
            "until the learner answers, check that it writes to its disk",
            f"compare raft indexes with the leader's, three samples; undone after {stall} without progress",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Take samples until it is close, as long as it makes progress; a new leader is recorded and compared with."""
        for host in hosts:
            _Sync(context, host).wait()
            limited(context, host)
        return {}


class _Sync:
    """Track how one learner catches up with the leader."""

    def __init__(self, context: StepContext, host: Host) -> None:
        self._context = context
        self._host = host
        self._url = peer_url(host)
        self._progress = context.clock.monotonic()
        self._written = 0
        self._applied = -1
        self._leader_index = -1
        self._term = -1
        self._close = 0

    def wait(self) -> None:
        stall = self._context.cluster.settings.etcd_stall_seconds
        why = "not queried yet"
        while self._close < SAMPLES:
            try:
                why = self._sample(self._context.etcd.inspect())
            except StepError:
                raise
            except ScalerError as e:
                self._close, why = 0, e.message
            if self._context.clock.monotonic() - self._progress > stall:
                raise StepError(
                    f"{self._host.name}: its learner makes no progress for {stall} s: {why}"
                    + log(self._context, self._host, ETCD_UNIT)
                )
            self._context.clock.sleep(EVERY)

    def _sample(self, state: EtcdState) -> str:
        """Compare the learner with the leader in ``state``; return why it has not caught up."""
        member = state.at(self._url)
        if member is None:
            raise StepError(f"{self._host.name}: its learner is no longer in etcd's list")
        if not member.learner:
            self._close = SAMPLES
            return ""
        leader, own = state.leader, state.status.get(member.id)
        if leader is None or own is None:
            self._close = 0
            return "etcd has no leader" if leader is None else self._check_writes(state.status[leader.id].db_size)
        theirs = state.status[leader.id]
        if self._term not in {-1, theirs.header.raft_term}:
            self._context.say(f"etcd has a new leader, {leader.called} (term {theirs.header.raft_term})")
            self._context.note({"leader": leader.hex, "term": theirs.header.raft_term})
        self._term = theirs.header.raft_term
        if own.applied > self._applied:
            self._applied, self._progress = own.applied, self._context.clock.monotonic()
        behind = theirs.raft_index - own.applied
        second = (theirs.raft_index - self._leader_index) / EVERY if self._leader_index >= 0 else 0
        self._leader_index = theirs.raft_index
        near = behind <= max(CLOSE, second)
        self._close = self._close + 1 if near else 0
        self._context.say(f"{self._host.name}: {max(behind, 0)} entries behind {leader.called}")
        return f"{behind} entries behind the leader"

    def _check_writes(self, size: int) -> str:
        """Check whether a learner that does not answer yet writes data to disk; the database has ``size`` bytes."""
        written = int(self._context.ssh.run(self._host, ["sh", "-c", WRITTEN], timeout=15).out.strip() or 0)
        # Only a new maximum is progress: an etcd that crashes and starts again and again makes none.
        if self._written < written <= TIMES * size + MORE_BYTES:
            self._written, self._progress = written, self._context.clock.monotonic()
            self._context.say(f"{self._host.name}: etcd has stored {written / 1e6:.0f} MB")
        return "the learner does not answer"


WAIT_FOR_LEARNER = LearnerCaughtUp()


PROMOTE_SECONDS = 60.0
# Here it is enough that all members agree. The next membership change waits for as long as etcd requires.
HOLD_SECONDS = 2.0


class MemberPromoted(Irreversible):
    """Ensure that the member list and the member itself report a voting member."""

    title = "Promote the learner"
    commits = (
        "it is a voting member of etcd, which is never removed automatically; its files and its member stay. "
        "Run the same command again: it continues from the cluster's state"
    )

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [
            "compare its settings with the voting members, and the size of the database with its own quota",
            "member promote; after an error the member list decides. From here on nothing is rolled back",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Promote the learner, and wait until etcd is stable."""
        for host in hosts:
            inherited.must_equal_the_others(context, host, [ETCD])
            self._promote(context, peer_url(host))
            state = wait_until_stable(context.etcd, context.clock, context.own_members, hold=HOLD_SECONDS)
            count = len(state.voting_members)
            context.note({"voter": host.name, "voters": count, "quorum": quorum.quorum(count)})
            context.say(f"{count} voting members, quorum {quorum.quorum(count)}: {quorum.tolerance(count)} may fail")
        return {}

    def _promote(self, context: StepContext, url: str) -> None:
        last = ""

        def votes() -> bool:
            nonlocal last
            try:
                state = context.etcd.inspect()
                member = _found(state, url)
                if not member.learner:
                    return not any(s.learner for s in context.etcd.status([member]).values())
                leader = _may_be_promoted(state, member)
                _must_have_room(etcd_health.with_quotas(context.etcd, state), member)
                context.note({"intent": "member promote", "member": member.hex})
                context.etcd.promote(member, leader)
            except StepError:
                raise
            except ScalerError as e:
                # The learner is not in sync yet, or the response was lost: the next read of etcd's state shows which.
                last = e.message
            return False

        if not wait_until(context.clock, votes, timeout=PROMOTE_SECONDS, every=1.0):
            raise StepError(f"etcd does not promote the learner at {url}: {last}")


def _must_have_room(state: EtcdState, learner: Member) -> None:
    """Raise StepError if the database nearly fills the learner's quota: its alarm would stop the cluster's writes."""
    size, quota = max(status.db_size for status in state.status.values()), etcd_health.quota_of(state, learner)
    if etcd_health.is_full(size, quota):
        raise StepError(
            f"{learner.called}: the database has {size >> 20} MiB, more than {etcd_health.FULL:.0%} of the learner's "
            f"quota of {quota >> 20} MiB",
            hint="raise quota-backend-bytes on the members, or compact and defragment: etcdctl compact, etcdctl defrag",
        )


def _found(state: EtcdState, url: str) -> Member:
    member = state.at(url)
    if member is None:
        raise StepError(f"the learner at {url} is no longer in etcd's list")
    return member


def _may_be_promoted(state: EtcdState, learner: Member) -> Member:
    """Return the leader, which gets the request; raises ScalerError if the learner does not answer.

    etcd itself would promote a learner that has failed since it caught up.
    """
    if state.leader is None:
        raise ScalerError("etcd has no leader now")
    if learner.id not in state.status:
        raise ScalerError("the learner does not answer")
    return state.leader


PROMOTE_MEMBER = MemberPromoted()
