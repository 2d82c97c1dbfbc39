"""Check that etcd is stable enough for a membership change, and wait until it is."""

from __future__ import annotations

from enum import Enum, auto
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import GuardError, ScalerError, StepError
from scaler.gateways.clock import wait_while
from scaler.gateways.ssh import HostKeyError, LoginError, SudoError
from scaler.gateways.timeouts import limit_text, scaled
from scaler.model.endpoints import join_host_port
from scaler.model.etcd import NOSPACE
from scaler.model.run_state import RunState
from scaler.plan import quorum
from scaler.steps.base import FixedDescription, NoUndo

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Sequence

    from scaler.gateways.clock import Clock
    from scaler.gateways.etcd import Etcd
    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext


# etcd itself refuses a change of members within 5 s (HealthInterval) of an unhealthy moment.
HOLD_SECONDS = 6.0
# After a change it is enough that all members agree; the next change waits for HOLD_SECONDS.
AFTER_CHANGE_SECONDS = 2.0
TIMEOUT_SECONDS = 30.0
EVERY_SECONDS, _SHORTEST_PAUSE = 1.0, 0.1
# For this long after the check before the plan, one second of stability is enough.
FRESH_SECONDS = 30.0
# How many log entries a voting member may lag behind: one or two writes of every active client.
MAX_LAG = 1000
QUOTA_BYTES = 2 << 30
MAX_FILL = 0.8
# When planning found etcd to be stable (monotonic, seconds).
STABLE_AT = RunState[float](lambda _: float("-inf"))
# When this run left etcd with two voting members (monotonic, seconds).
_TWO_VOTERS_AT = RunState[float | None](lambda _: None)


class Reason(Enum):
    """List the reasons why the members of etcd cannot be changed now."""

    UNKNOWN = auto()
    NO_QUORUM = auto()
    LEARNER = auto()
    ALARM = auto()
    UNHEALTHY = auto()


# Waiting does not help against these.
_PERMANENT = {Reason.LEARNER, Reason.ALARM}
_HINTS = {
    Reason.UNKNOWN: "no member was changed; see the state of each member: scaler status",
    Reason.NO_QUORUM: "start the members that are down; see the state of each member: scaler status",
    Reason.LEARNER: "promote or remove it first: etcdctl member list, etcdctl member remove ID",
    Reason.ALARM: "fix the cause before etcdctl alarm disarm; get the complete commands: scaler status",
    Reason.UNHEALTHY: "repair or remove the unhealthy member first",
}


class EtcdRefusal(NamedTuple):
    """Explain why no member can be changed, for programs and for people; ``hint`` is the next step."""

    reason: Reason
    text: str
    hint: str = ""


class UnstableError(GuardError):
    """Report that the members of etcd cannot be changed now, for ``reason``."""

    def __init__(self, message: str, *, reason: Reason, hint: str) -> None:
        super().__init__(message, hint=hint)
        self.reason = reason


def peer_url(host: Host) -> str:
    """Return the peer URL of the member on ``host``."""
    return f"https://{join_host_port(host.address, 2380)}"


def client_url(host: Host) -> str:
    """Return the client URL of the member on ``host``."""
    return f"https://{join_host_port(host.address, 2379)}"


def quorum_members(state: EtcdState, ours: Collection[int]) -> list[quorum.MemberHealth]:
    """Return the members in the form that the quorum calculation needs."""
    return [
        quorum.MemberHealth(m.called, voter=not m.learner, healthy=m.id in state.healthy, ours=m.id in ours)
        for m in state.members
    ]


def refuse_add(state: EtcdState, ours: Collection[int]) -> EtcdRefusal | None:
    """Return why no member may be added now, with the quorum calculation; None if one may be added."""
    members = quorum_members(state, ours)
    why = quorum.refusal(members, quorum.MemberChange("add", "new"))
    refused = _quorum_refusal(members, why) or _health_refusal(state, state.voting_members)
    if refused:
        return refused
    size = max(state.status[m.id].db_size for m in state.voting_members)
    for member in state.voting_members:
        if is_full(size, quota := quota_of(state, member)):
            whose = (
                "etcd's default quota" if quota == QUOTA_BYTES else f"the quota of {member.called} ({quota >> 20} MiB)"
            )
            text = f"the database has {size >> 20} MiB, more than {MAX_FILL:.0%} of {whose}"
            hint = "scaler defrag; if that frees too little, raise quota-backend-bytes"
            return EtcdRefusal(Reason.UNHEALTHY, text, hint)
    return None


def quota_of(state: EtcdState, member: Member) -> int:
    """Return a member's quota in bytes: as it reports it, else as the inventory has it. A negative one is no limit."""
    return state.status[member.id].quota or state.quota or QUOTA_BYTES


def is_full(size: int, quota: int) -> bool:
    """Return whether a database of ``size`` bytes is too close to ``quota`` for a new member."""
    return quota > 0 and size > MAX_FILL * quota


def largest_quota(quotas: Iterable[int]) -> int:
    """Return the quota that allows the most."""
    return max(quotas, key=lambda quota: (quota < 0, quota), default=QUOTA_BYTES)


def with_quotas(etcd: Etcd, state: EtcdState) -> EtcdState:
    """Return ``state`` with the quotas of members before etcd 3.6, whose status has none."""
    old = [m for m in state.members if m.id in state.status and not state.status[m.id].quota]
    read = {m.id: state.status[m.id].model_copy(update={"quota": etcd.quota(m)}) for m in old}
    return state.model_copy(update={"status": state.status | read})


def read_quotas(etcd: Etcd) -> dict[str, int]:
    """Return the quota of each voting member that answers, by its name."""
    state = with_quotas(etcd, etcd.inspect())
    return {m.called: quota_of(state, m) for m in state.voting_members if m.id in state.status}


def refuse_removal(state: EtcdState, ours: Collection[int], going: Collection[str]) -> EtcdRefusal | None:
    """Return why the members with the peer URLs ``going`` may not be removed now; None if they may.

    Errors of these members alone do not count.
    """
    members = quorum_members(state, ours)
    leaving = [m.called for m in state.members if set(going) & set(m.peer_urls)]
    refusal = quorum.order_removals(members, leaving)[1] if leaving else quorum.why_lost(members)
    staying = [m for m in state.voting_members if m.called not in leaving and m.id in state.healthy]
    return _quorum_refusal(members, refusal) or _health_refusal(state, staying)


def _quorum_refusal(members: Collection[quorum.MemberHealth], text: str) -> EtcdRefusal | None:
    if not text:
        return None
    if quorum.why_lost(members):
        return EtcdRefusal(Reason.NO_QUORUM, text)
    return EtcdRefusal(Reason.LEARNER if quorum.why_foreign(members) else Reason.UNHEALTHY, text)


def _health_refusal(state: EtcdState, voters: Sequence[Member]) -> EtcdRefusal | None:
    """Return which of ``voters`` has an alarm or lags behind, or that there is no leader; None if all is healthy."""
    by_id = {m.id: m.called for m in voters}
    others = {m.id for m in state.members} - set(by_id)
    alarms = [alarm for alarm in state.alarms if alarm.member not in others]
    if alarms:
        raised = ", ".join(f"{alarm.called} of {by_id.get(alarm.member, alarm.member)}" for alarm in alarms)
        if all(alarm.called == NOSPACE for alarm in alarms):
            return EtcdRefusal(Reason.ALARM, f"etcd is full and takes no writes (alarm {raised})", "scaler defrag")
        return EtcdRefusal(Reason.ALARM, f"etcd has an alarm: {raised}")
    if state.leader is None:
        return EtcdRefusal(Reason.UNHEALTHY, "the voting members do not agree on a leader")
    applied = [state.status[m.id].applied for m in voters]
    if max(applied) - min(applied) > MAX_LAG:
        return EtcdRefusal(Reason.UNHEALTHY, f"a voting member lags {max(applied) - min(applied)} entries behind")
    return None


def wait_until_stable(
    etcd: Etcd,
    clock: Clock,
    ours: Collection[int],
    *,
    hold: float = HOLD_SECONDS,
    going: Collection[str] | None = None,
) -> EtcdState:
    """Poll etcd until its members could be changed for ``hold`` seconds without a break or a new term.

    Returns the last state. For a removal, ``going`` are the peer URLs of the leaving members; errors of these members
    alone do not count. Raises UnstableError if etcd is not stable within half a minute, or at once if waiting cannot
    help. If a host refuses the login, that error is raised.
    """
    end, pause = clock.monotonic() + scaled(TIMEOUT_SECONDS), 0.0
    stable: list[tuple[float, EtcdState]] = []  # The samples since the last refusal or election, with their times.

    def refusal() -> EtcdRefusal | None:
        nonlocal pause
        clock.sleep(pause)
        began, sample, now = clock.monotonic(), _inspect(etcd, ours, going), clock.monotonic()
        pause = EVERY_SECONDS
        if isinstance(sample, EtcdRefusal):
            if sample.reason in _PERMANENT or now >= end:
                raise _unstable_error(sample, going)
            stable.clear()
            return sample
        if stable and _term(stable[-1][1]) != _term(sample):
            stable.clear()
        stable.append((now, sample))
        needed = min(hold, AFTER_CHANGE_SECONDS) if going and not any(map(sample.at, going)) else hold
        left = stable[0][0] + needed - now
        # The last sample ends when the time is over, not up to a second later.
        pause = min(pause, max(left - (now - began), _SHORTEST_PAUSE))
        return None if left <= 0 else EtcdRefusal(Reason.UNHEALTHY, "its term keeps changing")

    if refused := wait_while(clock, refusal, timeout=TIMEOUT_SECONDS + hold, every=0):
        raise _unstable_error(refused, going)
    return stable[-1][1]


def _term(state: EtcdState) -> int:
    return max((status.header.raft_term for status in state.status.values()), default=-1)


def _unstable_error(refused: EtcdRefusal, going: Collection[str] | None) -> UnstableError:
    state = "the state of etcd is unknown" if refused.reason is Reason.UNKNOWN else "etcd is unhealthy"
    change = "add" if going is None else "remove"
    waited = "" if refused.reason in _PERMANENT else f"; waited {limit_text(TIMEOUT_SECONDS)}"
    return UnstableError(
        f"{state}, cannot {change} a member: {refused.text}{waited}",
        reason=refused.reason,
        hint=refused.hint or _HINTS[refused.reason],
    )


def _inspect(etcd: Etcd, ours: Collection[int], going: Collection[str] | None) -> EtcdState | EtcdRefusal:
    """Return why no member may be changed now, or else the state of etcd."""
    try:
        state = etcd.inspect()
    except (HostKeyError, LoginError, SudoError):
        raise
    except ScalerError as e:
        return EtcdRefusal(Reason.UNKNOWN, e.message, e.hint)
    refusal = refuse_add(with_quotas(etcd, state), ours) if going is None else refuse_removal(state, ours, going)
    return refusal or state


def converge(clock: Clock, attempt: Callable[[], str], *, timeout: float, every: float = 0.25) -> str:
    """Repeat ``attempt`` until it returns no reason; return the last reason, which is empty on success.

    Only a StepError ends it early. After any other error, a request was refused for now or its response was lost: each
    attempt must read from etcd what is still to do.
    """

    def reason() -> str:
        try:
            return attempt()
        except StepError:
            raise
        except ScalerError as e:
            return e.message or e.kind

    return wait_while(clock, reason, timeout=timeout, every=every)


def time_two_voters(context: StepContext) -> None:
    """After a change of members, measure for how long etcd has two voting members, and so tolerates no failure."""
    now = context.clock.monotonic()
    if (since := context[_TWO_VOTERS_AT]) is not None:
        context.measures["two_voters_seconds"] = round(now - since, 1)
    voters = sum(not member.learner for member in context.etcd.members())
    context[_TWO_VOTERS_AT] = now if voters == 2 else None  # noqa: PLR2004 - two


def report_quorum(context: StepContext, state: EtcdState, fact: dict[str, str]) -> None:
    """Record ``fact`` in the journal with the size of etcd after a change, and report that size."""
    count = len(state.voting_members)
    context.note({**fact, "voters": count, "quorum": quorum.quorum(count)})
    context.say(
        f"etcd's voting members: {count}, quorum: {quorum.quorum(count)}, failures tolerated: {quorum.tolerance(count)}"
    )


def client_urls(members: Sequence[Member], first: Host | None = None) -> list[str]:
    """Return the client URLs of all voting members, beginning with the one on ``first``."""
    urls = sorted(m.client_urls[0] for m in members if not m.learner and m.client_urls)
    mine = client_url(first) if first else ""
    return [url for url in urls if url == mine] + [url for url in urls if url != mine]


def data_difference(etcd: Etcd, state: EtcdState) -> str:
    """Return how the data of the healthy voting members differs at one revision; empty if it does not."""
    healthy = [m for m in state.voting_members if m.id in state.healthy]
    revision = min(state.status[m.id].header.revision for m in healthy)
    hashes = etcd.hashes(healthy, revision)
    compacted = max((each.compact_revision for each in hashes.values()), default=0)
    # Members compact at different times; their digests are comparable only at the same compact revision.
    comparable = {m.called: hashes[m.id].hash for m in healthy if m.id in hashes}
    same_revision = all(each.compact_revision == compacted for each in hashes.values())
    if same_revision and len(set(comparable.values())) > 1:
        digests = ", ".join(f"{name} {digest:x}" for name, digest in comparable.items())
        return f"the members' data differs at revision {revision}: {digests}"
    return ""


class WaitForEtcd(FixedDescription, NoUndo):
    """Ensure that all voting members are healthy and in sync, with one leader, no alarm and no learner of others."""

    title = "Wait for etcd to be stable"
    description = (f"Wait until all voting members have been healthy for {HOLD_SECONDS:g} s without an election.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait until etcd is stable; one second is enough if this was checked just before the plan."""
        fresh = context.clock.monotonic() - context[STABLE_AT] < FRESH_SECONDS
        leaving = [host for host in hosts if context.plan.removes(host)]
        wait_until_stable(
            context.etcd,
            context.clock,
            context.own_members,
            hold=1.0 if fresh else HOLD_SECONDS,
            going=[peer_url(host) for host in leaving] if leaving else None,
        )
        context[STABLE_AT] = float("-inf")
        return {}


WAIT_FOR_ETCD = WaitForEtcd()
