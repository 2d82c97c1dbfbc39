"""``scaler apply`` on a cluster that 9430495 built, with one master and two workers.

The cluster is built once; the tests run in the order of this file.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.clients.local.store import add_digests
from scaler.lab import images, lab
from scaler.lab.layout import Lab
from scaler.lab.tools import within
from tests.lab.conftest import Cluster, create_hosts, keep_labs
from tests.lab.controllers import LEASE_SECONDS
from tests.lab.inventory_edits import move_host, set_variables
from tests.lab.judge import assert_cluster_works, taints
from tests.lab.masters import differences, must_have_written, voters
from tests.lab.name_server import NAME_SERVER, start_client, succeeds_in_client
from tests.lab.reboots import MASTERS, cordoned, is_ready
from tests.lab.releases import extract, start, unfinished
from tests.lab.writing import FULL, writing
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab, pytest.mark.alone]

NAME = os.environ.get("SCALER_TEST_LAB", "") + "apply"
RELEASE = "9430495"
DIFFERS = 32
WORKERS = ("n1", "n2", "n3")
KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
# Prints the mode and the text of each file in scaler's receipts; for a binary, its size.
INSTALLED_FILES = """
import glob, json, os
files = {}
for receipt in glob.glob("/var/lib/scaler/*.json"):
    for path in filter(os.path.isfile, json.load(open(receipt))["files"]):
        status = os.stat(path)
        text = open(path, errors="replace").read() if status.st_size < 100000 else str(status.st_size)
        files[path] = oct(status.st_mode) + " " + text
print(json.dumps(files))
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    if not keep_labs():
        lab.down(NAME)
    try:
        cluster = create_hosts(NAME, Lab(NAME).root / "state", "--masters", "3", "--workers", "3")
        if not cluster.processes("m1"):
            release = extract(RELEASE, tmp_path_factory.mktemp(RELEASE))
            for argv in (["init"], ["add-node", "n1", "n2"]):
                with start(cluster, release, *argv) as process:
                    output, _ = process.communicate()
                assert process.returncode == 0, output
        set_variables(cluster, lease_seconds=LEASE_SECONDS)
        yield cluster
    finally:
        if not keep_labs():
            lab.down(NAME)


@pytest.fixture
def variables_restored(cluster: Cluster) -> Iterator[None]:
    text = cluster.variables.read_text()
    yield
    cluster.variables.write_text(text)


def comparable_files(cluster: Cluster, name: str) -> dict[str, list[str]]:
    """Return the lines of a host's files, without its credentials, its name, addresses, and etcd's first members."""
    files = {}
    for path, text in json.loads(cluster.hosts[name].exec(["python3", "-c", INSTALLED_FILES]).out).items():
        if "-----BEGIN" not in text and "kind: Config" not in text:
            neutral = re.sub(rf"\b{name}\b|\b10\.\d+\.\d+\.\d+", "HOST", text)
            files[path] = [line for line in neutral.splitlines() if not re.search("(?i)initial.cluster", line)]
    return files


def host_states(cluster: Cluster, *names: str) -> dict[str, Any]:
    return {name: {"files": comparable_files(cluster, name), "processes": cluster.processes(name)} for name in names}


def max_pods(cluster: Cluster) -> dict[str, int]:
    """Return the setting as each running kubelet reports it."""
    limits = {}
    for name in cluster.nodes():
        if cluster.hosts[name].running:
            response = cluster.kubectl("get", "--raw", f"/api/v1/nodes/{name}/proxy/configz")
            limits[name] = json.loads(response)["kubeletconfig"]["maxPods"]
    return limits


def masters_with_flag(cluster: Cluster, program: str, flag: str) -> list[str]:
    command = ["sh", "-c", f"cat /proc/$(pidof {program})/cmdline"]
    return [name for name in MASTERS if flag in cluster.hosts[name].exec(command, check=False).out.split("\0")]


def check(cluster: Cluster) -> int:
    return cluster.scaler("apply", "--check", "--cluster", NAME).status


@pytest.mark.usefixtures("variables_restored")
def test_the_only_api_server_returns_after_a_flag_with_which_it_does_not_start(cluster: Cluster) -> None:
    files = comparable_files(cluster, "m1")
    set_variables(cluster, kube_apiserver_extra_args={"token-auth-file": "/etc/hostname"})

    code, envelope = cluster.change("apply")

    assert (code, list(envelope["data"]["failed"])) == (9, ["m1"]), envelope
    assert differences(files, comparable_files(cluster, "m1")) == []
    assert (cluster.kubectl("get", "--raw", "/readyz"), unfinished(cluster)) == ("ok", [])


def test_one_apply_adds_hosts_and_changes_settings(cluster: Cluster) -> None:
    set_variables(cluster, cni_masquerade=True, kubelet_max_pods=150, kube_apiserver_extra_args={"event-ttl": "2h"})
    move_host(cluster, "m2", "masters", "etcd")
    move_host(cluster, "m3", "masters", "etcd")
    move_host(cluster, "n3", "workers")
    inventory = cluster.inventory.read_text()
    assert check(cluster) == DIFFERS

    digest = cluster.does("apply", "--plan")["digest"]
    assert cluster.does("apply", "--expect", digest)["added"] == ["m2", "m3", "n3"]

    assert cluster.inventory.read_text() == inventory
    assert max_pods(cluster) == dict.fromkeys((*MASTERS, *WORKERS), 150)
    assert masters_with_flag(cluster, "kube-apiserver", "--event-ttl=2h") == [*MASTERS]
    assert_cluster_works(cluster)


@pytest.mark.parametrize(("old", "new"), [("m1", "m2"), ("m1", "m3"), ("n1", "n3"), ("n2", "n3")])
def test_old_and_new_hosts_have_equal_files(cluster: Cluster, old: str, new: str) -> None:
    files = comparable_files(cluster, old)
    assert KUBELET_CONFIG in files
    assert differences(files, comparable_files(cluster, new)) == []


def test_a_second_apply_does_nothing(cluster: Cluster) -> None:
    before = host_states(cluster, *cluster.hosts)
    assert (cluster.does("apply")["changed"], check(cluster)) == (False, 0)
    assert differences(before, host_states(cluster, *cluster.hosts)) == []


def test_no_write_is_lost_while_the_control_plane_gets_new_settings(cluster: Cluster) -> None:
    workers = host_states(cluster, *WORKERS)
    set_variables(
        cluster,
        haproxy_maxconn=390,
        etcd_config={"snapshot-count": 20000},
        kube_apiserver_extra_args={"event-ttl": "3h"},
        kube_scheduler_extra_args={"kube-api-burst": "120"},
    )

    with writing(cluster.where, "apply", pace=FULL) as written:
        cluster.does("apply")

    print(written.figures)  # noqa: T201
    must_have_written(written)
    assert masters_with_flag(cluster, "kube-apiserver", "--event-ttl=3h") == [*MASTERS]
    assert masters_with_flag(cluster, "kube-scheduler", "--kube-api-burst=120") == [*MASTERS]
    assert differences(workers, host_states(cluster, *WORKERS)) == []
    assert check(cluster) == 0


@pytest.mark.usefixtures("variables_restored")
def test_a_kubelet_that_does_not_start_gets_its_files_back_and_no_other_node_changes(cluster: Cluster) -> None:
    before = host_states(cluster, *cluster.hosts)
    set_variables(cluster, kubelet_config={"systemReserved": {"cpu": "9000"}})

    code, envelope = cluster.change("apply")

    assert code == 9, envelope
    (failed,) = envelope["data"]["failed"]
    after = host_states(cluster, *cluster.hosts)
    assert before[failed].pop("processes") != after[failed].pop("processes")
    assert differences(before, after) == []
    assert (cordoned(cluster), unfinished(cluster)) == ([], [])
    assert_cluster_works(cluster)


def test_a_worker_that_is_off_is_named_and_follows_in_the_next_run(cluster: Cluster) -> None:
    for name in WORKERS:
        move_host(cluster, name, "workers", pool="web")
    pool = {"labels": {"tier": "web"}, "taints": ["web:PreferNoSchedule"], "kubelet_config": {"maxPods": 160}}
    set_variables(cluster, pools={"web": pool})
    cluster.hosts["n2"].kill()
    try:
        assert within(120, lambda: not is_ready(cluster, "n2"), every=1)
        code, envelope = cluster.change("apply")
        assert (code, envelope["error"]["message"]) == (2, naming("n2")), envelope
        assert max_pods(cluster) == dict.fromkeys(MASTERS, 150) | {"n1": 160, "n3": 160}
    finally:
        cluster.hosts["n2"].power_on()
    assert within(120, lambda: is_ready(cluster, "n2"), every=1)
    assert cluster.scaler("status", "--cluster", NAME).out == naming("n2", "older")
    others = host_states(cluster, "n1", "n3")

    cluster.does("apply")

    node = cluster.nodes()["n2"]
    assert (max_pods(cluster)["n2"], node["metadata"]["labels"]["tier"], taints(node)) == (160, "web", {"web"})
    assert differences(others, host_states(cluster, "n1", "n3")) == []


def test_a_killed_run_is_resumed_and_an_edit_by_hand_is_kept(cluster: Cluster) -> None:
    edited = "/var/lib/kube-proxy/config.yaml"
    cluster.hosts["n3"].exec(["tee", "--append", edited], stdin="# by hand\n")
    set_variables(cluster, pools={"web": {"kubelet_config": {"maxPods": 170, "topologyManagerPolicy": "best-effort"}}})
    with cluster.start("apply", "--max-unavailable=2", "--cluster", NAME, "--yes", "--output=jsonl") as process:
        next(line for line in process.stdout or () if ": restarting kubelet" in line)
        process.kill()
    assert len(cordoned(cluster)) == 1

    resumed = cluster.does("runs", "resume")

    assert naming("n3", edited) in resumed["plan"]["warnings"]
    assert comparable_files(cluster, "n3")[edited][-1] == "# by hand"
    assert max_pods(cluster) == dict.fromkeys(MASTERS, 150) | dict.fromkeys(WORKERS, 170)
    assert (taints(cluster.nodes()["n1"]), cordoned(cluster), unfinished(cluster)) == (set(), [], [])


def test_hosts_on_standby_leave_only_with_prune(cluster: Cluster) -> None:
    leaving = ["m2", "m3", "n3"]
    for name in leaving:
        move_host(cluster, name, "standby")
    inventory = cluster.inventory.read_text()
    assert not cluster.does("apply")["changed"]

    assert sorted(cluster.does("apply", "--prune")["removed"]) == leaving

    assert (voters(cluster), cluster.inventory.read_text(), check(cluster)) == ({"m1"}, inventory, 0)
    assert [name for name in leaving if cluster.processes(name)] == []
    assert_cluster_works(cluster)


def test_a_change_that_was_made_by_hand_after_a_conflict_takes_effect(cluster: Cluster) -> None:
    cluster.hosts["n1"].exec(["tee", "--append", KUBELET_CONFIG], stdin="eventBurst: 120\n")
    set_variables(cluster, pools={"web": {"kubelet_config": {"maxPods": 180, "topologyManagerPolicy": "best-effort"}}})
    code, envelope = cluster.change("apply")
    assert (code, list(envelope["data"]["skipped"])) == (2, ["n1"]), envelope
    cluster.hosts["n1"].exec(["sed", "--in-place", "s/maxPods: 170/maxPods: 180/", KUBELET_CONFIG])

    cluster.does("apply")

    assert (max_pods(cluster)["n1"], check(cluster)) == (180, 0)
    assert comparable_files(cluster, "n1")[KUBELET_CONFIG][-1] == "eventBurst: 120"


def add_pause_archive(cluster: Cluster, store: Path, tag: str) -> None:
    """Use a ``store`` with the lab's files, and with its pause image under a ``tag`` of the same length."""
    variables = yaml.safe_load(cluster.variables.read_text())
    for component in Path(variables["binaries"]).iterdir():
        (store / component.name).symlink_to(component)
    (original,) = [path for path in variables["images"] if path.endswith("/pause.tar")]
    content = (store / original).read_bytes().replace(images.PAUSE_TAG.encode(), tag.encode())
    archive = f"new-{original}"
    (store / archive).parent.mkdir(parents=True)
    (store / archive).write_bytes(content)
    add_digests(cluster.where.inventory / "binaries.sha256", {archive: hashlib.sha256(content).hexdigest()})
    set_variables(cluster, binaries=str(store), images=[*variables["images"], archive])


@pytest.mark.usefixtures("variables_restored")
def test_a_new_pause_image_and_name_server_reach_the_running_cluster(cluster: Cluster, tmp_path: Path) -> None:
    tag = images.PAUSE_TAG.replace(":1", ":2")
    add_pause_archive(cluster, tmp_path, tag)
    site = str(cluster.hosts["lb1"].address)
    cluster.hosts["lb1"].exec(["systemd-run", "python3", "-c", NAME_SERVER, site])
    set_variables(cluster, pause_image=tag, coredns_forward=site)
    assert check(cluster) == DIFFERS

    cluster.does("apply")

    for name in ("m1", "n1", "n2"):
        assert tag in cluster.hosts[name].exec(["ctr", "-n", "k8s.io", "images", "list", "-q"]).out.split()
    start_client(cluster)
    assert tag in cluster.hosts["n1"].exec(["ctr", "-n", "k8s.io", "containers", "list"]).out.split()
    assert succeeds_in_client(cluster, f"timeout 5 nslookup -type=a db.site.test. | grep -w {site}")
    cluster.kubectl("delete", "pod", "client")
    assert check(cluster) == 0
    assert_cluster_works(cluster)
