"""A snapshot sets Calico's records back while pods keep their addresses. Calico uses the cluster's etcd."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layouts import LabLayout
from scaler.lab.tools import within
from tests.lab.foreign import Foreign, adopted
from tests.lab.judge import IMAGE, assert_cluster_works, is_ready
from tests.lab.restores import allow_etcdutl, work_left

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab
# Terminates the sandbox of the pod with the UID $0, as a reboot does.
KILL_SANDBOX = 'for pid in $(pgrep -x pause); do ! tr _ - < /proc/$pid/cgroup | grep -q "$0" || kill -9 $pid; done'


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    home, shape = tmp_path_factory.mktemp("home"), ["--workers=2", "--network=calico-bgp"]
    with adopted(LabLayout.kubeasz, home, shape, ["--masters=2"]) as found:
        allow_etcdutl(home / "prod")
        yield found


def start_pod(cluster: Foreign, name: str) -> None:
    """Start a pod on n1 that answers with its name."""
    server = f"mkdir /tmp/www; cd /tmp/www; echo {name} > index.html; exec httpd -f -p 8080"
    overrides = json.dumps({"spec": {"nodeName": "n1", "terminationGracePeriodSeconds": 1}})
    cluster.kubectl("run", name, f"--image={IMAGE}", f"--overrides={overrides}", "--command", "--", "sh", "-c", server)
    cluster.kubectl("wait", "--for=condition=Ready", "--timeout=120s", f"pod/{name}")


def addresses(cluster: Foreign) -> dict[str, str]:
    pods = json.loads(cluster.kubectl("get", "pods", "--output=json"))["items"]
    return {pod["metadata"]["name"]: pod["status"]["podIP"] for pod in pods if is_ready(pod)}


def answer_at(cluster: Foreign, address: str) -> str:
    request = f"printf 'GET / HTTP/1.0\\r\\n\\r\\n' | timeout 3 nc {address} 8080 | tail -n 1"
    return cluster.kubectl("exec", "unchanged", "--", "sh", "-c", request).strip()


def test_a_service_reaches_its_pod_whose_address_has_changed_since_the_snapshot(cluster: Foreign) -> None:
    for name in ("unchanged", "shop"):
        start_pod(cluster, name)
    service = cluster.kubectl("expose", "pod", "shop", "--port=8080", "--output=jsonpath={.spec.clusterIP}")
    before = addresses(cluster)
    snapshot = cluster.does("snapshot")["snapshot"]
    uid = cluster.kubectl("get", "pod", "shop", "--output=jsonpath={.metadata.uid}")
    cluster.hosts["n1"].exec(["sh", "-c", KILL_SANDBOX, uid])
    assert within(90, lambda: addresses(cluster).get("shop") not in {None, before["shop"]}, every=1)

    assert work_left(cluster.does("restore", f"--snapshot={snapshot}", "--yes")) == {}

    for name in ("first", "second"):
        start_pod(cluster, name)
    assert within(90, lambda: answer_at(cluster, service) == "shop", every=1), addresses(cluster)
    after = addresses(cluster)
    assert [answer_at(cluster, address) for address in after.values()] == ["first", "second", "shop", "unchanged"]
    assert after["unchanged"] == before["unchanged"]
    assert_cluster_works(cluster)


def test_the_name_of_a_lost_master_is_deleted_on_the_survivor(cluster: Foreign) -> None:
    cluster.put_on_standby("m2")
    cluster.does("add-master", "m2", "--allow-even", "--yes")
    assert "scaler: node m2" in cluster.shell("m1", "cat /etc/hosts")
    cluster.hosts["m2"].kill()

    cluster.does("restore", "--dead-hosts=m2", "--yes")

    assert "m2" not in cluster.shell("m1", "cat /etc/hosts")
    assert_cluster_works(cluster)
