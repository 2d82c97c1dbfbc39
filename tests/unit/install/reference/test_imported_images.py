"""On a site without a registry, a new node gets the images of the network from a running node."""

import base64
from typing import TYPE_CHECKING
from unittest.mock import Mock
lazy from pathlib import Path

import pytest

from scaler.clients.ssh import SshResult
from scaler.errors import UnreachableError
from scaler.install.reference.binaries import directory
from scaler.install.reference.images import fetch_images, imported_images
from scaler.install.reference.workers import copy_from_node
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube
from tests.messages import naming
from tests.unit import examples
from tests.unit.examples import host
from tests.unit.install.reference.workers import model_of, worker
lazy from scaler.model.inventory import Host

if TYPE_CHECKING:
    from scaler.model.findings import Finding


def with_pod(image_id: str, owner: str = "DaemonSet", *, host_network: bool = True) -> FakeKube:
    kube = FakeKube(FakeClock())
    # The fake keeps the status only of a pod that has ended.
    kube.add(
        "Pod",
        "calico",
        metadata={"name": "calico", "namespace": "kube-system", "ownerReferences": [{"kind": owner}]},
        spec={
            "nodeName": "n1",
            "hostNetwork": host_network,
            "initContainers": [{"name": "i", "image": "calico/cni:v3"}],
        },
        status={
            "phase": "Succeeded",
            "initContainerStatuses": [{"name": "i", "imageID": image_id}],
        },
    )
    return kube


@pytest.mark.parametrize(
    ("image_id", "owner", "host_network", "copied"),
    [
        ("docker://sha256:ab", "DaemonSet", True, True),
        ("sha256:ab", "DaemonSet", True, True),
        ("docker.io/library/import-2026-01-02@sha256:ab", "DaemonSet", True, True),
        ("docker-pullable://calico/cni@sha256:ab", "DaemonSet", True, False),
        ("docker.io/calico/cni@sha256:ab", "DaemonSet", True, False),
        ("", "DaemonSet", True, False),
        ("sha256:ab", "ReplicaSet", True, False),
        ("sha256:ab", "DaemonSet", False, False),
    ],
)
def test_only_imported_images_of_daemons_are_copied(
    image_id: str, owner: str, *, host_network: bool, copied: bool
) -> None:
    kube = with_pod(image_id, owner, host_network=host_network)
    assert list(imported_images(kube, "n1")) == ["calico/cni:v3"] * copied
    assert imported_images(kube, "n2") == {}


def test_an_image_is_exported_again_only_if_it_changed_or_its_copy_is_damaged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))

    def fetch(image_id: str, on_host: bytes) -> Path:
        ssh = Mock(run=lambda *_: SshResult(0, base64.b64encode(on_host).decode(), "exported"))
        return directory() / fetch_images(ssh, with_pod(image_id), host("n1", 1), "ctr", (), print)["calico/cni:v3"]

    first = fetch("sha256:ab", b"first")
    assert fetch("sha256:ab", b"second") == first
    assert fetch("sha256:cd", b"second").read_bytes() == b"second"
    first.write_bytes(b"damaged")
    assert fetch("sha256:ab", b"first").read_bytes() == b"first"


def test_without_a_ready_worker_the_images_come_from_a_master_that_answers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))

    def export(on: Host, _: object) -> SshResult:
        if on.name == "m1":
            raise UnreachableError("m1: SSH does not answer")
        return SshResult(0, base64.b64encode(on.name.encode()).decode(), "exported")

    cluster = examples.cluster().model_copy(update={"masters": (host("m1", 11), host("m2", 12))})
    session = Mock(cluster=cluster, ssh=Mock(run=export), kube=FakeKube(FakeClock()), clock=FakeClock())
    model = model_of(worker(1)).model_copy(update={"programs": {}, "packages": {"/usr/bin/ctr": "containerd"}})
    state = examples.state(*(examples.node(each.name, each.address) for each in cluster.masters))
    images = copy_from_node(session, model, state, None, print, warn=print).images
    assert (directory() / images[cluster.settings.pause_image]).read_text() == "m2"


def test_warns_of_an_imported_image_that_cannot_be_exported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))
    cluster = examples.cluster().model_copy(update={"workers": (host("n1", 1),)})
    ssh = Mock(run=lambda *_: SshResult(0, "", "ctr: content digest not found"))
    session = Mock(cluster=cluster, ssh=ssh, kube=with_pod("sha256:ab"), clock=FakeClock())
    model = model_of(worker(1)).model_copy(update={"packages": {"/usr/bin/ctr": "containerd"}})
    warnings: list[Finding] = []
    assert copy_from_node(session, model, examples.state(), worker(1), print, warn=warnings.append).images == {}
    assert warnings == [naming("n1", "calico/cni:v3")]
