"""Many hosts in one command: what is wrong with some of them is their own."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.change import host_plans
from scaler.cli.output import outcome
from scaler.clients.ansible.playbooks import NO_RESULT, UNREACHABLE, Lost
from scaler.errors import PartialError, PreflightError
from scaler.nodes.join.steps.join_kubelets import JOIN_SECONDS
from scaler.workers.add.planning import CheckedPlan, prepare
from tests.fakes import context
from tests.fakes.session import FakeSession, session
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.run import Outcome

pytestmark = pytest.mark.system

FIFTY = context.hosts(*(f"n{number}" for number in range(1, 51)))
AWAY = {"n3", "n7", "n12"}


def clustered(directory: Path, monkeypatch: pytest.MonkeyPatch, count: int) -> FakeSession:
    monkeypatch.setenv("SCALER_STATE_DIR", str(directory / "state"))
    live = session(directory, FIFTY[:count], standby=FIFTY[:count], workers=(context.host("w1", 2),))
    live.fakes.kube.cidrs = [f"10.244.{number}.0/24" for number in range(1, 99)]
    return live


@pytest.fixture
def fifty(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    return clustered(tmp_path, monkeypatch, 50)


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    """A dozen, which shows the same in less time."""
    return clustered(tmp_path, monkeypatch, 12)


def prepared(live: FakeSession, *, keep_going: bool = True) -> CheckedPlan:
    return prepare(live, live.cluster.standby, keep_going=keep_going, progress=lambda _: None)


def ran(live: FakeSession) -> Outcome:
    return host_plans.run(live, prepared(live).plan, [])


def opened(live: FakeSession) -> set[str]:
    return {name for name, node in live.fakes.kube.of("Node").items() if not node["spec"].get("unschedulable")}


def others(live: FakeSession, *out: str) -> set[str]:
    return {host.name for host in live.cluster.standby} - set(out)


def test_three_unreachable_hosts_refuse_the_change_and_are_named(fifty: FakeSession) -> None:
    for name in AWAY:
        fifty.fakes.ssh.machines[name].unreachable = True
    with pytest.raises(PreflightError) as refused:
        prepared(fifty, keep_going=False)
    assert {line.partition(":")[0] for line in refused.value.message.splitlines()} == AWAY
    assert refused.value.hint == naming("--keep-going", "n1, n2, n4")
    assert opened(fifty) == {"m1", "w1"}


@pytest.mark.long
def test_keep_going_adds_forty_seven_hosts_if_three_are_unreachable(fifty: FakeSession) -> None:
    for name in AWAY:
        fifty.fakes.ssh.machines[name].unreachable = True
    wanted = prepared(fifty)
    assert set(wanted.refused) == AWAY
    run = host_plans.run(fifty, wanted.plan, [])
    assert opened(fifty) == {"m1", "w1", *others(fifty, *AWAY)}
    error = outcome.error(run, wanted.refused)
    assert isinstance(error, PartialError)
    assert error.exit_code == 2
    assert error.message.startswith("47 of 50 hosts succeeded\n")
    for name in AWAY:
        assert f"{name}: " in error.message
    assert "run the same command again" in error.hint


@pytest.mark.long
def test_three_hosts_that_fail_during_the_join_do_not_stop_the_others(live: FakeSession) -> None:
    def dies(playbook: str, name: str) -> str:
        if playbook != "worker_install.yml" or name not in AWAY:
            return ""
        live.fakes.ssh.machines[name].unreachable = True
        return Lost(f"{UNREACHABLE}: place the files: Failed to connect")

    live.fakes.playbooks.fail = dies
    run = ran(live)
    assert set(run.failed) == AWAY
    assert set(run.succeeded) == others(live, *AWAY)
    assert opened(live) >= others(live, *AWAY)
    assert not opened(live) & AWAY


@pytest.mark.long
def test_a_host_that_is_ready_too_late_is_reported_and_the_others_join(live: FakeSession) -> None:
    live.kubelets.ready = lambda name, _: name != "n9"
    run = ran(live)
    assert set(run.succeeded) == others(live, "n9")
    assert set(run.failed) == {"n9"}
    assert run.failed["n9"] == naming("not Ready", f"{JOIN_SECONDS:g} s")
    assert opened(live) == {"m1", "w1", *others(live, "n9")}
    assert run.seconds["kubelet_joined"] < JOIN_SECONDS + 5


@pytest.mark.long
def test_a_slow_host_that_is_ready_in_time_joins(live: FakeSession) -> None:
    live.kubelets.ready = lambda name, seconds: name != "n9" or seconds > 60
    run = ran(live)
    assert (len(run.succeeded), run.failed) == (12, {})


@pytest.mark.long
def test_results_that_were_lost_for_some_are_read_from_those_hosts(live: FakeSession) -> None:
    tries: list[str] = []

    def lost(playbook: str, name: str) -> str:
        if playbook != "worker_install.yml":
            return ""
        tries.append(name)
        return NO_RESULT if name in AWAY and tries.count(name) == 1 else ""

    live.fakes.playbooks.fail = lost
    run = ran(live)
    assert (len(run.succeeded), run.failed) == (12, {})
    assert {name for name in tries if tries.count(name) == 2} == AWAY
