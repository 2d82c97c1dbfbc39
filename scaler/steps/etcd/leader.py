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
from scaler.gateways.ssh import on_each
from scaler.gateways.timeouts import limit_text, scaled, scaled_int
from scaler.steps.base import FixedDescription, NoUndo
from scaler.steps.etcd.health import converge, peer_url

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.gateways.ssh import SshResult
    from scaler.model.etcd import EtcdState, Member
    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext


# No API server is paused for longer, even if scaler is killed or loses the connection.
PAUSE_SECONDS = 0.4
WAIT_SECONDS = 10.0
MOVE_SECONDS = 30.0
PLACE = "/run/scaler-hold"
# The script starts first and then waits, so that all API servers are paused at almost the same time. If the script is
# killed, its child process resumes the API server.
HOLD = f"""
import os, shutil, signal, subprocess, sys, time
place, seconds, timeout = "{PLACE}", {PAUSE_SECONDS}, float(sys.argv[1])
def exists(name):
    return os.path.exists(os.path.join(place, name))
def mark(name):
    open(os.path.join(place, name), "w").close()
def until(condition, seconds):
    end = time.monotonic() + seconds
    while not condition() and time.monotonic() < end:
        time.sleep(0.005)
    return condition()
for each in (signal.SIGHUP, signal.SIGTERM, signal.SIGINT):
    signal.signal(each, signal.SIG_IGN)
show = ["systemctl", "show", "--property=MainPID", "kube-apiserver.service"]
pid = int(subprocess.run(show, stdout=subprocess.PIPE, check=True).stdout.split(b"=")[-1] or 0)
shutil.rmtree(place, ignore_errors=True)
os.mkdir(place, 0o700)
mark("ready")
until(lambda: exists("hold") or not exists("ready"), timeout)
if exists("hold"):
    if pid and os.fork() == 0:
        os.setsid()
        for open_file in (0, 1, 2):
            os.close(open_file)
        time.sleep(seconds + 0.1)
        os.kill(pid, signal.SIGCONT)
        os._exit(0)
    try:
        if pid:
            os.kill(pid, signal.SIGSTOP)
        mark("held")
        print("freed" if until(lambda: not exists("hold"), seconds) else "late")
    finally:
        if pid:
            os.kill(pid, signal.SIGCONT)
shutil.rmtree(place, ignore_errors=True)
"""
AWAIT = f"""
end=$(( $(date +%s) + $2 ))
until [ -e {PLACE}/$1 ]; do [ "$(date +%s)" -lt $end ] || exit 1; sleep 0.01; done
"""
HOLD_NOW = f": > {PLACE}/hold && {AWAIT}"


@contextmanager
def pause_api_servers(context: StepContext, hosts: Sequence[Host]) -> Iterator[None]:
    """Pause the API servers of ``hosts`` during the block, for at most PAUSE_SECONDS; report where this fails."""
    with Threads(len(hosts) or 1) as pool:
        holding = {host.name: pool.submit(_pause, context, host) for host in hosts}
        try:
            failures = _run_on_all(context, hosts, AWAIT, "ready") or _run_on_all(context, hosts, HOLD_NOW, "held")
            if failures:
                context.warn(f"writes may fail while etcd's leader changes: {failures}")
            yield
        finally:
            on_each(hosts, lambda host: context.ssh.run(host, ["rm", "-f", f"{PLACE}/hold", f"{PLACE}/ready"]))
        late = [name for name, future in holding.items() if future.result() == "late"]
    if late:
        context.warn(
            f"writes may have failed: etcd's leader changed after the pause of {PAUSE_SECONDS:g} s on {', '.join(late)}"
        )


def _pause(context: StepContext, host: Host) -> str:
    try:
        argv = [host.connection.python, "-c", HOLD, str(scaled(WAIT_SECONDS))]
        return context.ssh.run(host, argv, timeout=WAIT_SECONDS + 10).out.strip()
    except ScalerError as e:
        return e.message


def _run_on_all(context: StepContext, hosts: Sequence[Host], script: str, name: str) -> str:
    def run(host: Host) -> SshResult:
        argv = ["sh", "-c", script, "hold", name, str(scaled_int(WAIT_SECONDS))]
        return context.ssh.run(host, argv, timeout=WAIT_SECONDS + 10)

    results = on_each(hosts, run)
    reasons = {
        host: result.message if isinstance(result, ScalerError) else result.err.strip() or "not paused in time"
        for host, result in results.items()
        if isinstance(result, ScalerError) or result.status != 0
    }
    return "; ".join(f"{host}: {why}" for host, why in reasons.items())


class MoveEtcdLeader(FixedDescription, NoUndo):
    """Ensure that the leader is a healthy voting member that stays."""

    title = "Move etcd's leader"
    description = (
        "If the host is etcd's leader, move the leadership to the most up-to-date healthy member.",
        "Pause the API servers for a quarter of a second meanwhile, so that no write is dropped.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Move the leadership, and verify that the leader has changed."""
        for host in hosts:
            if why := converge(context.clock, partial(_move, context, host), timeout=MOVE_SECONDS):
                raise StepError(
                    f"{host.name} still leads etcd, or no member does, after {limit_text(MOVE_SECONDS)}: {why}"
                )
        return {}


def _move(context: StepContext, host: Host) -> str:
    """Request the move if ``host`` is the leader; return an empty string once etcd reports another leader."""
    state = context.etcd.inspect()
    own, leader = state.at(peer_url(host)), state.leader
    if own is None or (leader is not None and leader.id != own.id):
        return ""
    if leader is None:
        return "the voting members do not agree on a leader"
    successor = _successor(context, state, own)
    context.say(f"moving etcd's leadership from {own.called} to {successor.called}")
    context.note({"intent": "move leader", "from": own.hex, "to": successor.hex})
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
