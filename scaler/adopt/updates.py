"""Write what the options of ``adopt --refresh`` ask for into an existing inventory."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING

from scaler import inventory
from scaler.adopt import files
from scaler.adopt.model import Variable
from scaler.clients.local import git_ignore
from scaler.clients.local.files import replace, write_atomically
from scaler.errors import InputError
from scaler.host import disk
from scaler.inventory.editing.yaml_file import YamlFile
from scaler.inventory.sources import SourceKind, Sources, kind_of
from scaler.model.summaries import host_list
from scaler.session.refused_commands import CONTROL_PLANE

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.adopt.commands import Command
    from scaler.model.inventory import Cluster, Host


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
        inventory.move(cluster, new, "loadbalancers")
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
