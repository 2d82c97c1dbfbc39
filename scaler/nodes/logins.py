"""Find how to log in to a host that is not in the inventory: as to the hosts that are."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Any

from scaler.errors import InputError
from scaler.model.inventory import Connection

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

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
    return new.model_copy(update={"connection": completed(new.connection, fields)})


def completed(given: Connection, fields: Mapping[str, Any]) -> Connection:
    """Return ``given`` with those of the usual ``fields`` that the operator has not set."""
    missing = {field: value for field, value in fields.items() if field not in given.model_fields_set}
    way = fields.get("way")
    if way and way.config == given.ssh_config:
        missing["way"] = way
    elif given.way and (way or fields.get("jump")):
        raise InputError(
            "--ssh-config: the inventory has another jump host or SSH configuration for its hosts",
            hint="leave the option out, or put the host under 'standby' with its own ansible_ssh_common_args",
        )
    connection = given.model_copy(update=missing)
    explicit = {*(connection.explicit or ()), *(given.model_fields_set & {"port", "user"})}
    if connection.ssh_config and explicit:
        return connection.model_copy(update={"explicit": tuple(sorted(explicit))})
    return connection


def with_proxy_command(cluster: Cluster, journaled: Host) -> Host:
    """Return a host of a journal, which has no ProxyCommand, with that of the hosts that are reached like it."""
    own = journaled.connection.way
    if own is None:
        return journaled
    for way, _ in Counter(host.connection.way for host in cluster.hosts().values()).most_common():
        if way and (way.config, way.jumps) == (own.config, own.jumps):
            return journaled.model_copy(update={"connection": journaled.connection.model_copy(update={"way": way})})
    return journaled
