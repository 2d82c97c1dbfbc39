from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.etcd import EtcdError
from scaler.control_plane.etcd.health import AFTER_CHANGE_SECONDS
from scaler.control_plane.etcd.promote import PROMOTE_MEMBER as STEP
from scaler.control_plane.etcd.promote import PROMOTE_SECONDS
from scaler.errors import GuardError, StepError
from tests.fakes.control_plane import FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.etcd import FakeMember

M2 = FakeControlPlane.host("m2")
URL = "https://10.0.0.2:2380"


@pytest.fixture
def there(tmp_path: Path) -> FakeControlPlane:
    """Return a cluster whose m2 is a learner of ours, running and as far as the leader."""
    plane = FakeControlPlane(tmp_path, "m2")
    plane.etcd.add_learner(URL)
    plane.etcd.start("m2", M2.address)
    plane.context.own_members.add(learner(plane).id)
    return plane


def learner(there: FakeControlPlane) -> FakeMember:
    found = there.etcd.at(URL)
    assert found
    return found


def test_the_learner_is_promoted_and_the_new_quorum_is_reported_and_recorded(there: FakeControlPlane) -> None:
    noted: list[dict[str, Any]] = []
    there.context.note = lambda fact: noted.append(fact.to_json())
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.voters == ["m1", "m2"]
    assert there.fakes.said[-1] == "etcd's voting members: 2, quorum: 2, failures tolerated: 0"
    assert noted[-1] == {"voter": "m2", "voters": 2, "quorum": 2}
    assert "intent" in noted[0]


def test_etcd_is_stable_before_the_step_ends(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    assert there.fakes.clock.monotonic() >= AFTER_CHANGE_SECONDS > 0


def test_a_learner_that_is_not_in_sync_yet_is_promoted_once_it_is(there: FakeControlPlane) -> None:
    learner(there).applied = 10
    there.etcd.refused.append(lambda: setattr(learner(there), "applied", learner(there).applied + 30))
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.voters == ["m1", "m2"]


def test_a_learner_that_never_gets_in_sync_stays_a_learner_with_etcds_message(there: FakeControlPlane) -> None:
    learner(there).applied = 10
    with pytest.raises(StepError, match="can only promote a learner member which is in sync with leader"):
        STEP.apply(there.context, [M2])
    assert there.etcd.voters == ["m1"]
    assert there.fakes.clock.monotonic() >= PROMOTE_SECONDS


@pytest.mark.parametrize("deaf", [0, 5])
def test_a_promotion_succeeds_although_its_response_is_lost(there: FakeControlPlane, deaf: int) -> None:
    there.etcd.lost_answers = 1
    there.etcd.changed.append(lambda: setattr(there.etcd, "deaf", deaf))
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.voters == ["m1", "m2"]


def test_a_transient_refusal_is_retried(there: FakeControlPlane) -> None:
    there.etcd.refusals = [EtcdError("etcdserver: leader changed")] * 3
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.voters == ["m1", "m2"]


def test_a_failed_learner_is_never_promoted(there: FakeControlPlane) -> None:
    there.etcd.stop(M2.address)
    with pytest.raises(StepError, match="the learner does not answer"):
        STEP.apply(there.context, [M2])
    assert there.etcd.learners == [URL]
    assert there.etcd.quorate_ever_since


def test_a_learner_that_comes_back_is_promoted(there: FakeControlPlane) -> None:
    there.etcd.stop(M2.address)
    there.etcd.looked.append(lambda: there.etcd.start("m2", M2.address))
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.voters == ["m1", "m2"]


def test_a_removed_learner_is_not_waited_for(there: FakeControlPlane) -> None:
    there.etcd.all.pop()
    with pytest.raises(StepError, match="is no longer in etcd's list"):
        STEP.apply(there.context, [M2])
    assert there.fakes.clock.monotonic() == 0


def test_a_voting_member_is_not_promoted_again(there: FakeControlPlane) -> None:
    learner(there).learner = False
    there.etcd.refusals = [EtcdError("nobody should ask")]
    assert STEP.apply(there.context, [M2]) == {}
    assert len(there.etcd.refusals) == 1


def test_a_member_that_fails_during_its_promotion_is_reported_with_the_quorum(there: FakeControlPlane) -> None:
    there.etcd.changed.append(lambda: there.etcd.stop(M2.address))
    with pytest.raises(GuardError, match="0 of 2 voting members are healthy, quorum is 2: no quorum"):
        STEP.apply(there.context, [M2])


def test_nothing_is_rolled_back_after_the_promotion(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    STEP.undo(there.context, M2)
    assert there.etcd.voters == ["m1", "m2"]
    assert "Run the same command again" in STEP.commits
