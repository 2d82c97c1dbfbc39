"""The jobs of the README and of the how-to for thirty days, beside another pool's and with a node that stays broken."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.contract.scheduled.examples import example
from tests.contract.scheduled.month import Fault, Month
from tests.fakes.scheduled import CloudCluster, on
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Callable


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "broken", "seed"),
    [("readme", "batch", 1), ("how-to", "web", 2), ("autoscaler", "web", 3)],
)
def test_each_pool_has_its_size_within_ten_minutes_for_a_month(
    cloud: CloudCluster, name: str, broken: str, seed: int, record_property: Callable[[str, object], None]
) -> None:
    month = Month(cloud, example(name), broken=broken, seed=seed)
    month.live(month.shifts(), month.draw_faults())
    month.assert_is_accounted_for()
    assert {result for _, result in month.failures} >= {"failed", "interrupted"}
    # Of 44 shifts, four are missed and four fail as a whole. 14 faults hit a single pool.
    assert len(month.delays) == 36 * len(month.pools) - 14
    assert month.overlaps
    record_property("longest_delay", max(month.delays.values()))


@pytest.mark.quick
@on("tke")
def test_a_pool_grows_while_another_one_waits_for_its_machines(cloud: CloudCluster) -> None:
    month = Month(cloud, example("readme"), broken="batch")
    month.live(month.shifts()[:3], {0: Fault("slow", "batch")})
    month.assert_is_accounted_for()
    assert month.failures == [("batch-mon-up", "failed")]
    assert month.overlaps


@on("tke")
def test_a_shrink_names_the_broken_node_that_stays_but_not_the_failed_run_of_another_job(cloud: CloudCluster) -> None:
    month = Month(cloud, example("readme"), broken="batch")
    month.live(month.shifts()[:2], {0: Fault("capacity", "web")})
    (sent,) = [each for each in cloud.notifications() if each["job"] == "batch-mon-down"]
    assert sent["later"] == [naming(f"scaler replace-node {month.broken}")]


@pytest.mark.long
@pytest.mark.parametrize("name", ["readme", "autoscaler"])
@pytest.mark.parametrize("pool", ["web", "batch"])
def test_a_pool_shrinks_in_the_night_after_a_shortage(cloud: CloudCluster, name: str, pool: str) -> None:
    month = Month(cloud, example(name), broken="web")
    month.live(month.shifts()[:2], {0: Fault("capacity", pool)})
    month.assert_is_accounted_for()
