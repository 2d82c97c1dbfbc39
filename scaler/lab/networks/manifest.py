"""Write the manifest of a lab's network: that of its project, adapted to the lab."""

from __future__ import annotations

from typing import TYPE_CHECKING

import yaml

from scaler.clients.kube import manifests
from scaler.clients.local.files import write_atomically
from scaler.lab.networks import LabNetwork, calico, cilium, flannel

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from scaler.clients.kube import JsonObject

_ADAPT = {"calico": calico.adapt, "cilium": cilium.adapt, "flannel": flannel.adapt}


def read(
    network: LabNetwork, store: Path, versions: Mapping[str, str], pod_cidr: str, file: str = ""
) -> list[JsonObject]:
    """Return the objects of ``network``, from its project's usual manifest or from ``file``."""
    name = network.component
    (source,) = store.glob(f"{name}/v{versions[name]}/*/{file or f'{name}.yaml'}")
    return _ADAPT[name](manifests.read(source), network.value, pod_cidr)


def write(network: LabNetwork, directory: Path, store: Path, versions: Mapping[str, str], pod_cidr: str) -> None:
    """Write the manifest of ``network`` into the inventory's directory."""
    if network is LabNetwork.routed:
        return
    objects = read(network, store, versions, pod_cidr)
    write_atomically(directory / network.file, yaml.safe_dump_all(objects, sort_keys=False).encode())
