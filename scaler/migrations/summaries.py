"""Migrate the summaries of shared journals, which the record of what was applied has too."""

from __future__ import annotations


def merge_balancers(summary: object) -> object:
    """Return the JSON ``summary`` with all changes in ``inventory``; up to 0.4.0, ``balancers`` had some of them."""
    if not isinstance(summary, dict):
        return summary
    members = summary.get("inventory", [])
    balancers = summary.get("balancers")
    if not (isinstance(members, list) and isinstance(balancers, list)):
        return summary
    return summary | {"inventory": members + balancers}
