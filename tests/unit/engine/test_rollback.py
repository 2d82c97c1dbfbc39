"""A step of add-master that fails: before the promotion all is as it was, after it all is there for the next run."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.change import host_plans
from scaler.control_plane.add import planning as add_master
from scaler.engine.journal import read_facts
from scaler.engine.own_members import member_ids_added_by_scaler
from scaler.errors import StepError
from scaler.model.plans import known_steps
from tests.fakes.control_plane import END, MEMBER, OPENED, REHEARSAL, SERVICE, FakeControlPlane
from tests.unit.engine.faults import break_step

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.engine.host_context import StepContext
    from scaler.engine.run import Outcome
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

BEFORE = tuple(dict.fromkeys((*REHEARSAL, *MEMBER)))
AFTER = (*SERVICE, *OPENED, *END)


@pytest.fixture
def there(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    return FakeControlPlane(tmp_path, "m2", "m3")


def add_masters(there: FakeControlPlane) -> Outcome:
    session = there.session()
    return host_plans.run(
        session, add_master.plan_masters(session, there.new, allow_even=False, progress=lambda _: None), []
    )


def cluster(there: FakeControlPlane) -> dict[str, Any]:
    return {
        "voters": there.etcd.voters,
        "learners": there.etcd.learners,
        "lists": there.lists(),
        "balancers": {name: balancer.servers for name, balancer in there.balancers.items()},
        "groups": there.groups(),
        "nodes": set(there.fakes.kube.of("Node")),
        "config maps": set(there.fakes.kube.of("ConfigMap")),
    }


@pytest.mark.parametrize("done", [False, True])
@pytest.mark.parametrize("name", [name for name in BEFORE if name != "member_promoted"])
@pytest.mark.sampled(every=3)
def test_before_the_promotion_all_hosts_are_rolled_back(
    there: FakeControlPlane, monkeypatch: pytest.MonkeyPatch, name: str, *, done: bool
) -> None:
    before = cluster(there)
    break_step(monkeypatch, name, "m2", done=done)
    outcome = add_masters(there)
    assert outcome.failed["m2"] == f"{name} broke"
    assert (outcome.succeeded, outcome.left) == ((), {})
    assert cluster(there) == before
    for machine in (there.machines["m2"], there.machines["m3"]):
        assert (machine.files, machine.units, machine.claim) == ({}, set(), {})
    assert there.outages == []
    assert there.etcd.quorate_ever_since


@pytest.mark.parametrize("name", ["learner_added", "learner_started"])
def test_the_second_host_is_rolled_back_and_the_first_stays(
    there: FakeControlPlane, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    break_step(monkeypatch, name, "m3", done=True)
    outcome = add_masters(there)
    assert outcome.succeeded == ("m2",)
    assert (outcome.failed, outcome.left) == ({"m3": f"{name} broke"}, {})
    assert (there.etcd.voters, there.etcd.learners) == (["m1", "m2"], [])
    assert there.groups()["masters"] == ["m1", "m2"]
    assert there.machines["m3"].files == {}


def test_a_voting_member_stays_although_its_promotion_step_failed(
    there: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    break_step(monkeypatch, "member_promoted", "m2", done=True)
    outcome = add_masters(there)
    assert "m2 is a voting member; no change of etcd is rolled back" in outcome.left["m2"]
    assert there.etcd.voters == ["m1", "m2"]
    assert "etcd.service" in there.machines["m2"].units


# A step that fails before it acts leaves what the step before it leaves if that fails at its end.
@pytest.mark.parametrize("done", [pytest.param(False, marks=pytest.mark.long), True])
@pytest.mark.parametrize("name", AFTER)
@pytest.mark.sampled(every=3)
def test_after_the_promotion_all_stays_and_the_same_command_finishes_it(
    there: FakeControlPlane, monkeypatch: pytest.MonkeyPatch, name: str, *, done: bool
) -> None:
    with monkeypatch.context() as broken:
        break_step(broken, name, "m2", done=done)
        outcome = add_masters(there)
    assert outcome.failed["m2"] == f"{name} broke"
    assert set(outcome.left) == set(outcome.failed)
    assert there.etcd.voters == ["m1", "m2", "m3"]
    assert there.machines["m2"].units
    again = add_masters(there)
    assert (again.failed, again.left) == ({}, {})
    assert there.etcd.voters == ["m1", "m2", "m3"]
    assert sorted(there.groups()["masters"]) == ["m1", "m2", "m3"]
    assert there.outages == []


def test_a_lost_learner_is_removed_from_etcd_and_reported_as_not_reset(
    there: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    step: Any = known_steps.find("learner_caught_up")

    def dies(context: StepContext, hosts: Sequence[Host]) -> Failures:
        del context
        there.fakes.ssh.machines["m2"].unreachable = True
        there.etcd.stop(hosts[0].address)
        raise StepError("its learner makes no progress")

    monkeypatch.setattr(step, "apply", dies)
    outcome = add_masters(there)
    assert (there.etcd.voters, there.etcd.learners) == (["m1"], [])
    assert set(outcome.left) == {"m2"}
    assert there.etcd.quorate_ever_since


def test_what_a_run_did_to_etcd_is_in_its_journal(there: FakeControlPlane) -> None:
    add_masters(there)
    keys = [next(iter(fact.to_json())) for fact in read_facts("prod")]
    assert keys.count("member") == 2
    assert keys.count("voter") == 2
    assert keys.count("snapshot") == 2
    assert keys.index("member") > keys.index("intent")
    assert member_ids_added_by_scaler("prod", there.etcd) == {2, 3}
