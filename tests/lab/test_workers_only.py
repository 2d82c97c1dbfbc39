"""Workers on the clusters of guides that have one master. Each test continues after the one before."""

from __future__ import annotations

from itertools import permutations
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout, build
from scaler.lab.tools import wait_until
from tests.lab.adopted import failure, planted
from tests.lab.foreign import NAME, Files, Foreign, changed, started
from tests.lab.judge import CLIENT, Judge
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab

CA_KEY = "/etc/kubernetes/controller/pki/ca-k8s-apiserver-key.pem"


@pytest.fixture(scope="module", params=[LabLayout.hard_way_2025, LabLayout.githubixx])
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    home = tmp_path_factory.mktemp("home")
    # scaler runs without DNS, so it resolves no name of the cluster.
    sources = home / "nsswitch.conf"
    sources.write_text("passwd: files\ngroup: files\nhosts: files\n")
    without_dns = ("unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/nsswitch.conf; exec "$@"', str(sources))
    with started(request.param, home, [], []) as found:
        found.shell("n3", "dpkg --purge --force-depends containerd runc")
        yield found._replace(wrapper=without_dns)


@pytest.fixture(scope="module", autouse=True)
def files_before(cluster: Foreign) -> Files:
    return cluster.files()


def assert_pods_reach_each_other(cluster: Foreign) -> None:
    """The rest of the judge expects a cluster DNS, etcd with TLS, and masters with a role."""
    judge = Judge(cluster)
    with judge.pods():
        pods = judge.get("pods", f"--selector=app={judge.name}")
        assert {"n1", "n3"} <= {pod["spec"]["nodeName"] for pod in pods.values()}
        for source, target in permutations(pods, 2):
            script = f"{CLIENT}seen_by {pods[target]['status']['podIP']}"
            assert judge.kubectl("exec", source, "--", "sh", "-c", script).strip(), (source, target)


def test_adopt_promises_workers(cluster: Foreign) -> None:
    options = [f"--kubeconfig={Lab(NAME).root / build.KUBECONFIG}"] if cluster.layout is LabLayout.githubixx else []
    code, result = cluster.adopt("prod", *options)
    assert code == 0, result
    assert result["data"]["commands"]["add-node"]["obstacles"] == []
    path = cluster.home / "prod/hosts.yml"
    listed = yaml.safe_load(path.read_text())
    listed["all"]["children"]["standby"]["hosts"] = {"n3": {"ansible_host": str(cluster.hosts["n3"].address)}}
    path.write_text(yaml.safe_dump(listed))
    cluster.does("trust", "n3", f"--known-hosts={Lab(NAME).known_hosts}")


@pytest.mark.parametrize("tunnel", ["never", "always"])
def test_status_and_kubectl_work_on_both_routes(cluster: Foreign, tunnel: str) -> None:
    routed = cluster._replace(wrapper=(*cluster.wrapper, "env", f"SCALER_API_TUNNEL={tunnel}"))
    assert [(member["name"], member["healthy"]) for member in routed.does("status")["etcd"]["members"]] == [
        ("m1", True)
    ]
    assert "n1" in routed.kubectl("get", "nodes")


def test_a_join_that_cannot_work_is_refused(cluster: Foreign) -> None:
    if cluster.layout is LabLayout.githubixx:
        fault = planted(cluster, "m1", f"mv {CA_KEY} /root/key", f"mv /root/key {CA_KEY}")
        cause = "ca.key"
    else:
        cause = "m1.kubernetes.local"
        fault = planted(cluster, "n3", f"echo 127.0.0.9 {cause} >> /etc/hosts", "sed -i /^127.0.0.9/d /etc/hosts")
    with fault:
        assert failure(cluster, 4, "add-node", "n3", "--yes") == naming(cause)


def test_the_pods_of_a_new_worker_reach_the_others(cluster: Foreign) -> None:
    assert cluster.does("add-node", "n3", "--yes")["added"] == ["n3"]
    assert_pods_reach_each_other(cluster)
    assert f"via {cluster.hosts['n3'].address} " in cluster.shell("m1", "ip route")
    renews = any("rotateCertificates: true" in text for text in cluster.files()["n3"].values())
    assert renews is (cluster.layout is LabLayout.hard_way_2025)


def test_the_grown_cluster_can_be_adopted_again(cluster: Foreign) -> None:
    assert cluster.json("adopt", "--refresh", "--reference=n1", "--name=prod")[1]["data"]["differences"] == []
    model = yaml.safe_load((cluster.home / "prod/layout/worker/index.yml").read_text())
    assert model["verified"] == ["n1", "n2", "n3"]
    assert ("m1.kubernetes.local" in str(model["hosts"])) is (cluster.layout is LabLayout.hard_way_2025)


def test_the_worker_works_after_a_renewal_and_a_boot(cluster: Foreign) -> None:
    before = cluster.files()["n3"]
    cluster.does("certs", "renew", "n3", "--all", "--yes")
    assert "/var/lib/kubelet/pki/kubelet-client-first.pem" in changed(before, cluster.files()["n3"])
    assert cluster.scaler("lab", "do", "reboot", "n3", "--name", NAME).status == 0
    wait_until(lambda: ":10250 " in cluster.shell("n3", "ss -ltn"), "the kubelet listens", timeout=60)
    assert_pods_reach_each_other(cluster)


def test_an_old_worker_and_the_new_one_leave(cluster: Foreign, files_before: Files) -> None:
    for name in ("n2", "n3"):
        assert cluster.does("remove-node", name, "--yes")["removed"] == [name]
        for other in ("m1", "n1"):
            assert f"via {cluster.hosts[name].address} " not in cluster.shell(other, "ip route")
    files = cluster.files()
    assert changed(files_before["n3"], files["n3"]) == {}
    for name in ("m1", "n1", "n2"):
        assert [path for path in files[name] if "scaler" in path and path not in files_before[name]] == []
    cluster.does("status")
