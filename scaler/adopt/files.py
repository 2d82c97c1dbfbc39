"""Write the inventory: every variable with the place where its value was read."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import yaml

from scaler.adopt.model import Variable
from scaler.clients.local.files import replace
from scaler.clients.local.places import own_file, portable
from scaler.clients.local.text import read_utf8
from scaler.clients.ssh.hops import SSH_PORT
from scaler.errors import InputError
from scaler.inventory import layout
from scaler.inventory.editing.literals import as_text
from scaler.inventory.editing.yaml_file import YamlEntry, YamlFile
from scaler.model.names import ARCHITECTURES

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from pathlib import Path

    from scaler.adopt.hosts import Login
    from scaler.adopt.model import ClusterReading

_HEADER = """\
# Written by scaler adopt: above each variable is where its value was read.
# The page "Inventory" of the manual explains the variables.
"""
_NOT_EVALUATED = {"refused_commands", *layout.NAMES}
# The component of the store that each program belongs to.
_COMPONENTS = {"etcd": "etcd", "etcdctl": "etcd", "etcdutl": "etcd", "containerd": "containerd"}
_KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "kubectl")


def variables_file(variables: Iterable[Variable], refused: Mapping[str, str]) -> str:
    """Return the file of variables; ``refused`` are the commands that do not work, each with the reason."""
    parts = [_HEADER]
    for each in variables:
        note = f"; {each.note}" if each.note else ""
        parts.append(_entry(each.name, each.value, f"{each.source}{note}"))
    if refused:
        parts.append(_entry("refused_commands", refused, "What adopt found; each of these commands checks it again"))
    return "\n".join(parts)


def login_variables(login: Login) -> Iterator[Variable]:
    """Yield the variables for ``login``."""
    usual = login.connection("")
    if usual.sets("user"):
        yield Variable(name="ansible_user", value=login.user, source="--user")
    if login.port != SSH_PORT or "port" in (usual.explicit or ()):
        yield Variable(name="ansible_port", value=login.port, source="--port")
    if login.key:
        yield Variable(name="ansible_ssh_private_key_file", value=portable(login.key), source="--key")
    for field in ("jump", "jump_user") if usual.jump else ():
        yield Variable(name=f"ssh_{field}", value=login.more[field], source="--jump")
    options = "--ssh-config" if usual.ssh_config else "--jump and --jump-key"
    for name, value in usual.way.variables.items() if usual.way else ():
        yield Variable(name=name, value=value, source=options)


def set_variables(directory: Path, variables: Iterable[Variable]) -> Path:
    """Set ``variables`` in an existing inventory, and keep all other lines; return the file, or raise InputError."""
    places = (own_file(directory), *(directory / "group_vars" / name for name in ("all.yml", "all.yaml", "all")))
    path = next((each for each in places if each.is_file()), places[1])
    try:
        read_utf8(path)
        file = YamlFile(path.read_bytes().decode())
        if not file.keys(()):
            raise InputError(f"{path} has no variables that scaler can edit")
        for each in variables:
            lines, number = ["", *_entry(each.name, each.value, each.source).splitlines()], None
            if each.name in file.keys(()):
                number = file.keys(()).index(each.name)
                comments = [line for line in file.take((), each.name).lines if line.startswith("#")]
                lines = [*comments, *lines[2:]]
            file.put((), YamlEntry(lines, f"{each.name}: {json.dumps(as_text(each.value))}"), number)
        replace(path, str(file).encode())
    except OSError as e:
        raise InputError(f"{path} cannot be changed: {e.strerror}") from e
    return path


class _Dumper(yaml.SafeDumper):
    """Writes a text with several lines as a block."""

    def represent_scalar(self, tag: str, value: str, style: str | None = None) -> yaml.ScalarNode:
        return super().represent_scalar(tag, value, "|" if "\n" in value else style)


def _entry(name: str, value: object, comment: str) -> str:
    text = yaml.dump(
        {name: value if name in _NOT_EVALUATED else as_text(value)},
        Dumper=_Dumper,
        sort_keys=False,
        default_flow_style=False,
        width=1000,
        allow_unicode=True,
    )
    return f"# {' '.join(comment.split())}\n{text}"


def hosts_file(groups: Mapping[str, Mapping[str, str]], snapshot: ClusterReading, login: Login) -> str:
    """Return ``hosts.yml`` with the hosts of each group, their addresses, and architectures that differ."""
    others = set(ARCHITECTURES.values()) - {snapshot.masters[0].arch}
    archs = {node.internal_ip: node.arch for node in snapshot.api.nodes} | {
        host.address: host.arch for host in snapshot.hosts
    }

    def variables(name: str, address: str) -> dict[str, str]:
        target = login.target(name, address)
        found = {"ansible_host": target} | ({} if target == address else {"node_ip": address})
        return found | ({"kubernetes_arch": archs[address]} if archs.get(address) in others else {})

    children: dict[str, Any] = {
        group: {"hosts": {name: variables(name, address) for name, address in hosts.items()}}
        for group, hosts in groups.items()
    }
    text = yaml.safe_dump({"all": {"children": children}}, sort_keys=False, default_flow_style=False)
    return f"# The hosts of the cluster. scaler changes this file when nodes join and leave.\n{text}"


def manifest(snapshot: ClusterReading, versions: Mapping[str, str], architecture: str, kubectl: str) -> str:
    """Return ``binaries.sha256``: the digests of the cluster's binaries, and of this machine's ``kubectl``."""
    digests = {("kubectl", architecture): (kubectl, "the store")} if kubectl else {}
    for host in snapshot.hosts:
        for name, binary in host.facts.binaries.items():
            digests.setdefault((name, host.arch), (binary.sha256, f"{binary.path} on {host.name}"))
    lines = ["# SHA-256 of the binaries that the cluster runs, by their path in the store.\n"]
    for (name, arch), (digest, source) in sorted(digests.items()):
        component = "kubernetes" if name in _KUBERNETES else _COMPONENTS.get(name, "")
        if component and digest and versions.get(component):
            path = f"{component}/v{versions[component]}/linux-{arch}/{name}"
            lines.append(f"# {source}\n{digest}  {path}\n")
    return "".join(lines)
