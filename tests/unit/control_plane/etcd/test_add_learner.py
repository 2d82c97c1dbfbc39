from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.etcd import EtcdError
from scaler.control_plane.etcd.learner import ADD_LEARNER as STEP
from scaler.control_plane.etcd.learner import initial_cluster
from scaler.control_plane.steps.place_files import INITIAL_CLUSTER
from scaler.errors import GuardError, StepError
from scaler.model.etcd import Member
from tests.fakes.control_plane import ETCD, FakeControlPlane
from tests.fakes.etcd import FakeMember

if TYPE_CHECKING:
    from pathlib import Path

M2 = FakeControlPlane.host("m2")
URL = "https://10.0.0.2:2380"


@pytest.fixture
def there(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "m2")


@pytest.fixture
def facts(there: FakeControlPlane) -> list[dict[str, Any]]:
    noted: list[dict[str, Any]] = []
    there.context.note = lambda fact: noted.append(fact.to_json())
    return noted


def learner(there: FakeControlPlane) -> FakeMember:
    found = there.etcd.at(URL)
    assert found
    return found


def votes(there: FakeControlPlane) -> None:
    there.etcd.start("m2", M2.address)
    learner(there).learner = False
    there.machines["m2"].units.add(ETCD)


def test_the_host_becomes_a_learner_and_its_id_is_noted_after_the_intent(
    there: FakeControlPlane, facts: list[dict[str, Any]]
) -> None:
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.learners == [URL]
    assert there.etcd.voters == ["m1"]
    assert [sorted(fact) for fact in facts] == [["intent", "peer_url"], ["member", "peer_url"]]
    assert int(facts[1]["member"], 16) == learner(there).id
    assert there.context.own_members == {learner(there).id}


def test_the_initial_cluster_comes_from_the_member_list(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    assert there.context[INITIAL_CLUSTER] == {"m2": "m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380"}


def test_a_lost_response_adds_no_second_member(there: FakeControlPlane) -> None:
    there.etcd.lost_answers = 1
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.learners == [URL]
    assert there.context.own_members == {learner(there).id}


def test_the_learner_of_an_earlier_run_is_reused(there: FakeControlPlane, facts: list[dict[str, Any]]) -> None:
    there.etcd.add_learner(URL)
    there.context.own_members.add(learner(there).id)
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.learners == [URL]
    assert [fact for fact in facts if "intent" in fact] == []


def test_a_voting_member_is_not_changed(there: FakeControlPlane) -> None:
    there.etcd.add_learner(URL)
    votes(there)
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.voters == ["m1", "m2"]


def test_a_transient_refusal_is_retried(there: FakeControlPlane) -> None:
    refusals = [EtcdError("etcdserver: unhealthy cluster")] * 3
    there.etcd.refusals = refusals
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.learners == [URL]


def test_a_permanent_refusal_is_reported_with_etcds_message(there: FakeControlPlane) -> None:
    there.etcd.all.append(FakeMember(9, "https://10.0.0.99:2380", learner=True, runs=False))
    with pytest.raises(StepError, match="etcdserver: too many learner members in cluster"):
        STEP.apply(there.context, [M2])
    assert there.etcd.at(URL) is None


def test_a_foreign_learner_at_its_url_is_refused_and_stays(there: FakeControlPlane) -> None:
    there.etcd.add_learner(URL)
    there.machines["m2"].units.add(ETCD)
    with pytest.raises(GuardError, match=f"m2: etcd has a learner that scaler did not add: .* at {URL}"):
        STEP.apply(there.context, [M2])
    STEP.undo(there.context, M2)
    assert there.etcd.learners == [URL]
    assert ETCD in there.machines["m2"].units


def test_undo_stops_etcd_there_and_removes_the_learner(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    there.etcd.start("m2", M2.address)
    there.machines["m2"].units.add(ETCD)
    STEP.undo(there.context, M2)
    assert there.machines["m2"].units == set()
    assert (there.etcd.voters, there.etcd.learners) == (["m1"], [])


def test_undo_removes_the_learner_of_a_lost_host(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    there.fakes.ssh.machines["m2"].unreachable = True
    STEP.undo(there.context, M2)
    assert there.etcd.learners == []


def test_a_member_list_that_times_out_is_read_again(there: FakeControlPlane) -> None:
    there.etcd.changed.append(lambda: setattr(there.etcd, "deaf", 5))
    assert STEP.apply(there.context, [M2]) == {}
    assert there.context.own_members == {learner(there).id}


def test_undo_removes_a_learner_whose_addition_was_never_confirmed(there: FakeControlPlane) -> None:
    there.etcd.lost_answers = 1
    there.etcd.changed.append(lambda: setattr(there.etcd, "deaf", 99))
    with pytest.raises(StepError, match="cannot add the learner to etcd: context deadline exceeded"):
        STEP.apply(there.context, [M2])
    assert there.etcd.learners == [URL]
    there.etcd.deaf, there.etcd.changed = 0, []
    STEP.undo(there.context, M2)
    assert there.etcd.learners == []


@pytest.mark.parametrize("lost", [1, 2])
def test_undo_reads_the_member_list_again_after_a_lost_response(there: FakeControlPlane, lost: int) -> None:
    STEP.apply(there.context, [M2])
    there.etcd.lost_answers = lost
    STEP.undo(there.context, M2)
    assert there.etcd.learners == []


def test_undo_refuses_to_remove_a_voting_member(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    votes(there)
    with pytest.raises(StepError, match="m2 is a voting member; no change of etcd is rolled back"):
        STEP.undo(there.context, M2)
    assert there.etcd.voters == ["m1", "m2"]
    assert ETCD in there.machines["m2"].units


def test_a_learner_that_cannot_be_removed_is_named_with_the_way_to_remove_it(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    there.etcd.refusals = [EtcdError("etcdserver: request timed out")] * 1000
    with pytest.raises(StepError, match=r"still in etcd's list: etcdserver: request timed out; .*etcdctl member rem"):
        STEP.undo(there.context, M2)


def test_the_initial_cluster_has_who_has_started_and_the_new_member() -> None:
    members = (
        Member.model_validate({"ID": 1, "name": "m1", "peerURLs": ["https://10.0.0.1:2380"]}),
        Member.model_validate({"ID": 9, "name": "", "peerURLs": [URL], "isLearner": True}),
    )
    assert initial_cluster(members, "m9", URL) == f"m1=https://10.0.0.1:2380,m9={URL}"
