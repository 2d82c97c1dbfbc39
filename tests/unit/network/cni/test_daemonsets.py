"""The DaemonSets of networks are known under the names that installers give them."""

from __future__ import annotations

from typing import Any

import pytest

from scaler.network.cni import daemonset as daemonsets
from scaler.network.cni import flannel
from scaler.setup.existing import parse_api
from tests.fakes.networks import ObjectsApi, clients
from tests.unit.adopt import readings
from tests.unit.adopt.readings import value
from tests.unit.network.cni.objects import config


def daemonset(name: str, images: str, nodes: int = 1) -> dict[str, Any]:
    containers = [{"name": "main", "image": image} for image in images.split()]
    return {
        "kind": "DaemonSet",
        "metadata": {"name": name, "namespace": "network"},
        "spec": {"template": {"spec": {"containers": containers, "volumes": [{"configMap": {"name": "settings"}}]}}},
        "status": {"desiredNumberScheduled": nodes},
    }


@pytest.mark.parametrize(
    ("name", "images", "cni"),
    [
        ("kube-flannel-ds-amd64", "site/agent:1", "flannel"),
        ("overlay", "site:5000/mirrored-flannelcni-flannel:v0.20.2", "flannel"),
        ("calico-node-arm64", "site/agent:1", "calico"),
        ("agent", "site/calico/node@sha256:00", "calico"),
        ("agent", "site/cilium/cilium:v1.16.1", "cilium"),
        ("canal", "calico/node:v3 flannel/flannel:v0", "none"),
        ("cilium-envoy", "cilium/cilium-envoy:v1", "none"),
        ("calico-node-windows", "calico/node-windows:v3", "none"),
        ("logs", "flannel:5000/logs", "none"),
    ],
)
def test_adopt_knows_a_network_by_prefix_or_image(name: str, images: str, cni: str) -> None:
    api = parse_api("v1.23.6", [daemonset(name, images)])
    assert value(readings.cluster(api=api), "cni") == cni


def test_of_one_daemonset_for_each_architecture_the_pod_of_any_counts() -> None:
    sizes = {"arm": 0, "arm64": 5, "amd64": 1}
    api = ObjectsApi([daemonset(f"kube-flannel-ds-{arch}", "flannel:v0", nodes) for arch, nodes in sizes.items()])
    kube = clients(api).kube
    found = daemonsets.find(kube, "kube-flannel-ds", flannel.NAMESPACES)
    assert found.name == "kube-flannel-ds-arm64"
    api.run_pod("logs", "n1")
    assert daemonsets.why_not_ready(kube, found, "n1")
    api.run_pod("kube-flannel-ds-amd64", "n1")
    assert daemonsets.why_not_ready(kube, found, "n1") == ""


def test_flannels_settings_are_read_from_the_config_map_that_it_mounts() -> None:
    settings = {"net-conf.json": '{"Network": "10.244.0.0/16", "Backend": {"Type": "host-gw"}}'}
    api = ObjectsApi([daemonset("overlay", "flannel:v0"), config("settings", "network", settings)])
    assert flannel.DRIVER.read(clients(api)).needs_one_subnet
