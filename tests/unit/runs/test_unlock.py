from __future__ import annotations

import os
import socket
from typing import TYPE_CHECKING

import pytest

from scaler.change import host_plans
from scaler.clients.kube import lease
from scaler.engine.journal import Journal
from scaler.engine.lease import Lease
from scaler.errors import LockedError
from scaler.model.holder import Holder
from scaler.runs import unlock
from tests.fakes import context
from tests.fakes.clock import BEGIN
from tests.fakes.session import session
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.kube.lease import Held
    from scaler.engine.events import Event
    from tests.fakes.kube import Request
    from tests.fakes.session import FakeSession

SECONDS = 60
ALIVE = 1
DEAD = 2**22 + 1  # above the greatest number that a process can have


@pytest.fixture(autouse=True)
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return session(tmp_path, context.hosts("n1"), standby=context.hosts("n1"), workers=(context.host("w1", 2),))


def other(live: FakeSession, host: str = "ctl2", pid: int = DEAD, run: str = "run-2") -> Lease:
    """Let another controller hold the cluster."""
    holder = Holder(user="ops", host=host, pid=pid, since=BEGIN, doing="remove-node n9", run=run)
    held = Lease(live.fakes.kube, live.fakes.clock, "prod", holder, SECONDS)
    held.take(lambda _: False)
    return held


def found(live: FakeSession) -> Held:
    seen = unlock.inspect(live).lease
    assert seen is not None
    return seen


def test_an_unexpired_lease_is_kept_and_its_remaining_seconds_are_reported(live: FakeSession) -> None:
    other(live)
    live.fakes.clock.sleep(SECONDS - 20)
    with pytest.raises(LockedError) as refused:
        unlock.remove(live, found(live), lambda _: None)
    assert refused.value.message == naming("lease", "20 s")
    assert refused.value.hint == naming("20 s")
    assert unlock.inspect(live).lease


def test_an_expired_lease_is_watched_for_its_duration_and_released(live: FakeSession) -> None:
    other(live)
    live.fakes.clock.sleep(SECONDS + 1)
    before = live.fakes.clock.monotonic()
    unlock.remove(live, found(live), lambda _: None)
    assert live.fakes.clock.monotonic() - before >= SECONDS
    assert unlock.inspect(live).lease is None


def test_a_lease_that_is_renewed_while_it_is_watched_is_kept_despite_clock_skew(live: FakeSession) -> None:
    alive = other(live)
    seen = found(live)
    live.fakes.clock.jump(10 * 3600)  # this machine is ahead
    requests: list[Request] = []

    def renew(request: Request) -> None:
        requests.append(request)
        if len(requests) == 10:
            alive.renew()

    live.fakes.kube.refuse = renew
    with pytest.raises(LockedError, match=r"renewed.* ops .*ctl2"):
        unlock.remove(live, seen, lambda _: None)
    assert unlock.inspect(live).lease


def test_a_lease_whose_holder_is_hours_ahead_is_watched_and_released(live: FakeSession) -> None:
    other(live)
    live.fakes.clock.jump(-10 * 3600)
    unlock.remove(live, found(live), lambda _: None)
    assert unlock.inspect(live).lease is None


def test_a_lease_that_its_holder_releases_meanwhile_needs_no_unlock(live: FakeSession) -> None:
    alive = other(live)
    live.fakes.clock.sleep(SECONDS + 1)
    seen = found(live)
    alive.release()
    unlock.remove(live, seen, lambda _: None)
    assert unlock.inspect(live).lease is None


class Recorder:
    def __init__(self) -> None:
        self.kinds: list[str] = []

    def on_event(self, event: Event) -> None:
        self.kinds.append(event.kind)


def test_a_run_does_not_start_while_another_controller_changes_the_cluster(live: FakeSession) -> None:
    other(live)
    recorder = Recorder()
    with pytest.raises(LockedError, match="remove-node n9"):
        host_plans.run(live, live.fakes.context.plan, [recorder])
    assert recorder.kinds == []
    runs = live.fakes.context.snapshots.parent / "state" / "prod" / "runs"
    assert list(runs.glob("*")) == []
    assert found(live).holder.host == "ctl2"


def test_a_run_holds_the_lease_and_releases_it(live: FakeSession) -> None:
    seen: list[str] = []
    live.fakes.kube.on_lease.append(lambda written: seen.append(written["spec"].get("holderIdentity", "")))
    host_plans.run(live, live.fakes.context.plan, [])
    assert seen[0].partition("@")[2].startswith(f"{socket.gethostname()}/{os.getpid()}/2")
    assert seen[-1] == ""
    assert lease.inspect(live.fakes.kube) is None


@pytest.mark.parametrize(
    ("host", "pid", "run", "follows"),
    [
        ("here", DEAD, "run-2", True),
        ("here", ALIVE, "run-2", False),
        ("ctl2", DEAD, "run-2", False),
        ("here", DEAD, "run-3", False),
    ],
)
def test_only_the_lease_of_an_ended_process_of_this_machine_and_state_directory_is_taken_over(
    live: FakeSession, host: str, pid: int, run: str, *, follows: bool
) -> None:
    journal = Journal("prod", "run-2")
    other(live, socket.gethostname() if host == "here" else host, pid, run)
    if follows:
        host_plans.run(live, live.fakes.context.plan, [])
        assert unlock.inspect(live).lease is None
    else:
        with pytest.raises(LockedError):
            host_plans.run(live, live.fakes.context.plan, [])
    journal.close()
