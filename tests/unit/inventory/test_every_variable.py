"""U2: each variable takes effect on the hosts for which it is set, and on no others; or it is refused."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.errors import InputError
from scaler.inventory import reading, variables
from scaler.model.inventory import Settings
from tests.unit.inventory.files import CLUSTER, write

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host

HOSTS = """\
masters: {hosts: {m1: {ansible_host: 192.0.2.1}, m2: {ansible_host: 192.0.2.2}}}
etcd: {children: {masters: }}
workers: {hosts: {w1: {ansible_host: 192.0.2.3}, w2: {ansible_host: 192.0.2.4}}}
"""
BY_TYPE = {"str": "other", "int": 77, "dict": {"other": "value"}, "list": ["OTHER=1"]}
# A valid value other than the default, where the type does not say enough.
SAMPLES: dict[str, Any] = {
    "admin_kubeconfig": "other",
    "api_endpoint": "192.0.2.9:6443",
    "api_tunnel": "never",
    "bin_dir": "/opt/bin",
    "binaries": "http://127.0.0.1/b",
    "binaries_manifest": "other",
    "bird_dir": "/opt/bird",
    "cgroup_driver": "cgroupfs",
    "cluster_dns": "10.96.0.11",
    "cluster_domain": "other.local",
    "cluster_name": "other",
    "cni": "calico",
    "cni_bin_dir": "/opt/other",
    "cni_masquerade_except": ["10.9.0.0/16"],
    "cni_plugins_version": "1.5.0",
    "cni_routing": "bgp-mesh",
    "containerd_config": {"oom_score": 5},
    "containerd_no_proxy": ["localhost"],
    "containerd_proxy": "http://127.0.0.1:3128",
    "containerd_version": "1.7.2",
    "control_plane_may_differ": ["v"],
    "coredns_forward": "127.0.0.1",
    "coredns_image": "localhost/coredns:1",
    "etcd_cert_sans": ["other.example"],
    "etcd_client": {"loopback": False},
    "etcd_files": {"/etc/other": "other"},
    "etcd_version": "3.5.10",
    "failure_domain": "a",
    "hooks": [{"name": "a", "at": ["after-add"], "command": ["/bin/true"]}],
    "host_modules": ["ip_vs"],
    "host_sysctls": ["vm.swappiness = 1"],
    "images": ["other/v1/linux-amd64/other.tar"],
    "installer": "kubespray",
    "installer_inventory": "other",
    "known_hosts": "other",
    "kube_apiserver_cert_sans": ["other.example"],
    "kube_apiserver_files": {"/etc/other": "other"},
    "kube_proxy_ipvs_scheduler": "lc",
    "kube_proxy_mode": "ipvs",
    "kubernetes_arch": "arm64",
    "kubernetes_version": "1.30.5",
    "loadbalancer": "nginx",
    "loadbalancer_command": ["/bin/false"],
    "network_manifests": ["other.yml"],
    "node_labels": {"a": "b"},
    "node_taints": ["a=b:NoSchedule"],
    "operating_system": "rhel",
    "pause_image": "localhost/pause:1",
    "pki_dir": "other",
    "pod_cidr": "10.245.0.0/16",
    "pools": {"web": {}},
    "refused_commands": {"add-etcd": "no"},
    "registries": {"localhost": {"ca": "other"}},
    "registry_mirrors": {"localhost": ["http://127.0.0.1"]},
    "runc_version": "1.1.2",
    "runtime_source": "store",
    "scaler_profile": "cis",
    "service_cidr": "10.96.0.0/20",
    "verify_addresses": ["192.0.2.1:80"],
    "verify_daemonsets": "require",
    "verify_image": "localhost/busybox:1",
    "verify_pods": {"labels": {"a": "b"}},
    "vip": "192.0.2.1",
    "worker_backends": [{"section": "web"}],
    "worker_files": {"/etc/other": "other"},
    "worker_model": "other",
}
# These name one host, so two hosts cannot have the same value.
OF_ONE_HOST = {"node_ip": "192.0.2.99", "node_ip6": "2001:db8::9", "node_name": "other"}
# These have no value per host. They concern the hosts of one group, or the cluster as its masters run it.
OF_WORKERS = {"pools", "pool_resources_seconds", "worker_backends", "worker_model"}
NAMES = sorted({*Settings.model_fields, *variables.types(), "node_labels", "node_taints", "failure_domain"})


def sample(name: str) -> Any:
    if name in SAMPLES or name in OF_ONE_HOST:
        return (SAMPLES | OF_ONE_HOST)[name]
    if name not in Settings.model_fields:
        return BY_TYPE.get(variables.types()[name], True)
    default = Settings.model_fields[name].default
    return not default if isinstance(default, bool | None) else default + 1


def read(directory: Path, name: str, place: str) -> Cluster:
    needed = CLUSTER | {"containerd_version": "1.7.1", "runc_version": "1.1.1", "loadbalancer_command": ["/bin/true"]}
    needed["installer"] = "kubeasz"
    usual = {key: value for key, value in needed.items() if place or key != name or key in CLUSTER}
    if name not in CLUSTER:
        usual.pop(name, None)
    files = {"hosts.yml": HOSTS, "group_vars/all/a.yml": json.dumps(usual)}
    return reading.read(write(directory, files | ({place: json.dumps({name: sample(name)})} if place else {})))


def given_to(cluster: Cluster, host: Host, name: str) -> str:
    """Return the value that the playbooks and steps get for ``host``."""
    own = host.model_dump(mode="json", exclude={"name", "variables"}) | {"node_name": host.name}
    values = cluster.settings.for_host(host).model_dump(mode="json") | cluster.variables_of(host) | own
    return json.dumps(values.get(name)).replace(str(cluster.directory), "")


@pytest.mark.parametrize("name", NAMES)
def test_for_all_hosts_for_a_group_and_for_one_host(tmp_path: Path, name: str) -> None:
    unset = read(tmp_path / "unset", name, "")
    places = {"group_vars/all/b.yml": "m1 m2 w1 w2", "group_vars/workers.yml": "w1 w2", "host_vars/w2.yml": "w2"}
    for place, hosts in list(places.items())[2 * (name in OF_ONE_HOST) :]:
        try:
            cluster = read(tmp_path / Path(place).stem, name, place)
        except InputError as e:
            refusal = e.message
            assert "all/b.yml" not in place
            assert name in refusal
            assert Path(place).name in refusal
            continue
        pairs = zip(cluster.hosts().values(), unset.nodes, strict=True)
        changed = {old.name for new, old in pairs if given_to(cluster, new, name) != given_to(unset, old, name)}
        if name in OF_WORKERS and place == "group_vars/workers.yml":
            changed -= {"m1", "m2"}
        assert changed == set(hosts.split()), place


@pytest.mark.parametrize(
    ("name", "group", "is_refused"),
    [
        ("containerd_proxy", "masters", True),
        ("kube_apiserver_cert_sans", "masters", False),
        ("etcd_files", "etcd", False),
    ],
)
def test_the_masters_alone_may_have_what_concerns_no_worker(
    tmp_path: Path, name: str, group: str, *, is_refused: bool
) -> None:
    if is_refused:
        with pytest.raises(InputError, match=f"{name} is set for m1, but not for w1"):
            read(tmp_path, name, f"group_vars/{group}.yml")
    else:
        assert getattr(read(tmp_path, name, f"group_vars/{group}.yml").settings, name)
