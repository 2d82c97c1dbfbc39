"""Move hosts between the groups of an inventory; only their lines change."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

from scaler.clients.local.files import replace
from scaler.clients.local.places import portable
from scaler.errors import InputError
from scaler.inventory import connections, preview
from scaler.inventory.editing import moves
from scaler.inventory.groups import GROUPS
from scaler.inventory.sources import digest

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.inventory.preview import NewEntry
    from scaler.model.inventory import Cluster, Host

_LOGIN = ("user", "port", "key", "jump", "jump_user", "python", "sudo_exe")


def move(
    cluster: Cluster, hosts: Iterable[Host], group: str, *, write: bool = True, entry: NewEntry | None = None
) -> str:
    """Move ``hosts`` from standby, or a new master from the workers, to ``group``; return the new digest.

    A host gets a variable only where it would not inherit the right value. Raises InputError if the inventory was
    changed since it was read, or cannot be edited. ``entry`` is for the inventory of another tool. Without ``write``,
    only check the change.
    """
    hosts, listed = list(hosts), cluster.hosts()
    by_hand = f"the hosts joined; put them under '{cluster.group_name(group)}' by hand"
    _must_be_unchanged(cluster, by_hand if write else "nothing was changed")
    for host in hosts:
        # A resumed run has the pool from its journal.
        if group == "workers" and host.pool not in {None, *cluster.settings.pools}:
            hint = "add it to 'pools' in the inventory"
            raise InputError(f"{host.name}: cluster {cluster.name} has no pool {host.pool}", hint=hint)
    entries = {host.name: preview.bare_entry(cluster, host, entry) for host in hosts}
    described = [host for host in hosts if host.name not in listed or host.own_marks != listed[host.name].own_marks]
    if described:
        entries |= _complete_entries(cluster, described, [entries[host.name] for host in described], group)
    members = set.intersection(*(_names(cluster, role) for role in moves.roles_with(cluster, group)))
    try:
        moved = moves.join(cluster, list(entries.values()), group)
    except moves.CannotEditError:
        if members.issuperset(entries):
            return cluster.hosts_digest
        raise
    if moved.has_others:
        if members.issuperset(entries) and not described:
            return cluster.hosts_digest
        _must_be_valid(cluster, list(entries.values()), group)
    return _write(cluster, moved, by_hand, write=write)


def _must_be_valid(cluster: Cluster, entries: Sequence[moves.Entry], group: str) -> list[Host]:
    """Return the hosts of ``entries`` in ``group``; refuse an edit after which the inventory has a mistake."""
    try:
        return preview.joined(cluster, entries, group)
    except InputError as e:
        raise moves.CannotEditError(e.message, hint=e.hint) from e


def _complete_entries(
    cluster: Cluster, hosts: Sequence[Host], bare: Sequence[moves.Entry], group: str
) -> dict[str, moves.Entry]:
    """Return entries with what ``hosts`` do not inherit; raises InputError if these are overridden."""
    entries = [
        entry._replace(variables={**_differences(cluster, host, future), **entry.variables})
        for host, entry, future in zip(hosts, bare, _must_be_valid(cluster, bare, group), strict=True)
    ]
    for host, future in zip(hosts, _must_be_valid(cluster, entries, group), strict=True):
        if overridden := ", ".join(_differences(cluster, host, future)):
            raise moves.CannotEditError(
                f"{host.name}: another file of {cluster.directory} overrides the {overridden} that scaler would write",
                hint="set it in the host's file in host_vars, and leave the option out",
            )
    return {host.name: entry for host, entry in zip(hosts, entries, strict=True)}


def _differences(cluster: Cluster, host: Host, future: Host) -> dict[str, Any]:
    """Return the variables that turn the ``future`` entry of the inventory into ``host``."""
    found = {} if host.name in cluster.hosts() else _login_differences(cluster, host, future)
    # Ansible does not merge the labels of a host with those of its groups.
    marks = future.own_marks | host.own_marks
    if marks.labels != future.node_labels:
        found["node_labels"] = marks.labels
    if set(marks.taints) != set(future.node_taints):
        found["node_taints"] = [taint.text for taint in marks.taints]
    return found


def _login_differences(cluster: Cluster, host: Host, future: Host) -> dict[str, Any]:
    wanted, inherited = host.connection, future.connection
    found: dict[str, Any] = {}
    for field in _LOGIN:
        value = getattr(wanted, field)
        counts = wanted.sets(field) if field in {"user", "port"} else value is not None
        is_left_to_ssh = field in {"user", "port"} and not inherited.sets(field)
        if counts and (value != getattr(inherited, field) or is_left_to_ssh):
            rarer = [name for name in connections.VARIABLES[field] if name in cluster.variable_names]
            variable = rarer[-1] if rarer else connections.USUAL_NAMES[field]
            found[variable] = portable(value, cluster.directory) if isinstance(value, Path) else value
    # The host of a journal has no ProxyCommand.
    if wanted.way and (not inherited.way or wanted.way.model_dump() != inherited.way.model_dump()):
        found |= wanted.way.variables
    if wanted.way and wanted.way.proxy_command and not (inherited.way and inherited.way.proxy_command):
        raise moves.CannotEditError(
            f"{host.name} would not inherit the ProxyCommand of the other hosts, which may have a secret",
            hint=f"set it in group_vars/all.yml, or put {host.name} with it under '{cluster.group_name('standby')}'",
        )
    return found


def leave(
    cluster: Cluster, existing: Iterable[Host], lost: Iterable[Host], groups: Iterable[str], *, write: bool = True
) -> str:
    """Remove hosts from ``groups``; return the new digest. Without ``write``, only check the change.

    A host of ``existing`` that is in no other group moves to standby with its variables. A host of ``lost`` is
    permanently lost and is removed from all groups. Raises InputError if the inventory was changed since it was read,
    or cannot be edited.
    """
    existing, lost, roles = list(existing), list(lost), set(groups)
    by_hand = "the hosts have left; take them out of their groups by hand"
    _must_be_unchanged(cluster, by_hand if write else "nothing was changed")
    left = set(GROUPS) if lost else roles
    try:
        moved = moves.leave(cluster, existing, lost, roles)
    except moves.CannotEditError:
        if not any(host.name in _names(cluster, role) for host in (*existing, *lost) for role in left):
            return cluster.hosts_digest
        raise
    if moved.has_others and moved.texts:
        names = [host.listed_as or host.name for host in (*existing, *lost)]
        members = preview.read(cluster, moved, names).raw.members
        if still := [name for name in names if any(name in members[role] for role in roles)]:
            raise moves.CannotEditError(
                f"{cluster.hosts_file}: a plugin or a program would still list {', '.join(still)} in these groups",
                hint="list each host of the cluster in only one of the inventory's files",
            )
    return _write(cluster, moved, by_hand, write=write)


def _names(cluster: Cluster, group: str) -> set[str]:
    return {host.name for host in getattr(cluster, group)}


def _must_be_unchanged(cluster: Cluster, hint: str) -> None:
    if digest(cluster.hosts_file) != cluster.hosts_digest:
        raise InputError(
            f"{cluster.hosts_file} was changed during this run; it is left as it is",
            hint=f"{hint}, or run the same command again",
        )


def _write(cluster: Cluster, moved: moves.Moved, by_hand: str, *, write: bool) -> str:
    new_digest = digest(cluster.hosts_file, moved.texts)
    for path in moved.texts:
        if not os.access(path.resolve().parent, os.W_OK):
            raise InputError(
                f"{path.resolve().parent} is not writable, so {path.name} cannot be changed",
                hint=by_hand if write else "nothing was changed",
            )
    for path, text in moved.texts.items() if write else ():
        replace(path, text.encode())
    return new_digest
