"""A new node whose pods run in Docker is judged by its Docker, not by the containerd below it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.install.reference.images import image_client
from scaler.model.docker import DAEMON_JSON
from scaler.model.state import Node
from scaler.model.worker_model import ModelFile
from scaler.preflight import examine
from tests.messages import naming
from tests.unit.examples import cluster, settings, state
from tests.unit.install.reference.workers import model_of, worker
from tests.unit.preflight.subjects import subject

if TYPE_CHECKING:
    from scaler.model.worker_model import WorkerModel

CRI_DOCKERD = "--container-runtime=remote --container-runtime-endpoint=unix:///run/cri-dockerd.sock"
CGROUPFS = '{"exec-opts": ["native.cgroupdriver=cgroupfs"], "data-root": "/data/docker"}'


def model(flags: str = "", daemon: str = CGROUPFS, config: str = "kind: K\n") -> WorkerModel:
    plain = model_of(worker(1, flags=flags, config=config))
    texts = plain.texts | ({DAEMON_JSON: daemon} if daemon else {})
    texts["/etc/systemd/system/cri-docker.service"] = "ExecStart=cri-dockerd --container-runtime-endpoint fd://\n"
    packages = {f"/usr/bin/{name}": name for name in ("containerd", "ctr", "docker", "dockerd")}
    return plain.model_copy(update={"texts": texts, "files": dict.fromkeys(texts, ModelFile()), "packages": packages})


def findings(of: WorkerModel, kubelet: str = "1.20.2", check: str = "runtime", **facts: Any) -> list[tuple[bool, str]]:
    """Return whether each finding refuses the host, and its message."""
    status = {"nodeInfo": {"containerRuntimeVersion": "docker://20.10.24"}}
    host = subject(
        model=of,
        cluster=cluster().model_copy(update={"settings": settings(kubernetes_version=kubelet)}),
        state=state(Node.model_validate({"metadata": {"name": "w1"}, "status": status})),
        **{"cgroup": 1, **facts},
    )
    return [(each.fails, each.message) for each in examine(host) if each.check == check]


@pytest.mark.parametrize(
    ("kubelet", "flags", "config", "client"),
    [
        ("1.23.6", "", "# --container-runtime=remote\n", "docker"),
        ("1.23.6", CRI_DOCKERD, "", "docker"),
        ("1.28.1", "", "containerRuntimeEndpoint: unix:///run/cri-dockerd.sock\n", "docker"),
        ("1.28.1", "", "", "ctr"),
        ("1.23.6", "--container-runtime remote --container-runtime-endpoint /run/docker/containerd.sock", "", "ctr"),
    ],
)
def test_images_come_from_the_runtime_of_the_kubelet(kubelet: str, flags: str, config: str, client: str) -> None:
    assert image_client(model(flags, config=config), kubelet) == f"/usr/bin/{client}"


def test_containerd_is_judged_only_if_the_kubelet_uses_it() -> None:
    assert findings(model(), containerd="2.1.0") == []
    assert findings(model(CRI_DOCKERD), "1.28.1", containerd="1.4.13") == []
    assert findings(model(), "1.28.1", containerd="1.4.13") == [(True, naming("containerd", "1.4.13"))]


@pytest.mark.parametrize(
    ("version", "cgroup", "refused"),
    [
        ("20.10.5+dfsg1", 2, []),
        ("19.03.9", 1, [False]),
        ("19.03.9", 2, [True]),
        ("1.12.6", 1, [True]),
        ("29.1.2", 2, [True]),
    ],
)
def test_the_version_of_a_packaged_docker_is_checked(version: str, cgroup: int, refused: list[bool]) -> None:
    found = findings(model(), cgroup=cgroup, docker={"version": version})
    assert found == [(each, naming("Docker", version)) for each in refused]


@pytest.mark.parametrize("facts", [{"cgroup": 2}, {"docker": {"cgroup_driver": "systemd"}}])
def test_docker_must_have_the_cgroup_driver_of_the_kubelet(facts: dict[str, Any]) -> None:
    assert findings(model(daemon=""), **facts) == [(True, naming("systemd", "cgroupfs"))]
    assert findings(model(daemon="", config="cgroupDriver: systemd\n"), **facts) == []
    assert findings(model(), **facts) == []


def test_containers_that_the_restart_of_docker_may_stop_are_a_warning() -> None:
    assert findings(model(), docker={"containers": 3}) == [(False, naming("Docker", "3"))]


def test_the_space_for_images_is_measured_in_dockers_directory() -> None:
    spaces = [{"path": "/data/docker", "free": 1 << 20, "writable": True}]
    assert findings(model(), check="disk", spaces=spaces) == [(True, naming("/data/docker", "1024"))]
