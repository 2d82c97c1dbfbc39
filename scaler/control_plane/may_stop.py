"""Decide whether an etcd member may stop for a while: for a reboot, a restart or a defragmentation."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.model.etcd import NOSPACE
from scaler.model.findings import Finding
from scaler.model.quorum import MAX_LAG, quorum, tolerance

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.etcd import Alarm, EtcdState, Member


class StopPolicy(NamedTuple):
    """What a command asks of the cluster before it stops a member or an API server."""

    # All other members and API servers must be healthy. Otherwise a quorum of members is enough.
    needs_all_others: bool
    # An etcd of one or two members may lose its quorum meanwhile. The plan warns of that.
    accepts_outage: bool
    # The stop is the remedy for the alarm NOSPACE.
    frees_space: bool = False


# A host may not come back from its reboot, and scaler cannot roll that back.
REBOOT = StopPolicy(needs_all_others=True, accepts_outage=False)
# A member that is down would keep its old version.
UPGRADE = StopPolicy(needs_all_others=True, accepts_outage=True)
# A restart with the same binaries. It cannot always wait for a repair: certificates expire.
RESTART = StopPolicy(needs_all_others=False, accepts_outage=True)
DEFRAG = StopPolicy(needs_all_others=False, accepts_outage=True, frees_space=True)

REPAIR_FIRST = "repair that first; see scaler status"


def refuse_stop(state: EtcdState, member: Member | None, policy: StopPolicy) -> Finding | None:
    """Return why ``member`` may not stop now; None if it may. Without a member, judge etcd as it is.

    The invariant: etcd has no alarm, and the other voting members that are healthy and have caught up are a quorum
    with one leader. So etcd takes writes while the member is stopped, and has them all if it never returns.

    A policy can make two exceptions:
    * One or two members have no quorum without one of them. With ``accepts_outage``, all others are enough.
    * A full etcd takes no writes anyway. With ``frees_space``, the quorum may include the member itself.
    """
    alarms = [alarm for alarm in state.alarms if alarm.called != NOSPACE or not policy.frees_space]
    if alarms:
        return describe_alarms(state, alarms)

    voters = state.voting_members
    if state.is_full:
        faults = [f"{voter.called} is down" for voter in voters if voter.id not in state.healthy]
        return _refuse_too_few(state, voters, faults, needed=quorum(len(voters)))

    others = [voter for voter in voters if voter != member]
    needed = quorum(len(voters))
    if policy.needs_all_others:
        needed = max(needed, len(others))
    if policy.accepts_outage and not tolerance(len(voters)):
        needed = len(others)

    reasons = [why_not_serving(state, voter) for voter in others]
    faults = [reason for reason in reasons if reason]
    return _refuse_too_few(state, others, faults, needed=needed) or _refuse_election(state)


def refuse_stop_at(state: EtcdState, peer_url: str, policy: StopPolicy) -> Finding | None:
    """Return why the member with ``peer_url`` may not stop now; None if it may.

    Another installer may have given the member another URL. It can then be any voting member.
    """
    member = state.at(peer_url)
    candidates = [member] if member else state.voting_members
    for candidate in candidates:
        if refusal := refuse_stop(state, candidate, policy):
            return refusal
    return None


def why_not_serving(state: EtcdState, member: Member) -> str:
    """Return that ``member`` is down or lags behind; empty if it is healthy and has caught up."""
    if member.id not in state.healthy:
        return f"{member.called} is down"
    newest = max(state.status[member_id].applied for member_id in state.healthy)
    lag = newest - state.status[member.id].applied
    if lag > MAX_LAG:
        return f"{member.called} lags {lag} entries behind"
    return ""


def describe_alarms(state: EtcdState, alarms: Sequence[Alarm]) -> Finding:
    """Return the ``alarms`` with the members that raised them, and the next step."""
    names = {member.id: member.called for member in state.members}
    raised = ", ".join(f"{alarm.called} of {names.get(alarm.member, alarm.member)}" for alarm in alarms)
    if all(alarm.called == NOSPACE for alarm in alarms):
        return Finding.unmet("etcd-alarm", f"etcd is full and takes no writes (alarm {raised})", fix="scaler defrag")
    hint = "fix the cause before etcdctl alarm disarm; get the complete commands: scaler status"
    return Finding.unmet("etcd-alarm", f"etcd has an alarm: {raised}", fix=hint)


def _refuse_too_few(
    state: EtcdState, remaining: Sequence[Member], faults: Sequence[str], *, needed: int
) -> Finding | None:
    """Refuse if fewer than ``needed`` of the ``remaining`` members serve; each that does not has one of ``faults``."""
    serving = len(remaining) - len(faults)
    if serving >= needed:
        return None
    voters = len(state.voting_members)
    verb = "has" if len(remaining) == voters else "would have"
    numbers = f"etcd {verb} {serving} of {voters} voting members, quorum is {quorum(voters)}"
    if serving >= quorum(voters):
        numbers += ", but this command needs all members"
    hint = "bring back the members that are down; see the state of each member: scaler status"
    return Finding.unmet("too-few-members", "; ".join([numbers, *faults]), fix=hint)


def _refuse_election(state: EtcdState) -> Finding | None:
    """Refuse unless the healthy members name the same leader; a member without a leader reports 0."""
    leaders = {state.status[member_id].leader for member_id in state.healthy}
    if len(leaders) > 1 or 0 in leaders:
        return Finding.unmet("no-etcd-leader", "the voting members do not agree on a leader", fix=REPAIR_FIRST)
    return None
