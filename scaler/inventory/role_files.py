"""Render the files that the playbooks install on a host, without Ansible and without contacting the host.

The ``_ROLE_bundle`` variables in the roles' defaults declare the files. ``tests/contract/test_role_files.py`` compares
the result with that of the real playbooks.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import jinja2

from scaler import assets
from scaler.clients.ansible.role_variables import RoleVariables, role_defaults
from scaler.clients.local import safe_yaml, user_files
from scaler.errors import InputError
from scaler.inventory import node_inputs
from scaler.model import node_features, profiles

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from scaler.model.inventory import Cluster, Host

BundleName = Literal["worker", "master", "etcd", "loadbalancer"]

# Stands for the private directory in which a join has the credentials that it has issued for a host.
_ISSUED = "/issued-by-scaler/"
CREDENTIAL_VARIABLES = (
    "ca_certificate",
    "kubelet_bootstrap_kubeconfig",
    "kube_proxy_kubeconfig",
    "etcd_pki",
    "kube_apiserver_pki",
    "kube_controller_manager_pki",
    "kube_scheduler_pki",
)


@dataclass(frozen=True)
class RoleFile:
    """A file of a role, with its content for one host."""

    path: str
    content: bytes = field(repr=False)
    role: str
    mode: str = "0644"
    owner: str = "root"
    group: str = "root"
    secret: bool = False
    # The units that the playbook restarts or reloads if the file changes.
    units: tuple[str, ...] = ()
    # The command that validates a new content, without its last argument, the path.
    check: tuple[str, ...] = ()
    # The list in the file that changes with the control plane: "backends", "peers" or "etcd_servers".
    members: str = ""
    # Whether the host puts the path of its own Python into the content.
    runs_python: bool = False
    # The user's file on this machine, if the content is a copy of one.
    source: Path | None = None

    def as_entry(self, src: Path | str) -> dict[str, Any]:
        """Return the entry with which ``scaler_bundle`` writes the content in ``src``, also over an existing file."""
        entry = {
            "dest": self.path,
            "src": str(src),
            "mode": self.mode,
            "owner": self.owner,
            "group": self.group,
            "secret": self.secret,
            "units": list(self.units),
        }
        optional = {"check": list(self.check), "members": self.members, "runs_python": self.runs_python}
        return entry | {key: value for key, value in optional.items() if value}


@dataclass
class RoleBundle:
    """Everything that one playbook installs on a host."""

    files: list[RoleFile] = field(default_factory=list)
    # The entries for ``scaler_bundle``, in the order in which the units start.
    units: list[dict[str, Any]] = field(default_factory=list)
    # The name in the store of each program and image archive, by its path on the host.
    binaries: dict[str, str] = field(default_factory=dict)
    # The certificates, keys and kubeconfigs that a join issues, by their paths on the host. Those of the control plane
    # have their names in ``credentials.issue_files``.
    credentials: dict[str, str] = field(default_factory=dict)

    @property
    def contents(self) -> dict[str, bytes]:
        """The content of each of ``files``, by its path."""
        return {file.path: file.content for file in self.files}

    @property
    def unrendered_paths(self) -> set[str]:
        """The paths that belong to the bundle and are not among ``files``."""
        return self.credentials.keys() | self.binaries.keys()


def render_some(
    cluster: Cluster, host: Host, role: str, paths: Collection[str], own_variables: Mapping[str, Any]
) -> list[RoleFile]:
    """Return the files of ``role`` at ``paths``, as ``render`` does; the inputs of other files may be missing."""
    bundle: BundleName = "worker" if role in roles_of("worker") else "master"
    variables = RoleVariables(defaults_of(bundle), _given_variables(cluster, host) | dict(own_variables))
    return [_render_file(entry, role, variables) for entry in _file_entries(role, variables) if entry["dest"] in paths]


def render(cluster: Cluster, host: Host, bundle: BundleName, own_variables: Mapping[str, Any]) -> RoleBundle:
    """Return the files and units of ``BUNDLE_install.yml`` for ``host``; raises InputError if an input is missing.

    ``own_variables`` override the inventory. They are the values that the host's installation chose, like its pod CIDR
    and its profile. Without them, the host is rendered as one of a new cluster.
    """
    given = _given_variables(cluster, host)
    if bundle == "worker":
        given |= node_inputs.read(cluster, host)
    variables = RoleVariables(defaults_of(bundle), given | dict(own_variables))
    roles = roles_of(bundle)
    if bundle == "master" and not variables["etcd_wanted"]:
        roles = tuple(role for role in roles if role != "etcd")
    rendered = RoleBundle()
    try:
        for role in roles:
            _add_role(rendered, role, variables)
    except jinja2.UndefinedError as error:
        raise InputError(f"the files of {host.name} cannot be rendered: {error.message}") from error
    except OSError as error:
        raise InputError(
            f"{host.name} needs the file {error.filename}, which cannot be read: {error.strerror}",
            hint="make it readable for this user, or correct its path in the inventory",
        ) from error
    return rendered


def render_containerd_config(cluster: Cluster, host: Host, *, master: bool = False) -> str:
    """Return the config.toml of a node, or of one that becomes a ``master``; it needs no file and no password.

    Raises InputError if its ``containerd_config`` cannot be used.
    """
    variables = RoleVariables(defaults_of("worker"), _given_variables(cluster, host, master=master))
    return variables.render("containerd/config.toml.j2")


def check_node_inputs(cluster: Cluster, host: Host, *, master: bool = False) -> None:
    """Raise InputError if a node cannot get its containerd_config, registries or worker_files."""
    if cluster.variables_of(host, master=master).get("containerd_config"):
        render_containerd_config(cluster, host, master=master)
    node_inputs.read(cluster, host, master=master)


@cache
def roles_in(playbook: str) -> tuple[str, ...]:
    """Return the roles whose files and units ``playbook`` installs, as listed in the playbook itself."""
    tasks = (task for play in safe_yaml.read(assets.PLAYBOOKS / playbook) for task in play["tasks"])
    imports = filter(None, (task.get("ansible.builtin.import_role") for task in tasks))
    return tuple(each["name"] for each in imports if each["name"] != "cluster")


def roles_of(bundle: BundleName) -> tuple[str, ...]:
    """Return the roles with files in ``bundle``, in the order of its playbook."""
    return roles_in(f"{bundle}_install.yml")


@cache
def defaults_of(bundle: BundleName) -> dict[str, Any]:
    """Return the defaults of all roles that the playbook of ``bundle`` loads, as they are written."""
    defaults: dict[str, Any] = {}
    for role in ("cluster", *roles_of(bundle)):
        defaults |= role_defaults(role)
    return defaults


def _given_variables(cluster: Cluster, host: Host, *, master: bool = False) -> dict[str, Any]:
    """Return the variables that a join gives to the playbooks, as far as they follow from the inventory."""
    settings = cluster.settings.for_host(host)
    is_master = master or any(each.name == host.name for each in cluster.masters)
    variables = {
        profiles.VARIABLE: profiles.CIS,
        **dict.fromkeys(node_features.FILES, True),
        "keepalived_peers": [peer.address for peer in cluster.loadbalancers if peer.name != host.name],
        **settings.model_dump(mode="json", exclude_none=True, exclude={"verify_pods", "hooks"}),
        **cluster.variables_of(host, master=master),
        **dict.fromkeys(CREDENTIAL_VARIABLES, _ISSUED),
        "inventory_hostname": host.name,
        "ansible_host": host.connection.address,
        "node_name": host.name,
        "node_ip": host.address,
        "etcd_wanted": cluster.has_stacked_etcd,
        "lb_masters": [{"name": each.name, "address": each.address} for each in cluster.masters],
        "kube_lb_wanted": settings.loadbalancer == "local" and not is_master,
        "_kubelet_on_master": is_master,
        "_kube_controller_manager_ca": str(settings.pki_dir / "ca.crt"),
    }
    if host.node_ip6:
        variables["node_ip6"] = host.node_ip6
    return variables


def _add_role(bundle: RoleBundle, role: str, variables: RoleVariables) -> None:
    bundle.units += _wanted_entries(variables[f"_{role}_bundle"]["units"])
    for entry in _file_entries(role, variables):
        if "binary" in entry:
            bundle.binaries[entry["dest"]] = entry["binary"]
        elif entry.get("src", "").startswith(_ISSUED):
            bundle.credentials[entry["dest"]] = entry["src"].rpartition("/")[2]
        else:
            bundle.files.append(_render_file(entry, role, variables))


def _file_entries(role: str, variables: RoleVariables) -> list[dict[str, Any]]:
    entries = _wanted_entries(variables[f"_{role}_bundle"]["files"])
    if variables[profiles.VARIABLE] == profiles.LEGACY:
        return [entry | entry.get("legacy", {}) for entry in entries]
    return entries


def _wanted_entries(entries: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return copies of the entries whose ``when`` is true, without that key."""
    wanted = []
    for entry in map(dict, entries):
        is_wanted = entry.pop("when", True)
        if is_wanted:
            wanted.append(entry)
    return wanted


def _render_file(entry: Mapping[str, Any], role: str, variables: RoleVariables) -> RoleFile:
    source = Path(entry["src"]) if "src" in entry else None
    if source:
        content = user_files.read(source)
    elif "template" in entry:
        content = variables.render(entry["template"]).encode()
    else:
        content = str(entry["content"]).encode()
    optional_keys = entry.keys() & {"mode", "owner", "group", "secret", "members", "runs_python"}
    return RoleFile(
        path=entry["dest"],
        content=content,
        role=role,
        units=tuple(entry.get("units", ())),
        check=tuple(entry.get("check", ())),
        source=source,
        **{key: entry[key] for key in optional_keys},
    )
