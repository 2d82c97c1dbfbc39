"""Find the profile and the features of a cluster whose inventory lacks them; up to 0.4.0, init did not write them."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from pydantic import ConfigDict, Field

from scaler.clients.ssh import host_script, on_each
from scaler.errors import ScalerError
from scaler.model import node_features, profiles, reservations
from scaler.model.base import Value
from scaler.model.resources import amount

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import Node

Values = dict[str, str | bool]
# How many masters are read; workers are read only if these do not show all values.
_SAMPLE = 3
_SECONDS = 9.0
# Flags that a component has only with CIS. The first component that runs on a host decides.
_CIS_FLAGS = {
    "kube-scheduler": {"--authentication-kubeconfig=/etc/kubernetes/scheduler.conf"},
    "kubelet": {
        f"--kubeconfig={profiles.KUBELET_KUBECONFIGS[profiles.CIS]}",
        "--bootstrap-kubeconfig=/var/lib/kubelet/bootstrap.kubeconfig",
    },
    "etcd": {"--data-dir=/var/lib/etcd/data"},
}


class NodeReading(NamedTuple):
    """The ``values`` that the nodes show. Of a ``disputed`` one, they differ, and the value is the first node's.

    ``errors`` has a line for each host that did not show all values.
    """

    values: Mapping[str, str | bool] = {}
    disputed: Collection[str] = ()
    errors: Sequence[str] = ()


class _Setup(Value):
    model_config = ConfigDict(extra="ignore")

    components: dict[str, tuple[str, ...]]
    features: dict[str, bool] = Field(default={})


def read(ssh: Ssh, cluster: Cluster, names: Collection[str]) -> NodeReading:
    """Read the variables ``names`` from a few running nodes; nothing is changed."""
    values, disputed, errors = Values(), set[str](), list[str]()
    for hosts in (cluster.masters[:_SAMPLE], cluster.working()[:_SAMPLE]):
        lacking = [name for name in names if name not in values]
        if not lacking:
            break
        results = on_each(hosts, lambda host: _read_host(ssh, host))
        for host in hosts:
            found = results[host.name]
            if isinstance(found, ScalerError):
                errors.append(found.message)
                continue
            for name in lacking:
                if name not in found:
                    errors.append(f"{host.name}: no kubelet is installed there")
                elif values.setdefault(name, found[name]) != found[name]:
                    disputed.add(name)
    return NodeReading({name: values[name] for name in names if name in values}, disputed, list(dict.fromkeys(errors)))


def _read_host(ssh: Ssh, host: Host) -> Values:
    request = {"etcd": [], "marks": node_features.marks()}
    failed = "its processes could not be read"
    setup = host_script.read(ssh, host, "running.read", request, _Setup, failed=failed, timeout=_SECONDS)
    values = Values()
    if profile := profile_of(setup.components):
        values[profiles.VARIABLE] = profile
    if "kubelet" in setup.components or node_features.RESERVE in setup.features:
        values |= {name: setup.features.get(name, False) for name in node_features.FILES}
    return values


def profile_of(commands: Mapping[str, Sequence[str]]) -> str:
    """Return the profile of a host whose components run with ``commands``; empty if none of them shows it."""
    for component, flags in _CIS_FLAGS.items():
        if component in commands:
            return profiles.CIS if flags <= set(commands[component]) else profiles.LEGACY
    return ""


def read_in_play(shell: Callable[..., str], name: str) -> str | bool:
    """Return the variable ``name`` for a play that lacks it: the host's own value, or else that of a new cluster.

    ``shell`` runs a script with its arguments on the host, and returns the output.
    """
    # The empty line ends a greeting of the host.
    if name == profiles.VARIABLE:
        return shell(f"echo; {profiles.OF_HOST}").split()[-1]
    script = 'echo; if [ ! -e "$1" ] || grep -qxF "$2" "$1"; then echo on; else echo off; fi'
    return shell(script, *node_features.marks()[name]).split()[-1] == "on"


def masters_reserve(cluster: Cluster, node_named: Callable[[str], Node | None]) -> bool:
    """Return reserve_resources as the API shows it: a master reserves more CPU than its kubelet_config says."""
    for master in cluster.masters:
        if node := node_named(master.name):
            reserved = amount(node.status.capacity.get("cpu", "")) - amount(node.status.allocatable.get("cpu", ""))
            if reserved > reservations.total(master.variables.get("kubelet_config"), {})["cpu"]:
                return True
    return False
