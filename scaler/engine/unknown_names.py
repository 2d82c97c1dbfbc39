"""Tell a name with a typo from that of a host which was removed earlier."""

from __future__ import annotations

import difflib
from typing import TYPE_CHECKING

from scaler.engine import history

if TYPE_CHECKING:
    from collections.abc import Sequence

_LISTED = 20


def warnings(cluster: str, names: Sequence[str], group: str, members: Sequence[str]) -> list[str]:
    """Return a warning for each of ``names``, which cluster and inventory lack, if no journal has it either.

    ``members`` are the hosts that the command could remove, and ``group`` is what they are called.
    """
    journalled = {host for run in history.runs(cluster) for host in run.hosts} if names else set()
    listed = ", ".join(members[:_LISTED]) + (f" and {len(members) - _LISTED} more" if len(members) > _LISTED else "")
    return [
        f"{name} is unknown: it is not in the cluster, its inventory or this machine's journals."
        + "".join(f" Did you mean {near}?" for near in difflib.get_close_matches(name, members, n=1))
        + (f" The {group} are: {listed}" if members else f" The cluster has no {group}.")
        for name in names
        if name not in journalled
    ]
