"""Work out how a new master or etcd member would run, before anything is installed on it."""

from __future__ import annotations

import posixpath
import shlex
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.facts.components import unit_files
from scaler.facts.components.model import Text
from scaler.facts.running import APISERVER, ETCD
from scaler.gateways.ansible.role_variables import RoleVariables
from scaler.gateways.local import user_files
from scaler.host.read import parity
from scaler.pki import bundles
from scaler.preflight.parity import setups
from scaler.preflight.parity.setups import ControlPlaneSettings, Invocation, Setup

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Cluster, Host

_UNITS = "/etc/systemd/system"
_TEMPLATES = {
    APISERVER: {"/etc/kubernetes/audit-policy.yaml": "kube-apiserver/audit-policy.yaml.j2"},
    ETCD: {"/etc/etcd/etcd.conf": "etcd/etcd.conf.j2", "/etc/etcd/etcd.yaml": "etcd/etcd.yaml.j2"},
}
_OF_ETCD = {"etcd-ca", "etcd-server", "etcd-peer"}


def _paths_on_host(name: str) -> list[str]:
    """Return where the roles install a file of a host's credentials, in any profile."""
    if not name.endswith((".crt", ".key", ".pub")):
        return [f"/etc/kubernetes/{each}" for each in {name, name.replace(".kubeconfig", ".conf")}]
    member = [f"/etc/etcd/pki/{name.removeprefix('etcd-')}"] if Path(name).stem in _OF_ETCD else []
    return [f"/etc/kubernetes/pki/{name}", *member]


def own_files(
    cluster: Cluster, host: Host, components: Sequence[str], credentials: Mapping[str, bytes]
) -> dict[str, bytes]:
    """Return the units and files that scaler's roles install on ``host``, by path."""
    given = {**cluster.settings.model_dump(mode="json", exclude_none=True), **cluster.variables_of(host)}
    given |= {"node_name": host.name, "node_ip": host.address}
    given["_kube_controller_manager_has_chain"] = len(bundles.certificates(credentials.get("ca.crt", b""))) > 1
    files = {}
    for component in components:
        role_variables = RoleVariables.of_component(component, given)
        unit = {f"{_UNITS}/{component}.service": f"{component}/{component}.service.j2"}
        for path, template in (unit | _TEMPLATES.get(component, {})).items():
            files[path] = role_variables.render(template).encode()
    for name, content in credentials.items():
        files.update(dict.fromkeys(_paths_on_host(name), content))
    for path, source in _given_files(cluster, components).items():
        files[path] = user_files.read(source)
    return files


def _given_files(cluster: Cluster, components: Sequence[str]) -> dict[str, Path]:
    settings = cluster.settings
    return {
        **(settings.etcd_files if ETCD in components else {}),
        **(settings.kube_apiserver_files if APISERVER in components else {}),
    }


def planned_command(component: str, files: Mapping[str, bytes], environment: Mapping[str, str]) -> Invocation:
    """Return what the unit of ``component`` among ``files`` starts, if systemd gives all units ``environment``."""
    texts = {path: content.decode(errors="replace") for path, content in files.items()}
    path = f"{_UNITS}/{component}.service"
    drop_ins = sorted(each for each in texts if each.startswith(f"{path}.d/") and each.endswith(".conf"))
    unit = [Text(path=each, text=texts[each]) for each in (path, *drop_ins)]
    start = unit_files.resolve_command(unit, texts)
    program, arguments = unit_files.program(start.words)
    variables = {**environment, **{name: word.text.replace("%%", "%") for name, word in start.environment.items()}}
    argv, command = [program, *(word.text for word in arguments)], "\n".join(each.text for each in unit)
    return Invocation.model_validate(parity.process_of(argv, variables, command, files.get))


def from_roles(
    ssh: Ssh, cluster: Cluster, host: Host, running: Sequence[Setup], credentials: Mapping[str, bytes]
) -> Setup:
    """Return the components of ``running`` as scaler's own roles would set them up on ``host``."""
    components = sorted({name for setup in running for name in setup.found.processes})
    files = own_files(cluster, host, components, credentials)
    present = _present(ssh, host, running)
    processes = {name: planned_command(name, files, present.environment) for name in components}
    pki = cluster.settings.pki_dir
    sources = {
        path: pki / name if (pki / name).exists() else pki / "hosts" / host.name / name
        for name in credentials
        for path in _paths_on_host(name)
    }
    found = present.model_copy(update={"processes": processes, "files": {**present.files, **_described(files, host)}})
    return Setup(host, found, planned=True, from_variables=True, sources=sources | _given_files(cluster, components))


def from_copy(
    ssh: Ssh,
    host: Host,
    running: Sequence[Setup],
    source: Host,
    *,
    files: Mapping[str, bytes],
    programs: Iterable[str],
    moved: Callable[[str], str],
) -> Setup:
    """Return the components on ``host`` with ``files``, and the commands and ``programs`` of the running ``source``.

    ``moved`` returns settings of ``source`` with the addresses of ``host``.
    """
    original = next(setup for setup in running if setup.host.name == source.name).found
    processes = {
        name: Invocation(
            argv=tuple(shlex.split(moved(shlex.join(each.argv)))),
            environment={key: moved(f"{key}={value}").partition("=")[2] for key, value in each.environment.items()},
            config=moved(each.config),
        )
        for name, each in original.processes.items()
    }
    present = _present(ssh, host, running)
    copies = {path: original.files[path] for path in programs if path in original.files}
    described = {**present.files, **copies, **_described(files, host)}
    return Setup(host, present.model_copy(update={"processes": processes, "files": described}), planned=True)


def _present(ssh: Ssh, host: Host, running: Iterable[Setup]) -> ControlPlaneSettings:
    """Read the files of the running hosts that ``host`` has already; another tool may have installed them."""
    return setups.read(ssh, host, (), {path for setup in running for path in setup.found.files}).found


def _described(files: Mapping[str, bytes], host: Host) -> dict[str, setups.FileDigests]:
    def listed(directory: str) -> list[str]:
        return sorted(path for path in files if posixpath.dirname(path) == directory)

    found = parity.follow(files, setups.own_words(host), files.get, listed)
    return {path: setups.FileDigests.model_validate(each) for path, each in found.items()}
