"""Flags and fields of the inventory that contradict what scaler sets itself."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.preflight import examine
from tests.unit.examples import N1, cluster, settings
from tests.unit.preflight.subjects import subject

if TYPE_CHECKING:
    from scaler.preflight import HostFinding

OWN, OTHER = N1.address, "192.0.2.99"


def findings(variables: dict[str, Any], becomes: str = "masters", **more: Any) -> list[HostFinding]:
    host = N1.model_copy(update={"variables": variables})
    return [each for each in examine(subject(host=host, becomes=becomes, **more)) if each.check == "settings"]


@pytest.mark.parametrize(
    ("variable", "name", "value", "remedy"),
    [
        ("kubelet_extra_args", "node-ip", OTHER, "node_ip"),
        ("kubelet_extra_args", "node_ip", OTHER, "node_ip"),
        ("kubelet_extra_args", "node-ip", [OWN, OTHER], "node_ip"),
        ("kubelet_extra_args", "node-ip", f"{OWN},fd00::1", "node_ip"),
        ("kubelet_extra_args", "node-ip", None, "node_ip"),
        ("kubelet_extra_args", "--v", 4, "write v"),
        ("kubelet_extra_args", "hostname-override", "other", "k8s_nodename"),
        ("kubelet_extra_args", "cert-dir", "/etc/pki", "delete it"),
        ("kubelet_extra_args", "register-with-taints", "a=b:NoSchedule", "pools"),
        ("kubelet_config", "serverTLSBootstrap", False, "delete it"),
        ("kubelet_config", "cgroupDriver", "other", "cgroup_driver"),
        ("kubelet_config", "clusterDomain", "example.test", "cluster_domain"),
        ("kube_proxy_config", "hostnameOverride", "other", "k8s_nodename"),
        ("kube_proxy_config", "clusterCIDR", "172.20.0.0/16", "pod_cidr"),
        ("kube_apiserver_extra_args", "advertise-address", OTHER, "node_ip"),
        ("kube_apiserver_extra_args", "bind-address", "127.0.0.1", "delete it"),
        ("kube_apiserver_extra_args", "secure-port", 443, "api_endpoint"),
        ("kube_apiserver_extra_args", "etcd-servers", f"https://{OWN}:2379", "delete it"),
        ("kube_controller_manager_extra_args", "cluster-cidr", "172.20.0.0/16", "pod_cidr"),
        ("etcd_config", "name", "etcd-1", "delete it"),
        ("etcd_config", "initial-advertise-peer-urls", f"https://{OTHER}:2380", "node_ip"),
        ("etcd_config", "initial-cluster-state", "new", "delete it"),
    ],
)
def test_a_contradicting_setting_is_refused(variable: str, name: str, value: object, remedy: str) -> None:
    found = findings({variable: {name: value}})
    assert [(each.fails, each.message.startswith(f"{variable}: {name} ")) for each in found] == [(True, True)]
    assert remedy in found[0].fix


def test_settings_that_agree_or_add_to_scalers_own_pass() -> None:
    variables = {
        "node_name": N1.name,
        "kubelet_extra_args": {"node-ip": OWN, "hostname-override": N1.name.upper(), "v": 4},
        "kubelet_config": {"serverTLSBootstrap": True, "clusterDNS": ["169.254.20.10"]},
        "kube_proxy_config": {"clusterCIDR": None},
        "kube_apiserver_extra_args": {"bind-address": OWN, "secure-port": "6443"},
        "etcd_config": {"listen-client-urls": f"http://127.0.0.1:2379,https://{OWN}:2379", "quota-backend-bytes": 1},
    }
    assert findings(variables) == []


def test_settings_of_components_that_the_host_does_not_get_are_not_checked() -> None:
    assert findings({"etcd_config": {"name": "x"}, "kube_apiserver_extra_args": {"secure-port": 1}}, "workers") == []


@pytest.mark.parametrize(
    ("variables", "adopted"),
    [
        ({"kubelet_extra_args": {"node-labels": "a=b"}}, False),
        ({"node_pod_cidr": "10.244.9.0/24"}, False),
        ({"kube_apiserver_extra_args": {"v": 4}}, True),
    ],
)
def test_a_setting_without_an_effect_is_a_warning(variables: dict[str, Any], *, adopted: bool) -> None:
    found = findings(variables, cluster=cluster(settings=settings(masters_from_reference=adopted)))
    assert [each.fails for each in found] == [False]
