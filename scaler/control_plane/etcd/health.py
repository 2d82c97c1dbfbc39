"""Check that etcd is stable enough for a membership change, and wait until it is."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.probes.etcd_data import QUOTA_BYTES
from scaler.clients.ssh import HostKeyError, LoginError, SudoError
from scaler.clients.timeouts import limit_text, scaled
from scaler.control_plane import may_stop
from scaler.errors import GuardError, ScalerError, StepError
from scaler.model import quorum
from scaler.model.etcd import EtcdState, client_url, peer_url
from scaler.model.findings import Finding
from scaler.model.journal_facts import QuorumChanged
from scaler.model.plans.step import NoUndo, Tag
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Sequence

    from scaler.clients.clock import Clock
    from scaler.clients.etcd import Etcd
    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import Member
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


# etcd itself refuses a change of members until they have been connected for 5 s (HealthInterval). A member's time as
# a learner counts.
HOLD_SECONDS = 6.0
# After a change it is enough that all members agree; the next change waits for HOLD_SECONDS.
AFTER_CHANGE_SECONDS = 2.0
TIMEOUT_SECONDS = 30.0
READ_INTERVAL_SECONDS = 1.0
_SHORTEST_PAUSE = 0.1
# A step continues the stable period of the step before it, unless etcd was not read for this long.
MAX_GAP_SECONDS = 3.0
# For this long after the check before the plan, one second of stability is enough.
FRESH_SECONDS = 30.0
MAX_FILL = 0.8
MIB = 1 << 20
# When planning found etcd to be stable (monotonic, seconds).
STABLE_AT = RunState[float](lambda _: float("-inf"))
# When this run left etcd with two voting members (monotonic, seconds).
_TWO_VOTERS_SINCE = RunState[float | None](lambda _: None)


class Reason(StrEnum):
    """List the causes of the findings that say why the members of etcd cannot be changed now."""

    UNKNOWN = "etcd-unknown"
    NO_QUORUM = "no-quorum"
    LEARNER = "foreign-learner"
    ALARM = "etcd-alarm"
    UNHEALTHY = "etcd-unhealthy"


# Waiting does not help against these.
_PERMANENT_REASONS = {Reason.LEARNER, Reason.ALARM}
_HINTS = {
    Reason.UNKNOWN: "no member was changed; see the state of each member: scaler status",
    Reason.NO_QUORUM: "start the members that are down; see the state of each member: scaler status",
    Reason.LEARNER: "promote or remove it first: etcdctl member list, etcdctl member remove ID",
    Reason.UNHEALTHY: "repair or remove the unhealthy member first",
}


class UnstableError(GuardError):
    """Report that the members of etcd cannot be changed now, for ``reason``."""

    def __init__(self, message: str, *, reason: Reason, hint: str) -> None:
        super().__init__(message, hint=hint)
        self.reason = reason


class StablePeriod:
    """The time for which all voting members have been seen healthy, without an election."""

    def __init__(self) -> None:
        self._began_at = 0.0
        self._read_at = 0.0
        self._promoted_at = float("-inf")
        self._term: int | None = None
        self._learner_ids: set[int] = set()
        # The members that have voted, or answered as learners, throughout the period.
        self._member_ids: set[int] = set()

    def seconds_until(self, length: float) -> float:
        """Return how long the period still needs to reach ``length``; a promotion needs AFTER_CHANGE_SECONDS too."""
        ends_at = max(self._began_at + length, self._promoted_at + AFTER_CHANGE_SECONDS)
        return ends_at - self._read_at

    def extend(self, state: EtcdState, now: float) -> None:
        """Add a healthy ``state``; an election, or a voting member that was not watched, begins a new period."""
        voting_ids = {member.id for member in state.voting_members}
        present_ids = voting_ids | state.status.keys()
        if _raft_term(state) == self._term and voting_ids <= self._member_ids:
            self._member_ids &= present_ids
        else:
            self._began_at = now
            self._term = _raft_term(state)
            self._member_ids = present_ids
        if voting_ids & self._learner_ids:
            self._promoted_at = now
        self._learner_ids = {member.id for member in state.learners}
        self._read_at = now

    def end(self) -> None:
        """Let the next healthy state begin a new period."""
        self._term = None

    def end_after_gap(self, now: float) -> None:
        """End the period if etcd has not been read for a while."""
        if now - self._read_at > MAX_GAP_SECONDS:
            self.end()


# The period that the next addition continues: that of planning, or the time since the last learner caught up.
STABLE_PERIOD = RunState[StablePeriod](lambda _: StablePeriod())


def quorum_members(state: EtcdState, own_member_ids: Collection[int]) -> list[quorum.MemberHealth]:
    """Return the members as input for the quorum calculation; scaler added the members with ``own_member_ids``."""
    members = []
    for member in state.members:
        display_name = member.called
        is_healthy = member.id in state.healthy
        added_by_scaler = member.id in own_member_ids
        members.append(
            quorum.MemberHealth(display_name, voter=not member.learner, healthy=is_healthy, ours=added_by_scaler)
        )
    return members


def addition_refusal(state: EtcdState, own_member_ids: Collection[int]) -> Finding | None:
    """Return why no member may be added now, or None.

    A learner is accepted only if scaler added it, so that its ID is among ``own_member_ids``.
    """
    members = quorum_members(state, own_member_ids)
    # The member does not exist yet, so its name is a placeholder.
    addition = quorum.MemberChange(verb="add", name="new")
    if why_unsafe := quorum.refusal(members, addition):
        return Finding.unmet(_refusal_reason(members), why_unsafe)
    return _health_refusal(state, state.voting_members) or _size_refusal(state)


def _size_refusal(state: EtcdState) -> Finding | None:
    """Refuse a new member if the largest database is close to the quota of any voting member."""
    largest_db_bytes = max(state.status[member.id].db_size for member in state.voting_members)
    for member in state.voting_members:
        quota = quota_of(state, member)
        if not is_nearly_full(largest_db_bytes, quota):
            continue
        is_default_quota = quota == QUOTA_BYTES
        quota_text = (
            "etcd's default quota" if is_default_quota else f"the quota of {member.called} ({quota // MIB} MiB)"
        )
        text = f"the database has {largest_db_bytes // MIB} MiB, more than {MAX_FILL:.0%} of {quota_text}"
        hint = "scaler defrag; if that frees too little, raise quota-backend-bytes"
        return Finding.unmet(Reason.UNHEALTHY, text, fix=hint)
    return None


def quota_of(state: EtcdState, member: Member) -> int:
    """Return a member's quota in bytes; a negative quota means no limit.

    The quota that the member reports comes first, then the inventory's quota, then etcd's default.
    """
    reported_quota = state.status[member.id].quota
    inventory_quota = state.quota
    return reported_quota or inventory_quota or QUOTA_BYTES


def is_nearly_full(size: int, quota: int) -> bool:
    """Return whether a database of ``size`` bytes is too close to ``quota`` for a new member."""
    has_limit = quota > 0
    return has_limit and size > MAX_FILL * quota


def largest_quota(quotas: Iterable[int]) -> int:
    """Return the quota that allows the most; a negative one is no limit, and beats all others."""
    all_quotas = list(quotas)
    unlimited_quotas = [quota for quota in all_quotas if quota < 0]
    if unlimited_quotas:
        # All negative quotas mean the same, so any of them would do.
        return max(unlimited_quotas)
    return max(all_quotas, default=QUOTA_BYTES)


def with_quotas(etcd: Etcd, state: EtcdState) -> EtcdState:
    """Return a copy of ``state`` with the missing quotas filled in: before etcd 3.6, a status has no quota."""
    statuses = dict(state.status)
    for member in state.members:
        status = statuses.get(member.id)
        if status and not status.quota:
            statuses[member.id] = status.model_copy(update={"quota": etcd.quota(member)})
    return state.model_copy(update={"status": statuses})


def read_quotas(etcd: Etcd) -> dict[str, int]:
    """Return the quota of each voting member that answers, by its name."""
    state = with_quotas(etcd, etcd.inspect())
    answering_members = [member for member in state.voting_members if member.id in state.status]
    return {member.called: quota_of(state, member) for member in answering_members}


def removal_refusal(state: EtcdState, own_member_ids: Collection[int], leaving_urls: Collection[str]) -> Finding | None:
    """Return why the members with the peer URLs ``leaving_urls`` may not be removed now; None if they may.

    Errors of these members alone do not count.
    """
    members = quorum_members(state, own_member_ids)
    leaving = [member.called for member in state.members if set(leaving_urls) & set(member.peer_urls)]
    if leaving:
        _, refusal = quorum.order_removals(members, leaving)
    else:
        refusal = quorum.why_lost(members)
    if refusal:
        return Finding.unmet(_refusal_reason(members), refusal)
    staying = [member for member in state.voting_members if member.called not in leaving and member.id in state.healthy]
    return _health_refusal(state, staying)


def _refusal_reason(members: Collection[quorum.MemberHealth]) -> Reason:
    """Return the reason to report when the quorum calculation has refused a change of ``members``."""
    lost_quorum_message = quorum.why_lost(members)
    if lost_quorum_message:
        return Reason.NO_QUORUM
    # A learner is foreign if scaler did not add it.
    foreign_learner_message = quorum.why_foreign(members)
    if foreign_learner_message:
        return Reason.LEARNER
    return Reason.UNHEALTHY


def _health_refusal(state: EtcdState, voters: Sequence[Member]) -> Finding | None:
    """Return a refusal if one of ``voters`` has an alarm or lags behind, or if etcd has no leader; else None."""
    # Ignore the alarms of the other members, such as learners. An alarm with an unknown member ID still counts.
    ignored_member_ids = {member.id for member in state.members if member not in voters}
    alarms = [alarm for alarm in state.alarms if alarm.member not in ignored_member_ids]
    if alarms:
        return may_stop.describe_alarms(state, alarms)
    if state.leader is None:
        return Finding.unmet(Reason.UNHEALTHY, "the voting members do not agree on a leader")
    applied_indexes = [state.status[member.id].applied for member in voters]
    lag = max(applied_indexes) - min(applied_indexes)
    if lag > quorum.MAX_LAG:
        return Finding.unmet(Reason.UNHEALTHY, f"a voting member lags {lag} entries behind")
    return None


def wait_until_stable(
    etcd: Etcd,
    clock: Clock,
    own_member_ids: Collection[int],
    *,
    min_stable_seconds: float = HOLD_SECONDS,
    leaving_urls: Collection[str] | None = None,
    timeout: float = TIMEOUT_SECONDS,
    period: StablePeriod | None = None,
    is_refused: Callable[[], bool] = lambda: False,
) -> EtcdState:
    """Wait until etcd has been healthy, without an election, for ``min_stable_seconds``; return its last state.

    ``own_member_ids`` are the IDs of the members that scaler added.
    For a removal, ``leaving_urls`` are the peer URLs of the leaving members, which may be unhealthy.
    The time of an earlier ``period`` counts if etcd has stayed stable since. etcd is read at least once.
    Once the change ``is_refused`` for another reason, one healthy state is enough.

    Raises UnstableError after ``timeout``, or at once if waiting cannot help. If a host refuses the login, that error
    is raised.
    """
    period = period or StablePeriod()
    period.end_after_gap(clock.monotonic())
    watch = _StabilityWatch(
        etcd,
        clock,
        own_member_ids,
        period,
        min_stable_seconds=min_stable_seconds,
        leaving_urls=leaving_urls,
        timeout=timeout,
        is_refused=is_refused,
    )
    # watch.poll raises if etcd is unhealthy after ``timeout``. The longer limit here lets a stable period that
    # began just in time run to its end. every=0, because watch.poll sleeps between its reads.
    if refusal := wait_while(clock, watch.poll, timeout=timeout + min_stable_seconds, every=0):
        raise _unstable_error(refusal, leaving_urls, timeout)
    return watch.state


class _StabilityWatch:
    """Measure for how long etcd has been stable; the arguments are those of ``wait_until_stable``."""

    def __init__(
        self,
        etcd: Etcd,
        clock: Clock,
        own_member_ids: Collection[int],
        period: StablePeriod,
        *,
        min_stable_seconds: float,
        leaving_urls: Collection[str] | None,
        timeout: float,
        is_refused: Callable[[], bool],
    ) -> None:
        self._etcd = etcd
        self._is_refused = is_refused
        self._clock = clock
        self._own_member_ids = own_member_ids
        self._min_stable_seconds = min_stable_seconds
        # The peer URLs of the members to remove; None if a member is to be added.
        self._leaving_urls = leaving_urls
        self._timeout = timeout
        # scaled multiplies the timeout by the user's timeout_factor.
        self._deadline = clock.monotonic() + scaled(timeout)
        # The pause before the next read of etcd.
        self._pause_seconds = 0.0
        self._period = period
        # The last healthy state.
        self.state = EtcdState(members=())

    def poll(self) -> Finding | None:
        """Read etcd after a pause; return why it is not stable yet, or None once it has been for long enough.

        Raises UnstableError for a refusal that is permanent or comes after the deadline.
        """
        self._clock.sleep(self._pause_seconds)
        read_started_at = self._clock.monotonic()
        state_or_refusal = _read_state_or_refusal(self._etcd, self._own_member_ids, self._leaving_urls)
        now = self._clock.monotonic()

        if isinstance(state_or_refusal, Finding):
            if state_or_refusal.cause in _PERMANENT_REASONS or now >= self._deadline:
                raise _unstable_error(state_or_refusal, self._leaving_urls, self._timeout)
            self._period.end()
            self._pause_seconds = READ_INTERVAL_SECONDS
            return state_or_refusal

        self.state = state_or_refusal
        self._period.extend(self.state, now)
        remaining_seconds = self._period.seconds_until(self._needed_seconds(self.state))
        if remaining_seconds <= 0 or self._is_refused():
            return None
        self._pause_seconds = _next_pause(remaining_seconds, read_seconds=now - read_started_at)
        # etcd is healthy, but not yet for long enough. The text is shown only if the wait times out in this state.
        # That happens when elections, each of which raises the raft term, keep restarting the stable period.
        return Finding.unmet(Reason.UNHEALTHY, "its term keeps changing")

    def _needed_seconds(self, state: EtcdState) -> float:
        """Return for how long etcd must be stable: shorter if the leaving members are removed already."""
        if not self._leaving_urls:
            return self._min_stable_seconds
        has_leaving_member = any(state.at(url) for url in self._leaving_urls)
        if has_leaving_member:
            return self._min_stable_seconds
        return min(self._min_stable_seconds, AFTER_CHANGE_SECONDS)


def _next_pause(remaining_seconds: float, *, read_seconds: float) -> float:
    """Return the seconds to pause before the next read of etcd, which takes about ``read_seconds``.

    The last pause is shorter than usual, so that the last read ends just after ``remaining_seconds`` are over, even if
    it is faster than expected.
    """
    seconds_until_last_read = max(remaining_seconds - read_seconds / 2, _SHORTEST_PAUSE)
    return min(READ_INTERVAL_SECONDS, seconds_until_last_read)


def _raft_term(state: EtcdState) -> int:
    """Return raft's newest term, which each election raises; -1 if no member answers."""
    return max((status.header.raft_term for status in state.status.values()), default=-1)


def _unstable_error(refused: Finding, leaving_urls: Collection[str] | None, timeout: float) -> UnstableError:
    """Return the error for a refusal; ``leaving_urls`` are the peer URLs of a removal, and None for an addition."""
    reason = Reason(refused.cause)
    state = "the state of etcd is unknown" if reason is Reason.UNKNOWN else "etcd is unhealthy"
    change = "add" if leaving_urls is None else "remove"
    waited = "" if reason in _PERMANENT_REASONS else f"; waited {limit_text(timeout)}"
    return UnstableError(
        f"{state}, cannot {change} a member: {refused.message}{waited}",
        reason=reason,
        hint=refused.fix or _HINTS[reason],
    )


def _read_state_or_refusal(
    etcd: Etcd, own_member_ids: Collection[int], leaving_urls: Collection[str] | None
) -> EtcdState | Finding:
    """Read etcd; return its state if the members may be changed now, or else the refusal.

    The change is an addition if ``leaving_urls`` is None, and otherwise a removal. Errors of the SSH login are raised.
    """
    try:
        state = etcd.inspect()
    except HostKeyError, LoginError, SudoError:
        raise
    except ScalerError as e:
        return Finding.unmet(Reason.UNKNOWN, e.message, fix=e.hint)
    if leaving_urls is None:
        refusal = addition_refusal(with_quotas(etcd, state), own_member_ids)
    else:
        refusal = removal_refusal(state, own_member_ids, leaving_urls)
    if refusal is not None:
        return refusal
    return state


def retry_until_done(clock: Clock, attempt: Callable[[], str], *, timeout: float, every: float = 0.25) -> str:
    """Repeat ``attempt`` until it succeeds or the time is up; return its last result.

    ``attempt`` returns why it has not succeeded, or an empty string on success. A StepError is raised at once. Any
    other ScalerError counts as a failed attempt. A failed attempt may still have changed etcd, so ``attempt`` must
    be safe to repeat.
    """

    def try_once() -> str:
        try:
            return attempt()
        except StepError:
            raise
        except ScalerError as e:
            return e.message or e.kind

    return wait_while(clock, try_once, timeout=timeout, every=every)


def measure_two_voter_period(context: StepContext) -> None:
    """Measure how long etcd has exactly two voting members, and so tolerates no failure.

    Call this after each change of members. It records the period that the previous change began, if any, and begins a
    new period if etcd has two voting members now.
    """
    now = context.clock.monotonic()
    period_start = context[_TWO_VOTERS_SINCE]
    if period_start is not None:
        context.measures["two_voters_seconds"] = round(now - period_start, 1)
    voters = [member for member in context.etcd.members() if not member.learner]
    has_two_voters = len(voters) == 2  # noqa: PLR2004 - two
    context[_TWO_VOTERS_SINCE] = now if has_two_voters else None


def report_quorum(
    context: StepContext, state: EtcdState, *, promoted: str | None = None, removed: str | None = None
) -> None:
    """Record and report the number of voters and the quorum, after a host was ``promoted`` or ``removed``."""
    voter_count = len(state.voting_members)
    quorum_size = quorum.quorum(voter_count)
    tolerated_count = quorum.tolerance(voter_count)
    context.note(QuorumChanged(voter=promoted, removed=removed, voters=voter_count, quorum=quorum_size))
    context.say(f"etcd's voting members: {voter_count}, quorum: {quorum_size}, failures tolerated: {tolerated_count}")


def client_urls(members: Sequence[Member], first: Host | None = None) -> list[str]:
    """Return the client URLs of all voting members, beginning with the one on ``first``."""
    voters = [member for member in members if not member.learner]
    urls = sorted(voter.client_urls[0] for voter in voters if voter.client_urls)
    if first and client_url(first) in urls:
        urls.remove(client_url(first))
        urls.insert(0, client_url(first))
    return urls


def data_difference(etcd: Etcd, state: EtcdState) -> str:
    """Return how the data of the healthy voting members differs at one revision; empty if it does not."""
    healthy = [member for member in state.voting_members if member.id in state.healthy]
    revision = min(state.status[member.id].header.revision for member in healthy)
    responses = etcd.hashes(healthy, revision)
    # Members compact at different times; their digests are comparable only at the same compact revision.
    compact_revisions = {response.compact_revision for response in responses.values()}
    if len(compact_revisions) > 1:
        return ""
    digests = {member.called: responses[member.id].hash for member in healthy if member.id in responses}
    all_digests_agree = len(set(digests.values())) <= 1
    if all_digests_agree:
        return ""
    listing = ", ".join(f"{name} {digest:x}" for name, digest in digests.items())
    return f"the members' data differs at revision {revision}: {listing}"


class WaitForEtcd(NoUndo):
    """Ensure that all voting members are healthy and in sync, with one leader, no alarm and no learner of others."""

    name = "etcd_steady"
    title = "Wait for etcd to be stable"
    phase = "Prepare"
    words = "check etcd"
    tags = (Tag.ACTS_ELSEWHERE, Tag.GUARDS_ETCD)
    description = (f"Wait until all voting members have been healthy for {HOLD_SECONDS:g} s without an election.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait until etcd is stable; one second is enough if this was checked just before the plan."""
        # STABLE_AT is the time at which planning found etcd stable; minus infinity means never.
        checked_during_planning_at = context[STABLE_AT]
        seconds_since_check = context.clock.monotonic() - checked_during_planning_at
        was_just_checked = seconds_since_check < FRESH_SECONDS
        stable_seconds = 1.0 if was_just_checked else HOLD_SECONDS
        leaving_urls = [peer_url(host) for host in hosts if context.plan.removes(host)]
        # Without leaving members, None selects the checks for an addition.
        wait_until_stable(
            context.etcd,
            context.clock,
            context.own_members,
            min_stable_seconds=stable_seconds,
            leaving_urls=leaving_urls or None,
            period=None if leaving_urls else context[STABLE_PERIOD],
        )
        # Forget the checks so far: the members change next, so a later wait needs the full time.
        context[STABLE_PERIOD].end()
        context[STABLE_AT] = float("-inf")
        return {}


WAIT_FOR_ETCD = WaitForEtcd()
