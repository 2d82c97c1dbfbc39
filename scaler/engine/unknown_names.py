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
    if not names:
        return []
    journalled = {host for run in history.runs(cluster) for host in run.hosts}
    return [_warning(name, group, members) for name in names if name not in journalled]


def _warning(name: str, group: str, members: Sequence[str]) -> str:
    """Return the warning that ``name`` is unknown, with a similar name and the first ``members`` of the ``group``."""
    message = f"{name} is unknown: it is not in the cluster, its inventory or this machine's journals."
    if not members:
        return f"{message} The cluster has no {group}."
    if similar := difflib.get_close_matches(name, members, n=1):
        message += f" Did you mean {similar[0]}?"
    message += f" The {group} are: {', '.join(members[:_LISTED])}"
    if len(members) > _LISTED:
        message += f" and {len(members) - _LISTED} more"
    return message
