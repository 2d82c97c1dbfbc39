"""The main flows on the clusters that popular guides build. Each test continues with what the one before it left."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.lab.layouts import LabLayout
from tests.lab.foreign import Foreign, adopted, changed

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab, pytest.mark.rotating("cluster")]

GUIDES = {
    LabLayout.kubeasz: "--network=calico-bgp --dns-cache --proxy-mode=nftables",
    LabLayout.cby: "--network=calico-vxlan",
    LabLayout.opt_kubernetes: "--network=flannel --kubernetes=1.23 --runtime=docker --vip --loadbalancers=0",
}


@pytest.fixture(scope="module", params=GUIDES)
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    shape = ["--workers=2", *GUIDES[request.param].split()]
    with adopted(request.param, tmp_path_factory.mktemp("home"), shape, ["--masters=2"]) as found:
        assert found.json("adopt", "--refresh", "--with-keys", "--name", "prod")[0] == 0
        found.put_on_standby("m2", "n2")
        if request.param is LabLayout.opt_kubernetes:
            found.share_the_vip_with("m2")
        yield found


@pytest.fixture(scope="module", autouse=True)
def files_of_empty_host(cluster: Foreign) -> dict[str, str]:
    return cluster.files()["n2"]


def test_adopt_finds_the_network(cluster: Foreign) -> None:
    variables = yaml.safe_load((cluster.home / "prod/group_vars/all.yml").read_text())
    assert f"--network={variables['cni']}" in GUIDES[cluster.layout]
    assert cluster.does("status")["problems"] == []


def test_adopt_promises_masters_only_with_the_keys_of_all_cas(cluster: Foreign) -> None:
    commands = cluster.adopt("again")[1]["data"]["commands"]
    assert commands["add-node"]["obstacles"] == []
    obstacles = ["etcd-ca.key is missing" in each["message"] for each in commands["add-master"]["obstacles"]]
    assert obstacles == ([] if cluster.layout is LabLayout.kubeasz else [True]), commands["add-master"]


def test_a_worker_joins(cluster: Foreign) -> None:
    assert cluster.does("add-node", "n2", "--yes")["added"] == ["n2"]
    old, new = json.loads(cluster.kubectl("get", "nodes", "n1", "n2", "-o", "json"))["items"]
    assert len(new["spec"]["podCIDRs"]) == len(old["spec"]["podCIDRs"])
    assert len(new["status"]["addresses"]) == len(old["status"]["addresses"])


def test_the_worker_passes_verify(cluster: Foreign) -> None:
    (node,) = cluster.does("verify", "n2")["nodes"]
    passed = {each["check"] for each in node["checks"] if each["outcome"] == "passed"}
    assert {"reaches-old-node", "reached-from-old-node", "dns-service", "service-answers"} <= passed


def test_a_master_joins(cluster: Foreign) -> None:
    assert cluster.does("add-master", "m2", "--allow-even", "--yes")["added"] == ["m2"]


def test_the_first_master_leaves(cluster: Foreign) -> None:
    cluster.does("remove-master", "m1", "--yes")
    assert [member["name"] for member in cluster.does("status")["etcd"]["members"]] == ["m2"]


def test_certificates_are_renewed(cluster: Foreign) -> None:
    before = cluster.files()["m2"]
    cluster.does("certs", "renew", "--all", "--yes")
    assert [path for path in changed(before, cluster.files()["m2"]) if path.endswith(".pem")]


def test_the_worker_leaves_without_a_trace(cluster: Foreign, files_of_empty_host: dict[str, str]) -> None:
    assert cluster.does("remove-node", "n2", "--yes")["removed"] == ["n2"]
    # Only Docker's socket needs a group, and groupdel writes these backups.
    backups = {"/etc/group-", "/etc/gshadow-"} if cluster.layout is LabLayout.opt_kubernetes else set()
    assert changed(files_of_empty_host, cluster.files()["n2"]).keys() - backups == set()


def test_a_new_pod_on_an_old_node_gets_an_address_and_resolves_a_name(cluster: Foreign) -> None:
    assert len(cluster.start_pod_and_resolve("n1")) == (2 if cluster.layout is LabLayout.cby else 1)
    assert cluster.does("status")["problems"] == []
