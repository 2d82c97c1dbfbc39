"""Read an inventory as it will be once hosts have joined its groups; its files are not changed."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from scaler.clients.local.places import playbook_directory
from scaler.errors import InputError, all_mistakes
from scaler.inventory import connections, reading
from scaler.inventory.ansible import ReadOptions
from scaler.inventory.editing import moves
from scaler.inventory.sources import files_of
from scaler.model.names import canonical

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host

    # Returns the name and more variables for a host that is not in the inventory yet.
    NewEntry = Callable[[Host], tuple[str, Mapping[str, Any]]]

# A change reads the same edit for its plan, for its checks and before it writes; each reading has new settings.
_recent: list[tuple[object, object, reading.Inspected]] = []
_KEPT = 4


def as_members(cluster: Cluster, hosts: Sequence[Host], group: str) -> list[Host]:
    """Return ``hosts`` with the variables that they will have in ``group``; raises InputError if those are invalid.

    A host keeps what it was chosen and is reached by: its pool if it has one, its addresses, its login and its BMC.
    """
    members = {host.name for host in getattr(cluster, group)}
    moving = [host for host in hosts if host.name not in members]
    if cluster.listed or not moving or not _may_get_other_variables(cluster, moving):
        return list(hosts)
    future = inherited(cluster, moving, group)
    if not future and len(moving) > 1:
        # A host that cannot be moved must not keep the others from their variables.
        return [as_members(cluster, [host], group)[0] for host in hosts]
    listed = cluster.hosts()
    return [_with_variables_of(host, future.get(host.name, host), listed.get(host.name)) for host in hosts]


def spares_as_workers(cluster: Cluster, pool: str | None = None) -> tuple[list[Host], dict[str, str]]:
    """Return the hosts on standby with a worker's variables, and the mistake of each host that cannot get them."""
    with suppress(InputError):
        return as_members(cluster, cluster.waiting(pool), "workers"), {}
    spares = []
    mistakes = {}
    for host in cluster.waiting(pool):
        try:
            spares += as_members(cluster, [host], "workers")
        except InputError as error:
            spares.append(host)
            mistakes[host.name] = error.message
    return spares, mistakes


def _may_get_other_variables(cluster: Cluster, hosts: Sequence[Host]) -> bool:
    """Return whether reading the inventory again, which is slow for a large one, can make a difference."""
    listed = cluster.hosts()
    # Only the inventory sets an architecture.
    if cluster.has_templates or any(host.name not in listed and host.arch is None for host in hosts):
        return True
    for directory in filter(None, (cluster.directory, playbook_directory(cluster.directory))):
        if any(path.stem != "all" for path in directory.glob("group_vars/*")):
            return True
    return any(b"vars" in file.read_bytes() for file in files_of(cluster.hosts_file))


def _with_variables_of(host: Host, future: Host, listed: Host | None) -> Host:
    fields: dict[str, object] = {field: getattr(future, field) for field in ("variables", "failure_domain", "arch")}
    if listed and listed.has_workers_login and listed.connection == host.connection:
        fields["connection"] = future.connection
    given = host.own_marks - listed.own_marks if listed else host.own_marks
    return host.model_copy(update={**fields, "pool": host.pool or future.pool}).with_marks(future.own_marks | given)


def bare_entry(cluster: Cluster, host: Host, new_entry: NewEntry | None = None) -> moves.Entry:
    """Return the entry that says only which machine ``host`` is, and which pool it joins."""
    listed = cluster.hosts().get(host.name)
    pool = {"pool": host.pool} if host.pool and not (listed and listed.pool) else {}
    if listed or host.listed_as in cluster.other_hosts:
        return moves.Entry(host.listed_as or host.name, {}, pool)
    name, more = new_entry(host) if new_entry else (host.listed_as or host.name, {})
    if (
        "node_name" in cluster.variable_names
        and not more
        and cluster.masters[0].listed_as == cluster.masters[0].address
    ):
        # The team's playbooks take the address from the name.
        name, more = host.address, {"node_name": host.name}
    addresses = {"ansible_host": host.connection.address} | ({"node_ip": host.node_ip} if host.node_ip else {})
    # Only a login that differs from the inherited one is written.
    more = {variable: value for variable, value in more.items() if variable not in connections.NAMES}
    return moves.Entry(name, addresses | more, pool)


def inherited(cluster: Cluster, hosts: Sequence[Host], group: str) -> dict[str, Host]:
    """Return ``hosts`` by their names, as the inventory has them in ``group`` with only their bare entries.

    Returns none if scaler cannot write them; the check of the plan reports why.
    """
    entries = [bare_entry(cluster, host) for host in hosts]
    try:
        return dict(zip((host.name for host in hosts), joined(cluster, entries, group), strict=True))
    except moves.CannotEditError:
        return {}


def of_other_groups(cluster: Cluster, name: str, group: str) -> Host | None:
    """Return a host that the inventory has in none of scaler's groups, as it will be in ``group``."""
    listed = next((other for other in cluster.other_hosts if canonical(other) == canonical(name)), None)
    if listed is None:
        return None
    (host,) = joined(cluster, [moves.Entry(listed, {}, {})], group)
    return host.model_copy(update={"listed_as": listed})


def joined(cluster: Cluster, entries: Sequence[moves.Entry], group: str) -> list[Host]:
    """Return the hosts of ``entries`` once they are written into ``group``.

    Raises CannotEditError if scaler cannot write them, and InputError if the inventory would then have a mistake.
    """
    names = [entry.name for entry in entries]
    edited = read(cluster, moves.join(cluster, entries, group), names)
    if edited.mistakes:
        raise InputError(
            f"with {', '.join(names)} in '{cluster.group_name(group)}', the inventory would be invalid: "
            + all_mistakes(edited.mistakes).message,
            hint=edited.mistakes[0].hint or "correct these variables, then run the same command again",
        )
    members = {host.listed_as or host.name: host for host in edited.groups[group]}
    return [members[name] for name in names]


def read(cluster: Cluster, moved: moves.Moved, names: Sequence[str]) -> reading.Inspected:
    """Return the inventory after an edit, with no other workers and hosts on standby than ``names``."""
    key = (moved.texts, list(names))
    for settings, other_key, inspected in _recent:
        if settings is cluster.settings and other_key == key:
            return inspected
    inspected = reading.inspect(cluster.hosts_file, ReadOptions(moved.texts, only={*names, *_first_worker(cluster)}))
    _recent[:] = [(cluster.settings, key, inspected), *_recent[: _KEPT - 1]]
    return inspected


def _first_worker(cluster: Cluster) -> list[str]:
    """Return a worker, from whose groups some variables of the whole cluster may come."""
    return [host.listed_as or host.name for host in cluster.working()[:1]]
