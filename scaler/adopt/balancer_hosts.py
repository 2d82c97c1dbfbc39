"""Log in to the load balancers that the operator, the installer's inventory or scaler's own inventory names."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.adopt import hosts
from scaler.adopt.variables import api_server_port, node_local_server
from scaler.errors import InputError, ScalerError
from scaler.model.findings import Finding
from scaler.model.names import canonical, is_address
from scaler.network.load_balancers import in_place

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from scaler.adopt.hosts import Accept, Login
    from scaler.adopt.model import ClusterReading
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

_OWN_NAME = re.compile(r"(?!localhost\b)[a-z0-9]([a-z0-9.-]*[a-z0-9])?")


class NamedBalancer(NamedTuple):
    """A host at ``target`` for SSH, with its ``address`` in the cluster if that is known.

    A host that is only ``listed_in`` an inventory may be off, or run no load balancer.
    """

    target: str
    address: str = ""
    listed_in: str = ""


def reach(
    ssh: Ssh,
    login: Login,
    snapshot: ClusterReading,
    named: Sequence[NamedBalancer],
    names: Mapping[str, str],
    known_hosts: Path,
    accept: Accept,
) -> tuple[list[Host], dict[str, Finding]]:
    """Return the hosts that run a load balancer of the API, and a warning for each other one, by its address.

    ``names`` has the hosts that are known already, by their addresses.
    """
    found: dict[str, Host] = {}
    warnings: dict[str, Finding] = {}
    for balancer in named:
        address = balancer.address or canonical(balancer.target)
        try:
            if not is_address(address):
                address = hosts.resolve_address(login.hop(balancer.target).address)
            if address in found or address in warnings:
                continue
            host = login.host(names.get(address) or hosts.provisional_name(address), address)
            if address not in names and address not in login.targets:
                host = login.with_targets({address: canonical(balancer.target)}).host(host.name, address)
        except InputError as e:
            warnings[address] = _warning(balancer, e)
            continue
        is_read = any(other.address == address for other in snapshot.hosts)
        # A host key that is not confirmed ends the command.
        _, errors = hosts.trust(login, {} if is_read else {host.name: [host.connection.address]}, known_hosts, accept)
        if errors:
            warnings[address] = _warning(balancer, hosts.unreachable_error(address, errors[host.name]))
            continue
        try:
            _must_serve(ssh, host, snapshot, balancer)
            taken = {*names.values(), *(other.name for other in found.values())}
            found[address] = host if address in names else _with_own_name(ssh, host, taken)
        except ScalerError as e:
            warnings[address] = _warning(balancer, e)
    return list(found.values()), warnings


def _warning(balancer: NamedBalancer, error: ScalerError) -> Finding:
    """Return why a listed host is skipped; raises ``error`` for a host of --loadbalancer."""
    if not balancer.listed_in:
        raise error
    target = shlex.quote(balancer.target)
    return Finding.action(
        "balancer-skipped",
        f"skipped a host of [{balancer.listed_in}]: {error.message}",
        fix=f"if it is a load balancer of the API, start it, then run: scaler adopt --refresh --loadbalancer {target}",
    )


def _must_serve(ssh: Ssh, host: Host, snapshot: ClusterReading, balancer: NamedBalancer) -> None:
    """Raise InputError unless ``host`` has a load balancer of the API."""
    masters = {master.name: master.address for master in snapshot.masters}
    running = in_place.find(ssh, host, masters, api_server_port(snapshot.masters[0]))
    if not running:
        option = "" if balancer.listed_in else "--loadbalancer "
        raise InputError(f"{option}{host.address}: no load balancer there names a master")
    has_local = snapshot.api.node_at(host.address) and any(node_local_server(snapshot, h) for h in snapshot.workers)
    if has_local and len(running) == 1 and balancer.listed_in not in {"", "loadbalancers"}:
        raise InputError(f"{host.address}: only the node's own load balancer runs there")


def _with_own_name(ssh: Ssh, host: Host, taken: set[str]) -> Host:
    """Return ``host`` with its host name; installers set none outside the cluster, so it may be unusable."""
    name = ssh.run(host, ["uname", "-n"]).out.strip().lower()
    return host.model_copy(update={"name": name}) if _OWN_NAME.fullmatch(name) and name not in taken else host
