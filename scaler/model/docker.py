"""Whether the kubelets of a worker model run their pods in Docker, and how Docker is set up there."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.model.versions import reached

if TYPE_CHECKING:
    from scaler.model.worker_model import WorkerModel

DAEMON_JSON = "/etc/docker/daemon.json"


class Docker(NamedTuple):
    """Docker as the runtime of a kubelet: through the kubelet's own ``dockershim``, or through cri-dockerd.

    ``cgroup_driver`` is empty if no file of the model sets one.
    """

    client: str
    packaged: bool
    dockershim: bool
    data_root: str
    cgroup_driver: str
    kubelet_cgroup_driver: str


def has_dockershim(kubelet_version: str, container_runtime: str) -> bool:
    """Return whether a kubelet with this value of --container-runtime uses its own dockershim."""
    return container_runtime != "remote" and not reached(kubelet_version, "1.24")


def docker_of(model: WorkerModel | None, kubelet_version: str) -> Docker | None:
    """Return the Docker of a model; None if the kubelet has another runtime, even if Docker runs beside it."""
    if model is None or not model.path_of("dockerd"):
        return None
    # cri-dockerd has flags with the same names as the kubelet's.
    of_docker = "\n".join(text for path, text in model.texts.items() if "docker" in path)
    of_kubelet = "\n".join(text for path, text in model.texts.items() if "docker" not in path or "kubelet" in path)
    dockershim = has_dockershim(kubelet_version, _setting("--container-runtime", of_kubelet))
    endpoint = _setting("--container-runtime-endpoint", of_kubelet) or _setting("containerRuntimeEndpoint", of_kubelet)
    if not dockershim and "docker" not in endpoint.rpartition("/")[2]:
        return None
    kubelet_driver = _setting("--cgroup-driver", of_kubelet) or _setting("cgroupDriver", of_kubelet)
    return Docker(
        client=model.path_of("docker") or "docker",
        packaged=model.path_of("dockerd") in model.packages,
        dockershim=dockershim,
        data_root=_setting('data-root|"graph|--graph', of_docker) or "/var/lib/docker",
        cgroup_driver=_setting(r"native\.cgroupdriver", of_docker),
        kubelet_cgroup_driver=kubelet_driver or "cgroupfs",
    )


def _setting(names: str, text: str) -> str:
    """Return the last value of a flag, or of a field of YAML or JSON, outside comments."""
    return "".join(re.findall(rf"(?m)^(?!\s*;)[^#\n]*(?:{names})[\"':= ]+([\w/][^\s\"',\\]*)", text)[-1:])
