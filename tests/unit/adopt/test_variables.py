"""The inventory of an adopted cluster has what runs there, in each of the layouts that differ."""

from __future__ import annotations

import pytest
import trustme
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.adopt import commands
from scaler.clients.probes.components.model import Text
from scaler.errors import PreflightError
from tests.messages import naming
from tests.unit.adopt import readings
from tests.unit.adopt.readings import found, value


def test_the_sandbox_image_is_containerds_own_if_no_file_sets_it() -> None:
    worker = readings.host("n1", 2, readings.KUBELET, "/bin/containerd", sandbox_image="registry.k8s.io/pause:3.10")
    assert value(readings.cluster().model_copy(update={"workers": (worker,)}), "pause_image").endswith(":3.10")


def test_the_values_are_those_of_the_running_cluster() -> None:
    values = {name: each.value for name, each in found(readings.cluster()).items()}
    assert values == {
        "cluster_name": "prod",
        "kubernetes_version": "1.36.2",
        "kubernetes_arch": "amd64",
        "etcd_version": "3.6.1",
        "api_endpoint": "10.0.0.1:6443",
        "pod_cidr": "172.20.0.0/16",
        "pod_cidr_node_mask": 24,
        "service_cidr": "10.68.0.0/16",
        "cluster_dns": "10.68.0.2",
        "cluster_domain": "cluster.local",
        "cni": "none",
        "cgroup_driver": "cgroupfs",
        "verify_image": "easzlab.io.local:5000/busybox:1.36",
        "bin_dir": "/opt/kube/bin",
        "etcd_client": {
            "ca": "/ssl/ca.pem",
            "certificate": "/ssl/etcd.pem",
            "key": "/ssl/etcd-key.pem",
            "loopback": False,
        },
    }


def test_a_load_balancer_on_each_host_is_no_endpoint_for_this_machine() -> None:
    listener = {"address": "127.0.0.1", "port": 8443, "program": "nginx", "unit": "kube-nginx"}
    snapshot = readings.cluster(server="https://127.0.0.1:8443", worker={"listeners": [listener]})
    endpoint = found(snapshot)["api_endpoint"]
    assert endpoint.value == "10.0.0.1:6443"
    assert endpoint.note == naming("127.0.0.1:8443", "kube-nginx", "master")


def test_the_endpoint_is_what_the_kubelets_use() -> None:
    assert value(readings.cluster(server="https://10.0.0.99:16443"), "api_endpoint") == "10.0.0.99:16443"


def test_a_node_local_dns_cache_is_noted_and_not_written() -> None:
    dns = found(readings.cluster())["cluster_dns"]
    assert (dns.value, dns.source) == ("10.68.0.2", "Service kube-system/kube-dns")
    assert dns.note.startswith("kubelets write 169.254.20.10 into pods")


@pytest.mark.parametrize(("flag", "mask"), [("--node-cidr-mask-size-ipv6=120", 120), ("", 112)])
def test_a_pair_of_networks_has_a_node_mask_for_each_family(flag: str, mask: int) -> None:
    snapshot = readings.cluster(manager=f"{readings.MANAGER} {flag}".replace("/16", "/16,fc00:2222::/112"))
    names = ("pod_cidr", "pod_cidr_node_mask", "pod_cidr_node_mask_ipv6")
    assert [value(snapshot, name) for name in names] == ["172.20.0.0/16,fc00:2222::/112", 24, mask]


def test_settings_of_etcd_may_be_in_its_environment_only() -> None:
    names = {"CERT_FILE": "/ssl/a.pem", "KEY_FILE": "/ssl/a-key.pem", "TRUSTED_CA_FILE": "/ssl/ca.pem"}
    given_there = {f"ETCD_{name}": path for name, path in names.items()} | {
        "ETCD_LISTEN_CLIENT_URLS": "https://10.0.0.1:2379,https://127.0.0.1:2379"
    }
    snapshot = readings.cluster(etcd="/opt/kubernetes/bin/etcd", master={"etcd_environment": given_there})
    client = value(snapshot, "etcd_client")
    assert client == {"ca": "/ssl/ca.pem", "certificate": "/ssl/a.pem", "key": "/ssl/a-key.pem", "loopback": True}


def test_etcd_without_tls_is_queried_but_not_changed() -> None:
    snapshot = readings.cluster(etcd="/usr/local/bin/etcd --listen-client-urls=http://127.0.0.1:2379")
    assert value(snapshot, "etcd_client") == {"plain_http": True, "loopback": True}
    can = {each.name: each for each in commands.judge(snapshot, etcd=True)}
    assert can["snapshot"].supported
    assert can["add-master"].why == naming("m1", "TLS", "scaler add-master")
    two_members = snapshot.model_copy(update={"etcd": snapshot.etcd * 2})
    can = {each.name: each for each in commands.judge(two_members, etcd=True)}
    assert (can["add-master"].why, can["add-master"].removes_obstacles) == (naming("TLS", "--cert-file"), False)


@pytest.mark.parametrize(("daemonset", "cni"), [("calico-node", "calico"), ("kube-flannel-ds", "flannel")])
def test_the_network_is_known_by_its_daemonset(daemonset: str, cni: str) -> None:
    assert value(readings.cluster(api=readings.api(daemonsets=[daemonset])), "cni") == cni


def test_a_cluster_without_bootstrap_tokens_refuses_new_nodes_with_the_flag() -> None:
    manager = f"{readings.MANAGER} --cluster-signing-cert-file=/ssl/ca.pem"
    api = readings.api(daemonsets=["calico-node"])
    for flag, supported in (("", False), (" --enable-bootstrap-token-auth", True)):
        snapshot = readings.cluster(apiserver=readings.APISERVER + flag, manager=manager, api=api)
        can = {each.name: each for each in commands.judge(snapshot, etcd=True)}
        assert can["add-node"].supported is supported
        assert ("--enable-bootstrap-token-auth" in can["add-node"].why) is not supported
        assert can["add-master"].supported
        assert can["remove-node"].supported


def test_a_network_that_was_set_up_by_hand_refuses_new_nodes() -> None:
    manager = f"{readings.MANAGER} --cluster-signing-cert-file=/ssl/ca.pem"
    snapshot = readings.cluster(apiserver=f"{readings.APISERVER} --enable-bootstrap-token-auth=true", manager=manager)
    can = {each.name: each for each in commands.judge(snapshot, etcd=True)}
    assert not can["add-node"].supported
    assert "no DaemonSet" in can["add-node"].why


@settings(derandomize=True, max_examples=60, deadline=None)
@given(flag=st.sampled_from(["cluster-cidr", "node-cidr-mask-size"]), text=st.text("0123456789./:,ab-", max_size=20))
def test_any_flag_gives_a_value_or_a_clear_error(flag: str, text: str) -> None:
    manager = f"/opt/kube/bin/kube-controller-manager --cluster-cidr=172.20.0.0/16 --{flag}={text}"
    error = readings.error_of(lambda: value(readings.cluster(manager=manager), "pod_cidr"))
    assert error is None or (isinstance(error, PreflightError) and error.hint)


def test_an_api_server_whose_certificate_lacks_its_address_gets_no_nodes_without_a_model() -> None:
    pem = trustme.CA().issue_cert("server.kubernetes.local").cert_chain_pems[0].bytes().decode()
    apiserver = f"{readings.APISERVER} --enable-bootstrap-token-auth --tls-cert-file=/api.crt"
    snapshot = readings.cluster(apiserver=apiserver, master={"certificates": {"/api.crt": [pem]}})
    can = {each.name: each for each in commands.judge(snapshot, etcd=False)}
    assert can["add-node"].why == naming("m1", "certificate", "10.0.0.1")
    assert [name for name in can if can[name].supported] == ["status", "lint", "verify", "kubectl", "remove-node"]


@pytest.mark.parametrize(("unit_name", "restores"), [("etcd.service", True), ("etcd3.service", False)])
def test_restore_needs_the_usual_units_and_defrag_does_not(unit_name: str, *, restores: bool) -> None:
    snapshot = readings.cluster()
    (master,) = snapshot.masters
    units = []
    for unit in master.set_up.units:
        name = unit_name if unit.component == "etcd" else f"{unit.component}.service"
        units.append(unit.model_copy(update={"files": (Text(path=f"/units/{name}", text=""),)}))
    master = master.model_copy(update={"set_up": master.set_up.model_copy(update={"units": tuple(units)})})
    snapshot = snapshot.model_copy(update={"masters": (master,), "etcd": (master,)})
    supported = {command.name: command.supported for command in commands.judge(snapshot, etcd=True)}
    assert supported["defrag"]
    assert supported["restore"] is restores
