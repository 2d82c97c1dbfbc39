"""Write the first inventory of a cluster."""

from __future__ import annotations

import json
import os
import re
import shlex
from importlib.resources import files
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

import jinja2

from scaler import assets
from scaler.clients.local import git_ignore, releases, safe_yaml
from scaler.clients.local.files import new_directory, write_atomically
from scaler.clients.local.places import roots
from scaler.clients.local.ssh_arguments import way_of_options
from scaler.clients.ssh.hops import real_address
from scaler.errors import InputError
from scaler.inventory import connections, host_lists, reading
from scaler.inventory.editing.literals import as_text
from scaler.inventory.variables import all_names, unknown
from scaler.model.endpoints import join_host_port
from scaler.model.findings import Finding
from scaler.model.inventory import Connection, Settings
from scaler.model.names import canonical, is_address
from scaler.model.plans.endpoint import find_single_point
from scaler.session.addresses import unresolved
from scaler.session.inventories import directory_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from scaler.model.inventory import Cluster
    from scaler.setup.existing import ExistingCluster

# The first letters of hosts that are given without a name.
LETTERS = {"masters": "m", "etcd": "e", "loadbalancers": "lb", "workers": "w", "standby": "w"}
_FILES = ("pki_dir", "admin_kubeconfig", "binaries_manifest", "known_hosts")
_NETWORKS = {"pod_cidr": "10.244.0.0/16", "service_cidr": "10.96.0.0/16", "cluster_dns": "10.96.0.10"}
_MANUAL = "reference/inventory.md"
_FILE_ENDINGS = (".txt", ".csv", ".list", ".lst", ".ini", ".yml", ".yaml", ".json")


class Draft(NamedTuple):
    """What is known of the new inventory: the addresses of its hosts by group and name, and its variables.

    ``node_ips`` has the addresses in the cluster that differ from those for SSH.
    """

    groups: Mapping[str, Mapping[str, str]]
    variables: Mapping[str, object]
    kubeconfig: str = ""
    node_ips: Mapping[str, str] = MappingProxyType({})

    def with_variables(self, more: Mapping[str, object]) -> Draft:
        """Return the draft with ``more`` variables."""
        return self._replace(variables={**self.variables, **more})

    @property
    def missing(self) -> tuple[str, ...]:
        """Return the required variables that are not known."""
        required = {name for name, field in Settings.model_fields.items() if field.is_required()}
        return tuple(sorted(required - {"cluster_name", *_FILES} - self.variables.keys()))


def of_new_cluster(
    given: Mapping[str, Mapping[str, str]], node_ips: Mapping[str, str], variables: Mapping[str, object]
) -> Draft:
    """Return the inventory of a cluster that scaler init creates: its first master, and all other nodes on standby.

    With a VIP and without load balancers, the masters are the load balancers.
    """
    masters, etcd = (list(given.get(group, {}).items()) for group in ("masters", "etcd"))
    if not masters:
        raise InputError("a cluster needs at least one master", hint="like --masters m1=192.0.2.11")
    others = (*masters[1:], *etcd[1:], *given.get("workers", {}).items(), *given.get("standby", {}).items())
    if variables.get("vip") and not given.get("loadbalancers"):
        variables = {**variables, "masters_are_loadbalancers": True}
    groups = {
        "masters": dict(masters[:1]),
        "etcd": dict(etcd[:1] or masters[:1]),
        "loadbalancers": dict(given.get("loadbalancers") or (masters if variables.get("vip") else {})),
        "standby": dict(others),
    }
    endpoint = _endpoint({**groups, "masters": dict(masters)}, node_ips, variables)
    return Draft(groups, {**_NETWORKS, "api_endpoint": endpoint, **variables}, node_ips=node_ips)


def of_existing_cluster(
    given: Mapping[str, Mapping[str, str]],
    node_ips: Mapping[str, str],
    known: ExistingCluster,
    variables: Mapping[str, object],
) -> Draft:
    """Return the inventory of a running cluster; groups that are ``given`` replace those that the API reports."""
    masters = given.get("masters") or known.masters
    groups = {
        **given,
        "masters": masters,
        "etcd": given.get("etcd") or masters,
        "workers": given.get("workers") or known.workers,
    }
    endpoint = _endpoint(groups, node_ips, variables)
    return Draft(groups, {"api_endpoint": endpoint, **known.variables, **variables}, known.kubeconfig, node_ips)


def next_steps(draft: Draft, given: Mapping[str, Mapping[str, str]], name: str) -> Iterator[str]:
    """Yield the commands of the first day, in their order."""
    option = f"--cluster {shlex.quote(name)}"
    # Without internet access, the check says how to bring the binaries and their digests.
    digests = f"inventory check {option}" if releases.offline() else f"inventory digests {option}"
    if draft.kubeconfig:
        yield from (
            f"trust --known-hosts ~/.ssh/known_hosts {option}",
            digests,
            f"status {option}",
        )
        return
    yield from (f"trust {option}", digests, f"init {option}")
    if members := [name for name in list(given.get("etcd", ()))[1:] if name not in given["masters"]]:
        yield f"add-etcd {' '.join(members)} {option}"
    if masters := list(given["masters"])[1:]:
        yield f"add-master {' '.join(masters)} {option}"
    if workers := given.get("workers"):
        yield f"add-node {' '.join(workers)} {option}"


def warnings(cluster: Cluster, draft: Draft, given: Mapping[str, Mapping[str, str]]) -> list[Finding]:
    """Return the warnings about the inventory that was written from ``draft``."""
    found = unresolved(cluster.hosts().values())
    several = len(given.get("masters") or draft.groups["masters"]) > 1 or len(cluster.loadbalancers) > 1
    later_masters = [host for host in cluster.standby if host.name in given.get("masters", ())]
    if several and (single := find_single_point(cluster, new_masters=later_masters)):
        option = "a second load balancer" if cluster.settings.vip else "--vip"
        before_init = "" if draft.kubeconfig else f"write the inventory again with {option}; or, after init, "
        found.append(Finding.action("single-point-of-failure", single.message, fix=before_init + single.next))
    return found


def _endpoint(
    groups: Mapping[str, Mapping[str, str]], node_ips: Mapping[str, str], variables: Mapping[str, object]
) -> str:
    """Return the endpoint at the VIP, or else at the first load balancer, or else at the first master."""
    balancers = groups.get("loadbalancers", {})
    first = next(iter(balancers or groups["masters"]), "")
    for_ssh = {**groups["masters"], **balancers}.get(first, "")
    address = variables.get("vip") or node_ips.get(first) or _without_alias(for_ssh, variables)
    # On a master, port 6443 belongs to its API server.
    return join_host_port(str(address), 8443 if balancers.keys() & groups["masters"].keys() else 6443)


def _without_alias(address: str, variables: Mapping[str, object]) -> str:
    """Return the HostName of an alias in the SSH configuration of ``variables``; nodes cannot resolve the alias."""
    if not address or is_address(address) or variables.keys().isdisjoint(connections.WAY_NAMES):
        return address
    way = connections.fields("--set", variables).get("way")
    return real_address(Connection.model_construct(address=address, way=way))


def way_variables(variables: Mapping[str, object], ssh_config: str, jump: str, jump_key: Path | None) -> dict[str, str]:
    """Return the variables for --ssh-config, --jump and --jump-key; ``variables`` are those of --set."""
    way = way_of_options(ssh_config, jump, jump_key, str(variables.get("ansible_user") or "root"))
    found = way.variables if way else {}
    if twice := sorted(found.keys() & variables.keys()):
        raise InputError(f"--set {twice[0]}: --jump or --ssh-config sets it too", hint="use one of them")
    return found


def hosts(given: Mapping[str, Iterable[str]]) -> dict[str, dict[str, str]]:
    """Return the hosts of each group, which are written as NAME=ADDRESS or ADDRESS.

    An address can be a DNS name. A host that is in another group too can be given by its name or address alone.
    """
    words = {group: host_lists.split(texts) for group, texts in given.items()}
    addresses = dict[str, str]()
    for group, each in words.items():
        for name, _, address in (word.partition("=") for word in each if "=" in word):
            if addresses.setdefault(name, address) != address:
                raise InputError(f"--{group} {name}={address}: there are two hosts called {name}")
    found = dict[str, dict[str, str]]()
    for group, each in words.items():
        for word in each:
            name = word.partition("=")[0]
            if name not in addresses:
                _must_be_host(group, word)
                same = next((other for other, address in addresses.items() if address == word), None)
                name = same or (_free(LETTERS[group], set(addresses)) if is_address(word) else canonical(word))
                addresses[name] = word
            if name in found.setdefault(group, {}):
                raise InputError(f"--{group} {word}: the host {name} is there twice")
            found[group][name] = addresses[name]
    return found


def node_ips(texts: Iterable[str]) -> dict[str, str]:
    """Return the address in the cluster of each host, from NAME=ADDRESS."""
    found = dict[str, str]()
    for word in host_lists.split(texts):
        name, _, address = word.partition("=")
        if not address or found.setdefault(name, address) != address:
            raise InputError(f"--node-ip {word}: give each host once, as NAME=ADDRESS", hint="like m1=10.0.0.11")
    return found


def _must_be_host(group: str, word: str) -> None:
    """Refuse the name of a file, which would pass for a DNS name."""
    if word.lower().endswith(_FILE_ENDINGS) or (not is_address(word) and os.path.isfile(word)):  # noqa: PTH113 - it never raises
        raise InputError(
            f"--{group} {word}: this is a file, not a host",
            hint=f'for the hosts in it, use --{group} "$(cat {shlex.quote(word)})"; for one host, NAME=ADDRESS',
        )


def _free(letters: str, taken: set[str]) -> str:
    return next(name for number in range(1, len(taken) + 2) if (name := f"{letters}{number}") not in taken)


def place(name: str) -> Path:
    """Return the directory for the inventory of cluster ``name``; refuse one that exists.

    It is where --cluster NAME finds it: in the first directory of $SCALER_INVENTORIES, or in ./inventories.
    """
    try:
        existing: Path | None = directory_of(name)
    except InputError:
        existing = None
    directory = (Path(name) if "/" in name else roots()[0] / name).absolute()
    if existing or (directory.exists() and (not directory.is_dir() or any(directory.iterdir()))):
        raise InputError(
            f"{existing or directory} exists already: it is left as it is",
            hint=f"see it with: scaler inventory show --cluster {shlex.quote(name)}; or choose another name",
        )
    return directory


def write(directory: Path, draft: Draft) -> Cluster:
    """Write the inventory, read it as every command does, and only then give it its name."""
    names = dict.fromkeys(name for group in draft.groups.values() for name in group)
    if absent := sorted(draft.node_ips.keys() - names):
        raise InputError(f"--node-ip: there is no host {absent[0]}", hint=f"the hosts are {', '.join(names)}")
    if draft.missing:
        options = " ".join(f"--set {each}=…" for each in draft.missing)
        raise InputError(f"the API does not report {', '.join(draft.missing)}", hint=f"add {options}")
    texts = _files(directory, draft)
    with new_directory(directory) as fresh:
        git_ignore.ignore(fresh, git_ignore.USUAL_CREDENTIALS)
        for name, text in texts.items():
            write_atomically(fresh / name, text.encode(), mode=0o600 if name == "admin.kubeconfig" else 0o644)
        try:
            cluster = reading.read(fresh)
        except InputError as e:
            raise InputError(e.message.replace(f"{fresh}/", ""), hint=e.hint or "nothing was written") from e
        # --set can name other places.
        git_ignore.ignore_credentials(cluster)
        return cluster


def _files(directory: Path, draft: Draft) -> dict[str, str]:
    known = dict[str, str]()

    def host(name: str, address: str) -> str:
        node_ip = f", node_ip: {_text(draft.node_ips[name])}" if name in draft.node_ips else ""
        return f" {{ansible_host: {_text(address)}{node_ip}}}"

    def lines(group: Mapping[str, str]) -> str:
        """Return the hosts of a group; a host's variables are written once, where it comes first."""
        rows = [f"        {_text(name)}:{'' if name in known else host(name, group[name])}" for name in group]
        known.update(group)
        return "\n".join(["      hosts:", *rows]) if rows else "      hosts: {}"

    template = files("scaler.setup").joinpath("hosts.yml.j2").read_text(encoding="utf-8")
    groups = {group: draft.groups.get(group, {}) for group in LETTERS}
    text = jinja2.Template(template, undefined=jinja2.StrictUndefined, keep_trailing_newline=True).render(
        name=directory.name, hosts=lines, **groups
    )
    values = {"cluster_name": directory.name, **draft.variables}
    if wrong := unknown(values, all_names()):
        raise InputError(f"unknown variable {wrong[0]}", hint=f"{assets.page(_MANUAL)} has all variables")
    found = {"hosts.yml": text, "group_vars/all.yml": variables_text(values)}
    return {**found, "admin.kubeconfig": draft.kubeconfig} if draft.kubeconfig else found


def variables_text(values: Mapping[str, object]) -> str:
    """Return the content of ``group_vars/all.yml``: only the variables that are set, and where the others are."""
    header = f"---\n# The cluster's variables. All others, with their defaults: {assets.page(_MANUAL)}\n"
    # JSON is YAML.
    rows = [f"{name}: {json.dumps(as_text(value), ensure_ascii=False)}\n" for name, value in values.items()]
    return "".join([header, *rows])


def _text(word: str) -> str:
    """Return a name or an address for YAML, in quotes unless it is text without them."""
    plain = re.fullmatch(r"[a-z0-9][-a-z0-9.]*", word) and safe_yaml.load(word, word) == word
    return word if plain else json.dumps(word)
