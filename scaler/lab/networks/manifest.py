"""Write the manifest of a lab's network: that of its project, adapted to the lab."""

from __future__ import annotations

from typing import TYPE_CHECKING

import yaml

from scaler.gateways.kube import manifests
from scaler.gateways.local.files import write_atomically
from scaler.lab.networks import LabNetwork, calico, flannel

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

_ADAPT = {"calico": calico.adapt, "flannel": flannel.adapt}


def write(network: LabNetwork, directory: Path, store: Path, versions: Mapping[str, str], pod_cidr: str) -> None:
    """Write the manifest of ``network`` into the inventory's directory."""
    if network is LabNetwork.routed:
        return
    name = network.component
    (source,) = store.glob(f"{name}/v{versions[name]}/*/{name}.yaml")
    objects = _ADAPT[name](manifests.read(source), network.value, pod_cidr)
    write_atomically(directory / network.file, yaml.safe_dump_all(objects, sort_keys=False).encode())
