"""Log in to the hosts of a cluster, whose SSH keys the operator has confirmed, and read each of them once."""

from __future__ import annotations

from contextlib import closing, suppress
from ipaddress import ip_address
from itertools import chain
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import TypeAdapter, ValidationError

from scaler.adopt.model import AdoptionFacts, HostReading
from scaler.clients import dns
from scaler.clients.parallel import run_each
from scaler.clients.probes.components.collect import SetUp
from scaler.clients.ssh import HostKeyError, JumpHostError, LoginError, ParamikoSsh, fingerprint, host_script
from scaler.clients.ssh.addresses import interfaces
from scaler.clients.ssh.config import aliases
from scaler.clients.ssh.hops import Hop, hop_of, real_address
from scaler.clients.ssh.known_hosts import keys_of, revoked_keys
from scaler.errors import UNREACHABLE_HINT, InputError, PreflightError, ScalerError, UnreachableError
from scaler.inventory.installers import MARKERS
from scaler.model.base import Value, input_error
from scaler.model.endpoints import is_loopback
from scaler.model.inventory import Connection, Host
from scaler.model.names import SshHost, canonical, is_address, node_address

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from pathlib import Path

    import paramiko
    from pydantic import SecretStr

    from scaler.clients.ssh import Ssh
    from scaler.model.state import Node

    # Raises an error unless the operator accepts these fingerprints, by host.
    Accept = Callable[[Mapping[str, str]], None]


class Login(NamedTuple):
    """How to log in to every host of the cluster; ``known_hosts`` has keys that the operator trusts already.

    ``targets`` has the addresses or DNS names for SSH, by a host's name or by its address in the cluster. ``more`` has
    further fields of a Connection, like the jump host. ``listed`` has the connections of an existing inventory, by
    their addresses. ``passwords`` are the fields that the operator typed.
    """

    user: str
    port: int
    key: Path | None
    known_hosts: Path
    targets: Mapping[str, str] = MappingProxyType({})
    more: Mapping[str, Any] = MappingProxyType({})
    listed: Mapping[str, Connection] = MappingProxyType({})
    passwords: Mapping[str, SecretStr] = MappingProxyType({})

    def connection(self, target: str) -> Connection:
        """Return the connection to the address or DNS name ``target``; it is not validated."""
        usual = {**self.more, "address": target, "user": self.user, "port": self.port, "key": self.key}
        return (self.listed.get(target) or Connection.model_construct(**usual)).model_copy(update=self.passwords)

    def hop(self, target: str) -> Hop:
        """Return the way to ``target``."""
        return hop_of(self.connection(target))

    def with_targets(self, more: Mapping[str, str]) -> Login:
        """Return the login with ``more`` addresses for SSH."""
        return self._replace(targets={**self.targets, **more})

    def target(self, name: str, address: str) -> str:
        """Return the address for SSH of the host with this name and this address in the cluster."""
        return self.targets.get(address) or self.targets.get(name) or address

    def host(self, name: str, address: str) -> Host:
        """Return a host with this login."""
        target = self.target(name, address)
        connection = dict(self.connection(target))
        try:
            return Host.model_validate(
                {"name": name, "connection": connection, "node_ip": None if target == address else address}
            )
        except ValidationError as e:
            raise input_error(f"host {name}", e, names={"connection": ""}) from e


def parse_ssh_addresses(options: Iterable[str]) -> dict[str, str]:
    """Return the addresses for SSH in the values of --ssh-address."""
    found = {}
    for option in options:
        host, _, target = option.partition("=")
        if not host or not target:
            raise InputError(f"--ssh-address {option}: is not NODE=ADDRESS", hint="like --ssh-address w1=192.0.2.21")
        try:
            found[canonical(host)] = TypeAdapter(SshHost).validate_python(target)
        except ValidationError as e:
            raise input_error(f"--ssh-address {host}", e) from e
    return found


def provisional_name(address: str) -> str:
    """Return a name for a host whose own name is not known yet."""
    return address.replace(":", "-").replace("_", "-").strip("-")


def resolve_address(address: str) -> str:
    """Return the IP address of a host name, or ``address`` itself if it is one."""
    try:
        return str(ip_address(address))
    except ValueError:
        return dns.lookup(address)[0]


def reached_at(address: str) -> str:
    """Return the IP address of the first master; raises InputError for one at which its API server cannot be."""
    try:
        found = resolve_address(address)
    except InputError as e:
        raise InputError(e.message, hint="give the IP address of the master") from e
    try:
        return node_address(found)
    except ValueError as e:
        raise InputError(f"{address}: {found} {e}" if found != address else f"{address} {e}") from e


def first_address(connection: Connection, known: str | None) -> str:
    """Return the IP address of the first master; empty if SSH may reach it although this machine knows none."""
    address = known or real_address(connection)
    try:
        return reached_at(address)
    except InputError:
        if connection.way or connection.jump:
            return ""
        raise


def own_address(ssh: Ssh, host: Host, master: HostReading) -> str:
    """Return the address that the API server of ``master`` advertises, or else the first one of its interfaces."""
    if flag := master.setting("kube-apiserver", "advertise-address"):
        with suppress(ValueError):
            return node_address(flag.value)
    return next((address for address in interfaces(ssh, host) if not is_loopback(address)), host.address)


def trust_jump_hosts(login: Login, first: Host, target: Path, accept: Accept) -> None:
    """Add the SSH keys of the jump hosts of ``first`` to ``target``; raises UnreachableError if one shows none."""
    with closing(ParamikoSsh(target)) as ssh:
        for error in _trust_jumps(ssh, login, [hop_of(first.connection)], target, accept):
            raise UnreachableError(f"jump host {error.message}", hint=error.hint or UNREACHABLE_HINT)


def _trust_jumps(
    ssh: ParamikoSsh, login: Login, hops: Iterable[Hop], target: Path, accept: Accept
) -> list[ScalerError]:
    """Add the keys of the jump hosts of ``hops`` that ``target`` lacks, the nearest first; return the errors."""
    errors = list[ScalerError]()
    for jump in dict.fromkeys(chain.from_iterable(hop.jumps for hop in hops)):
        if keys_of(target, jump.known_as):
            continue
        try:
            key = ssh.key_of(jump, jump.name)
        except UnreachableError as e:
            errors.append(e)
        else:
            _add_keys(login, {"the jump host": (jump, key)}, target, accept)
    return errors


def trust(
    login: Login, hosts: Mapping[str, Sequence[str]], target: Path, accept: Accept
) -> tuple[dict[str, str], dict[str, ScalerError]]:
    """Add the SSH keys of ``hosts`` to ``target``; each has the addresses or DNS names that are tried, in order.

    Returns the one that shows a key for each host, and the errors of the other hosts. Keys that the operator does not
    trust yet are confirmed by ``accept``. Raises HostKeyError if a key has changed, or is revoked.
    """
    with closing(ParamikoSsh(target)) as ssh:
        # A host whose jump host fails gets that error below.
        _trust_jumps(ssh, login, [login.hop(addresses[0]) for addresses in hosts.values()], target, accept)
        shown = run_each(hosts, lambda name: _first_key(ssh, login, hosts[name]))
    keys = {name: found for name, found in shown.items() if not isinstance(found, ScalerError)}
    _add_keys(login, keys, target, accept)
    errors = {name: error for name, error in shown.items() if isinstance(error, ScalerError)}
    return {name: hop.name for name, (hop, _) in keys.items()}, errors


def _add_keys(login: Login, keys: Mapping[str, tuple[Hop, paramiko.PKey]], target: Path, accept: Accept) -> None:
    revoked = revoked_keys(login.known_hosts)
    unknown = {}
    for name, (hop, key) in keys.items():
        address = hop.name
        if key.get_base64() in revoked:
            raise HostKeyError(
                f"{name} ({address}) shows {fingerprint(key)}, which {login.known_hosts} marks as revoked",
                hint="give the host a new SSH host key",
            )
        known = keys_of(login.known_hosts, hop.known_as)
        # A name may resolve only on the jump host.
        with suppress(InputError):
            known = known or keys_of(login.known_hosts, hop.entry(resolve_address(hop.address)))
        same = next((each for each in known if each.get_name() == key.get_name()), None)
        if same is not None and same != key:
            raise HostKeyError(
                f"{name} ({address}) shows {fingerprint(key)}, {login.known_hosts} has {fingerprint(same)}",
                hint="find out why; the connection may be intercepted",
            )
        if same is None:
            unknown[name if name == address else f"{name} ({address})"] = fingerprint(key)
    if unknown:
        accept(unknown)
    with target.open("a", encoding="utf-8") as file:
        file.writelines(f"{hop.known_as} {key.get_name()} {key.get_base64()}\n" for hop, key in keys.values())


def _first_key(ssh: ParamikoSsh, login: Login, addresses: Sequence[str]) -> tuple[Hop, paramiko.PKey]:
    errors = []
    hint = ""
    for address in addresses:
        host = Host.model_construct(name=address, connection=login.connection(address))
        try:
            return login.hop(address), ssh.host_key(host)
        except LoginError as e:
            raise UnreachableError(e.message, hint=f"check the user of the jump host; {e.hint}") from e
        except UnreachableError as e:
            errors.append(e.message)
            if isinstance(e, JumpHostError):
                hint = e.hint
    if not hint and (config := login.connection(addresses[0]).ssh_config):
        errors.append(f"check that a Host line of the SSH configuration {config} matches {addresses[0]}")
    raise UnreachableError("; ".join(errors), hint=hint)


def candidates(login: Login, name: str, address: str, node: Node | None, master: str) -> list[str]:
    """Return the addresses and DNS names at which SSH may answer for a host; the likeliest comes first.

    Only if the first ``master`` was not reached at its address in the cluster are there others: the Node's name in the
    master's domain, its external addresses, and its name.
    """
    first = login.target("", master)
    if not login.targets.keys() & {name, address} and (configured := _configured_name(login, name, address, first)):
        return [configured]
    if node is None or first == master or login.targets.keys() & {name, address}:
        return [login.target(name, address)]
    external = [each.address for each in node.status.addresses if each.type == "ExternalIP"]
    return list(dict.fromkeys([address, *_in_domain_of(first, name), *external, name]))


def _configured_name(login: Login, name: str, address: str, master: str) -> str | None:
    """Return the name by which the SSH configuration knows a host, if any.

    Other sites may have the same private addresses and names, so one with the jump host of the ``master`` comes first.
    """
    config = login.connection(master).ssh_config
    if config is None:
        return None
    known = aliases(config)
    short_name = name.partition(".")[0]
    names: list[str] = [*known.by_address.get(address, ()), address, *known.by_address.get(name, ()), name, short_name]
    usual = login.hop(master)
    for candidate in names + _in_domain_of(master, name):
        hop = login.hop(candidate)
        if (hop.via, hop.is_direct) != (usual.via, usual.is_direct):
            continue
        if candidate in known.spellings:
            return candidate
        if hop.user == usual.user and (not hop.is_direct or hop.identities == usual.identities):
            # Where a pattern matches the address, the usual search begins with it.
            return None if candidate == address else candidate
    return next((alias for alias in names if alias in known.spellings), None)


def _in_domain_of(master: str, name: str) -> list[str]:
    """Return ``name`` in the domain of ``master``, if that has one."""
    domain = "" if is_address(master) else master.partition(".")[2]
    return [f"{name.partition('.')[0]}.{domain}"] if domain else []


def must_be_the_node(login: Login, host: HostReading, node: Node | None) -> None:
    """Raise PreflightError if the address for SSH of ``node`` led to another machine."""
    target = login.target(host.name, host.address)
    if node and target != host.address and node.status.info.machine_id not in {"", host.facts.machine_id}:
        raise PreflightError(
            f"{target} is {host.facts.hostname}, another machine than node {node.name}",
            hint=f"add --ssh-address {node.name}=ADDRESS; nothing was written",
        )


class _Reading(Value):
    set_up: SetUp
    facts: AdoptionFacts


def read(ssh: Ssh, host: Host, wanted: str = "") -> HostReading:
    """Read ``host`` with one command.

    ``wanted`` may have the words ``binaries``, for their digests, and ``administrators``, for their kubeconfigs.
    """
    request = {"markers": list(MARKERS), "digests": "binaries" in wanted, "administrators": "administrators" in wanted}
    failed = "its components could not be read"
    found = host_script.read(ssh, host, "adopt.read", request, _Reading, failed=failed, timeout=120)
    return HostReading(name=host.name, address=host.address, set_up=found.set_up, facts=found.facts)


def read_each(ssh: Ssh, hosts: Sequence[Host], binaries_of: str) -> tuple[dict[str, HostReading], dict[str, str]]:
    """Read ``hosts`` in parallel, with the digests of one's binaries; return readings, and why others have none."""
    by_name = {host.name: host for host in hosts}
    found = run_each(by_name, lambda name: read(ssh, by_name[name], "binaries" if name == binaries_of else ""))
    readings = {name: result for name, result in found.items() if not isinstance(result, ScalerError)}
    return readings, {name: error.message for name, error in found.items() if isinstance(error, ScalerError)}


def unreachable_error(name: str, error: ScalerError) -> UnreachableError:
    """Return the error that a host without which nothing can be adopted does not answer."""
    other = f"if SSH goes to another address, add --ssh-address {name}=ADDRESS"
    return UnreachableError(f"{name}: {error.message}", hint=f"{error.hint or UNREACHABLE_HINT}; {other}")
