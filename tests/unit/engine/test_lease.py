from __future__ import annotations

import threading
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import ForbiddenError, NoAnswerError
from scaler.clients.kube import lease as kube_lease
from scaler.engine.lease import Lease, StalePlanError, hold_lease
from scaler.errors import LockedError, UnreachableError
from scaler.model.holder import Holder
from tests.fakes.clock import BEGIN, FakeClock
from tests.fakes.kube import TIMEOUT, FakeKube, Request
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Callable

    import httpx2 as httpx

SECONDS = 60


class LossyKube(FakeKube):
    """An API server that applies the next ``lose`` writes, but whose responses to them are lost."""

    lose = 0

    def handle(self, server: str, http: httpx.Request) -> httpx.Response:
        response = super().handle(server, http)
        if self.lose and http.method != "GET":
            self.lose -= 1
            raise NoAnswerError(TIMEOUT)
        return response


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock()


@pytest.fixture
def kube(clock: FakeClock) -> LossyKube:
    return LossyKube(clock)


def holder(host: str, **more: Any) -> Holder:
    fields = {"user": "ops", "host": host, "pid": 4711, "since": BEGIN, "doing": "add-node n1", "run": f"run-{host}"}
    return Holder.model_validate({**fields, **more})


def lease(kube: FakeKube, host: str, **more: Any) -> Lease:
    return Lease(kube, kube.clock, "prod", holder(host, **more), SECONDS)


def never_follow(_: kube_lease.Held) -> bool:
    return False


def holder_host(kube: FakeKube) -> str:
    found = kube_lease.inspect(kube)
    return found.holder.host if found else ""


def test_a_lease_records_its_holder_start_time_machine_and_change(kube: LossyKube) -> None:
    lease(kube, "ctl1").take(never_follow)
    stored = kube.of("Lease")["scaler"]
    assert stored["metadata"]["annotations"] == {
        "scaler.dev/run": "run-ctl1",
        "scaler.dev/change": "add-node n1",
        "scaler.dev/since": "2026-03-01T02:00:00.000000Z",
        "scaler.dev/from": "ops@ctl1, process 4711",
    }
    assert stored["spec"]["holderIdentity"] == "ops@ctl1/4711/run-ctl1"
    assert stored["spec"]["leaseDurationSeconds"] == SECONDS


def test_a_second_controller_is_refused_with_the_holder_and_the_remaining_time(
    kube: LossyKube, clock: FakeClock
) -> None:
    lease(kube, "ctl1").take(never_follow)
    clock.sleep(20)
    with pytest.raises(LockedError) as refused:
        lease(kube, "ctl2").take(never_follow)
    assert refused.value.message == naming(
        "prod", "ops", "ctl1", 4711, "2026-03-01 02:00:00 UTC", "add-node n1", "run-ctl1", "40 s"
    )
    assert "scaler unlock --i-checked" in refused.value.hint
    assert holder_host(kube) == "ctl1"


def test_an_expired_lease_is_not_taken_over(kube: LossyKube, clock: FakeClock) -> None:
    lease(kube, "ctl1").take(never_follow)
    clock.sleep(SECONDS + 7)
    with pytest.raises(LockedError, match="ran out 7 s ago"):
        lease(kube, "ctl2").take(never_follow)
    assert holder_host(kube) == "ctl1"


def test_a_refused_controller_releases_nothing(kube: LossyKube) -> None:
    lease(kube, "ctl1").take(never_follow)
    second = lease(kube, "ctl2")
    with pytest.raises(LockedError):
        second.take(never_follow)
    second.release()
    assert holder_host(kube) == "ctl1"


def test_the_lease_of_an_ended_run_is_taken_over_at_once(kube: LossyKube) -> None:
    lease(kube, "ctl1").take(never_follow)
    lease(kube, "ctl1", run="run-2").take(lambda found: found.holder.run == "run-ctl1")
    found = kube_lease.inspect(kube)
    assert found is not None
    assert found.holder.run == "run-2"


def test_a_released_lease_is_free(kube: LossyKube) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    first.release()
    assert kube_lease.inspect(kube) is None
    lease(kube, "ctl2").take(never_follow)
    assert holder_host(kube) == "ctl2"


@pytest.mark.parametrize("free", [False, True])
def test_of_two_that_take_it_in_the_same_moment_one_is_refused(kube: LossyKube, *, free: bool) -> None:
    if free:
        before = lease(kube, "ctl0")
        before.take(never_follow)
        before.release()
    kube.refuse = once_between(kube, lambda: lease(kube, "ctl2").take(never_follow))
    with pytest.raises(LockedError, match="ops on ctl2"):
        lease(kube, "ctl1").take(never_follow)
    assert holder_host(kube) == "ctl2"


def once_between(kube: FakeKube, act: Callable[[], None]) -> Callable[[Request], None]:
    """Let ``act`` happen before the first write arrives."""

    def refuse(request: Request) -> None:
        if request.verb in {"create", "update"}:
            kube.refuse = lambda _: None
            act()

    return refuse


@pytest.mark.parametrize("lost", [1, 2])
def test_a_response_lost_while_acquiring_does_not_lock_the_cluster(kube: LossyKube, lost: int) -> None:
    kube.lose = lost
    first = lease(kube, "ctl1")
    first.take(never_follow)
    assert holder_host(kube) == "ctl1"
    first.must_hold()
    first.release()
    assert holder_host(kube) == ""


def test_the_lease_is_released_if_all_responses_are_lost(kube: LossyKube) -> None:
    kube.lose = 100
    with pytest.raises(UnreachableError), hold_lease(lease(kube, "ctl1"), SECONDS, never_follow, lambda _: None):
        pytest.fail("it was not taken")
    assert holder_host(kube) == ""


def test_a_response_lost_while_renewing_does_not_lose_the_lease(kube: LossyKube, clock: FakeClock) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    clock.sleep(10)
    kube.lose = 1
    with pytest.raises(UnreachableError):
        first.renew()
    first.renew()
    clock.sleep(15)
    first.must_hold()
    assert holder_host(kube) == "ctl1"


def test_an_unreachable_api_stops_nothing_until_the_lease_expires(kube: LossyKube, clock: FakeClock) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    kube.down = "connection refused"
    clock.sleep(SECONDS - 1)
    first.must_hold()
    clock.sleep(1)
    with pytest.raises(LockedError, match=r"60 s .*expired: .*connection refused"):
        first.must_hold()


def test_an_expired_lease_that_no_other_run_took_is_renewed(kube: LossyKube, clock: FakeClock) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    clock.sleep(10 * SECONDS)
    first.must_hold()
    found = kube_lease.inspect(kube)
    assert found is not None
    assert found.renewed == BEGIN + timedelta(seconds=10 * SECONDS)


def test_a_suspended_machine_measures_by_its_wall_clock(kube: LossyKube, clock: FakeClock) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    kube.down = "connection refused"
    clock.jump(SECONDS)
    with pytest.raises(LockedError, match="has expired"):
        first.must_hold()


@pytest.mark.parametrize("taken_away", [True, False])
def test_a_lease_of_another_holder_stops_the_run_and_is_not_changed(
    kube: LossyKube, clock: FakeClock, *, taken_away: bool
) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    if taken_away:
        del kube.objects["Lease", "kube-system", "scaler"]
    else:
        lease(kube, "ctl2").take(lambda _: True)
    clock.sleep(21)
    for _ in range(2):
        with pytest.raises(LockedError, match="nobody" if taken_away else r"ops .*ctl2"):
            first.must_hold()
    first.renew()
    first.release()
    assert holder_host(kube) == ("" if taken_away else "ctl2")


def test_the_lease_is_released_although_the_response_to_its_last_renewal_was_lost(kube: LossyKube) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    kube.lose = 1
    with pytest.raises(UnreachableError):
        first.renew()
    first.release()
    assert holder_host(kube) == ""


def test_a_response_lost_while_releasing_is_followed_by_a_read(kube: LossyKube) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    kube.lose = 1
    first.release()
    lease(kube, "ctl2").take(never_follow)


def test_a_lease_that_cannot_be_released_is_reported(kube: LossyKube) -> None:
    warnings: list[str] = []
    with hold_lease(lease(kube, "ctl1"), SECONDS, never_follow, warnings.append):
        kube.down = "connection refused"
    assert warnings[0] == naming("released", "connection refused")
    assert "expires within 60 s" in warnings[0]


def test_the_lease_is_released_after_a_failure_and_an_interruption(kube: LossyKube) -> None:
    def fail() -> None:
        assert holder_host(kube) == "ctl1"
        raise error

    for error in (ZeroDivisionError, KeyboardInterrupt):
        with pytest.raises(error), hold_lease(lease(kube, "ctl1"), SECONDS, never_follow, lambda _: None):
            fail()
        assert holder_host(kube) == ""


def test_a_thread_renews_the_lease_and_retries_after_an_error(kube: LossyKube) -> None:
    renewals: list[dict[str, Any]] = []
    enough = threading.Event()

    def count_renewal(stored: dict[str, Any]) -> None:
        renewals.append(stored)
        kube.lose = 1 if len(renewals) == 2 else 0
        if len(renewals) == 5:
            enough.set()

    kube.on_lease.append(count_renewal)
    with hold_lease(Lease(kube, kube.clock, "prod", holder("ctl1"), 1), 1, never_follow, lambda _: None):
        assert enough.wait(30)
    assert {stored["spec"]["holderIdentity"] for stored in renewals[:5]} == {"ops@ctl1/4711/run-ctl1"}


def test_a_lease_that_another_program_wrote_is_held_by_its_identity(kube: LossyKube) -> None:
    spec = {"holderIdentity": "some-operator", "renewTime": "2026-03-01T02:00:00.000000Z", "leaseDurationSeconds": 15}
    metadata = {"name": "scaler", "namespace": "kube-system"}
    kube.create([{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec}])
    with pytest.raises(LockedError, match=r"some-operator .*unknown"):
        lease(kube, "ctl1").take(never_follow)


def test_an_api_that_refuses_leases_ends_it_before_the_first_step(kube: LossyKube) -> None:
    kube.refuse = lambda request: "leases are forbidden" if request.verb == "create" else None
    with pytest.raises(ForbiddenError):
        lease(kube, "ctl1").take(never_follow)


def test_a_run_that_was_planned_before_another_one_held_the_lease_does_not_begin(kube: LossyKube) -> None:
    planned_at = kube_lease.read(kube).version
    first = lease(kube, "ctl1")
    first.take(never_follow)
    first.release()
    with pytest.raises(StalePlanError):
        Lease(kube, kube.clock, "prod", holder("ctl2"), SECONDS, planned_at).take(never_follow)
    assert holder_host(kube) == ""


def test_a_run_that_was_planned_after_it_begins_although_a_response_is_lost(kube: LossyKube) -> None:
    first = lease(kube, "ctl1")
    first.take(never_follow)
    first.release()
    kube.lose = 1
    Lease(kube, kube.clock, "prod", holder("ctl2"), SECONDS, kube_lease.read(kube).version).take(never_follow)
    assert holder_host(kube) == "ctl2"
