"""Limits and sizes change in an order that TKE and ACK accept."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.contract.pool_kinds import KINDS, TKE, add_pool, limits_of, wait_at_most

if TYPE_CHECKING:
    from tests.servers.rig import Rig

pytestmark = pytest.mark.cloud

SCALE = ("scale", "--pool", "app", "--yes")
# From 3 nodes with min 2 and max 4: the options, and then the autoscaler, min, max and size.
CHANGES = {
    "--min 4": (True, 4, 4, 4),
    "--min 5 --max 8": (True, 5, 8, 5),
    "--min 1 --max 8 --to 5": (True, 1, 8, 5),
    "--min 4 --max 8 --to 5": (True, 4, 8, 5),
    "--to 5 --autoscaler pin": (True, 5, 5, 5),
    "--to 1 --autoscaler pin": (True, 1, 1, 1),
    "--to 1 --autoscaler pin --provider-picks": (True, 1, 1, 1),
    "--min 0 --max 1": (True, 0, 1, 1),
    "--min 0 --max 1 --provider-picks": (True, 0, 1, 1),
    "--to 5 --autoscaler disable": (False, 5),
    "--to 1 --autoscaler disable": (False, 1),
    "--to 1 --autoscaler disable --provider-picks": (False, 1),
}


@TKE
def test_an_autoscaled_regular_pool_grows_by_its_min(rig: Rig) -> None:
    pool = add_pool(rig, "regular", autoscaled=True)
    rig.run(*SCALE, "--min", "5", "--max", "8")
    assert (limits_of(pool), len(rig.ready(pool))) == ((True, 5, 8, 5), 5)


@KINDS
@pytest.mark.parametrize("options", CHANGES)
def test_an_autoscaled_pool_gets_its_limits_and_its_size(rig: Rig, kind: str, options: str) -> None:
    pool = add_pool(rig, kind, autoscaled=True)
    rig.run(*SCALE, *options.split())
    assert (limits_of(pool), len(rig.ready(pool))) == (CHANGES[options], pool.target)


@TKE
def test_a_rollback_lowers_the_min_before_the_size(rig: Rig) -> None:
    pool = add_pool(rig, "regular", autoscaled=True)
    rig.provider.faults.sold_out = 2
    rig.run(*SCALE, "--to", "6", "--autoscaler", "pin", "--rollback", exit_code=2)
    assert (pool.min, pool.target, len(rig.ready(pool))) == (4, 4, 4)


@TKE
def test_a_resumed_growth_sets_the_min(rig: Rig) -> None:
    pool = add_pool(rig, "regular", autoscaled=True)
    rig.provider.fleet.seconds = 3600
    wait_at_most(rig, 1)
    rig.run(*SCALE, "--min", "5", "--max", "8", exit_code=21)
    wait_at_most(rig, 60)
    rig.resume()
    assert (limits_of(pool), rig.sizes()) == ((True, 5, 8, 5), [5])


@TKE
@pytest.mark.parametrize(("size", "follows"), [("applied", False), ("ignored", True), ("refused", True)])
def test_a_native_pool_reaches_its_min_by_a_size_or_by_itself(
    rig: Rig, server: Any, size: str, *, follows: bool
) -> None:
    server.size_with_limits, server.follows_limits, server.native_ids = size, follows, ("ins", "ins")
    pool = add_pool(rig, "native", autoscaled=True)
    rig.run(*SCALE, "--min", "5", "--max", "8")
    assert limits_of(pool) == (True, 5, 8, 5)
