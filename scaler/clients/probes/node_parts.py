"""Read how the kubelet and kube-proxy run on a worker that another installer set up."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.probes.components import collect, read
from scaler.clients.probes.components.unit_files import program, resolve_command

if TYPE_CHECKING:
    from scaler.clients.probes.components.collect import Unit
    from scaler.clients.probes.components.model import Component
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

NODE = ("kubelet", "kube-proxy")
CONTROL_PLANE = frozenset({"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"})
DIRECTORY = "/var/lib/kubelet"


class Parts(NamedTuple):
    """The node's units and directories, and the files that its kubelet and kube-proxy authenticate with.

    ``programs``: the directories of the node's binaries. ``control_plane``: the control-plane components that run on
    the host. ``stopped``: the units of control-plane components that are installed but do not run. ``server``: the
    URL in the kubelet's kubeconfig.
    """

    units: tuple[str, ...]
    programs: tuple[str, ...]
    runtime: str
    directory: str
    certificates: str
    kubeconfigs: tuple[str, ...]
    key: str
    control_plane: tuple[str, ...]
    stopped: tuple[str, ...] = ()
    server: str = ""


def inspect(ssh: Ssh, host: Host) -> Parts:
    """Read the node's layout from the units of ``host``, whatever their names, and from their configuration files."""
    units = {unit.component: unit for unit in collect.inspect(ssh, host).units}
    kubelet, proxy = (_component(units.get(name), name) for name in NODE)
    kubeconfigs = (
        _value(kubelet, "kubeconfig"),
        _value(kubelet, "bootstrap-kubeconfig"),
        _value(proxy, "kubeconfig", "clientConnection.kubeconfig"),
    )
    binaries = [_binary(unit) for unit in units.values() if unit.component in {*NODE, "containerd"}]
    return Parts(
        units=tuple(_name(units[name]) for name in NODE if name in units and units[name].files),
        programs=tuple(dict.fromkeys(str(PurePosixPath(path).parent) for path in binaries if path.startswith("/"))),
        runtime=_value(kubelet, "container-runtime-endpoint", "containerRuntimeEndpoint"),
        directory=_value(kubelet, "root-dir") or DIRECTORY,
        certificates=_value(kubelet, "cert-dir") or f"{DIRECTORY}/pki",
        kubeconfigs=tuple(path for path in kubeconfigs if path),
        key=_value(kubelet, "tls-private-key-file", "tlsPrivateKeyFile"),
        control_plane=tuple(unit.component for unit in units.values() if unit.component in CONTROL_PLANE and unit.argv),
        stopped=tuple(
            _name(unit) for unit in units.values() if unit.component in CONTROL_PLANE and unit.files and not unit.argv
        ),
        server=next((unit.api.server for unit in units.values() if unit.component == "kubelet" and unit.api), ""),
    )


def _name(unit: Unit) -> str:
    return PurePosixPath(unit.files[0].path).name


def _component(unit: Unit | None, name: str) -> Component:
    if unit is None:
        return read.of_unit(name, (), environment={}, configs={})
    return read.of_unit(name, unit.files, environment=unit.environment, configs=unit.configs, argv=unit.argv)


def _value(component: Component, flag: str, field: str = "") -> str:
    setting = component.value(flag, field)
    return setting.value if setting else ""


def _binary(unit: Unit) -> str:
    return program(resolve_command(unit.files, unit.environment).words)[0] or next(iter(unit.argv), "")
