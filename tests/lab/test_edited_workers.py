"""What people changed on a worker with a load balancer of its own is kept, refused or copied."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING

import pytest

from scaler import assets
from tests.lab.by_hand import INGRESS, append, play, read, recap
from tests.lab.conftest import NAME, running_cluster

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

KUBE_LB, KUBELET, CONTAINERD = "/etc/kube-lb/haproxy.cfg", "/var/lib/kubelet/config.yaml", "/etc/containerd/config.toml"


def copy_of(cluster: Cluster, path: str, warnings: list[str]) -> str:
    (warning,) = [each for each in warnings if each.startswith(f"n1: {path} ")]
    return read(cluster, "n1", warning.split()[-1])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    name, up = f"{NAME}-worker", ("--loadbalancer", "local", "--loadbalancers", "0", "--workers", "1")
    with running_cluster(name, tmp_path_factory.mktemp("state"), up=up) as cluster:
        yield cluster


def test_a_join_names_the_copy_of_the_one_file_that_somebody_changed(cluster: Cluster) -> None:
    append(cluster, "n1", CONTAINERD, "# our mirror\n")
    code, result = cluster.add("n1")
    assert code == 0, result["error"]
    assert len([each for each in result["data"]["warnings"] if "is replaced" in each]) == 1
    assert "our mirror" in copy_of(cluster, CONTAINERD, result["data"]["warnings"])


def test_add_master_removes_a_former_master_from_an_edited_load_balancer(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    before = read(cluster, "n1", KUBE_LB)
    append(cluster, "n1", KUBE_LB, f"    server former 127.0.0.9:6443\n{INGRESS}")
    cluster.hosts["n1"].exec(["systemctl", "reload", "kube-lb"])
    code, result = cluster.change("add-master", "m1")
    assert code == 0, result["error"]
    assert read(cluster, "n1", KUBE_LB) == before + INGRESS
    assert "server former" in copy_of(cluster, KUBE_LB, result["data"]["warnings"])


def test_a_playbook_by_hand_keeps_refuses_or_overwrites_as_allowed(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    append(cluster, "n1", KUBELET, "registryBurst: 20\n")
    address = re.findall(r"server m1 (\S+):6443", read(cluster, "n1", KUBE_LB))[0]
    masters = json.dumps({"lb_masters": [{"name": "m1", "address": address}]})
    playbook, options = assets.PLAYBOOKS / "worker_install.yml", ("--limit", "n1", "-e", masters)
    assert recap(play(cluster, playbook, *options), "n1")["failed"] == 0
    refused = play(cluster, playbook, *options, "-e", "kubelet_max_pods=99")
    assert (recap(refused, "n1")["failed"], "-registryBurst: 20" in refused) == (1, True)
    assert "registryBurst" in read(cluster, "n1", KUBELET)
    assert recap(play(cluster, playbook, *options, "-e", f"overwrite_files={KUBELET}"), "n1")["failed"] == 0
    assert "registryBurst" not in read(cluster, "n1", KUBELET)
    assert cluster.hosts["n1"].exec(["grep", "-rl", "registryBurst", "/var/lib/scaler/saved"]).out


def test_a_removal_keeps_copies_and_the_host_can_join_again(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    append(cluster, "n1", KUBE_LB, "# tuned\n")
    code, result = cluster.change("remove-node", "n1")
    assert code == 0, result["error"]
    assert "# tuned" in copy_of(cluster, KUBE_LB, result["data"]["warnings"])
    assert len([each for each in result["data"]["warnings"] if "after scaler wrote it" in each]) == 1
    assert cluster.hosts["n1"].exec(["ls", "/var/lib/scaler"]).out.split() == ["saved"]
    code, result = cluster.add("n1", "--plan")
    assert code == 0, result["error"]
