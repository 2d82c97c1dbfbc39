from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.ansible.playbooks import UNREACHABLE, Lost
from scaler.control_plane.load_balancers.steps import update
from scaler.control_plane.load_balancers.steps.update import UPDATE_LOAD_BALANCERS as STEP
from scaler.errors import StepError
from tests.fakes.control_plane import APISERVER, FakeControlPlane

if TYPE_CHECKING:
    from pathlib import Path

M1, M2 = FakeControlPlane.host("m1"), FakeControlPlane.host("m2")
BOTH = {"m1": "10.0.0.1", "m2": "10.0.0.2"}
ONE = {"m1": "10.0.0.1"}


def serves(there: FakeControlPlane) -> FakeControlPlane:
    """Let m2's API server run, so that it is one of the masters that serve."""
    there.machines["m2"].units.add(APISERVER)
    there.machines["m2"].lists = ("https://10.0.0.1:2379",)
    there.context.masters.append(M2)
    return there


@pytest.fixture
def there(tmp_path: Path) -> FakeControlPlane:
    return serves(FakeControlPlane(tmp_path, "m2", balancers=3, vip=True))


@pytest.fixture
def local(tmp_path: Path) -> FakeControlPlane:
    return serves(FakeControlPlane(tmp_path, "m2", balancers=0, workers=23, loadbalancer="local"))


def puts(there: FakeControlPlane) -> list[str]:
    return [event.split()[1] for event in there.events if event.startswith("put ")]


def servers(there: FakeControlPlane) -> dict[str, dict[str, str]]:
    return {name: balancer.servers for name, balancer in there.balancers.items()}


def test_all_masters_are_backends_of_every_load_balancer(there: FakeControlPlane) -> None:
    assert STEP.apply(there.context, [M2]) == {}
    assert servers(there) == {"lb1": BOTH, "lb2": BOTH, "lb3": BOTH}


@pytest.mark.parametrize(("holder", "order"), [("lb1", ["lb2", "lb3", "lb1"]), ("lb2", ["lb1", "lb3", "lb2"])])
def test_the_holder_of_the_vip_is_updated_last(there: FakeControlPlane, holder: str, order: list[str]) -> None:
    there.holder = holder
    STEP.apply(there.context, [M2])
    assert puts(there) == order


def test_load_balancers_with_the_right_backends_are_not_reloaded(there: FakeControlPlane) -> None:
    STEP.apply(there.context, [M2])
    STEP.apply(there.context, [M2])
    assert [balancer.reloads for balancer in there.balancers.values()] == [1, 1, 1]


def test_a_disabled_master_is_enabled_again(there: FakeControlPlane) -> None:
    there.balancers["lb1"].servers = dict(BOTH)
    there.balancers["lb1"].drained = {"m1"}
    STEP.apply(there.context, [M2])
    assert there.balancers["lb1"].drained == set()


def test_the_first_load_balancer_is_restored_if_the_second_refuses(there: FakeControlPlane) -> None:
    there.balancers["lb3"].refuses = "[ALERT] parsing error"
    with pytest.raises(StepError, match="is refused by haproxy, the old one stays"):
        STEP.apply(there.context, [M2])
    assert servers(there) == {"lb1": ONE, "lb2": ONE, "lb3": ONE}


def test_all_load_balancers_are_restored_if_the_new_master_is_down_in_one(there: FakeControlPlane) -> None:
    there.sick.add(("m2", APISERVER))
    with pytest.raises(StepError, match=r"lb2 does not serve m1, m2: down: 10\.0\.0\.2"):
        STEP.apply(there.context, [M2])
    assert servers(there) == {"lb1": ONE, "lb2": ONE, "lb3": ONE}
    assert "lb3" not in puts(there)


def test_a_load_balancer_that_cannot_be_restored_is_named(there: FakeControlPlane) -> None:
    there.fakes.playbooks.fail = lambda _, host: "gone" if host == "lb2" and "put lb2 m1,m2" in there.events else ""
    there.balancers["lb3"].refuses = "no"
    with pytest.raises(StepError, match="lb2 keeps the new configuration: lb2: gone"):
        STEP.apply(there.context, [M2])


def test_a_cluster_whose_first_master_is_new_has_nothing_to_restore(tmp_path: Path) -> None:
    there = FakeControlPlane(tmp_path)
    there.balancers["lb2"].refuses = "no"
    there.balancers["lb1"].servers = {}
    with pytest.raises(StepError, match="refused by haproxy"):
        STEP.apply(there.context, [M1])
    assert servers(there) == {"lb1": ONE, "lb2": ONE}


def test_local_load_balancers_are_updated_one_first_and_then_in_batches(local: FakeControlPlane) -> None:
    assert STEP.apply(local.context, [M2]) == {}
    assert {str(batches) for batches in servers(local).values()} == {str(BOTH)}
    batches = [line.partition(":")[0].split(", ") for line in local.fakes.said if "setting the backends" in line]
    assert [len(names) for names in batches] == [1, *[2] * 11]
    assert batches[0] == ["w1"]


def test_a_failure_of_the_first_stops_before_any_other_is_updated(local: FakeControlPlane) -> None:
    local.balancers["w1"].refuses = "no"
    with pytest.raises(StepError):
        STEP.apply(local.context, [M2])
    assert set(puts(local)) == {"w1"}


def test_an_unreachable_worker_is_left_for_later_and_the_others_continue(local: FakeControlPlane) -> None:
    lost = Lost(f"{UNREACHABLE}: Failed to connect")
    local.fakes.playbooks.fail = lambda _, host: lost if host == "w7" else ""
    assert STEP.apply(local.context, [M2]) == {}
    assert {name: e.message for name, e in local.context.balancers_down.items()} == {"w7": lost}
    assert [name for name, backends in servers(local).items() if backends != BOTH] == ["w7"]


def test_a_worker_whose_balancer_does_not_answer_stops_the_batches(local: FakeControlPlane) -> None:
    local.balancers["w4"].runs = False
    with pytest.raises(StepError, match="w4: "):
        STEP.apply(local.context, [M2])
    assert "w6" not in puts(local)


def test_the_validation_changes_nothing(there: FakeControlPlane) -> None:
    there.context.masters.pop()
    assert update.VALIDATE_LOAD_BALANCERS.apply(there.context, [M2]) == {}
    assert there.events == ["check lb1 m1,m2", "check lb2 m1,m2", "check lb3 m1,m2"]
    assert servers(there) == {"lb1": ONE, "lb2": ONE, "lb3": ONE}


def test_the_validation_reports_every_load_balancer_that_would_refuse(there: FakeControlPlane) -> None:
    for name in ("lb1", "lb3"):
        there.balancers[name].refuses = "bad line"
    with pytest.raises(StepError) as caught:
        update.VALIDATE_LOAD_BALANCERS.apply(there.context, [M2])
    assert [line.partition(":")[0] for line in caught.value.message.splitlines()] == ["lb1", "lb3"]


def test_one_local_load_balancer_is_validated_for_all(local: FakeControlPlane) -> None:
    local.context.masters.pop()
    update.VALIDATE_LOAD_BALANCERS.apply(local.context, [M2])
    assert local.events == ["check w1 m1,m2"]


@pytest.mark.parametrize(
    ("driver", "vip", "expected"),
    [
        ("haproxy", "10.0.0.100", "one load balancer after another, the holder of the VIP last."),
        ("haproxy", None, "one load balancer after another."),
        ("local", None, "on each worker, one first and then in batches."),
    ],
)
def test_the_description_has_the_order_of_the_updates(
    there: FakeControlPlane, driver: str, vip: str | None, expected: str
) -> None:
    settings = there.settings.model_copy(update={"loadbalancer": driver, "vip": vip})
    assert STEP.describe(there.context.plan, settings)[0].endswith(expected)
