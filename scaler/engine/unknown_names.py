"""Distinguish a name with a typo from that of a host which was removed earlier."""

from __future__ import annotations

import difflib
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.kube import applied
from scaler.engine import history
from scaler.errors import ScalerError
from scaler.model.findings import Finding, refuse

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.engine.runner import Runner

_LISTED = 20


def must_be_known(session: Runner, names: Sequence[str], group: str, members: Sequence[str]) -> None:
    """Raise PreflightError for each of ``names``, which cluster and inventory lack, that no run has had either.

    ``members`` are the hosts that the command could remove, and ``group`` is what they are called.
    """
    if not names:
        return
    unknown = set(names)
    for name in _names_in_runs(session):
        unknown.discard(name)
        if not unknown:
            return
    refuse(_refusal(name, group, members) for name in names if name in unknown)


def _names_in_runs(session: Runner) -> Iterator[str]:
    """Yield the hosts of earlier runs, from the cheapest source first."""
    for run in history.runs(session.name):
        yield from run.hosts
    # This record outlasts the journals.
    with suppress(ScalerError):
        for summary in applied.read(session.kube).runs.values():
            for change in summary.inventory:
                yield from change.hosts
    for run in session.all_runs():
        yield from run.hosts


def _refusal(name: str, group: str, members: Sequence[str]) -> Finding:
    """Return that ``name`` is unknown, with a similar name and the first ``members`` of the ``group``."""
    fix = f"the {group} are: {', '.join(members[:_LISTED])}" if members else f"the cluster has no {group}"
    if len(members) > _LISTED:
        fix += f" and {len(members) - _LISTED} more"
    if similar := difflib.get_close_matches(name, members, n=1):
        fix = f"did you mean {similar[0]}? {fix}"
    message = "unknown name: it is not in the cluster, its inventory or any journal"
    return Finding.unmet("unknown-name", message, fix=fix, subject=name)
