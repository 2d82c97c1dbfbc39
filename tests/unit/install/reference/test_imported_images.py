"""On a site without a registry, a new node gets the images of the network from a running node."""

import pytest

from scaler.install.reference.binaries import imported_images
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube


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
    assert imported_images(kube, "n1") == ["calico/cni:v3"] * copied
    assert imported_images(kube, "n2") == []
