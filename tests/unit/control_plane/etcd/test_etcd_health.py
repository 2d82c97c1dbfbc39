from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.etcd import EtcdError
from scaler.control_plane.etcd import health as etcd_health
from scaler.control_plane.etcd.health import WAIT_FOR_ETCD as STEP
from scaler.errors import GuardError
from scaler.model.etcd import Alarm, EtcdState, HashKv, MemberStatus, client_url, peer_url
from scaler.model.quorum import MAX_LAG
from tests.fakes.clock import FakeClock
from tests.fakes.context import Fakes, host
from tests.fakes.etcd import FakeEtcd, FakeMember

if TYPE_CHECKING:
    from collections.abc import Callable, Collection
    from pathlib import Path


class Later(FakeClock):
    """A clock at which things happen: each of ``acts`` once its second has come."""

    def __init__(self, acts: dict[float, Callable[[], None]]) -> None:
        super().__init__()
        self._acts = acts

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds)
        for second in [s for s in self._acts if s <= self.monotonic()]:
            self._acts.pop(second)()


@pytest.fixture
def etcd() -> FakeEtcd:
    return FakeEtcd.of("m1", "m2", "m3")


def steady(etcd: FakeEtcd, clock: FakeClock | None = None, ours: Collection[int] = ()) -> EtcdState:
    return etcd_health.wait_until_stable(etcd, clock or FakeClock(), ours)


def refused(etcd: FakeEtcd, clock: FakeClock | None = None) -> GuardError:
    with pytest.raises(GuardError) as caught:
        steady(etcd, clock)
    return caught.value


def test_stable_members_are_polled_for_six_seconds(etcd: FakeEtcd) -> None:
    clock = FakeClock()
    assert len(steady(etcd, clock).voting_members) == 3
    assert clock.monotonic() == etcd_health.HOLD_SECONDS


def test_a_member_that_is_down_is_refused_with_the_quorum_after_half_a_minute(etcd: FakeEtcd) -> None:
    etcd.stop("10.0.0.2")
    clock = FakeClock()
    error = refused(etcd, clock)
    assert (
        "2 of 3 voting members are healthy, quorum is 2 (m2 is not): with one more it would be 4 "
        "voting members" in error.message
    )
    assert error.hint.startswith("repair or remove the unhealthy member")
    assert clock.monotonic() == etcd_health.TIMEOUT_SECONDS


@pytest.mark.parametrize("second", [5, 15, 29])
def test_a_member_that_recovers_within_half_a_minute_is_waited_for(etcd: FakeEtcd, second: float) -> None:
    etcd.stop("10.0.0.2")
    clock = Later({second: lambda: etcd.start("m2", "10.0.0.2")})
    steady(etcd, clock)
    assert clock.monotonic() == second + etcd_health.HOLD_SECONDS


def test_a_flapping_member_restarts_the_six_seconds(etcd: FakeEtcd) -> None:
    clock = Later({4: lambda: etcd.stop("10.0.0.2"), 5: lambda: etcd.start("m2", "10.0.0.2")})
    steady(etcd, clock)
    assert clock.monotonic() == 5 + etcd_health.HOLD_SECONDS


def test_a_new_leader_restarts_the_six_seconds(etcd: FakeEtcd) -> None:
    clock = Later({3: lambda: setattr(etcd, "term", 3)})
    steady(etcd, clock)
    assert clock.monotonic() == 3 + etcd_health.HOLD_SECONDS


@pytest.mark.parametrize(
    ("event", "seconds"), [("nothing", 0), ("promotion", 2), ("silent learner", 6), ("election", 6), ("gap", 6)]
)
def test_an_earlier_stable_period_counts_only_if_it_is_unbroken(etcd: FakeEtcd, event: str, seconds: int) -> None:
    clock = FakeClock()
    period = etcd_health.StablePeriod()
    learner = FakeMember(9, "https://10.0.0.9:2380", "m9", learner=True, runs=event != "silent learner")
    etcd.all.append(learner)
    etcd_health.wait_until_stable(etcd, clock, [learner.id], period=period)
    if event in {"promotion", "silent learner"}:
        learner.runs = True
        learner.learner = False
    elif event == "election":
        etcd.term += 1
    elif event == "gap":
        clock.sleep(etcd_health.MAX_GAP_SECONDS + 1)
    began = clock.monotonic()
    etcd_health.wait_until_stable(etcd, clock, [learner.id], period=period)
    assert clock.monotonic() - began == seconds


def test_repeated_elections_are_refused(etcd: FakeEtcd) -> None:
    def elected() -> None:
        etcd.term += 1

    clock = Later({3.0 * n: elected for n in range(1, 40)})
    assert "its term keeps changing" in refused(etcd, clock).message
    assert clock.monotonic() < 2 * etcd_health.TIMEOUT_SECONDS


@pytest.mark.parametrize("second", [10, 29])
def test_an_etcd_without_a_leader_is_waited_for_half_a_minute(etcd: FakeEtcd, second: float) -> None:
    etcd.leaderless = True
    clock = Later({second: lambda: setattr(etcd, "leaderless", False)})
    steady(etcd, clock)
    assert clock.monotonic() == second + etcd_health.HOLD_SECONDS


def test_an_etcd_that_finds_no_leader_in_half_a_minute_is_refused(etcd: FakeEtcd) -> None:
    etcd.leaderless = True
    clock = FakeClock()
    assert "0 of 3 voting members are healthy, quorum is 2: no quorum" in refused(etcd, clock).message
    assert clock.monotonic() == etcd_health.TIMEOUT_SECONDS


def test_an_etcd_that_denies_access_is_refused_with_the_required_role(
    etcd: FakeEtcd, monkeypatch: pytest.MonkeyPatch
) -> None:
    def inspect() -> EtcdState:
        raise EtcdError("etcdctl alarm list on m1: etcdserver: permission denied", hint="it needs the role root")

    monkeypatch.setattr(etcd, "inspect", inspect)
    error = refused(etcd)
    assert "permission denied" in error.message
    assert error.hint == "it needs the role root"


def test_a_lost_quorum_is_refused_with_the_arithmetic(etcd: FakeEtcd) -> None:
    etcd.stop("10.0.0.2")
    etcd.stop("10.0.0.3")
    assert "quorum is 2: no quorum, nothing can be changed" in refused(etcd).message


@pytest.mark.parametrize(
    ("number", "name", "remedy"), [(1, "NOSPACE", "scaler defrag"), (2, "CORRUPT", "alarm disarm")]
)
def test_an_alarm_is_refused_at_once_with_its_name_and_the_remedy(
    etcd: FakeEtcd, number: int, name: str, remedy: str
) -> None:
    etcd.alarms = (Alarm(member=2, alarm=number),)
    clock = FakeClock()
    error = refused(etcd, clock)
    assert f"{name} of m2" in error.message
    assert remedy in error.hint
    assert clock.monotonic() == 0


def test_a_foreign_learner_is_refused_at_once(etcd: FakeEtcd) -> None:
    etcd.all.append(FakeMember(9, "https://10.0.0.9:2380", learner=True, runs=False))
    clock = FakeClock()
    error = refused(etcd, clock)
    assert "a learner that scaler did not add: the member at https://10.0.0.9:2380" in error.message
    assert "etcdctl member remove" in error.hint
    assert clock.monotonic() == 0


def test_a_learner_that_scaler_added_is_accepted(etcd: FakeEtcd) -> None:
    etcd.all.append(FakeMember(9, "https://10.0.0.9:2380", learner=True, runs=False))
    assert len(steady(etcd, ours={9}).learners) == 1


@pytest.mark.parametrize("behind", [MAX_LAG + 1, 1_000_000])
def test_a_lagging_member_is_refused_with_its_lag(etcd: FakeEtcd, behind: int) -> None:
    etcd.index = 2_000_000
    for member in etcd.all:
        member.applied = etcd.index
    etcd.all[2].applied -= behind
    assert f"a voting member lags {behind} entries behind" in refused(etcd).message


def test_a_database_that_is_nearly_full_is_refused_with_its_size(etcd: FakeEtcd) -> None:
    etcd.db_size = 1900 << 20
    assert "the database has 1900 MiB, more than 80% of etcd's default quota" in refused(etcd).message


def test_an_etcd_that_does_not_answer_is_waited_for_and_then_reported(etcd: FakeEtcd) -> None:
    etcd.deaf = 5
    steady(etcd)
    etcd.deaf = 999
    assert "the state of etcd is unknown, cannot add a member: context deadline exceeded" in refused(etcd).message


def test_an_unanswered_request_for_alarms_is_no_alarm(etcd: FakeEtcd, monkeypatch: pytest.MonkeyPatch) -> None:
    inspect, failures = etcd.inspect, [EtcdError("etcdctl alarm list on m1: context deadline exceeded")]

    def fails_once() -> EtcdState:
        if failures:
            raise failures.pop()
        return inspect()

    monkeypatch.setattr(etcd, "inspect", fails_once)
    assert len(steady(etcd).voting_members) == 3


def test_members_that_name_different_leaders_are_refused(etcd: FakeEtcd) -> None:
    seen = etcd.inspect()
    status = {**seen.status, 2: MemberStatus.model_validate({**seen.status[2].model_dump(by_alias=True), "leader": 2})}
    refusal = etcd_health.addition_refusal(seen.model_copy(update={"status": status}), ())
    assert refusal is not None
    assert refusal.message == "the voting members do not agree on a leader"


def test_the_step_changes_nothing(tmp_path: Path) -> None:
    fakes = Fakes(tmp_path, [])
    assert STEP.apply(fakes.context, []) == {}
    assert fakes.etcd.voters == ["m1"]


def test_client_urls_are_those_of_voting_members_with_the_own_one_first(etcd: FakeEtcd) -> None:
    etcd.all.append(FakeMember(9, "https://10.0.0.9:2380", "m9", learner=True))
    one, two, three = (f"https://10.0.0.{n}:2379" for n in (1, 2, 3))
    assert etcd_health.client_urls(etcd.members()) == [one, two, three]
    assert etcd_health.client_urls(etcd.members(), host("m2", 2)) == [two, one, three]
    assert etcd_health.client_urls(etcd.members(), host("m9", 9)) == [one, two, three]


def test_an_ipv6_address_is_in_brackets() -> None:
    six = host("m1", 1).model_copy(
        update={"connection": host("m1", 1).connection.model_copy(update={"address": "fd00::1"})}
    )
    assert (peer_url(six), client_url(six)) == (
        "https://[fd00::1]:2380",
        "https://[fd00::1]:2379",
    )


def test_members_with_the_same_data_have_no_difference(etcd: FakeEtcd) -> None:
    assert etcd_health.data_difference(etcd, etcd.inspect()) == ""


def test_a_member_with_other_data_is_reported_with_every_digest(etcd: FakeEtcd) -> None:
    etcd.digests = {2: HashKv(hash=255, compact_revision=10), 1: HashKv(hash=7, compact_revision=10)}
    etcd.digests[3] = etcd.digests[1]
    assert (
        etcd_health.data_difference(etcd, etcd.inspect())
        == "the members' data differs at revision 50: m1 7, m2 ff, m3 7"
    )


def test_digests_at_different_compactions_are_not_compared(etcd: FakeEtcd) -> None:
    etcd.digests = {2: HashKv(hash=255, compact_revision=11)}
    assert etcd_health.data_difference(etcd, etcd.inspect()) == ""
