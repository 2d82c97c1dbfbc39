"""Pods whose node has lost a label survive the commands that restart kubelets; systemd is not reloaded in vain."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from tests.lab.inventory_edits import set_variables
from tests.lab.judge import assert_cluster_works
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

REFUSED = 4


@pytest.fixture(scope="module", autouse=True)
def _two_workers(cluster: Cluster) -> Iterator[None]:
    cluster.have_workers("n1", "n2")
    variables = cluster.variables.read_text()
    yield
    cluster.variables.write_text(variables)
    cluster.does("apply")


@pytest.fixture
def stranded(cluster: Cluster) -> Iterator[str]:
    """The name of a Deployment's pod on n1, which has lost the label that the pod selects."""
    image = yaml.safe_load(cluster.variables.read_text())["verify_image"]
    spec = {"nodeSelector": {"tier": "shop"}, "terminationGracePeriodSeconds": 0}
    cluster.kubectl("label", "node", "n1", "tier=shop")
    cluster.kubectl("create", "deployment", "shop", "--replicas=0", f"--image={image}", "--", "sleep", "9999")
    patch = {"spec": {"replicas": 1, "template": {"spec": spec}}}
    cluster.kubectl("patch", "deployment", "shop", "--patch", json.dumps(patch))
    cluster.kubectl("rollout", "status", "deployment/shop", "--timeout=120s")
    cluster.kubectl("label", "node", "n1", "tier-")
    yield shop_pods(cluster)[0]["metadata"]["name"]
    cluster.kubectl("delete", "deployment", "shop", "--cascade=foreground")
    cluster.kubectl("label", "node", "n1", "n2", "tier-")


def shop_pods(cluster: Cluster) -> Any:
    return json.loads(cluster.kubectl("get", "pods", "--selector=app=shop", "-o", "json"))["items"]


def places(cluster: Cluster) -> list[tuple[str, str]]:
    return [(pod["spec"].get("nodeName"), pod["status"]["phase"]) for pod in shop_pods(cluster)]


def reloads(cluster: Cluster) -> int:
    return cluster.hosts["n1"].exec(["journalctl", "_PID=1", "-o", "cat"]).out.count("Reloading")


def test_apply_refuses_while_the_pod_fits_nowhere_and_then_drains_its_node(cluster: Cluster, stranded: str) -> None:
    set_variables(cluster, kubelet_max_pods=200)
    code, envelope = cluster.change("apply")
    assert (places(cluster), code) == ([("n1", "Running")], REFUSED)
    assert envelope["error"]["message"] == naming("n1", "kubelet", stranded)

    cluster.kubectl("label", "node", "n2", "tier=shop")
    cluster.does("apply")
    assert places(cluster) == [("n2", "Running")]
    assert_cluster_works(cluster)


def test_a_renewal_refuses_the_restart_that_kills_the_pod(cluster: Cluster, stranded: str) -> None:
    code, envelope = cluster.change("certs", "renew", "--all", "n1")
    assert code == REFUSED, envelope
    assert envelope["error"]["message"] == naming("n1", stranded)

    cluster.hosts["n1"].exec(["systemctl", "restart", "kubelet"])
    cluster.kubectl("wait", f"pod/{stranded}", "--for=jsonpath={.status.reason}=NodeAffinity", "--timeout=120s")


@pytest.mark.parametrize(
    ("variables", "cause"),
    [
        ({"kubelet_config": {"evictionHard": {"nodefs.available": "99.9%"}}}, "evicts pods"),
        ({"kubelet_config": {"systemReserved": {"memory": "900Ti"}}}, "would reserve"),
        ({"kubelet_resolv_conf": "/etc/missing.conf"}, "/etc/missing.conf"),
    ],
)
def test_apply_refuses_what_a_join_refuses(cluster: Cluster, variables: dict[str, Any], cause: str) -> None:
    text = cluster.variables.read_text()
    set_variables(cluster, **variables)
    code, envelope = cluster.change("apply", "--plan")
    cluster.variables.write_text(text)
    assert code == REFUSED, envelope
    assert envelope["error"]["message"] == naming("n1", cause)


def test_systemd_is_reloaded_only_for_a_changed_unit(cluster: Cluster) -> None:
    before = reloads(cluster)
    set_variables(cluster, kubelet_max_pods=150)
    cluster.does("apply")
    assert reloads(cluster) == before

    set_variables(cluster, kubelet_extra_args={"v": 3})
    cluster.does("apply")
    assert reloads(cluster) > before
    assert "--v=3" in cluster.hosts["n1"].exec(["sh", "-c", "cat /proc/$(pidof kubelet)/cmdline"]).out
