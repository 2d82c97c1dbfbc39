"""What apply refuses before it changes a host, and which hosts it only skips."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.errors import UnreachableError
from scaler.pki.certificates import new_ca
from tests.messages import naming
from tests.unit import examples
from tests.unit.maintenance.settings.compare.installed import ENCRYPTION, NOW, VERSION, InstalledCluster

if TYPE_CHECKING:
    from pathlib import Path

NEW_PROVIDER = f"      - aesgcm: {{keys: [{{name: key2, secret: {'B' * 43}=}}]}}\n"
STORE = {"runtime_source": "store", "containerd_version": "1.7.27", "runc_version": "1.2.6"}


@pytest.mark.parametrize(
    ("changes", "named"),
    [
        ({"kubernetes_version": "1.31.2"}, "scaler upgrade --to 1.31.2"),
        ({"kubernetes_version": "1.29.2"}, f'kubernetes_version: "{VERSION}"'),
        ({"api_endpoint": "192.0.2.99:6443", "vip": "192.0.2.99"}, "scaler set-endpoint --vip 192.0.2.99"),
        ({"api_endpoint": "api.example.com:443", "vip": None}, "scaler set-endpoint --address api.example.com:443"),
        ({"vip": None}, "vip: 192.0.2.10"),
        ({"kube_apiserver_cert_sans": ["api.example.com"]}, "scaler certs renew --all m1"),
        ({"pod_cidr": "10.8.0.0/16"}, "10.244.0.0/16"),
        ({"pod_cidr_node_mask": 25}, "pod_cidr_node_mask"),
        ({"kube_apiserver_extra_args": {"service_cluster_ip_range": "10.9.0.0/16"}}, "service_cidr"),
        ({"kube_apiserver_extra_args": {"etcd-prefix": "/other"}}, "/registry"),
        ({"kube_apiserver_extra_args": {"etcd-servers": "https://a"}}, "etcd-servers"),
        ({"kube_apiserver_extra_args": {"insecure-port": 0}}, "--insecure-port"),
        ({"kube_apiserver_extra_args": {"encryption-provider-config": None}}, "key1"),
        ({"kube_apiserver_extra_args": {"encryption-provider-config": "/etc/none"}}, "/etc/none"),
        ({"kube_apiserver_issuer": "https://other"}, "issuer"),
        ({"kube_apiserver_extra_args": {"api-audiences": "vault"}}, "audience"),
        ({"kube_controller_manager_extra_args": {"service-account-private-key-file": "/etc/own.key"}}, "tokens"),
        ({"kubelet_extra_args": {"cluster-dns": "10.96.0.11"}}, "cluster_dns"),
        ({"cluster_domain": "other"}, "cluster_domain"),
        ({"etcd_config": {"data-dir": "/data"}}, "/var/lib/etcd/data"),
        ({"etcd_config": {"quota-backend-bytes": 1000}}, "5000"),
        ({"cni": "calico"}, "cni"),
        ({"cni_routing": "bgp-mesh"}, "cni_routing"),
        ({"loadbalancer": "nginx"}, "loadbalancer"),
        ({"vrrp_router_id": 5}, "vrrp_router_id"),
        ({"kube_proxy_mode": "none"}, "kube_proxy_mode"),
        ({"bin_dir": "/opt/bin"}, "bin_dir"),
        ({"cgroup_driver": "cgroupfs"}, "scaler replace-node w1"),
        ({"containerd_config": {"root": "/data"}}, "scaler replace-node w1"),
        ({"kubelet_config": {"cpuManagerPolicy": "static"}}, "reservedSystemCPUs"),
        ({"kubelet_extra_args": {"cpu-manager-policy": "static", "kube-reserved": "cpu=0"}}, "reservedSystemCPUs"),
        ({"kubelet_config": {"maxPod": 5}}, "w1: kubelet_config: no version"),
        ({"kubelet_config": {"maxPod": 5}}, "(did you mean maxPods?)"),
        ({"kube_apiserver_extra_args": {"insecure-port": 0}}, "m1: kube_apiserver_extra_args: --insecure-port"),
        (STORE, "runtime_source"),
    ],
)
def test_a_refusal_names_the_setting_or_the_command(cluster: InstalledCluster, changes: Any, named: str) -> None:
    cluster.hosts["m1"]["etcd_bytes"] = 5000
    assert named in cluster.refusal(**changes)


def test_a_further_issuer_and_a_spelled_out_default_are_accepted(cluster: InstalledCluster) -> None:
    issuers = ["https://kubernetes.default.svc.cluster.local", "https://other"]
    flags = {"service-account-issuer": issuers, "etcd-prefix": "/registry"}
    assert "apiserver" in cluster.compare(kube_apiserver_extra_args=flags)["m1"].change.restarts


def test_a_worker_that_is_left_behind_is_skipped_and_a_master_is_refused(cluster: InstalledCluster) -> None:
    cluster.kubelet("w1")["api"]["server"] = "https://192.0.2.1:6443"
    assert cluster.compare()["w1"].hint == naming("scaler set-endpoint --address 192.0.2.10:6443")
    cluster.kubelet("w1")["version"] = "1.29.1"
    assert cluster.compare()["w1"].hint == naming(f"scaler upgrade --to {VERSION}")
    cluster.hosts["w1"]["receipts"] = {}
    assert cluster.compare()["w1"].message == naming("worker.json")
    del cluster.hosts["w1"]
    assert isinstance(cluster.compare()["w1"], UnreachableError)
    cluster.hosts["m1"]["setup"]["units"].append({"component": "etcd", "files": [], "version": "3.5.9"})
    assert cluster.refusal() == naming("m1", f"scaler upgrade --to {VERSION} --with etcd=3.5.21")


def test_another_ca_is_refused_and_a_further_one_is_named(cluster: InstalledCluster) -> None:
    other = new_ca("other", NOW).certificate.decode()
    source = cluster.local_file("ca.crt", other)
    assert cluster.refusal() == naming(source)
    cluster.local_file("ca.crt", other + cluster.text("m1", "/etc/kubernetes/pki/ca.crt"))
    assert cluster.compare()["m1"].conflicts == (naming(source),)


def test_a_new_encryption_key_takes_two_runs_and_no_key_is_lost(cluster: InstalledCluster) -> None:
    first = ENCRYPTION.replace("      - aescbc", f"{NEW_PROVIDER}      - aescbc")
    cluster.local_file("encryption.yaml", first)
    assert cluster.refusal() == naming("key2", "m1")
    for text in (ENCRYPTION + NEW_PROVIDER, first):
        cluster.local_file("encryption.yaml", text)
        cluster.apply(cluster.compare())
        assert cluster.text("m1", "/etc/kubernetes/encryption.yaml") == text
    for text in (first.replace("AAAA", "CCCC"), first.replace("- secrets", "- configmaps")):
        cluster.local_file("encryption.yaml", text)
        assert cluster.refusal() == naming("key1", "secrets")


@pytest.mark.parametrize(
    ("name", "path", "address"),
    [
        ("w1", "/etc/systemd/system/kubelet.service", "192.0.2.21"),
        ("lb1", "/etc/keepalived/keepalived.conf", "192.0.2.9"),
    ],
)
def test_another_address_is_refused(cluster: InstalledCluster, name: str, path: str, address: str) -> None:
    cluster.write(name, path, cluster.text(name, path).replace(address, "192.0.2.77"))
    assert cluster.refusal() == naming(name, "192.0.2.77")


@pytest.mark.parametrize("name", ["m1", "m2"], ids=["not restarted", "off"])
def test_no_key_is_written_with_while_a_master_may_lack_it(
    cluster: InstalledCluster, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    cluster.local_file("encryption.yaml", ENCRYPTION + NEW_PROVIDER)
    planned = cluster.compare()
    cluster.apply(planned)
    if name == "m1":
        cluster.hosts["m1"]["unfinished"] = {"apiserver": ["kube-apiserver.service"]}
    else:
        inventory = cluster.inventory()
        larger = inventory.model_copy(update={"masters": (*inventory.masters, examples.host("m2", 12))})
        monkeypatch.setattr(cluster, "inventory", lambda: larger)
    cluster.local_file("encryption.yaml", ENCRYPTION.replace("      - aescbc", f"{NEW_PROVIDER}      - aescbc"))
    assert cluster.refusal() == naming(f"{name} may be unable")


@pytest.mark.parametrize("reserved", [{"reserve_resources": True}, {"kubelet_extra_args": {"kube-reserved": "cpu=1"}}])
def test_the_static_cpu_manager_is_accepted_with_reserved_cpu(cluster: InstalledCluster, reserved: Any) -> None:
    assert cluster.compare(kubelet_config={"cpuManagerPolicy": "static"}, **reserved)["w1"].change.drain_reason


@pytest.mark.parametrize("flag", ["service-account-signing-key-file", "service-account-key-file"])
def test_a_key_of_service_accounts_is_not_replaced_under_its_path(tmp_path: Path, flag: str) -> None:
    path = "/etc/kubernetes/own.pem"
    source = tmp_path / "own.pem"
    source.write_text("first")
    cluster = InstalledCluster(
        tmp_path, kube_apiserver_files={path: str(source)}, kube_apiserver_extra_args={flag: path}
    )
    source.write_text("second")
    assert cluster.refusal() == naming(path, "tokens")


def test_an_issuer_of_an_interrupted_run_can_be_removed(cluster: InstalledCluster) -> None:
    unit = "/etc/systemd/system/kube-apiserver.service"
    previous = {unit: cluster.text("m1", unit)}
    flags = {"service-account-issuer": ["https://kubernetes.default.svc.cluster.local", "https://other"]}
    cluster.apply(cluster.compare(kube_apiserver_extra_args=flags), kube_apiserver_extra_args=flags)
    assert cluster.refusal() == naming("https://other", "cannot be removed")
    cluster.hosts["m1"] |= {"unfinished": {"apiserver": []}, "previous": previous}
    assert cluster.compare()["m1"].change.files
