"""Wait until a learner has caught up with the leader, and promote it.

A learner answers no requests until it has the data that the leader had at the learner's start. Until then, what etcd
writes to disk shows its progress: a member that only gets the leader's heartbeats writes nothing.
"""

from __future__ import annotations

import math
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.probes.running import ETCD
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import limit_text, scaled_int, seconds_for
from scaler.control_plane.etcd import health
from scaler.control_plane.etcd.learner import restore_start_timeout
from scaler.control_plane.steps import inherited
from scaler.control_plane.steps.place_files import ETCD_UNIT
from scaler.errors import ScalerError, StepError
from scaler.model.base import Value
from scaler.model.etcd import peer_url
from scaler.model.journal_facts import LeaderChanged, PromoteIntent
from scaler.model.plans.step import NoUndo
from scaler.session.units.control import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


# etcd itself accepts nine tenths as "in sync": with ten million entries, that is a million behind.
MAX_LAG = 1000
REQUIRED_STREAK = 3
SAMPLE_INTERVAL_SECONDS = 0.5
# A learner that does not answer yet may write TIMES the database's size plus MORE_BYTES: etcd sends again what was not
# acknowledged in time, but not forever.
TIMES = 20
MORE_BYTES = 1 << 30
PROMOTE_SECONDS = 60.0


class WaitForLearner(NoUndo):
    """Ensure that the learner is close to the leader in three samples in a row.

    Close means at most a thousand entries behind, or one second of writes if that is more.
    """

    name = "learner_caught_up"
    title = "Wait for the learner to catch up"
    phase = "Join etcd"
    words = "catch up"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [
            "Wait until the learner's raft index is close to the leader's in three samples in a row.",
            f"Roll back if the learner applies no entries and writes no data for {settings.etcd_stall_seconds} s.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait until each learner has caught up with the leader, then restore systemd's start timeout for etcd."""
        for host in hosts:
            watch = _CatchUpWatch(context, host)
            # No timeout is needed: poll raises StepError when the learner stops making progress.
            wait_while(context.clock, watch.poll, timeout=math.inf, every=SAMPLE_INTERVAL_SECONDS)
            restore_start_timeout(context, host)
        return {}


class _Stored(Value):
    size_bytes: int


def _read_stored_bytes(context: StepContext, host: Host) -> int:
    """Return how many bytes the etcd process on ``host`` has written to disk; 0 if it does not run."""
    failed = "the progress of its learner cannot be read"
    stored = host_script.read(
        context.ssh, host, "units.read_stored", {"unit": ETCD_UNIT}, _Stored, failed=failed, timeout=15
    )
    return stored.size_bytes


def _track_stability(context: StepContext, state: EtcdState) -> None:
    """Count a healthy ``state`` towards the time for which etcd must be stable before the next member is added."""
    period = context[health.STABLE_PERIOD]
    now = context.clock.monotonic()
    period.end_after_gap(now)
    if health.addition_refusal(health.with_quotas(context.etcd, state), context.own_members):
        period.end()
    else:
        period.extend(state, now)


class _CatchUpWatch:
    """Track how one learner catches up with the leader."""

    def __init__(self, context: StepContext, host: Host) -> None:
        self._context = context
        self._host = host
        self._peer_url = peer_url(host)
        # When the learner last applied entries or wrote data.
        self._last_progress_at = context.clock.monotonic()
        self._written_bytes = 0
        # Extra time without progress, in which the learner loads its database.
        self._database_load_seconds = 0
        # The learner's applied index, and the leader's index and term; -1 before the first sample.
        self._applied_index = -1
        self._last_leader_index = -1
        self._term = -1
        # In how many samples in a row the learner was close to the leader.
        self._caught_up_streak = 0

    def poll(self) -> bool:
        """Take a sample, and return whether more are needed; raises StepError if the learner makes no progress."""
        if not self._caught_up_streak:
            self._context[health.STABLE_PERIOD].end()
        try:
            situation = self._record_sample(self._context.etcd.inspect())
        except StepError:
            raise
        except ScalerError as e:
            # Unlike a StepError, a failed read of etcd may be temporary, so polling continues.
            self._caught_up_streak = 0
            situation = e.message
        # A learner shows no progress while it loads the received database, so that time is added.
        limit_seconds = self._context.cluster.settings.etcd_stall_seconds + self._database_load_seconds
        stalled_seconds = self._context.clock.monotonic() - self._last_progress_at
        if stalled_seconds > limit_seconds:
            raise StepError(
                f"{self._host.name}: its learner makes no progress for {limit_seconds} s: {situation}"
                + log_excerpt(self._context, self._host, ETCD_UNIT)
            )
        return self._caught_up_streak < REQUIRED_STREAK

    def _record_sample(self, state: EtcdState) -> str:
        """Compare the learner with the leader, and update the count of samples in a row in which it was caught up.

        Returns the learner's situation as text, for the error that is raised if it stalls.
        """
        member = state.at(self._peer_url)
        if member is None:
            raise StepError(f"{self._host.name}: its learner is no longer in etcd's list")
        if not member.learner:
            # The member is already promoted, so no more samples are needed.
            self._caught_up_streak = REQUIRED_STREAK
            return ""
        leader = state.leader
        if leader is None:
            self._caught_up_streak = 0
            return "etcd has no leader"
        leader_status = state.status[leader.id]
        learner_status = state.status.get(member.id)
        if learner_status is None:
            self._caught_up_streak = 0
            # A learner does not answer while it receives the leader's database, so its disk writes count as progress.
            self._track_disk_writes(leader_status.db_size)
            return "the learner does not answer"
        self._track_term(leader, leader_status.header.raft_term)
        self._track_applied_index(learner_status.applied)
        lag = leader_status.raft_index - learner_status.applied
        self._update_streak(lag, leader_index=leader_status.raft_index)
        if self._caught_up_streak:
            _track_stability(self._context, state)
        self._context.say(f"{self._host.name}: {max(lag, 0)} raft entries behind {leader.called}")
        return f"{lag} entries behind the leader"

    def _track_term(self, leader: Member, term: int) -> None:
        """Report a new leader if the raft term has changed since the last sample."""
        is_first_sample = self._term < 0
        if not is_first_sample and term != self._term:
            self._context.say(f"etcd has a new leader, {leader.called} (term {term})")
            self._context.note(LeaderChanged(leader=leader.hex, term=term))
        self._term = term

    def _track_applied_index(self, applied_index: int) -> None:
        """Record progress if the learner has applied raft entries since the last sample."""
        if applied_index > self._applied_index:
            self._applied_index = applied_index
            self._last_progress_at = self._context.clock.monotonic()

    def _update_streak(self, lag: int, *, leader_index: int) -> None:
        """Extend the streak of caught-up samples if the learner's ``lag``, in entries, is small; else reset it."""
        is_first_sample = self._last_leader_index < 0
        new_entries = leader_index - self._last_leader_index
        entries_per_second = 0 if is_first_sample else new_entries / SAMPLE_INTERVAL_SECONDS
        self._last_leader_index = leader_index
        # On a busy cluster, a lag of one second's writes still counts as caught up.
        if lag <= max(MAX_LAG, entries_per_second):
            self._caught_up_streak += 1
        else:
            self._caught_up_streak = 0

    def _track_disk_writes(self, database_bytes: int) -> None:
        """Record progress if a learner that does not answer yet has written more data to disk."""
        written = _read_stored_bytes(self._context, self._host)
        plausible_bytes = TIMES * database_bytes + MORE_BYTES
        # Only a new maximum is progress: an etcd that crashes and starts again and again makes none.
        if self._written_bytes < written <= plausible_bytes:
            self._written_bytes = written
            self._last_progress_at = self._context.clock.monotonic()
            # etcd writes nothing while it loads the database that it has received.
            self._database_load_seconds = scaled_int(seconds_for(min(written, database_bytes), base=0))
            self._context.say(f"{self._host.name}: etcd has stored {written / 1e6:.0f} MB")


WAIT_FOR_LEARNER = WaitForLearner()


class PromoteMember(NoUndo):
    """Ensure that the member list and the member itself report a voting member."""

    name = "member_promoted"
    title = "Promote the learner"
    phase = "Join etcd"
    words = "promote to voting member"
    completes_join = ("etcd",)
    commits = (
        "it is a voting member of etcd, which is never removed automatically; its files and its member stay. "
        "Run the same command again: it continues from the cluster's state"
    )
    description = (
        "Compare the learner's settings with those of the voting members, and its quota with the database's size.",
        "Promote the learner to a voting member. From here on nothing is rolled back.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Promote the learner, and wait until etcd is stable."""
        for host in hosts:
            # The learner must be set up like the running members before it gets a vote.
            inherited.must_equal_the_others(context, host, [ETCD])
            if _is_second_of_several(context, host):
                # The next addition has to wait anyway. Wait now, while a failure of this member stops no writes.
                _wait_for_stable_period(context, health.HOLD_SECONDS - health.AFTER_CHANGE_SECONDS)
            url = peer_url(host)
            try_promotion = partial(_try_to_promote, context, url)
            if why := health.retry_until_done(context.clock, try_promotion, timeout=PROMOTE_SECONDS):
                raise StepError(
                    f"etcd does not promote the learner at {url}: {why}; waited {limit_text(PROMOTE_SECONDS)}"
                )
            health.measure_two_voter_period(context)
            state = _wait_for_stable_period(context, health.AFTER_CHANGE_SECONDS)
            health.report_quorum(context, state, promoted=host.name)
        return {}


def _is_second_of_several(context: StepContext, host: Host) -> bool:
    """Return whether ``host`` gets the second voting member, and the plan adds another one after it."""
    joining = context.plan.joining
    return len(context.cluster.etcd) == 1 and len(joining) > 1 and host.name == joining[0].name


def _wait_for_stable_period(context: StepContext, seconds: float) -> EtcdState:
    """Wait until etcd has been stable for ``seconds`` since the learner caught up; return its state."""
    return health.wait_until_stable(
        context.etcd,
        context.clock,
        context.own_members,
        min_stable_seconds=seconds,
        period=context[health.STABLE_PERIOD],
    )


def _try_to_promote(context: StepContext, url: str) -> str:
    """Make one attempt to promote the learner at ``url``; return why it does not vote yet, or an empty string."""
    try:
        state = context.etcd.inspect()
    except ScalerError:
        context[health.STABLE_PERIOD].end()
        raise
    _track_stability(context, state)
    member = state.at(url)
    if member is None:
        raise StepError(f"the learner at {url} is no longer in etcd's list")
    if not member.learner:
        # The member list shows the promotion; the member's own status must show it too.
        statuses = context.etcd.status([member]).values()
        reports_as_learner = any(status.learner for status in statuses)
        return "it still reports itself as a learner" if reports_as_learner else ""
    if state.leader is None:
        return "etcd has no leader now"
    if member.id not in state.status:
        # etcd does not check this: it would promote a learner that caught up and then failed.
        return "the learner does not answer"
    _must_have_room(health.with_quotas(context.etcd, state), member)
    context.note(PromoteIntent(member=member.hex))
    context.etcd.promote(member, state.leader)
    # The caller's next attempt checks whether the promotion took effect.
    return "etcd accepted the request, but still lists a learner"


def _must_have_room(state: EtcdState, learner: Member) -> None:
    """Raise StepError if the database nearly fills the learner's quota: its alarm would stop the cluster's writes."""
    largest_db_bytes = max(status.db_size for status in state.status.values())
    quota = health.quota_of(state, learner)
    if health.is_nearly_full(largest_db_bytes, quota):
        size_mib = largest_db_bytes // health.MIB
        quota_mib = quota // health.MIB
        raise StepError(
            f"{learner.called}: the database has {size_mib} MiB, more than {health.MAX_FILL:.0%} of the learner's "
            f"quota of {quota_mib} MiB",
            hint="scaler defrag; if that frees too little, raise quota-backend-bytes on the members",
        )


PROMOTE_MEMBER = PromoteMember()
