"""Read the cluster of an existing inventory again, apply the options, and compare both."""

from __future__ import annotations

import shutil
from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from itertools import count
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import ValidationError

from scaler.adopt import files, hosts, installer
from scaler.adopt.compare import differences, of_workers
from scaler.adopt.hosts import Login
from scaler.adopt.model import Variable
from scaler.adopt.service import NoApiServerError, copy_host_keys, fetch_keys, read_cluster, with_login
from scaler.clients.local import git_ignore
from scaler.clients.local.files import private_directory, replace, write_atomically
from scaler.clients.silence import is_silent
from scaler.clients.ssh.known_hosts import copy_other_hosts
from scaler.engine import lock
from scaler.errors import InputError, UnreachableError
from scaler.host import disk
from scaler.install.reference import stored
from scaler.inventory import connections, reading, writing
from scaler.inventory.api_endpoint import reporting_file_errors
from scaler.inventory.editing.yaml_file import YamlFile
from scaler.inventory.sources import SourceKind, Sources, kind_of
from scaler.model.base import input_error
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster, Connection, Host
from scaler.model.summaries import host_list
from scaler.session.inventories import directory_of
from scaler.session.refused_commands import CONTROL_PLANE
lazy from scaler.adopt.commands import Command

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
    from pathlib import Path

    from pydantic import SecretStr

    from scaler.adopt.compare import InventoryDifference
    from scaler.adopt.hosts import Accept
    from scaler.adopt.service import Adopted, Choices
    from scaler.model.inventory import Cluster, Host
    from scaler.model.ssh_ways import SshWay


class LoginOptions(NamedTuple):
    """The ``fields`` of a Connection that the operator gave with --refresh; ``way`` gets the user of jump hosts."""

    fields: Mapping[str, Any]
    passwords: Mapping[str, SecretStr]
    way: Callable[[str], SshWay | None]


def refresh(
    name: str,
    directory: Path | None,
    options: LoginOptions,
    accept: Accept,
    progress: Callable[[str], None],
    choices: Choices,
) -> tuple[Cluster, tuple[InventoryDifference, ...], list[Finding]]:
    """Read the cluster of an existing inventory again; return the inventory, its differences, and warnings.

    Nothing is changed, except for .gitignore, an installer that the inventory lacks, and what the ``choices`` ask for.
    """
    place = directory or directory_of(name)
    written = reading.read(place)
    warnings = _ignore_secrets(written)
    fields = _login_fields(written, options)
    readdressed = readdressed_hosts(written, hosts.parse_ssh_addresses(choices.ssh_addresses))
    choices = choices._replace(existing=written)
    edits_hosts = readdressed or choices.loadbalancers or choices.installer_inventory
    may_find_keys = edits_hosts or fields != options.passwords
    # A running change could not write the hosts at its end, and could lose the host keys that it adds.
    needs_lock = may_find_keys or choices.known_hosts
    with lock.locked(written.name, "adopt --refresh") if needs_lock else nullcontext(), private_directory() as private:
        if choices.known_hosts:
            copy_host_keys(choices.known_hosts, written.settings.known_hosts, progress)
        found = _read_again(with_login(written.with_hosts(readdressed), fields), private, accept, progress, choices)
        with reporting_file_errors():
            if may_find_keys:
                copy_other_hosts(private / "known_hosts", written.settings.known_hosts)
            for message in _apply_choices(written, found, readdressed, choices):
                progress(message)
    cluster = installer.record(reading.read(place), found.variables, progress, warnings.append)
    warnings += fetch_keys(with_login(_without(cluster, found.skipped), fields), choices, progress)
    warnings += found.skipped.values()
    if choices.installer_inventory or cluster.settings.installer != written.settings.installer:
        warnings += installer.warnings(cluster)
    if with_login(cluster, fields) != with_login(cluster, options.passwords):
        fix = f"if other commands need them, set them in {cluster.directory}"
        warnings.append(Finding.action("login-not-saved", "the login options were used, but not saved", fix=fix))
    different = differences(cluster, found.variables, found.groups, found.commands, found.skipped)
    return cluster, (*different, *of_workers(cluster, found.workers.read)), warnings


def _ignore_secrets(cluster: Cluster) -> list[Finding]:
    """Make git ignore the secrets that the inventory has already; a comparison also works if that is read-only."""
    try:
        git_ignore.ignore_credentials(cluster)
        for directory in stored.versions(cluster.settings):
            stored.ignore_secrets(directory)
    except InputError as e:
        return [Finding.action("gitignore-not-written", e.message, fix=e.hint)]
    return []


def _login_fields(cluster: Cluster, options: LoginOptions) -> dict[str, Any]:
    """Return the fields of each host's connection that the ``options`` replace; raises InputError for a bad value."""
    usual = cluster.masters[0].connection
    fields = dict(options.fields)
    explicit = {"port", "user"} & {*fields, *(usual.explicit or ())}
    if way := options.way(fields.get("user", usual.user)):
        fields |= {"way": None, "jump": None} | connections.way_fields(way, explicit)
    elif fields and explicit and usual.ssh_config:
        fields["explicit"] = tuple(sorted(explicit))
    try:
        Connection.model_validate(dict(usual) | fields)
    except ValidationError as e:
        raise input_error("the login options", e) from e
    return {**fields, **options.passwords}


def _read_again(
    cluster: Cluster, directory: Path, accept: Accept, progress: Callable[[str], None], choices: Choices
) -> Adopted:
    """Read ``cluster`` through its first master that answers, and write a new inventory into ``directory``."""
    errors = []
    for master in cluster.masters:
        try:
            return _read_through(master, cluster, directory, accept, progress, choices)
        except (UnreachableError, NoApiServerError) as e:
            if not (is_silent(e) or isinstance(e, NoApiServerError)):
                raise
            errors.append(e)
    raise errors[-1]


def _read_through(
    master: Host, cluster: Cluster, directory: Path, accept: Accept, progress: Callable[[str], None], choices: Choices
) -> Adopted:
    own = master.connection
    targets = {key: host.connection.address for host in cluster.hosts().values() for key in (host.name, host.address)}
    listed = {host.connection.address: host.connection for host in (*cluster.hosts().values(), master)}
    login = Login(own.user, own.port, own.key, cluster.settings.known_hosts, targets, dict(own), listed)
    # Masters that scaler added have no administrator's kubeconfig.
    with suppress(OSError):
        shutil.copy(cluster.settings.admin_kubeconfig, directory / "admin.kubeconfig")
    # The master's DNS name may resolve only on the jump host.
    at = master.node_ip if own.jump or own.way else None
    return read_cluster(own.address, cluster.name, directory, login, accept, progress, choices, at)


def _apply_choices(cluster: Cluster, found: Adopted, readdressed: Sequence[Host], choices: Choices) -> Iterator[str]:
    """Copy what the ``choices`` ask for into the inventory of ``cluster``; yield a line for each."""
    addresses = dict(ChainMap(*found.groups.values()))
    for host in readdressed:
        if host.name not in addresses or addresses[host.name] in found.skipped:
            skipped = found.skipped.get(host.address)
            why = skipped.message if skipped else "it is no host of the running cluster"
            raise InputError(f"--ssh-address {host.name}: {why}", hint="correct the option, or set its ansible_host")
    if found.named_balancers and (choices.loadbalancers or choices.installer_inventory):
        yield from add_load_balancers(cluster, found.named_balancers, found.variables, found.commands)
    if readdressed:
        yield set_ssh_addresses(cluster, readdressed, addresses)
    if choices.administrator:
        yield replace_kubeconfig(cluster, (found.directory / "admin.kubeconfig").read_bytes())
    if choices.reference and found.workers.model:
        yield stored.replace(cluster.settings.worker_model or cluster.directory / stored.PLACE, found.workers.model)
        if cluster.settings.adopted and not cluster.settings.worker_model:
            model = [each for each in found.variables if each.name == "worker_model"]
            yield f"wrote worker_model to {files.set_variables(cluster.directory, model)}"


def _without(cluster: Cluster, addresses: Collection[str]) -> Cluster:
    """Return ``cluster`` without the masters and etcd members at ``addresses``."""
    masters = tuple(host for host in cluster.masters if host.address not in addresses)
    etcd = tuple(host for host in cluster.etcd if host.address not in addresses)
    return cluster.model_copy(update={"masters": masters or cluster.masters, "etcd": etcd or cluster.etcd})


def readdressed_hosts(cluster: Cluster, given: Mapping[str, str]) -> list[Host]:
    """Return the hosts that get another address for SSH; raises InputError if scaler could not write it."""
    changed = []
    for host in cluster.hosts().values():
        target = given.get(host.name) or given.get(host.address)
        if target in {None, host.connection.address}:
            continue
        place = Sources(cluster.hosts_file, cluster.directory).place("ansible_host", host.listed_as or host.name)
        if kind_of(cluster.hosts_file) is not SourceKind.YAML or not place.startswith(f"{cluster.hosts_file}:"):
            raise InputError(
                f"--ssh-address {host.name}: scaler cannot edit its address in {place or cluster.hosts_file}",
                hint=f"set ansible_host to {target} and node_ip to {host.address} there; nothing was written",
            )
        connection = host.connection.model_copy(update={"address": target})
        node_ip = None if host.by_dns else host.address
        changed.append(host.model_copy(update={"connection": connection, "node_ip": node_ip}))
    return changed


def set_ssh_addresses(cluster: Cluster, hosts: Sequence[Host], addresses: Mapping[str, str]) -> str:
    """Write the addresses for SSH of ``hosts``, and their ``addresses`` in the cluster; return a message."""
    file = YamlFile(cluster.hosts_file.read_bytes().decode())
    for host in hosts:
        name = host.listed_as or host.name
        for place in list(file.places(name)):
            if "ansible_host" in file.keys((*place, name)):
                file.set_variable(place, name, "node_ip", addresses[host.name])
                file.set_variable(place, name, "ansible_host", host.connection.address)
    replace(cluster.hosts_file, str(file).encode())
    return f"wrote ansible_host of {host_list([host.name for host in hosts])} to {cluster.hosts_file}"


def add_load_balancers(
    cluster: Cluster, hosts: Sequence[Host], variables: Sequence[Variable], commands: Sequence[Command]
) -> Iterator[str]:
    """Add ``hosts`` to the load balancers, with their VIP, and allow the commands that lacked them; yield messages."""
    known = {host.name for host in cluster.loadbalancers}
    if new := [host for host in hosts if host.name not in known]:
        writing.move(cluster, new, "loadbalancers")
        yield f"added {host_list([host.name for host in new])} to the load balancers in {cluster.hosts_file}"
    settings = cluster.settings
    changed = [each for each in variables if each.name == "vip" and each.value == settings.api_host != settings.vip]
    allowed = {command.name for command in commands if command.supported and command.name in CONTROL_PLANE}
    if new and allowed & settings.refused_commands.keys():
        refused = {name: why for name, why in settings.refused_commands.items() if name not in allowed}
        changed.append(Variable(name="refused_commands", value={**refused}, source="scaler adopt"))
    if changed:
        path = files.set_variables(cluster.directory, changed)
        yield f"wrote {' and '.join(each.name for each in changed)} to {path}"


def replace_kubeconfig(cluster: Cluster, content: bytes) -> str:
    """Write the administrator's kubeconfig, keep a copy of the old one, and return a message."""
    settings = cluster.settings
    path = settings.admin_kubeconfig
    git_ignore.ignore_credentials(cluster)
    git_ignore.must_be_untracked(path)
    if not path.exists():
        write_atomically(path, content, mode=0o600)
        return f"wrote {path}"
    if path.read_bytes() == content:
        return f"{path} is up to date"
    # That directory is kept out of git and out of the pods of jobs.
    disk.make_directories(settings.pki_dir, 0o700)
    names = (settings.pki_dir / f"{path.name}.{number}" for number in count(1))
    old = next(name for name in names if not name.exists())
    write_atomically(old, path.read_bytes(), mode=0o600)
    replace(path, content)
    return f"replaced {path}; the old file is {old}"
