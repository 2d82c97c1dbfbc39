"""Migrate the facts about zone rebalancing. Up to 0.3.0, runs did not overlap, and each fact had the whole state."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.journal_facts import Fact, RebalancingChanged

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


class AllSuspendedGroups(Fact):
    """Zone rebalancing is suspended in these groups, and in no other."""

    suspended_rebalancing: list[str]


def read_changes(facts: Iterable[Fact]) -> Iterator[RebalancingChanged]:
    """Yield the changes of rebalancing among the ``facts`` of all runs, oldest first."""
    ever_suspended: set[str] = set()
    for fact in facts:
        if isinstance(fact, AllSuspendedGroups):
            resumed = sorted(ever_suspended.difference(fact.suspended_rebalancing))
            change = RebalancingChanged(suspended_rebalancing=fact.suspended_rebalancing, resumed_rebalancing=resumed)
        elif isinstance(fact, RebalancingChanged):
            change = fact
        else:
            continue
        ever_suspended.update(change.suspended_rebalancing)
        yield change
