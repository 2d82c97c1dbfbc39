from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.etcd import learner, promote
from scaler.control_plane.etcd.learner import START_LEARNER as STEP
from scaler.control_plane.steps.place_files import ETCD_SERVERS, INITIAL_CLUSTER
from scaler.errors import StepError
from tests.fakes.control_plane import APISERVER, ETCD, FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

M2 = FakeControlPlane.host("m2")


@pytest.fixture
def there(tmp_path: Path) -> FakeControlPlane:
    plane = FakeControlPlane(tmp_path, "m2")
    learner.ADD_LEARNER.apply(plane.context, [M2])
    return plane


def test_etcd_alone_runs_on_the_host_and_its_member_has_its_name(there: FakeControlPlane) -> None:
    assert STEP.apply(there.context, [M2]) == {}
    assert there.machines["m2"].units == {ETCD}
    assert [m.name for m in there.etcd.members()] == ["m1", "m2"]
    assert there.etcd.voters == ["m1"]


def test_its_first_start_has_no_timeout_until_it_has_caught_up(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    assert there.machines["m2"].unlimited
    promote.WAIT_FOR_LEARNER.apply(there.context, [M2])
    assert not there.machines["m2"].unlimited


def test_a_rolled_back_learner_has_its_start_timeout_again(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    learner.ADD_LEARNER.undo(there.context, M2)
    assert not there.machines["m2"].unlimited


def test_it_starts_with_the_initial_cluster_from_the_member_list(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    assert there.machines["m2"].files["/etc/etcd/etcd.yaml"] == there.context[INITIAL_CLUSTER]["m2"]


def test_a_learner_that_runs_already_is_not_started_again(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    before = list(there.etcd.history)
    assert STEP.apply(there.context, [M2]) == {}
    assert there.etcd.history == before


def test_a_validated_api_server_keeps_running(there: FakeControlPlane) -> None:
    there.machines["m2"].units.add(APISERVER)
    there.machines["m2"].lists = ("https://10.0.0.1:2379",)
    STEP.apply(there.context, [M2])
    assert there.machines["m2"].lists == ("https://10.0.0.1:2379",)


def test_a_member_that_does_not_start_is_reported_with_its_units_log(there: FakeControlPlane) -> None:
    there.context[INITIAL_CLUSTER]["m2"] = "m2=https://10.0.0.2:2380"
    with pytest.raises(StepError, match=r"m2: etcd\.service does not start: .*member count is unequal"):
        STEP.apply(there.context, [M2])


def test_data_of_a_member_that_was_removed_does_not_start(there: FakeControlPlane) -> None:
    there.machines["m2"].member = 77
    with pytest.raises(StepError, match="permanently removed from the cluster"):
        STEP.apply(there.context, [M2])


def test_a_running_unit_whose_member_does_not_join_is_reported_with_the_log(there: FakeControlPlane) -> None:
    there.machines["m2"].units.add(ETCD)
    there.fakes.ssh.machines["m2"].log = "panic: freepages"
    with pytest.raises(StepError) as caught:
        STEP.apply(there.context, [M2])
    assert "has not started after 30 s (timeout_factor=1): etcd lists it as unstarted" in caught.value.message
    assert "journalctl -u etcd.service on m2: panic: freepages" in caught.value.message


def test_a_listed_name_counts_as_started_although_the_learner_does_not_answer_yet(there: FakeControlPlane) -> None:
    there.etcd.all[1].name = "m2"
    there.machines["m2"].units.add(ETCD)
    assert STEP.apply(there.context, [M2]) == {}


def test_a_learner_that_was_removed_meanwhile_is_reported(there: FakeControlPlane) -> None:
    there.machines["m2"].units.add(ETCD)
    there.etcd.all.pop()
    with pytest.raises(StepError, match="it is no longer in etcd's list"):
        STEP.apply(there.context, [M2])


def test_an_unanswered_request_is_repeated(there: FakeControlPlane) -> None:
    # As the rehearsal of its API server has left it.
    there.context[ETCD_SERVERS]["m2"] = ("https://10.0.0.1:2379",)
    there.etcd.deaf = 3
    assert STEP.apply(there.context, [M2]) == {}
