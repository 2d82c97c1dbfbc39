"""Render the templates with fixed values, for each release of Kubernetes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from scaler.clients.ansible.templates import render

GOLDEN = Path(__file__).parent
# What runs where scaler runs is no host's: Ansible renders none of it, and no version is in it.
OF_THE_CONTROLLER = ("autoscaler/", "coredns/", "job/")
MINORS = [f"1.{minor}" for minor in range(20, 38)]
# What a file's text hangs on, where that is not Kubernetes: the variable of its version, and the versions.
AXES = {
    "etcd/etcd.conf": ("etcd_version", ["3.4", "3.5", "3.6", "3.7"]),
    "etcd/etcd.yaml": ("etcd_version", ["3.4", "3.5", "3.6", "3.7"]),
    "etcd/etcd.service": ("etcd_version", ["3.4", "3.5", "3.6", "3.7"]),
    "containerd/config.toml": ("containerd_version", ["1.5", "1.6", "1.7", "2.0", "2.1", "2.2", "2.3"]),
    "containerd/containerd.service": ("containerd_version", ["1.5", "1.6", "1.7", "2.0", "2.1", "2.2", "2.3"]),
}
UNITS = {
    "kubelet": "kubelet/kubelet.service",
    "kube-proxy": "kube-proxy/kube-proxy.service",
    "kube-apiserver": "kube-apiserver/kube-apiserver.service",
    "kube-controller-manager": "kube-controller-manager/kube-controller-manager.service",
    "kube-scheduler": "kube-scheduler/kube-scheduler.service",
}
VALUES: dict[str, Any] = {
    "api_endpoint": "10.0.0.100:6443",
    "bin_dir": "/usr/local/bin",
    "bird_dir": "/usr/sbin",
    "cgroup_driver": "systemd",
    "cluster_dns": "10.96.0.10",
    "cluster_domain": "cluster.local",
    "cluster_name": "prod",
    "cni_as_number": 64512,
    "cni_bin_dir": "/opt/cni/bin",
    "cni_routing": "static",
    "containerd_restrict_oom_score_adj": False,
    "containerd_no_proxy": ["registry.example.com"],
    "containerd_proxy": "http://proxy.example.com:3128",
    "etcd_config": {},
    "etcd_initial_cluster": "m1=https://10.0.0.1:2380",
    "etcd_initial_cluster_state": "new",
    "haproxy_maxconn": 20000,
    "host_modules": ["overlay", "br_netfilter"],
    "host_sysctls": ["vm.max_map_count = 262144"],
    "images": ["images/v1.36/linux-amd64/busybox.tar"],
    "images_ctr": "/usr/bin/ctr",
    "keepalived_interface": "eth0",
    "keepalived_peers": ["10.0.0.6"],
    "keepalived_prefix": 32,
    "keepalived_priority": 100,
    "keepalived_python": "/usr/bin/python3",
    "kube_apiserver_anonymous_auth": True,
    "kube_apiserver_etcd_servers": ["https://10.0.0.1:2379"],
    "kube_apiserver_extra_args": {},
    "kube_apiserver_issuer": "https://kubernetes.default.svc.cluster.local",
    "kube_controller_manager_extra_args": {},
    "kube_lb_maxconn": 4000,
    "kube_proxy_config": {},
    "kube_proxy_conntrack_max_per_core": 32768,
    "kube_proxy_conntrack_min": 131072,
    "kube_proxy_ipvs_scheduler": "",
    "kube_proxy_mode": "",
    "kube_scheduler_extra_args": {},
    "kubelet_config": {},
    "kubelet_environment": ["AWS_EC2_METADATA_DISABLED=true"],
    "kubelet_extra_args": {},
    "kubelet_max_pods": 110,
    "kubelet_status_seconds": 4,
    "kubelet_resolv_conf": "/etc/resolv.conf",
    "lb_bind": "*:6443",
    "lb_masters": [{"name": "m1", "address": "10.0.0.1"}],
    "local_api_port": 6443,
    "nginx_modules": "/etc/nginx/modules-enabled/*.conf",
    "nginx_user": "www-data",
    "nginx_worker_connections": 4096,
    "node_ip": "10.0.0.11",
    "node_name": "n1",
    "node_pod_cidr": "10.244.1.0/24",
    "pause_image": "registry.k8s.io/pause:3.9",
    "pod_cidr": "10.244.0.0/16",
    "pod_cidr_node_mask": 24,
    "pod_routes_python": "/usr/bin/python3",
    "containerd_config": {},
    "registries": {},
    "registry_mirrors": {},
    "service_cidr": "10.96.0.0/16",
    "vip": "10.0.0.100",
    "vrrp_router_id": 117,
}


def axis(file: str) -> tuple[str, list[str]]:
    """Return the variable whose version decides a file's text, and the minors it has."""
    return AXES.get(file, ("kubernetes_version", MINORS))


def rendered(file: str, minor: str, **changes: Any) -> str:
    versions_told = {"kubernetes_version": "1.20.0", "etcd_version": "3.4.0", "containerd_version": ""}
    return render(f"{file}.j2", **{**VALUES, **versions_told, axis(file)[0]: f"{minor}.0", **changes})
