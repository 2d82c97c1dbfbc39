"""What adopt reads of nodes whose pods run in Docker."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.probes.components.model import HostProperties
from scaler.host.common import Process
from scaler.host.read import components
from scaler.model.state import Node
from tests.unit.adopt import readings
from tests.unit.adopt.readings import found, value

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.system


@pytest.mark.parametrize("shim", ["kubelet", "cri-dockerd"])
@pytest.mark.parametrize(("flags", "image"), [("", "pause:3.6"), ("--pod-infra-container-image site/p:1", "site/p:1")])
def test_the_sandbox_image_is_that_of_the_shim(tmp_path: Path, shim: str, flags: str, image: str) -> None:
    program = tmp_path / "exe"
    program.write_text("#!/bin/sh\necho '--pod-infra-container-image string  An image (default \"pause:3.6\")'\n")
    program.chmod(0o755)
    running = {name: Process("0") for name in ("dockerd", "kubelet", shim)}
    running[shim].path, running[shim].argv = str(tmp_path), [shim, *flags.split()]
    worker = readings.host("n1", 2, readings.KUBELET, "/usr/bin/containerd")
    set_up = worker.set_up.model_copy(update={"machine": HostProperties(dockershim=components.dockershim(running))})
    status = {
        "addresses": [{"type": "InternalIP", "address": worker.address}],
        "nodeInfo": {"containerRuntimeVersion": "docker://20.10.24"},
    }
    node = Node.model_validate({"metadata": {"name": "n1"}, "status": status})
    snapshot = readings.cluster(api=readings.api().model_copy(update={"nodes": (node,)}))
    snapshot = snapshot.model_copy(update={"workers": (worker.model_copy(update={"set_up": set_up}),)})
    assert value(snapshot, "pause_image") == image
    assert "containerd_version" not in found(snapshot)
