"""Turn the names and addresses on the command line into the hosts that are to join a cluster."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from scaler.clients import dns
from scaler.clients.ssh.config import aliases
from scaler.clients.tunnel.choice import TunnelChoice
from scaler.errors import InputError
from scaler.inventory import preview
from scaler.inventory.hosts import validate
from scaler.model.summaries import host_list
from scaler.nodes import logins

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host


_LOGIN = {"user", "port", "key", "python", "sudo_exe", "password", "sudo_password"}
_GROUP_OF_ROLE = {"master": "masters", "etcd member": "etcd", "load balancer": "loadbalancers", "worker": "workers"}


def format_names(given: Sequence[str | Host]) -> str:
    """Return the names of the ``given`` hosts, as the cluster's lock shows them."""
    return " ".join(host if isinstance(host, str) else host.name for host in given)


def choose(cluster: Cluster, given: Sequence[str | Host], *, to_be: str = "worker") -> tuple[Host, ...]:
    """Return the ``given`` hosts: each is a name in the inventory, or a host that the command line describes.

    Raises InputError if a host is unknown, is given twice, or cannot get the role ``to_be``.
    """
    hosts = [_complete_host(cluster, host, to_be) for host in given]
    _must_be_distinct("name", [host.name for host in hosts])
    _must_be_distinct("address", [host.address for host in hosts])
    for host in hosts:
        _must_suit_role(cluster, host, to_be)
    typed = {host.name: host for host in given if not isinstance(host, str) and host.name not in cluster.hosts()}
    new = [host for host in hosts if host.name in typed]
    future = preview.inherited(cluster, new, _GROUP_OF_ROLE[to_be]) if new and not cluster.listed else {}
    return tuple(_as_written(cluster, h, future[h.name], typed[h.name]) if h.name in future else h for h in hosts)


def _as_written(cluster: Cluster, host: Host, entry: Host, typed: Host) -> Host:
    """Return a new ``host`` with what its future ``entry`` inherits, unless the operator has ``typed`` that."""
    if entry.name != host.name or entry.connection.address != host.connection.address or entry.node_ip != host.node_ip:
        raise InputError(
            f"{host.name}: variables in {cluster.directory} give it another name or address",
            hint=f"correct them in host_vars or {cluster.hosts_file.name}, or choose another name",
        )
    fields = (entry.connection.model_fields_set & _LOGIN) - typed.connection.model_fields_set
    connection = host.connection.model_copy(update={field: getattr(entry.connection, field) for field in fields})
    return with_settings_of(host, entry).model_copy(update={"connection": connection, "listed_as": ""})


def _complete_host(cluster: Cluster, given: str | Host, role: str) -> Host:
    """Return a host of the command line with its login, its IP address, and its settings in the inventory."""
    if isinstance(given, str):
        if not cluster.host_named(given) and (other := preview.of_other_groups(cluster, given, _GROUP_OF_ROLE[role])):
            return _merge_with_inventory(cluster, _resolve_address(cluster, other))
        if role == "load balancer" or cluster.host_named(given) or not _is_alias(cluster, given):
            return _find_in_inventory(cluster, given, role)
        given = validate(given, {"name": given.lower(), "connection": {"address": given}}, {"address": "HOST"})
    with_login = logins.with_usual_login(cluster, given, _GROUP_OF_ROLE[role])
    resolved = _resolve_address(cluster, with_login)
    return _merge_with_inventory(cluster, resolved)


def _is_alias(cluster: Cluster, name: str) -> bool:
    """Return whether a Host line of the inventory's SSH configuration has ``name``."""
    way = logins.usual(list(cluster.hosts().values())).get("way")
    return bool(way and way.config and name.lower() in aliases(way.config).spellings)


def _find_in_inventory(cluster: Cluster, name: str, role: str) -> Host:
    """Return the host called ``name``; raises InputError, with a hint that suits ``role``, if there is none."""
    if host := cluster.host_named(name):
        return host
    on_standby = host_list(spare.name for spare in cluster.standby) or "none"
    # set-endpoint, which adds load balancers, takes no addresses.
    other_way = "add it to 'standby'" if role == "load balancer" else "give a new host as NAME=ADDRESS"
    raise InputError(f"{name} is not in {cluster.hosts_file}", hint=f"hosts on standby: {on_standby}; or {other_way}")


def _resolve_address(cluster: Cluster, new: Host) -> Host:
    """Return the host of the command line with its IP address.

    Raises InputError if its DNS name does not resolve, or is the name of another host in the inventory.
    """
    if new.by_dns:
        dns_name = new.connection.address
        listed_host = cluster.host_named(dns_name)
        if listed_host and listed_host.name != new.name:
            raise InputError(
                f"NAME= or --name goes with an address or DNS name, and {dns_name} is a host in {cluster.hosts_file}",
                hint=f"give only {dns_name}, or the address of {new.name}",
            )
    (host,) = dns.resolve([new], cluster.settings)
    if not host.unresolved:
        return host
    with closing(TunnelChoice(cluster.settings.known_hosts)) as site:
        site.use(cluster)
        address = dns.resolve_with(site.lookup, new, cluster.settings).resolved_ip
    if address is None:
        raise InputError(host.unresolved, hint="correct the name, or give its address in the cluster with --node-ip")
    # The inventory keeps it, since later commands cannot resolve the name here either.
    return new.model_copy(update={"node_ip": address})


def _merge_with_inventory(cluster: Cluster, host: Host) -> Host:
    """Return the ``host`` of the command line with the settings that only its entry in the inventory has.

    Raises InputError if the inventory has its name with another address, or its address with another name.
    """
    path = cluster.hosts_file
    for entry in cluster.hosts().values():
        if entry.name == host.name:
            if entry.address != host.address:
                raise InputError(
                    f"{host.name} is in {path} with address {entry.address}",
                    hint="choose another name; if the host has a new address, write that into the inventory",
                )
            host = with_settings_of(host, entry)
        elif entry.listed_as == host.name:
            raise InputError(f"{host.name} is the node {entry.name} in {path}", hint="choose another name")
        elif entry.address == host.address:
            raise InputError(f"address {host.address} is {entry.name}'s in {path}")
        elif entry.connection.target == host.connection.target:
            raise InputError(f"address {host.connection.address} is {entry.name}'s in {path}")
    return host


def with_settings_of(host: Host, entry: Host) -> Host:
    """Return ``host`` with the settings of its ``entry`` in the inventory, except for its login and its address."""
    fields = ("listed_as", "pool", "failure_domain", "variables", "node_ip6", "arch", "power")
    return host.model_copy(update={field: getattr(entry, field) for field in fields}).with_marks(entry.own_marks)


def _must_be_distinct(label: str, values: Sequence[str]) -> None:
    """Raise InputError if a value is given twice; ``label`` names the kind of value in the message."""
    for value in values:
        if values.count(value) > 1:
            raise InputError(f"{label} {value} is given twice")


def _must_suit_role(cluster: Cluster, host: Host, role: str) -> None:
    """Raise InputError if the inventory has ``host`` in a group whose hosts cannot get ``role``."""
    groups = _conflicting_groups(cluster, host, role)
    if not groups:
        return
    article = "an" if role == "etcd member" else "a"
    hint = "choose a host on standby"
    if groups == ["workers"]:
        hint += f", or first: scaler remove-node {host.name}"
    raise InputError(
        f"{host.name} is one of the {groups[0]} in {cluster.hosts_file}; it cannot become {article} {role}", hint=hint
    )


def _conflicting_groups(cluster: Cluster, host: Host, role: str) -> list[str]:
    """Return the groups of the inventory that keep ``host`` from getting ``role``."""
    current_groups = [group for group in _GROUP_OF_ROLE.values() if _is_in_group(cluster, host, group)]
    if _is_exempt_from_conflicts(role, current_groups):
        return []
    compatible_groups = _compatible_groups(role, on_standby=_is_in_group(cluster, host, "standby"))
    return [group for group in current_groups if group not in compatible_groups]


def _is_exempt_from_conflicts(role: str, current_groups: Sequence[str]) -> bool:
    """Return whether a host in ``current_groups`` is accepted for ``role``, whichever other groups it is in."""
    # A master, etcd member or load balancer is refused as a worker, even if it is listed as a worker too.
    if role == "worker":
        return False
    # A host that has the role already is reported later, after the cluster was inspected.
    has_role_already = _GROUP_OF_ROLE[role] in current_groups
    is_master_becoming_balancer = role == "load balancer" and "masters" in current_groups
    return has_role_already or is_master_becoming_balancer


def _compatible_groups(role: str, *, on_standby: bool) -> set[str]:
    """Return the groups of the inventory that a host may be in when it gets ``role``."""
    # A load balancer may become a master only if the inventory also lists it on standby.
    if role == "master" and on_standby:
        return {"workers", "loadbalancers"}
    # A worker may be promoted to a master, or be added again to repair it.
    if role in {"master", "worker"}:
        return {"workers"}
    return set()


def _is_in_group(cluster: Cluster, host: Host, group: str) -> bool:
    return any(member.name == host.name for member in getattr(cluster, group))
