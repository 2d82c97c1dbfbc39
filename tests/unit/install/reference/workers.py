"""Workers as the probe reports them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.install.reference.build import build
from scaler.install.reference.component_files import ComponentFiles, FoundFile, FoundKubeconfig
from scaler.install.reference.worker import RunningWorker
from scaler.model.worker_model import ControlPlane
from tests.unit.examples import node

if TYPE_CHECKING:
    from scaler.model.worker_model import WorkerModel

UNIT, CONFIG, OTHER = "/etc/systemd/system/kubelet.service", "/k/config.yaml", "/k/other"


def worker(
    number: int,
    other: str | None = "",
    *,
    name: str = "",
    flags: str = "--hostname-override=NAME",
    config: str = "kind: K\n",
) -> RunningWorker:
    name, address = name or f"n{number}", f"10.0.0.{number}"
    command = f"kubelet --kubeconfig=/k/kubeconfig {flags.replace('NAME', name)} --node-ip={address}"
    command += f" --config={CONFIG}" if config else ""
    texts = {UNIT: f"ExecStart={command}\n", CONFIG: config, OTHER: other, "/k/kubeconfig": None}
    found = ComponentFiles(
        units=("kubelet.service",),
        commands={"kubelet": tuple(command.split())},
        files={path: FoundFile(text=text) for path, text in texts.items()},
        kubeconfigs={"/k/kubeconfig": FoundKubeconfig(server="https://127.0.0.1:6443")},
        packages={"/usr/sbin/nginx": "nginx"},
    )
    return RunningWorker(node(name, address, cidr=f"10.244.{number}.0/24"), found, "10.244.0.0/16")


def model_of(*workers: RunningWorker, reference: str = "") -> WorkerModel:
    return build(workers, ControlPlane(), reference)
