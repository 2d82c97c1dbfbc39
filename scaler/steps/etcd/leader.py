"""Move etcd's leadership to another member before the leader leaves: otherwise writes wait for an election.

During the change, the leader drops the writes that other members forward to it, without an error (etcd's raft,
``leadTransferee``): clients notice only after 7 s. An API server that is paused for this moment, a quarter of a second,
sends its writes a little later instead. Other clients of etcd are not paused.
"""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.parallel import Threads
from scaler.gateways.ssh import api_pause, host_script, on_each
from scaler.gateways.timeouts import limit_text
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.journal_facts import MoveLeaderIntent
from scaler.steps.base import FixedDescription, NoUndo
from scaler.steps.etcd.health import peer_url, retry_until_done

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.gateways.ssh import Ssh, SshResult
    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext


# No API server is paused for longer, even if scaler is killed or loses the connection.
PAUSE_SECONDS = 0.4
MOVE_SECONDS = 30.0


class _Pause(Value):
    late: bool


@contextmanager
def pause_api_servers(context: StepContext, hosts: Sequence[Host]) -> Iterator[None]:
    """Pause the API servers of ``hosts`` during the block, for at most PAUSE_SECONDS; report where this fails."""
    with Threads(len(hosts) or 1) as pool:
        holding = {host.name: pool.submit(_pause, context, host) for host in hosts}
        try:
            failures = _run_on_all(context, hosts, api_pause.wait_until_ready)
            if not failures:
                failures = _run_on_all(context, hosts, api_pause.begin)
            if failures:
                message = f"writes may fail while etcd's leader changes: {failures}"
                context.warn(Finding.note("api-servers-not-paused", message))
            yield
        finally:
            on_each(hosts, lambda host: api_pause.end(context.ssh, host))
        late = [name for name, future in holding.items() if future.result()]
    if late:
        message = (
            f"writes may have failed: etcd's leader changed after the pause of {PAUSE_SECONDS:g} s on {', '.join(late)}"
        )
        context.warn(Finding.note("leader-moved-late", message))


def _pause(context: StepContext, host: Host) -> bool:
    """Run the operation that pauses the API server; return whether the pause ran out before scaler ended it."""
    request = {"seconds": PAUSE_SECONDS, "wait_seconds": api_pause.WAIT_SECONDS}
    timeout = api_pause.WAIT_SECONDS + 10
    try:
        pause = host_script.change(
            context.ssh, host, "api_server.pause", request, _Pause, failed="not paused", timeout=timeout
        )
    except ScalerError:
        # The signals report a pause that does not begin.
        return False
    return pause.late


def _run_on_all(context: StepContext, hosts: Sequence[Host], signal: Callable[[Ssh, Host], SshResult]) -> str:
    """Send ``signal`` to all ``hosts`` in parallel; return the failures."""
    failures = []
    for name, result in on_each(hosts, partial(signal, context.ssh)).items():
        if isinstance(result, ScalerError):
            failures.append(f"{name}: {result.message}")
        elif result.status != 0:
            failures.append(f"{name}: {result.err.strip() or 'not paused in time'}")
    return "; ".join(failures)


class MoveEtcdLeader(FixedDescription, NoUndo):
    """Ensure that the leader is a healthy voting member that stays."""

    title = "Move etcd's leader"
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
    with pause_api_servers(context, context.plan.reachable(context.masters)):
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
