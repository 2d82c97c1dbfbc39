"""A snapshot brings back an old API endpoint, and Calico's old records of addresses."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube.resources import Resource
from scaler.network.cni.calico.objects import GROUP
from tests.fakes.coredns import FakeCoreDns
from tests.fakes.node_hosts import NodeHosts
from tests.messages import naming
from tests.unit import calico
from tests.unit.maintenance.restore.commands import run, save, work_left

if TYPE_CHECKING:
    from tests.fakes.restore import RestorableCluster
    from tests.unit.maintenance.restore.conftest import Build

ENDPOINT = "kubernetes-services-endpoint"


def restore_without_m1(cluster: RestorableCluster, code: int = 0, **fields: Any) -> dict[str, str]:
    data = {"KUBERNETES_SERVICE_HOST": "10.0.0.1", "KUBERNETES_SERVICE_PORT": "6443"}
    cluster.kube.add("ConfigMap", ENDPOINT, "kube-system", data=data, **fields)
    snapshot = save(cluster)
    cluster.power_off("m1")
    return work_left("--snapshot", snapshot, "--dead-hosts", "m1", code=code)


def test_an_object_that_names_a_lost_master_gets_the_endpoint(build: Build) -> None:
    cluster = build()
    restore_without_m1(cluster)
    assert cluster.kube.of("ConfigMap")[ENDPOINT]["data"]["KUBERNETES_SERVICE_HOST"] == cluster.settings.api_host


def test_an_object_that_cannot_be_changed_is_named(build: Build) -> None:
    cluster = build()
    later = restore_without_m1(cluster, code=2, immutable=True)
    assert later[f"ConfigMap kube-system/{ENDPOINT}"] == naming("immutable", cluster.settings.api_endpoint)


def dns_pods(cluster: RestorableCluster) -> set[str]:
    return {pod["metadata"]["uid"] for name, pod in cluster.kube.of("Pod").items() if name.startswith("coredns-")}


def test_dns_gets_new_pods_that_read_the_restored_data(build: Build) -> None:
    cluster = build(coredns_image="dns")
    dns = FakeCoreDns(cluster.kube, "m1", "w1")
    before = dns_pods(cluster)
    assert naming("DNS") not in run("restore", "--snapshot", save(cluster))["warnings"]
    assert (dns_pods(cluster) & before, len(set(dns.nodes))) == (set(), 2)


def test_the_last_working_dns_pod_is_not_replaced(build: Build) -> None:
    cluster = build(coredns_image="dns")
    FakeCoreDns(cluster.kube, "m1", "w1").broken.add("w1")
    before = dns_pods(cluster)
    assert naming("DNS", "old data") in run("restore", "--snapshot", save(cluster))["warnings"]
    assert dns_pods(cluster) == before


def test_a_coredns_from_before_an_upgrade_is_named(build: Build) -> None:
    cluster = build(coredns_image="registry.example.com/coredns:1.14.6")
    containers = [{"name": "coredns", "image": "registry.example.com/coredns:1.12.0"}]
    deployment = cluster.kube.add(
        "Deployment", "coredns", "kube-system", spec={"template": {"spec": {"containers": containers}}}
    )
    deployment["metadata"]["labels"] = {"k8s-app": "kube-dns", "kubernetes.io/name": "CoreDNS"}
    later = work_left("--snapshot", save(cluster))
    assert later == {"CoreDNS": naming("1.12.0", f"scaler upgrade --to {cluster.settings.kubernetes_version}")}


@pytest.fixture
def cluster(build: Build) -> RestorableCluster:
    """A cluster in which Calico has given the first three addresses of w1's block to the pods p0, p1 and p2."""
    cluster = build(masters=1, cni="calico")
    for kind in ("IPPool", "IPAMBlock", "FelixConfiguration", "BGPConfiguration", "BGPPeer"):
        cluster.kube.custom.append(Resource(GROUP, f"{kind.lower()}s", "v1", kind))
    block = calico.block("w1", "10.244.9.0/26", "w1", "w1", "w1")
    for item in (calico.daemonset(), calico.config(), calico.pool(), *block):
        cluster.kube._store(item)
    return cluster


def test_only_pods_whose_addresses_are_free_or_another_pods_restart(cluster: RestorableCluster) -> None:
    hosts = NodeHosts(cluster)
    uids = [cluster.kube.add_pod(name, "w1")["metadata"]["uid"] for name in ("p0", "p1", "p2")]
    hosts.sandboxes["w1"] = dict(zip(uids, ["10.244.9.0", "10.244.9.7", "10.244.9.1"], strict=True))
    assert work_left("--snapshot", save(cluster)) == {}
    assert list(hosts.sandboxes["w1"]) == uids[:1]


def test_a_pod_that_keeps_an_unrecorded_address_is_named(cluster: RestorableCluster) -> None:
    NodeHosts(cluster)
    cluster.kube.add_pod("p1", "w1")
    cluster.kube.pod_statuses["p1"] = {"phase": "Running", "podIPs": [{"ip": "10.244.9.7"}]}
    later = work_left("--snapshot", save(cluster), code=2)
    assert later == {"Pod default/p1": naming("10.244.9.7", "delete pod p1")}
