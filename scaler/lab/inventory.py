"""The inventory of a lab's cluster.

The lab creates it once and adds new hosts. All other changes are made by scaler's commands.
"""

from __future__ import annotations

import re
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

import jinja2
from ruamel.yaml import YAML

from scaler import assets
from scaler.clients.local.files import write_atomically
from scaler.errors import InputError
from scaler.lab import cgroups
from scaler.lab.components.store import IMAGES_VERSION
from scaler.lab.components.versions import choose, newest
from scaler.lab.leaf import SUMS
from scaler.lab.network import POD_NETWORK
from scaler.lab.networks import LabNetwork, manifest
from scaler.lab.roles import ETCD, LOADBALANCER, MASTER, LabBalancer, Shape, role_of
from scaler.lab.vm.host import has_kvm
from scaler.model.component_versions import DISTRIBUTION, VARIABLES
from scaler.model.versions import has_field

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from scaler.lab.layout import Lab
    from scaler.lab.machine import LabMachine

NOTHING: Mapping[str, str] = MappingProxyType({})
_ON_CGROUP_V1 = ("KubeletConfiguration", "failCgroupV1")
_VARIABLES = "group_vars/all.yml"
_EMULATED = "\n# Emulated machines are slow.\ntimeout_factor: 10\n"
API_PORT = 6443
# The port of load balancers that run on the masters, where the API servers already use API_PORT.
SHARED_API_PORT = 8443


def write(
    lab: Lab,
    hosts: Sequence[LabMachine],
    store: Path,
    versions: Mapping[str, str],
    shape: Shape,
    given: Mapping[str, str] = NOTHING,
    network: LabNetwork = LabNetwork.routed,
) -> Path:
    """Write ``<lab>/inventory`` unless it exists, add new hosts to standby, and return its directory.

    ``given`` are variables, as YAML, that replace the lab's own or are added to them.
    """
    directory = lab.inventory
    _manifest(directory / "binaries.sha256", store)
    if (directory / "hosts.yml").exists():
        _separate_machines(directory, hosts, versions)
        _extend(directory / "hosts.yml", hosts)
        return directory
    balancers, masters, etcd = (_of(hosts, role) for role in (LOADBALANCER, MASTER, ETCD))
    members = (etcd or masters)[:1]
    # The last address of the subnet, which no host has.
    vip = str(hosts[0].subnet[-2]) if shape.vip else ""
    shared = shape.vip and not balancers
    front = balancers[0] if balancers and shape.balancer is not LabBalancer.local else masters[0]
    active = [*balancers, *masters[:1], *members]
    port = SHARED_API_PORT if shared else API_PORT
    values = {
        "lab": lab.name,
        "masters": masters[:1],
        "etcd": members,
        "loadbalancers": masters if shared else balancers,
        "standby": [host for host in hosts if host not in active],
        "addresses": {host.name: _addresses(host) for host in hosts},
        "reflectors": network.reflectors,
        "loadbalancer": shape.balancer.value,
        "vip": vip,
        "api_endpoint": f"{vip or front.address}:{port}",
        **{variable: versions.get(name, "") for name, variable in VARIABLES.items()},
        "key": lab.client_key,
        "known_hosts": lab.known_hosts,
        "store": store,
        "images": images(store, versions),
    }
    manifest.write(network, directory, store, versions, str(POD_NETWORK))
    write_atomically(directory / _VARIABLES, _with(_render(_VARIABLES, versions, values), given).encode())
    _separate_machines(directory, hosts, versions)
    # Write hosts.yml last: an inventory that has it is complete.
    write_atomically(directory / "hosts.yml", _render("hosts.yml", versions, values).encode())
    return directory


def _render(name: str, versions: Mapping[str, str], values: Mapping[str, object] = NOTHING) -> str:
    env = jinja2.Environment(  # noqa: S701 - YAML, no HTML
        loader=jinja2.FileSystemLoader(assets.INVENTORIES / "lab"),
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        keep_trailing_newline=True,
    )
    on_cgroup_v1 = not cgroups.unified() and has_field(versions["kubernetes"], *_ON_CGROUP_V1)
    return env.get_template(f"{name}.j2").render(on_cgroup_v1=on_cgroup_v1, **values)


def _separate_machines(directory: Path, hosts: Sequence[LabMachine], versions: Mapping[str, str]) -> None:
    """In a lab with virtual machines, move the variables for containers to the host_vars of each container.

    A variable to which the operator gave another value stays, for all hosts.
    """
    if not any(host.spec.vm for host in hosts):
        return
    for_containers = _render("container.yml", versions).splitlines()
    lines = (directory / _VARIABLES).read_text(encoding="utf-8").splitlines()
    for_all = [line for line in lines if line not in for_containers]
    names = {line.partition(":")[0] for line in for_all}
    for path in (directory / "host_vars" / f"{host.name}.yml" for host in hosts if not host.spec.vm):
        own = path.read_text(encoding="utf-8").splitlines() if path.exists() else []
        known = names | {line.partition(":")[0] for line in own}
        added = [line for line in for_containers if line.partition(":")[0] not in known]
        write_atomically(path, "\n".join([*own, *added, ""]).encode())
    slow = "" if has_kvm() or "timeout_factor" in names else _EMULATED
    write_atomically(directory / _VARIABLES, ("\n".join(for_all).rstrip() + "\n" + slow).encode())


def images(store: Path, versions: Mapping[str, str]) -> list[str]:
    """Return the image archives that the lab's hosts import, as paths in the store."""
    leaves = [f"{name}/v{versions[name]}" for name in ("coredns", "calico", "cilium", "flannel") if name in versions]
    patterns = [f"{leaf}/*/*.tar" for leaf in (f"images/{IMAGES_VERSION}", *leaves)]
    return sorted(str(path.relative_to(store)) for pattern in patterns for path in store.glob(pattern))


def requested_versions(lab: Lab, requested: Mapping[str, str]) -> dict[str, str]:
    """Return which versions a lab runs: ``requested``, or those of an existing lab.

    Raises InputError where an existing lab has other versions than the requested ones.
    """
    if not (lab.inventory / "hosts.yml").exists():
        return choose(requested)
    result = _variables(lab)
    has = {name: str(result[variable]) for name, variable in VARIABLES.items() if result.get(variable)}
    for image in result.get("images") or ():
        if found := re.match(r"coredns/v([\d.]+)/", str(image)):
            has["coredns"] = found[1]
    if "containerd" not in has:
        has["containerd"] = DISTRIBUTION
    for name, version in requested.items():
        if name in has and version != has[name] and newest(name, version) != has[name]:
            raise InputError(f"lab {lab.name} already exists with {name} {has[name]}", hint="take it down first")
    return choose(has)


def _variables(lab: Lab) -> dict[str, Any]:
    text = (lab.inventory / _VARIABLES).read_text(encoding="utf-8")
    parsed: dict[str, Any] = YAML(typ="safe", pure=True).load(text)
    return parsed


def _with(text: str, given: Mapping[str, str]) -> str:
    """Return ``text`` with the variables ``given``. Existing ones are replaced, new ones are added at the end."""
    for name, value in given.items():
        line = f"{name}: {value}"
        there = re.compile(rf"^{name}:.*$", re.MULTILINE)
        # Escape backslashes, since they have a special meaning in a replacement.
        text = there.sub(line.replace("\\", r"\\"), text) if there.search(text) else f"{text}{line}\n"
    return text


def must_agree(lab: Lab, *, balancer: LabBalancer | None, vip: bool, given: Mapping[str, str] = NOTHING) -> None:
    """Raise InputError if the options differ from the lab's existing inventory, which is never created again."""
    path = lab.inventory / _VARIABLES
    if not (lab.inventory / "hosts.yml").exists():
        return
    result = _variables(lab)
    for name, value in given.items():
        if result.get(name) != YAML(typ="safe", pure=True).load(value):
            has = f"{name}: {result.get(name, 'not set')}"
            raise InputError(f"lab {lab.name} is there already, with {has} ({path})", hint="take it down first")
    known = result.get("loadbalancer", LabBalancer.haproxy)
    if (balancer and balancer != known) or (vip and not result.get("vip")):
        has = f"loadbalancer {known}, {'a' if result.get('vip') else 'no'} vip"
        raise InputError(f"lab {lab.name} is there already, with {has} ({path})", hint="take it down first")


def _of(hosts: Sequence[LabMachine], role: str) -> list[LabMachine]:
    return [host for host in hosts if role_of(host.name) == role]


def _addresses(host: LabMachine) -> dict[str, str]:
    return {"ansible_host": str(host.ssh_address)} | ({"node_ip": str(host.address)} if host.spec.ssh_address else {})


def _manifest(path: Path, store: Path) -> None:
    lines = []
    for sums in sorted(store.glob(f"*/*/*/{SUMS}")):
        leaf = sums.parent.relative_to(store)
        for line in sums.read_text(encoding="utf-8").splitlines():
            digest, _, name = line.partition("  ")
            lines.append(f"{digest}  {leaf}/{name}\n")
    write_atomically(path, "".join(lines).encode())


def _extend(path: Path, hosts: Sequence[LabMachine]) -> None:
    yaml = YAML()
    yaml.preserve_quotes = True
    yaml.indent(mapping=2, sequence=4, offset=2)
    tree = yaml.load(path.read_text(encoding="utf-8"))
    children = tree["all"]["children"]
    known = {name for group in children.values() for name in (group.get("hosts") or {})}
    new = [host for host in hosts if host.name not in known]
    if not new:
        return
    standby = children["standby"]
    standby["hosts"] = standby.get("hosts") or {}
    for host in new:
        standby["hosts"][host.name] = _addresses(host)
    with path.with_suffix(".new").open("w", encoding="utf-8") as file:
        yaml.dump(tree, file)
    path.with_suffix(".new").replace(path)
