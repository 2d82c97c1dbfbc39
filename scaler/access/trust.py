"""Add the SSH keys of hosts to known_hosts: after the user has compared a fingerprint, or from another known_hosts."""

from __future__ import annotations

from contextlib import closing, suppress
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple

import paramiko
from paramiko.hostkeys import HostKeyEntry, InvalidHostKey

from scaler.clients.local.files import write_atomically
from scaler.clients.local.ssh_arguments import way_of_options
from scaler.clients.parallel import run_each
from scaler.clients.ssh import SSH_PORT, ParamikoSsh, fingerprint
from scaler.clients.ssh.hops import Hop, hop_of
from scaler.clients.ssh.known_hosts import all_keys_of, has_any_name, has_authority
from scaler.errors import UNREACHABLE_HINT, InputError, IntegrityError, PartialError, ScalerError, UnreachableError
from scaler.model.inventory import Connection, Host
from scaler.model.names import canonical
from scaler.nodes import logins

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from scaler.model.inventory import Cluster

# In a search for jump hosts, an SSH configuration is evaluated for at most this many hosts.
_SEARCHED = 50
_NOT_IN_FILE = "the file must have the hosts' addresses, as ssh writes them"


class SshTarget(NamedTuple):
    """A host by the name that the user gave, with the way there; ``host`` is None if the inventory lacks it."""

    name: str
    hop: Hop
    host: Host | None = None

    @property
    def names(self) -> set[str]:
        """Return the names of the host in a known_hosts file."""
        return {self.hop.known_as, self.hop.entry(self.host.name)} if self.host else {self.hop.known_as}

    @property
    def aliases(self) -> set[str]:
        """Return the names under which ssh may have recorded the host in the user's own known_hosts."""
        if self.hop.host_key_alias:
            return {self.hop.host_key_alias}
        resolved = self.host.resolved_ip if self.host else None
        return self.names | {self.hop.entry(name) for name in (f"{self.hop.address}.", resolved) if name}


class Keys(NamedTuple):
    """The fingerprints of the keys of each host, whether they are in known_hosts now, and why a host has none."""

    fingerprints: dict[str, tuple[str, ...]]
    trusted: bool
    missing: dict[str, str]
    hint: str

    @property
    def error(self) -> ScalerError | None:
        """Return the error that the command ends with."""
        return PartialError("\n".join(self.missing.values()), hint=self.hint) if self.missing else None


def targets(cluster: Cluster, names: Sequence[str], port: int | None, ssh_config: str = "") -> tuple[SshTarget, ...]:
    """Return the hosts called ``names``, in the inventory or by address; without names, all of the inventory."""
    known, found = cluster.ssh_hosts(), list[SshTarget]()
    # Of NAME=ADDRESS, as add-node takes it, only the address is needed.
    names = [name.partition("=")[2] or name for name in names]
    for name in dict.fromkeys(names or known):
        host = known.get(name) or cluster.host_named(name) or _host_at(cluster, canonical(name), port)
        if host is None:
            address = canonical(name)
            hop = _jump_host(cluster, address, port) or _new_host(cluster, address, port, ssh_config)
        else:
            hop = hop_of(host.connection)
            if port not in {None, SSH_PORT, hop.port}:
                raise InputError(f"{name} has port {hop.port} in {cluster.hosts_file}, not {port}")
        found.append(SshTarget(name, hop, host))
    return tuple(found)


def _new_host(cluster: Cluster, address: str, port: int | None, ssh_config: str) -> Hop:
    """Return the way to a host that the inventory lacks: add-node also reaches it like the others."""
    usual = logins.usual(list(cluster.hosts().values()))
    options: dict[str, Any] = {"port": port, "way": way_of_options(ssh_config)}
    given = Connection.model_construct(address=address, **{field: value for field, value in options.items() if value})
    connection = logins.completed(given, usual)
    if not connection.ssh_config:
        connection = connection.model_copy(update={"port": port or SSH_PORT})
    return hop_of(connection)


def _host_at(cluster: Cluster, address: str, port: int | None) -> Host | None:
    """Return the only host of the inventory with this address for SSH, unless it is also a jump host's."""
    hosts = cluster.hosts().values()
    found = [host for host in hosts if host.connection.address == address and port in {None, host.connection.port}]
    return found[0] if len(found) == 1 and not _jump_host(cluster, address, port) else None


def _jump_host(cluster: Cluster, name: str, port: int | None) -> Hop | None:
    """Return the jump host with this alias or address."""
    connections = [host.connection for host in cluster.hosts().values()]
    searched = [connection for connection in connections if connection.ssh_config][:_SEARCHED]
    searched += [connection for connection in connections if not connection.ssh_config]
    jumps = chain.from_iterable(hop_of(connection).jumps for connection in searched)
    return next((jump for jump in jumps if name in {jump.name, jump.address} and port in {None, jump.port}), None)


def jump_hosts_in(source: Path, hosts: Sequence[SshTarget]) -> tuple[SshTarget, ...]:
    """Return the jump hosts of ``hosts`` whose keys the known_hosts file ``source`` has."""
    known = _read(source)
    jumps = {jump.known_as: jump for jump in chain.from_iterable(host.hop.jumps for host in hosts)}
    own = {host.hop.known_as for host in hosts}
    return tuple(SshTarget(name, jump) for name, jump in jumps.items() if name not in own and known.lookup(name))


def unknown(cluster: Cluster) -> tuple[str, ...]:
    """Return the hosts of the inventory without a key in known_hosts; none is contacted."""
    path = cluster.settings.known_hosts
    known = _read(path) if path.exists() else paramiko.HostKeys()
    return tuple(host.name for host in targets(cluster, (), None) if not known.lookup(host.hop.known_as))


def show(cluster: Cluster, hosts: Sequence[SshTarget]) -> Keys:
    """Return the fingerprint of the key that each host presents; nothing is changed."""
    found, errors = _fetch_keys(cluster, hosts)
    return _summarize(found, errors, trusted=False)


class PresentedKeys(NamedTuple):
    """The keys that ``hosts`` have presented, and the errors of those that have not, by name."""

    hosts: Sequence[SshTarget]
    found: Mapping[str, paramiko.PKey]
    errors: Mapping[str, ScalerError]

    @property
    def fingerprints(self) -> dict[str, str]:
        """The fingerprint of each key, by the name and the address of its host."""
        addresses = {host.name: host.hop.address for host in self.hosts}
        fingerprints = {}
        for name, key in self.found.items():
            label = name if name == addresses[name] else f"{name} ({addresses[name]})"
            fingerprints[label] = fingerprint(key)
        return fingerprints


def fetch(cluster: Cluster, hosts: Sequence[SshTarget]) -> PresentedKeys:
    """Return the keys that ``hosts`` present, for the operator to confirm."""
    return PresentedKeys(hosts, *_fetch_keys(cluster, hosts))


def fetch_new(cluster: Cluster, hosts: Sequence[Host]) -> PresentedKeys | None:
    """Return the keys of those ``hosts`` that have none yet, if any; preflight reports a host that is down."""
    named = [SshTarget(host.name, hop_of(host.connection), host) for host in hosts if not host.off_on_standby]
    with suppress(UnreachableError):
        if new := without_key(cluster, named):
            return fetch(cluster, new)
    return None


def add_confirmed(cluster: Cluster, keys: PresentedKeys) -> Keys:
    """Add the ``keys`` that the operator has confirmed to known_hosts."""
    _write(cluster.settings.known_hosts, keys.hosts, {name: [key] for name, key in keys.found.items()})
    return _summarize(keys.found, keys.errors, trusted=True)


def without_key(cluster: Cluster, hosts: Sequence[SshTarget]) -> list[SshTarget]:
    """Return the ``hosts`` of which known_hosts says nothing; a changed key is never replaced by a prompt."""
    path = cluster.settings.known_hosts
    if path.exists() and has_authority(path):
        return []
    return [host for host in hosts if not path.exists() or not all_keys_of(path, host.hop.known_as)]


def trust(cluster: Cluster, hosts: Sequence[SshTarget], expected: Sequence[str]) -> Keys:
    """Replace the keys of ``hosts`` in known_hosts by those that they present.

    ``expected`` has the fingerprint of each host. Raises IntegrityError if a host has another one; then nothing is
    changed.
    """
    if len(expected) != len(hosts):
        raise InputError(
            f"{len(hosts)} hosts, but {len(expected)} fingerprints", hint="give one for each host, in the same order"
        )
    found, errors = _fetch_keys(cluster, hosts)
    wanted = {host.name: digest for host, digest in zip(hosts, expected, strict=True)}
    shown = {name: fingerprint(key) for name, key in found.items()}
    others = [f"{n} shows {key}, not {wanted[n]}; it is not trusted" for n, key in shown.items() if key != wanted[n]]
    if others:
        raise IntegrityError(
            "\n".join(others),
            hint="compare it with the fingerprint on the host's own console: the connection may be intercepted",
        )
    _write(cluster.settings.known_hosts, hosts, {name: [key] for name, key in found.items()})
    return _summarize(found, errors, trusted=True)


def import_keys(cluster: Cluster, hosts: Sequence[SshTarget], source: Path) -> Keys:
    """Replace the keys of ``hosts`` in known_hosts by those in ``source``, a file like it; no host is contacted."""
    known, found, missing = _read(source), dict[str, list[paramiko.PKey]](), dict[str, str]()
    for host in hosts:
        keys = {key.asbytes(): key for name in sorted(host.aliases) for key in (known.lookup(name) or {}).values()}
        if keys:
            found[host.name] = list(keys.values())
        else:
            missing[host.name] = f"{source} has no key of {host.name} ({', '.join(sorted(host.names))})"
    if not found:
        raise InputError("\n".join(missing.values()), hint=_NOT_IN_FILE)
    _write(cluster.settings.known_hosts, hosts, found)
    shown = {name: tuple(map(fingerprint, keys)) for name, keys in found.items()}
    return Keys(shown, trusted=True, missing=missing, hint=_NOT_IN_FILE)


def _read(source: Path) -> paramiko.HostKeys:
    """Read a known_hosts file; lines that paramiko does not support are left out."""
    try:
        lines = source.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError as e:
        raise InputError(f"{source}: {e.strerror or e}") from e
    found = paramiko.HostKeys()
    for line in lines:
        entry = None
        with suppress(InvalidHostKey, paramiko.SSHException):
            entry = None if line.startswith(("#", "@")) else HostKeyEntry.from_line(line)
        if entry and entry.key:
            for name in entry.hostnames or ():
                found.add(name, entry.key.get_name(), entry.key)
    return found


def _fetch_keys(
    cluster: Cluster, hosts: Sequence[SshTarget]
) -> tuple[dict[str, paramiko.PKey], dict[str, ScalerError]]:
    """Return the key of each host, and why others have none; raises an error if all have none."""
    by_name = {host.name: host for host in hosts}
    with closing(ParamikoSsh(cluster.settings.known_hosts)) as ssh:

        def key(name: str) -> paramiko.PKey:
            target = by_name[name]
            return ssh.host_key(target.host) if target.host else ssh.key_of(target.hop, name)

        results = run_each(by_name, key)
    errors = {name: result for name, result in results.items() if isinstance(result, ScalerError)}
    if len(errors) == len(hosts):
        first = next(iter(errors.values()))
        if len(errors) == 1 and (first.hint or not isinstance(first, UnreachableError)):
            raise first
        message = "\n".join(error.message for error in errors.values())
        raise UnreachableError(message, hint=_next_steps(errors))
    found = {name: result for name, result in results.items() if not isinstance(result, ScalerError)}
    return found, errors


def _summarize(found: Mapping[str, paramiko.PKey], errors: Mapping[str, ScalerError], *, trusted: bool) -> Keys:
    fingerprints: dict[str, tuple[str, ...]] = {name: (fingerprint(key),) for name, key in found.items()}
    missing = {name: error.message for name, error in errors.items()}
    return Keys(fingerprints, trusted, missing, _next_steps(errors))


def _next_steps(errors: Mapping[str, ScalerError]) -> str:
    """Return each hint once: the hosts behind one jump host all have its error."""
    return "\n".join(dict.fromkeys(error.hint or UNREACHABLE_HINT for error in errors.values()))


def _write(path: Path, hosts: Sequence[SshTarget], keys: Mapping[str, Sequence[paramiko.PKey]]) -> None:
    """Replace the keys of the ``hosts`` that have new ``keys``; all other lines stay."""
    old = path.read_text(encoding="utf-8").splitlines() if path.exists() else []
    replaced = set[str]().union(*(host.names for host in hosts if host.name in keys))
    kept = [line for line in old if not has_any_name(line, replaced)]
    new = [
        f"{','.join(sorted(host.names))} {key.get_name()} {key.get_base64()}"
        for host in hosts
        for key in keys.get(host.name, ())
    ]
    write_atomically(path, "\n".join([*kept, *new, ""]).encode())
