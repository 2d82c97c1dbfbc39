"""Log in to the hosts of a cluster, whose SSH keys the operator has confirmed, and read each of them once."""

from __future__ import annotations

from contextlib import closing, suppress
from ipaddress import ip_address
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import TypeAdapter, ValidationError

from scaler.adopt.model import AdoptionFacts, HostReading
from scaler.drivers.installer import MARKERS
from scaler.errors import InputError, PreflightError, ScalerError, UnreachableError
from scaler.facts.components.collect import SetUp
from scaler.gateways import dns
from scaler.gateways.parallel import run_each
from scaler.gateways.ssh import SSH_PORT, HostKeyError, LoginError, ParamikoSsh, fingerprint, host_script
from scaler.gateways.ssh.known_hosts import keys_of, revoked_keys
from scaler.model.base import Value, input_error
from scaler.model.endpoints import split_host_port
from scaler.model.inventory import Connection, Host
from scaler.model.names import SshEndpoint, SshHost, User, canonical, is_address, node_address

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from pathlib import Path

    import paramiko
    from pydantic import SecretStr

    from scaler.gateways.ssh import Ssh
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


def parse_jump(option: str, user: str) -> dict[str, str]:
    """Return the fields of a Connection in the value of --jump; ``user`` is the default there too."""
    own, _, host = option.rpartition("@")
    if host.count(":") > 1 and "[" not in host:
        host = f"[{host}]"
    endpoint = host if ":" in host.rpartition("]")[2] else f"{host}:{SSH_PORT}"
    try:
        return {
            "jump": TypeAdapter(SshEndpoint).validate_python(endpoint),
            "jump_user": TypeAdapter(User).validate_python(own or user),
        }
    except ValidationError as e:
        raise input_error("--jump", e) from e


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


def trust_jump_hosts(login: Login, first: Host, target: Path, accept: Accept) -> None:
    """Add the SSH keys of all jump hosts to ``target``; raises UnreachableError if that of ``first`` shows none."""
    for jump in dict.fromkeys(each.jump for each in (first.connection, *login.listed.values()) if each.jump):
        address, port = split_host_port(jump)
        direct = Login(login.user, port, login.key, login.known_hosts)
        for error in trust(direct, {"the jump host": [address]}, target, accept)[1].values():
            if jump == first.connection.jump:
                raise UnreachableError(f"jump host {error.message}", hint="check its address, port and sshd")


def trust(
    login: Login, hosts: Mapping[str, Sequence[str]], target: Path, accept: Accept
) -> tuple[dict[str, str], dict[str, ScalerError]]:
    """Add the SSH keys of ``hosts`` to ``target``; each has the addresses or DNS names that are tried, in order.

    Returns the one that shows a key for each host, and the errors of the other hosts. Keys that the operator does not
    trust yet are confirmed by ``accept``. Raises HostKeyError if a key has changed, or is revoked.
    """
    revoked = revoked_keys(login.known_hosts)
    with closing(ParamikoSsh(target)) as ssh:
        shown = run_each(hosts, lambda name: _first_key(ssh, login, hosts[name]))
    keys = {name: found for name, found in shown.items() if not isinstance(found, ScalerError)}
    unknown = {}
    for name, (address, key) in keys.items():
        if key.get_base64() in revoked:
            raise HostKeyError(
                f"{name} ({address}) shows {fingerprint(key)}, which {login.known_hosts} marks as revoked",
                hint="give the host a new SSH host key",
            )
        port = login.connection(address).port
        known = keys_of(login.known_hosts, _entry(address, port))
        # A name may resolve only on the jump host.
        with suppress(InputError):
            known = known or keys_of(login.known_hosts, _entry(resolve_address(address), port))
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
        file.writelines(
            f"{_entry(at, login.connection(at).port)} {key.get_name()} {key.get_base64()}\n"
            for at, key in keys.values()
        )
    errors = {name: error for name, error in shown.items() if isinstance(error, ScalerError)}
    return {name: address for name, (address, _) in keys.items()}, errors


def _first_key(ssh: ParamikoSsh, login: Login, addresses: Sequence[str]) -> tuple[str, paramiko.PKey]:
    errors = []
    for address in addresses:
        try:
            return address, ssh.host_key(Host.model_construct(name=address, connection=login.connection(address)))
        except LoginError as e:
            raise UnreachableError(e.message, hint=f"check the user of the jump host; {e.hint}") from e
        except UnreachableError as e:
            errors.append(e.message)
    raise UnreachableError("; ".join(errors))


def candidates(login: Login, name: str, address: str, node: Node | None, master: str) -> list[str]:
    """Return the addresses and DNS names at which SSH may answer for a host; the likeliest comes first.

    Only if the first ``master`` was not reached at its address in the cluster are there others: the Node's name in the
    master's domain, its external addresses, and its name.
    """
    first = login.target("", master)
    if node is None or first == master or login.targets.keys() & {name, address}:
        return [login.target(name, address)]
    domain = "" if is_address(first) else first.partition(".")[2]
    beside = [f"{name.partition('.')[0]}.{domain}"] if domain else []
    external = [each.address for each in node.status.addresses if each.type == "ExternalIP"]
    return list(dict.fromkeys([address, *beside, *external, name]))


def must_be_the_node(login: Login, host: HostReading, node: Node | None) -> None:
    """Raise PreflightError if the address for SSH of ``node`` led to another machine."""
    target = login.target(host.name, host.address)
    if node and target != host.address and node.status.info.machine_id not in {"", host.facts.machine_id}:
        raise PreflightError(
            f"{target} is {host.facts.hostname}, another machine than node {node.name}",
            hint=f"add --ssh-address {node.name}=ADDRESS; nothing was written",
        )


def _entry(address: str, port: int) -> str:
    return address if port == SSH_PORT else f"[{address}]:{port}"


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
    return UnreachableError(f"{name}: {error.message}", hint=f"check address, port and sshd; {other}")
