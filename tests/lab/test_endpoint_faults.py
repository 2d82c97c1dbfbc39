"""The endpoint of three masters moves during writes, with hosts that are off, and in runs that are killed.

The cluster is built once. Each test begins at the endpoint that the test before it leaves.
"""

from __future__ import annotations

import json
import re
import shlex
import shutil
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from scaler.lab.images import BUSYBOX_TAG
from tests.lab.conftest import create_hosts
from tests.lab.endpoints import MASTERS, NAME, WITHOUT_BALANCER, WORKERS, MovingCluster, manifest, own_cluster
from tests.lab.masters import differences, read_until
from tests.lab.writing import FULL, writing
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.lab, pytest.mark.alone]

NODES = (*MASTERS, *WORKERS)
SYSTEM = "--namespace=kube-system"
KILLS = [
    ("step-done", "endpoint_name_added"),
    ("step-done", "endpoint_balancers_installed"),
    ("step-done", "kubeconfigs_moved"),
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingCluster]:
    state = tmp_path_factory.mktemp("state")
    with own_cluster(state) as found:
        create_hosts(NAME, state, *WITHOUT_BALANCER, "--loadbalancers", "2")
        # m1 is the endpoint, so the restart of its API server is left undone.
        found.does("add-master", "m2", "m3", "--yes", code=2)
        found.create_workloads()
        yield found


@contextmanager
def no_write_lost(cluster: MovingCluster, prefix: str) -> Iterator[None]:
    """Write through the old endpoint; no pod and no API server may restart."""

    def processes() -> object:
        return [cluster.pids(m, "kube-apiserver", "etcd") for m in MASTERS], [cluster.containers()[n] for n in WORKERS]

    before = processes()
    with writing(cluster.where, prefix, pace=FULL) as writer:
        yield
    assert writer.clean, writer.figures
    assert processes() == before


def must_use(cluster: MovingCluster, endpoint: str) -> None:
    cluster.must_renew_leases(*WORKERS)
    assert (cluster.named_endpoints(), [*map(cluster.peers, WORKERS)]) == ([endpoint] * 4, [{endpoint}] * 2)
    assert cluster.does("runs", "list", "--unfinished")["runs"] == []


def kill_at(cluster: MovingCluster, kind: str, step: str, *argv: str) -> str:
    """Kill a command at an event; return the name of its run."""
    with cluster.start(*argv, "--yes", output="jsonl") as process:
        read_until(process, kind, step)
        process.kill()
    (unfinished,) = cluster.does("runs", "list", "--unfinished")["runs"]
    return str(unfinished["run"])


def follow(cluster: MovingCluster, advice: str, code: int = 0) -> None:
    """Run the command at the end of ``advice``."""
    cluster.does(*shlex.split(advice.rpartition(": scaler ")[2]), "--yes", code=code)


def test_an_address_of_another_cluster_is_refused_before_any_change(cluster: MovingCluster, tmp_path: Path) -> None:
    directory = shutil.copytree(cluster.inventory, tmp_path / "other", ignore=shutil.ignore_patterns("pki", "admin.*"))
    group, variables = (
        {"hosts": {"n3": {"ansible_host": str(cluster.hosts["n3"].address)}}},
        directory / "group_vars/all.yml",
    )
    (directory / "hosts.yml").write_text(json.dumps({"all": {"children": {"masters": group, "etcd": group}}}))
    variables.write_text(variables.read_text().replace(cluster.server("m1"), cluster.server("n3")))
    try:
        MovingCluster(cluster.where, directory, {"SCALER_STATE_DIR": str(tmp_path / "state")}).does("init", "--yes")
        files = cluster.files(*NODES)
        result = cluster.envelope("set-endpoint", "--address", cluster.server("n3"), "--yes")
    finally:
        cluster.hosts["n3"].reset()
        cluster.hosts["n3"].power_on()
    assert (result["exit_code"], result["error"]["message"]) == (4, naming("another cluster", cluster.server("n3")))
    assert differences(files, cluster.files(*NODES)) == []


@pytest.mark.parametrize(("kind", "step"), KILLS)
def test_a_killed_run_is_rolled_back(cluster: MovingCluster, kind: str, step: str) -> None:
    files, names = cluster.files(*NODES), [*map(cluster.served_names, MASTERS)]
    run = kill_at(cluster, kind, step, "set-endpoint", "--vip", cluster.vip)
    assert cluster.vip in cluster.served_names("m1")
    cluster.does("runs", "rollback", run, "--yes")
    assert differences(files, cluster.files(*NODES)) == []
    assert ([*map(cluster.served_names, MASTERS)], cluster.holders(cluster.vip)) == (names, [])
    assert [cluster.pids(name, "haproxy", "keepalived") for name in MASTERS] == [[]] * 3
    must_use(cluster, cluster.server("m1"))


def test_a_killed_run_is_resumed_and_loses_no_write(cluster: MovingCluster) -> None:
    argv = ("set-endpoint", "--vip", cluster.vip)
    with no_write_lost(cluster, "master-to-vip"):
        for kind, step in (*KILLS, ("step-intent", "endpoint_written")):
            argv = ("runs", "resume", kill_at(cluster, kind, step, *argv))
        cluster.does(*argv, "--yes")
    must_use(cluster, f"{cluster.vip}:8443")
    # As long as m1 was the endpoint, add-master could not restart its API server for the new members of etcd.
    cluster.does("add-master", "m1", "--yes")
    assert cluster.does("status", "--wait=2m")["problems"] == []


def test_a_worker_that_was_off_is_moved_by_the_second_run(cluster: MovingCluster) -> None:
    cluster.hosts["n2"].kill()
    try:
        later = cluster.does("set-endpoint", "--loadbalancers", "lb1", "--yes", code=2)["later"]
    finally:
        cluster.hosts["n2"].power_on()
    cluster.must_renew_leases("n2")
    assert [*map(cluster.peers, WORKERS)] == [{cluster.server("lb1")}, {f"{cluster.vip}:8443"}]
    assert later["n2"] == naming("scaler set-endpoint")
    kubelet = cluster.pids("n1", "kubelet")
    cluster.does("set-endpoint", "--loadbalancers", "lb1", "--yes")
    for name in MASTERS:
        follow(cluster, later[name])
    assert (cluster.pids("n1", "kubelet"), cluster.holders(cluster.vip)) == (kubelet, [])
    must_use(cluster, cluster.server("lb1"))


def test_one_load_balancer_gets_a_vip_and_loses_no_write(cluster: MovingCluster) -> None:
    vip = str(cluster.hosts["m1"].subnet[-3])
    with no_write_lost(cluster, "balancer-to-vip"):
        cluster.does("set-endpoint", "--vip", vip, "--loadbalancers", "lb1,lb2", "--yes")
    must_use(cluster, f"{vip}:6443")
    status = cluster.does("status", "--wait=2m")
    assert (status["problems"], status.get("single_point_of_failure")) == ([], None)


def create_clients(cluster: MovingCluster, data: dict[str, str]) -> list[str]:
    """Create workloads with the variables ``data``, as networks without kube-proxy have them; return their names."""
    shared = {"envFrom": [{"configMapRef": {"name": "api"}}]}
    literal = {"env": [{"name": name, "value": value} for name, value in data.items()]}
    workloads = (
        ("DaemonSet", "shared", shared),
        ("DaemonSet", "literal", literal),
        ("Deployment", "operator", literal),
    )
    cluster.kube.apply([manifest("ConfigMap", each, "api", data=data) for each in ("default", "kube-system")])
    for kind, name, variables in workloads:
        main = {"name": "main", "image": BUSYBOX_TAG, "command": ["sleep", "86400"], **variables}
        labels, pod = {"client": name}, {"containers": [main], "terminationGracePeriodSeconds": 1}
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
        cluster.kube.apply([manifest(kind, "kube-system", name, apiVersion="apps/v1", spec=spec)])
        cluster.kubectl("rollout", "status", SYSTEM, "--timeout=180s", kind, name)
    return [f"{kind}/{name}" for kind, name, _ in workloads]


def test_the_endpoint_moves_back_to_a_master_with_the_pods_that_name_it(cluster: MovingCluster) -> None:
    old = cluster.named_endpoints()[0].partition(":")[0]
    data = {"KUBERNETES_SERVICE_HOST": old, "KUBERNETES_SERVICE_PORT": "6443", "etcd_endpoints": f"https://{old}:2379"}
    clients = create_clients(cluster, data)
    later = cluster.does("set-endpoint", "--address", cluster.server("m1"), "--yes")["later"]
    pods = [name for name in cluster.containers() if name.startswith(("shared-", "literal-", "operator-"))]
    moved = [str(cluster.hosts["m1"].address), "6443", data["etcd_endpoints"]]
    line = "echo " + " ".join(f"${name}" for name in data)
    assert [cluster.kubectl("exec", SYSTEM, pod, "--", "sh", "-c", line).split() for pod in pods] == [moved] * 5
    assert json.loads(cluster.kubectl("get", "configmap/api", "-o=jsonpath={.data}")) == data
    assert re.findall("OnDelete|scaler.dev/", cluster.kubectl("get", SYSTEM, *clients, "-o=json")) == []
    assert not cluster.does("set-endpoint", "--address", cluster.server("m1"), "--yes")["changed"]
    for name in ("lb1", "lb2"):
        follow(cluster, later[name])
        assert cluster.pids(name, "haproxy", "keepalived") == []
    must_use(cluster, cluster.server("m1"))


def test_status_answers_without_the_endpoints_master_and_its_command_ends_the_outage(cluster: MovingCluster) -> None:
    cluster.hosts["m1"].kill()
    status = cluster.envelope("status")
    assert (status["exit_code"] != 0, status["data"]["told_by"] in {"m2", "m3"}) == (True, True), status
    (advice,) = (each["next"] for each in status["data"]["problems"] if "set-endpoint" in each["next"])
    follow(cluster, advice, code=2)
    must_use(cluster, cluster.server(status["data"]["told_by"]))


def test_the_other_masters_get_a_vip_and_the_lost_master_is_removed(cluster: MovingCluster) -> None:
    vip = str(cluster.hosts["m1"].subnet[-4])
    assert "m1" in cluster.does("set-endpoint", "--vip", vip, "--yes", code=2)["later"]
    must_use(cluster, f"{vip}:8443")
    cluster.wait_until_lost("m1")
    assert cluster.does("remove-master", "m1", "--dead", "--allow-even", "--yes")["removed"] == ["m1"]
    assert cluster.does("status", "--wait=2m").get("single_point_of_failure") is None
