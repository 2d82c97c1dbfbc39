"""The benchmark's times from journals that the release 6564a39 wrote."""

from __future__ import annotations

from pathlib import Path

import pytest

from benchmarks import journals

RUNS = Path(__file__).parents[2] / "released" / "6564a39" / "state" / "demo" / "runs"
ADD_MASTER = journals.read(RUNS / "20261225-124851-c62a.jsonl")
REMOVE_MASTER = journals.read(RUNS / "20261225-125853-ff96.jsonl")


def test_etcd_has_two_voting_members_from_one_promotion_to_the_next() -> None:
    # From 12:49:36.848 to 12:51:36.388.
    assert journals.two_member_seconds(ADD_MASTER) == pytest.approx(119.54, abs=0.01)


def test_a_promotion_that_etcd_refused_does_not_count() -> None:
    first = next(event for event in ADD_MASTER if event.get("data", {}).get("intent") == "member promote")
    refused = {**first, "at": "2026-12-25T12:49:30Z"}
    assert journals.two_member_seconds([refused, *ADD_MASTER]) == journals.two_member_seconds(ADD_MASTER)


def test_a_run_without_two_promotions_has_no_such_time() -> None:
    assert journals.two_member_seconds(REMOVE_MASTER) is None
    assert journals.two_member_seconds([event for event in ADD_MASTER if event.get("hosts") == ["m2"]]) is None


def test_a_step_takes_the_time_of_all_its_repetitions() -> None:
    assert journals.step_seconds(ADD_MASTER)["member_promoted"] == pytest.approx(4.79 + 5.01, abs=0.02)
