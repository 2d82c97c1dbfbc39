"""Move etcd's leadership to another member before the leader leaves: otherwise writes wait for an election."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.health import retry_until_done
from scaler.errors import StepError
from scaler.model.etcd import peer_url
from scaler.model.journal_facts import MoveLeaderIntent
from scaler.model.plans.step import NoUndo, Tag
from scaler.session.units.api_pause import pause_api_servers

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


MOVE_SECONDS = 30.0


class MoveEtcdLeader(NoUndo):
    """Ensure that the leader is a healthy voting member that stays."""

    name = "leader_moved"
    title = "Move etcd's leader"
    phase = "Leave etcd"
    words = "hand over if it leads"
    tags = (Tag.PAUSES_API_SERVERS,)
    description = (
        "If the host is etcd's leader, move the leadership to the most up-to-date healthy member.",
        "Pause the API servers for a quarter of a second meanwhile, so that no write is dropped.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Move the leadership, and verify that the leader has changed."""
        former_leaders = [host for host in hosts if move_leader_from(context, host)]
        if not former_leaders:
            context.step_result = "Not etcd's leader, nothing to move"
        return {}


def move_leader_from(context: StepContext, host: Host) -> bool:
    """Ensure that another member than that of ``host`` leads etcd; return whether a move was needed."""
    successors: list[Member] = []
    if why := retry_until_done(context.clock, partial(_move, context, host, successors), timeout=MOVE_SECONDS):
        raise StepError(f"{host.name} still leads etcd, or no member does, after {limit_text(MOVE_SECONDS)}: {why}")
    return bool(successors)


def _move(context: StepContext, host: Host, successors: list[Member]) -> str:
    """Request the move if ``host`` is the leader; return an empty string once etcd reports another leader.

    The member that is asked to take over is added to ``successors``.
    """
    state = context.etcd.inspect()
    own, leader = state.at(peer_url(host)), state.leader
    if own is None or (leader is not None and leader.id != own.id):
        return ""
    if leader is None:
        return "the voting members do not agree on a leader"
    successor = _successor(context, state, own)
    successors.append(successor)
    context.say(f"moving etcd's leadership from {own.called} to {successor.called}")
    context.note(MoveLeaderIntent(leader=own.hex, to=successor.hex))
    with pause_api_servers(context, "the change of etcd's leader"):
        context.etcd.move_leader(own, successor)
    return f"{successor.called} did not take over"


def _successor(context: StepContext, state: EtcdState, own: Member) -> Member:
    """Return the healthy voting member with the highest applied index, preferably one that stays."""
    leaving = {peer_url(host) for host in context.plan.leaving}
    candidates = [m for m in state.voting_members if m.id != own.id and m.id in state.healthy]
    if not candidates:
        raise StepError(f"{own.called} leads etcd and no other voting member is healthy")
    return max(candidates, key=lambda m: (not leaving & set(m.peer_urls), state.status[m.id].applied))


MOVE_ETCD_LEADER = MoveEtcdLeader()
