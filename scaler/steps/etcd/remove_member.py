"""Remove a member from etcd, through a member that stays, and stop it.

The step decides by the current member list, not by the requests that it has sent.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.clock import wait_until
from scaler.plan import quorum
from scaler.steps.base import Irreversible
from scaler.steps.control_plane.place_files import ETCD_UNIT
from scaler.steps.etcd.health import peer_url, seen
from scaler.steps.units import stop

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


# etcd refuses a membership change for 5 s after an unhealthy moment. After each refusal scaler reads etcd's state and
# tries again; it never bypasses a refusal.
SECONDS = 60.0


class MemberRemoved:
    """Ensure that no member that stays lists the removed one, and that the healthy voting members are a quorum."""

    title = "Remove the etcd member"
    commits = (
        "its member was removed from etcd, which is never rolled back automatically. "
        "Run the same command again: it continues from the cluster's state"
    )

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [
            "verify the quorum again, then member remove; the member lists of those that stay decide",
            "from here on nothing is undone",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Remove one member at a time, and check the quorum before each."""
        # A removed member no longer answers, and each request to a permanently lost host waits for its timeout.
        context.etcd = context.etcd.without(hosts)
        for host in hosts:
            self._remove(context, host)
            state = context.etcd.inspect()
            count = len(state.voting_members)
            context.note({"removed": host.name, "voters": count, "quorum": quorum.quorum(count)})
            context.say(f"{count} voting members, quorum {quorum.quorum(count)}: {quorum.tolerance(count)} may fail")
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Do nothing if etcd has the member; raises ScalerError if it is removed, or if etcd does not answer."""
        state = context.etcd.inspect()
        if state.at(peer_url(host)) is None:
            raise StepError(f"the member of {host.name} is out of etcd; the removal can only be finished")

    def _remove(self, context: StepContext, host: Host) -> None:
        last, url = "", peer_url(host)

        def is_removed() -> bool:
            nonlocal last
            try:
                state = context.etcd.inspect()
                member = state.at(url)
                if member is None:
                    last = _still_listed(context, state, url)
                    return not last
                _must_be_removable(context, state, member, dead=host.name in context.plan.dead)
                context.note({"intent": "member remove", "id": member.hex, "peer_url": url})
                context.etcd.remove(member)
            except StepError:
                raise
            except ScalerError as e:
                # The request was refused for now, or the response was lost: the next read of etcd's state shows which.
                last = e.message
            return False

        if not wait_until(context.clock, is_removed, timeout=SECONDS, every=1.0):
            raise StepError(f"the member at {url} is still in etcd's list after {SECONDS:g} s: {last}")


def _must_be_removable(context: StepContext, state: EtcdState, member: Member, *, dead: bool) -> None:
    if dead and member.id in state.healthy:
        raise StepError(f"{member.called} is not dead: its member of etcd is healthy again", hint="leave --dead out")
    result = quorum.refusal(seen(state, context.own_members), quorum.Request("remove", member.called))
    if result:
        raise StepError(f"{member.called} cannot leave etcd now: {result}")
    if state.leader is not None and state.leader.id == member.id:
        raise StepError(f"{member.called} leads etcd again", hint="run the same command again: it moves the leader")


def _still_listed(context: StepContext, state: EtcdState, url: str) -> str:
    """Query every healthy voting member directly; return which of them still list the removed member."""
    have = [m.called for m in state.voting_members if m.id in state.healthy and _lists(context, m, url)]
    return f"{', '.join(have)} still lists it" if have else ""


def _lists(context: StepContext, voter: Member, url: str) -> bool:
    return any(url in m.peer_urls for m in context.etcd.listed_by(voter))


REMOVE_MEMBER = MemberRemoved()


class MemberStopped(Irreversible):
    """Ensure that etcd is stopped and disabled on the host.

    Only a later step deletes its data, and only because the member list no longer has the member.
    """

    title = "Stop etcd"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return ["see once more that the list is without it, then stop and disable etcd: systemd would start it forever"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Verify that the member list no longer has the member, then stop etcd."""
        context.etcd = context.etcd.without(hosts)
        members = context.etcd.members()
        for host in hosts:
            if any(peer_url(host) in m.peer_urls for m in members):
                raise StepError(f"{host.name} is still a member of etcd; it is not stopped")
            stop(context, host, ETCD_UNIT)
        return {}


STOP_MEMBER = MemberStopped()
