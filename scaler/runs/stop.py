"""Stop a run on any machine as Ctrl-C does, by a request in the cluster's Lease."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import lease
from scaler.clients.timeouts import Exact
from scaler.engine.lease import UNLOCK
from scaler.errors import InputError, LockedError

if TYPE_CHECKING:
    from scaler.clients.kube.lease import LeaseNotes, LeaseState
    from scaler.engine.runner import Runner
    from scaler.model.holder import Holder

_POLL_SECONDS = 1.0
_TIMEOUT = Exact(300)


def find(session: Runner, name: str) -> Holder:
    """Return the process of the running run whose name begins with ``name``."""
    running = [holder for holder in lease.read(session.kube).holders if holder.run and not session.has_ended(holder)]
    matches = [holder for holder in running if holder.run.startswith(name)]
    if len(matches) == 1:
        return matches[0]
    problem = f"several runs match {name}" if matches else f"run {name} is not running"
    listed = "".join(f"\nrunning: {holder.sentence}" for holder in running)
    raise InputError(f"{problem}{listed}", hint="list all runs: scaler runs list")


def stop(session: Runner, holder: Holder) -> None:
    """Request the stop, and wait for the end of the run; raises LockedError if that takes too long."""

    def with_request(state: LeaseState) -> LeaseNotes:
        others = state.notes.stops & {each.run for each in state.holders}
        return state.notes.model_copy(update={"stops": others | {holder.run}})

    lease.edit_notes(session.kube, with_request)
    if wait_while(session.clock, lambda: _is_running(session, holder), timeout=_TIMEOUT, every=_POLL_SECONDS):
        raise LockedError(
            f"run {holder.run} stops after its current step, which has not ended within {_TIMEOUT:g} s",
            hint=f"to abort the step, run this on {holder.host}: kill {holder.pid}",
        )


def _is_running(session: Runner, holder: Holder) -> bool:
    """Return whether the run still holds the Lease or its pools; raises LockedError if its Lease has expired."""
    state = lease.read(session.kube)
    if session.has_ended(holder):
        return False
    if holder.run not in state.running(session.clock.now()):
        if state.held and state.held.holder.run == holder.run:
            raise LockedError(f"run {holder.run} no longer renews its lease", hint=UNLOCK)
        return False
    return True
