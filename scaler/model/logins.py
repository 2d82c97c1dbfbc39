"""Find how to log in to a host that is not in the inventory: as to the hosts that are."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Any

from scaler.model.inventory import Connection

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host


def usual(hosts: Sequence[Host]) -> dict[str, Any]:
    """Return the fields of a Connection that more than half of ``hosts`` share."""
    fields = Connection.model_fields.keys() - {"address"}
    counts = {field: Counter(getattr(host.connection, field) for host in hosts) for field in fields}
    return {field: value for field in fields for value, count in counts[field].items() if count * 2 > len(hosts)}


def with_usual_login(cluster: Cluster, new: Host, group: str) -> Host:
    """Return ``new``, a host of the command line, with the inventory's login where the operator gave none.

    That is the host's own if the inventory has it, or else the usual one of ``group``, or of all hosts.
    """
    known = cluster.hosts()
    like = [known[new.name]] if new.name in known else getattr(cluster, group)
    fields = usual(list(known.values())) | usual(like)
    missing = {field: value for field, value in fields.items() if field not in new.connection.model_fields_set}
    return new.model_copy(update={"connection": new.connection.model_copy(update=missing)})
