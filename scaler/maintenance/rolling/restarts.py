"""Split the workers whose services restart without a drain into batches."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


BATCH = 25


def restart_batches(workers: Sequence[str], runtime_restarts: Iterable[str]) -> list[list[str]]:
    """Return the batches of ``workers``. One goes first: an error then stops the run before it reaches many."""
    alone = {*workers[:1], *runtime_restarts}
    others = [name for name in workers if name not in alone]
    return [[name] for name in workers if name in alone] + [
        others[at : at + BATCH] for at in range(0, len(others), BATCH)
    ]
