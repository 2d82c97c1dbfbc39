"""Adopt a cluster from a team's own inventory, whose files stay as they are; scaler adds only its own beside them."""

from __future__ import annotations

import re
import shlex
import shutil
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.adopt import files, hosts, installer, service
from scaler.adopt.balancer_hosts import NamedBalancer
from scaler.adopt.model import Variable
from scaler.clients.ansible_reader.client import READERS, VaultError
from scaler.clients.local import cloud_variables, git_ignore, places
from scaler.clients.local.files import new_directory, write_atomically
from scaler.clients.parallel import run_each
from scaler.clients.ssh.hops import real_address
from scaler.clients.timeouts import set_factor
from scaler.errors import InputError
from scaler.host import disk
from scaler.inventory import ansible, groups, reading, selection
from scaler.inventory.hosts import NAMES as HOST_NAMES
from scaler.inventory.sources import files_of
from scaler.model.findings import Finding
from scaler.model.inventory import Host
from scaler.model.names import MAX_NAME, canonical
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from scaler.adopt.hosts import Accept, Login
    from scaler.adopt.service import Adopted, Choices
    from scaler.inventory.reading import Inspected
    from scaler.model.inventory import Cluster, Host

_GENERIC_NAMES = {"ansible", "hosts", "inventories", "inventory"}
_SOURCE = "the inventory"
# Where several groups have the same hosts, the name decides.
_HINTS = {
    "masters": re.compile(r"master|control|(^|[_-])cp($|[_-])", re.IGNORECASE),
    "etcd": re.compile(r"etcd", re.IGNORECASE),
    "workers": re.compile(r"work|node|minion|agent", re.IGNORECASE),
    "loadbalancers": re.compile(r"(^|[_-])lbs?($|[_-])|balanc|haproxy|keepalived", re.IGNORECASE),
}


class TeamInventory(NamedTuple):
    """An inventory that lacks the cluster's variables; ``login`` has those variables that the options set.

    It ``is_directory`` if the team's playbooks may read every file beside it as an inventory.
    """

    found: Inspected
    is_directory: bool
    login: Mapping[str, Any]

    @property
    def by_name(self) -> dict[str, Host]:
        """Its hosts by their names there."""
        return {host.listed_as or host.name: host for members in self.found.groups.values() for host in members}

    @property
    def unusable(self) -> list[str]:
        """Why scaler cannot use the hosts that ``by_name`` lacks."""
        return [error.message for error in self.found.unusable]

    @property
    def usual_name(self) -> str:
        """A name for the cluster: that of the file, or of the nearest directory that has one of its own."""
        path = self.found.path.absolute()
        words = (re.sub(r"[^a-z0-9]+", "-", part.lower()).strip("-") for part in (path.stem, *path.parent.parts[::-1]))
        return next((word for word in words if word and word not in _GENERIC_NAMES), "cluster")[:MAX_NAME]


def find(name: str, login: Mapping[str, Any]) -> TeamInventory | None:
    """Return the inventory ``name``, if it exists and is a team's that scaler cannot use yet."""
    place = _place_of(name)
    if place is None or (place.is_dir() and (places.own_file(place).exists() or cloud_variables.is_managed(place))):
        return None
    is_whole = place.is_dir() and (place.resolve() in _configured(place) or not places.inventory_files(place))
    options = ansible.ReadOptions(login=login, whole_directory=is_whole)
    try:
        found = reading.inspect(place, options._replace(every_host=True))
    except VaultError:
        # Hosts outside the cluster may have another password.
        found = reading.inspect(place, options)
    configured = _configured(found.directory)
    is_directory = found.directory.resolve() in configured or (
        place.is_dir() and found.path.resolve() not in configured
    )
    return TeamInventory(found, is_directory, login) if found.missing else None


def _place_of(name: str) -> Path | None:
    with suppress(InputError):
        return places.find(name)
    # A directory of several files needs no group_vars.
    return Path(name).resolve() if "/" in name and Path(name).is_dir() and files_of(Path(name)) else None


def _configured(directory: Path) -> list[Path]:
    """Return the inventories that the ansible.cfg for ``directory`` names."""
    READERS.directory = places.project_directory(directory)
    configured = READERS.read(directory, lambda reader: reader.request("configured_inventories"))
    return [Path(each).resolve() for each in configured]


def adopt(
    address: str,
    name: str,
    team: TeamInventory,
    login: Login,
    accept: Accept,
    progress: Callable[[str], None],
    choices: Choices,
) -> Adopted:
    """Read the cluster through the master ``address``, or the inventory's first; write scaler's files, or none."""
    set_factor()
    service.must_be_a_name(name)
    directory = team.found.directory
    own = directory / places.OWN_DIRECTORY
    if own.exists():
        raise InputError(f"{own} exists already; nothing was read or written", hint="move it away, or delete it")
    master = _first_master(team, address)
    resolved = _resolve(team.by_name)
    login = _with_logins(login, team, master, resolved)
    choices = choices._replace(listed_balancers=tuple(_balancers(team)))
    with new_directory(own) as partial:
        git_ignore.ignore(partial, git_ignore.USUAL_CREDENTIALS)
        at = master.node_ip if master.connection.jump or master.connection.way else None
        found = service.read_cluster(master.connection.address, name, partial, login, accept, progress, choices, at)
        if choices.known_hosts and choices.known_hosts.is_file():
            service.copy_host_keys(choices.known_hosts, partial / "known_hosts", progress)
        layout, warnings = _layout(team, reading.read(partial), resolved)
        shutil.rmtree(partial / "group_vars")
        (partial / places.HOSTS_FILE).unlink()
        found = found._replace(variables=(*map(_in_place, found.variables), *layout))
        variables = [*service.variables_to_write(found), *_paths()]
        write_atomically(partial / places.OWN_FILE, files.variables_file(variables, found.refused).encode())
    progress("checking the inventory")
    try:
        cluster = service.with_login(reading.read(team.found.path), login.passwords)
        warnings += [*installer.warnings(cluster), *_not_joined(cluster, found)]
        warnings += service.fetch_keys(cluster, choices, progress)
    except BaseException:
        shutil.rmtree(own)
        raise
    if not team.is_directory:
        disk.move(own / places.OWN_FILE, directory / places.OWN_FILE)
    found = found._replace(warnings=(*found.warnings, *warnings))
    return service.with_obstacles(found._replace(directory=directory), cluster, login, progress)


def _first_master(team: TeamInventory, address: str) -> Host:
    """Return the host that the operator names, or else the first one of the masters' group."""
    found, wanted = team.found, canonical(address)
    if address:
        named = (host for name, host in team.by_name.items() if wanted in {canonical(name), *host.aliases})
        master = next(named, None)
    else:
        master = next(iter(found.groups["masters"]), None)
    if master:
        return master
    if team.unusable and (address or found.raw.members["masters"]):
        raise InputError("\n".join(team.unusable), hint="correct that for a master, then run the same command again")
    if address:
        raise InputError(f"{address} is no host of {found.path}", hint="name a master as the inventory does")
    raise InputError(
        f"{found.path} has no group that scaler knows as the masters'",
        hint=f"name one of them: scaler adopt MASTER --cluster {shlex.quote(str(found.path))}",
    )


def _resolve(by_name: Mapping[str, Host]) -> dict[str, str]:
    """Return the IP address of each host that has only a DNS name or an alias, where this machine finds one."""
    names = [name for name, host in by_name.items() if host.by_dns]
    results = run_each(names, lambda name: hosts.resolve_address(real_address(by_name[name].connection)))
    return {name: address for name, address in results.items() if isinstance(address, str)}


def _with_logins(login: Login, team: TeamInventory, master: Host, resolved: Mapping[str, str]) -> Login:
    """Return the login that finds each host of the inventory by its names and by its address in the cluster."""
    short_names = Counter(host.name.partition(".")[0] for host in team.by_name.values())
    targets: dict[str, str] = {}
    for name, host in team.by_name.items():
        short = host.name.partition(".")[0]
        keys = (short if short_names[short] == 1 else host.name, host.name, resolved.get(name, host.address))
        targets |= dict.fromkeys(keys, host.connection.address)
    listed = {host.connection.address: host.connection for host in (*team.by_name.values(), master)}
    own = master.connection
    return login._replace(user=own.user, port=own.port, key=own.key, more=dict(own), targets=targets, listed=listed)


def _balancers(team: TeamInventory) -> Iterator[NamedBalancer]:
    listing = team.found.raw.evaluated.groups
    for group in balancer_groups(listing):
        for host in filter(None, map(team.by_name.get, groups.members(listing, group))):
            yield NamedBalancer(host.connection.address, host.node_ip or "", group)


def _layout(team: TeamInventory, running: Cluster, resolved: Mapping[str, str]) -> tuple[list[Variable], list[Finding]]:
    """Return the variables that map the ``running`` cluster to the inventory; raises InputError."""
    path = team.found.path
    by_target = {host.connection.address: name for name, host in team.by_name.items()}
    listed_as = {host.name: by_target.get(host.connection.address, "") for host in running.hosts().values()}
    if lacking := host_list(
        f"{name} ({h.address})" for name, h in running.control_plane.items() if not listed_as[name]
    ):
        raise InputError(
            "\n".join([f"{path} lacks hosts of the control plane: {lacking}", *team.unusable]),
            hint="add them there; if it has them at other addresses, add --ssh-address NODE=ADDRESS for each",
        )
    names = {role: [listed_as[host.name] for host in getattr(running, role)] for role in groups.GROUPS}
    present = {role: list(filter(None, members)) for role, members in names.items()}
    arch = running.settings.kubernetes_arch
    of_hosts = {
        name: lacking_variables(host, team.by_name[name], resolved.get(name, ""), arch)
        for host in running.hosts().values()
        if (name := listed_as[host.name])
    }
    values: dict[str, Any] = {
        "inventory_file_name": "." if path.is_dir() else path.name,
        "inventory_groups": match(team.found.raw.evaluated.groups, team.found.raw.group_names, present),
        "inventory_hosts": {name: lacking for name, lacking in of_hosts.items() if lacking},
        "inventory_login": dict(team.login),
        "inventory_ignored": sorted(
            selection.of_cluster().intersection(team.found.raw.selection.places) - {*HOST_NAMES}
        ),
    }
    variables = [Variable(name=name, value=value, source=_SOURCE) for name, value in values.items() if value]
    return variables, list(_warnings(path, [name for name, listed in listed_as.items() if not listed], values))


def _warnings(path: Path, unlisted: Sequence[str], values: Mapping[str, Any]) -> Iterator[Finding]:
    if unlisted:
        fix = "add each under the workers' group, with its address"
        yield Finding.action("node-not-listed", f"{path} lacks the Nodes {host_list(unlisted)}", fix=fix)
    if ignored := ", ".join(values["inventory_ignored"]):
        message = f"{ignored}: scaler has variables with these names, and ignores yours"
        yield Finding.action(
            "variable-ignored", message, fix="to use one, delete it from inventory_ignored in scaler.yml"
        )


def _in_place(variable: Variable) -> Variable:
    """Return a variable of a new inventory as it is beside a team's."""
    changes: dict[str, dict[str, str]] = {
        "cluster_name": {"source": "the inventory's path, or --name"},
        "worker_model": {"value": f"{places.OWN_DIRECTORY}/{variable.value}"},
    }
    return variable.model_copy(update=changes.get(variable.name))


def _paths() -> Iterator[Variable]:
    for name, file in selection.PATHS.items():
        yield Variable(name=name, value=f"{places.OWN_DIRECTORY}/{file}", source="scaler adopt")


def _not_joined(cluster: Cluster, found: Adopted) -> Iterator[Finding]:
    """Yield the hosts that the inventory has in a role which they do not have in the cluster."""
    for role, command in (("masters", "add-master"), ("workers", "add-node")):
        members = cluster.working() if role == "workers" else cluster.masters
        if names := [host.name for host in members if host.name not in found.groups[role]]:
            message = f"{host_list(names)}: listed under '{cluster.group_name(role)}', but not in the cluster"
            yield Finding.action("host-not-joined", message, fix=f"scaler {command} {' '.join(names)}")


def balancer_groups(inventory: Mapping[str, Any]) -> list[str]:
    """Return the groups whose names suggest load balancers."""
    return list(filter(_HINTS["loadbalancers"].search, inventory))


def match(
    inventory: Mapping[str, Any], known: Mapping[str, str], running: Mapping[str, Sequence[str]]
) -> dict[str, str | list[str]]:
    """Return the group of ``inventory`` for each role that is not under its ``known`` name; without one, its hosts.

    ``running`` has the hosts of each role by their names in the inventory.
    """
    members = {name: set(groups.members(inventory, name)) for name in inventory.keys() - {"all", "ungrouped"}}
    found: dict[str, str | list[str]] = {}
    for role, hint in _HINTS.items():
        hosts, listed = set(running[role]), members.get(known[role], set())
        # Hosts that are listed, but have not joined yet, do no harm.
        if hosts <= listed and (hosts or not listed or role == "workers"):
            continue
        ignored = set(running["masters"]) if role == "workers" else set()
        same = [name for name in sorted(members) if hosts and members[name] - ignored == hosts]
        named = list(filter(hint.search, same))
        if not named and role != "masters" and hosts == set(running["masters"]):
            # A stacked etcd and the load balancers on the masters follow the masters' group.
            found[role] = found.get("masters", known["masters"])
        else:
            found[role] = _choose(inventory, named or same, members, role) or sorted(hosts)
    return found


def _choose(inventory: Mapping[str, Any], names: Collection[str], members: Mapping[str, set[str]], role: str) -> str:
    """Return the one of the nested groups ``names`` that new hosts should join; empty if the choice is not clear."""
    fewest = min((len(members[name]) for name in names), default=0)
    smallest = {name for name in names if len(members[name]) == fewest}
    if role == "workers":
        # The team may add further child groups of workers.
        fitting = smallest - {child for name in smallest for child in inventory[name]["children"]}
    else:
        # A new master must be in every group that the others are in.
        fitting = {name for name in smallest if smallest.isdisjoint(inventory[name]["children"])}
    return fitting.pop() if len(fitting) == 1 else ""


def lacking_variables(running: Host, listed: Host, resolved: str, usual_arch: str) -> dict[str, str]:
    """Return what the inventory does not say about the ``running`` host; ``resolved`` is its DNS name's address."""
    found = {} if running.name == listed.name else {"node_name": running.name}
    if running.address not in {listed.address, resolved if listed.by_dns else ""}:
        found["node_ip"] = running.address
    if running.arch and running.arch != usual_arch:
        found["kubernetes_arch"] = running.arch
    return found
