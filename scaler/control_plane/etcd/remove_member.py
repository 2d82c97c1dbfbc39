"""Remove a member from etcd, through a member that stays, and stop it.

The step decides by the current member list, not by the requests that it has sent.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.health import measure_two_voter_period, quorum_members, report_quorum, retry_until_done
from scaler.control_plane.steps.place_files import ETCD_UNIT
from scaler.errors import StepError
from scaler.model import quorum
from scaler.model.etcd import peer_url
from scaler.model.journal_facts import RemoveMemberIntent
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.session.units.control import stop

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


# etcd refuses a membership change for 5 s after an unhealthy moment. After each refusal scaler reads etcd's state and
# tries again; it never bypasses a refusal.
SECONDS = 60.0


class RemoveMember(Step):
    """Ensure that no member that stays lists the removed one, and that the healthy voting members are a quorum."""

    name = "member_removed"
    title = "Remove the etcd member"
    phase = "Leave etcd"
    words = "remove the member"
    tags = (Tag.ENDS_MEMBERSHIP, Tag.NEEDS_DRAIN)
    commits = (
        "its member was removed from etcd, which is never rolled back automatically. "
        "Run the same command again: it continues from the cluster's state"
    )
    description = (
        "Check the quorum again, remove the member, and wait until no other member lists it.",
        "From here on nothing is rolled back.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Remove one member at a time, and check the quorum before each."""
        # A removed member no longer answers, and each request to a permanently lost host waits for its timeout.
        context.etcd = context.etcd.without(hosts)
        for host in hosts:
            if why := retry_until_done(context.clock, partial(_remove, context, host), timeout=SECONDS):
                raise StepError(
                    f"the member at {peer_url(host)} is still in etcd's list after {limit_text(SECONDS)}: {why}"
                )
            measure_two_voter_period(context)
            report_quorum(context, context.etcd.inspect(), removed=host.name)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Do nothing if etcd has the member; raises ScalerError if it is removed, or if etcd does not answer."""
        state = context.etcd.inspect()
        if state.at(peer_url(host)) is None:
            raise StepError(f"{host.name} was removed from etcd; the removal can only be finished")


def _remove(context: StepContext, host: Host) -> str:
    """Request the removal of the member on ``host``; return an empty string once no healthy member lists it."""
    state, url = context.etcd.inspect(), peer_url(host)
    member = state.at(url)
    if member is None:
        return _still_listed(context, state, url)
    _must_be_removable(context, state, member, dead=host.name in context.plan.dead)
    context.note(RemoveMemberIntent(id=member.hex, peer_url=url))
    context.etcd.remove(member)
    return "etcd accepted the request"


def _must_be_removable(context: StepContext, state: EtcdState, member: Member, *, dead: bool) -> None:
    if dead and member.id in state.healthy:
        raise StepError(f"{member.called} is not lost: its etcd member is healthy again", hint="leave --dead out")
    if why := quorum.refusal(quorum_members(state, context.own_members), quorum.MemberChange("remove", member.called)):
        raise StepError(f"{member.called} cannot leave etcd now: {why}")
    if state.leader is not None and state.leader.id == member.id:
        raise StepError(f"{member.called} leads etcd again", hint="run the same command again: it moves the leader")


def _still_listed(context: StepContext, state: EtcdState, url: str) -> str:
    """Query every healthy voting member directly; return which of them still list the removed member."""
    names = [m.called for m in state.voting_members if m.id in state.healthy and _lists(context, m, url)]
    return f"{', '.join(names)} still lists it" if names else ""


def _lists(context: StepContext, voter: Member, url: str) -> bool:
    return any(url in m.peer_urls for m in context.etcd.listed_by(voter))


REMOVE_MEMBER = RemoveMember()


class StopMember(NoUndo):
    """Ensure that etcd is stopped and disabled on the host.

    Only a later step deletes its data, and only because the member list no longer has the member.
    """

    name = "member_stopped"
    title = "Stop etcd"
    phase = "Leave etcd"
    words = "stop etcd"
    description = ("Check again that the member is removed, then stop and disable etcd on the host.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Verify that the member list no longer has the member, then stop etcd."""
        context.etcd = context.etcd.without(hosts)
        members = context.etcd.members()
        for host in hosts:
            if any(peer_url(host) in m.peer_urls for m in members):
                raise StepError(f"{host.name} is still a member of etcd; it is not stopped")
            stop(context, host, ETCD_UNIT)
        return {}


STOP_MEMBER = StopMember()
