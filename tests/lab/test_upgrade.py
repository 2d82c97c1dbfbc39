"""Clusters are upgraded. Only the long tests build a second release of Kubernetes."""

from __future__ import annotations

import json
import os
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.store import cache_dir
from scaler.lab import images, lab
from scaler.lab.components import store
from scaler.lab.components.versions import choose, table
from scaler.model.versions import release
from tests.lab.conftest import create_hosts
from tests.lab.judge import assert_cluster_works
from tests.lab.masters import equal, etcdctl
from tests.lab.reboots import MASTERS, cordoned, is_ready, under_requests
from tests.lab.relabel import RELABEL, older_patch
from tests.lab.releases import extract, start, unfinished
from tests.lab.writing import FULL, writing
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

NAME = os.environ.get("SCALER_TEST_LAB", "") + "upgrade"
NEWEST, PREVIOUS = table().newest["kubernetes"][:2]
TARGET = choose({"kubernetes": NEWEST})
ONLY_OLD = f"[Service]\nExecStartPre=/bin/sh -c '/usr/local/bin/kubelet --version | grep -q {PREVIOUS}'\n"
LEFTOVERS = "find /var/lib/scaler /var/cache -name 'upgrade-*' -o -path '/var/cache/scaler*'"


def versions(cluster: Cluster, host: str, *names: str) -> set[str]:
    """Return the versions of the processes of these units."""
    script = 'for n; do /proc/$(systemctl show --value -p MainPID $n)/exe --version | grep -oE "[0-9]+\\.[0-9.]+" | head -1; done'  # noqa: E501
    return set(cluster.hosts[host].exec(["sh", "-c", script, "sh", *names]).out.split())


def assert_finished(cluster: Cluster, version: str = NEWEST) -> None:
    nodes = cluster.nodes()
    assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in nodes.values()} == {f"v{version}"}
    for name in nodes:
        own = ("kube-apiserver", "kube-controller-manager", "kube-scheduler") if name in MASTERS else ()
        assert versions(cluster, name, "kubelet", "kube-proxy", *own) == {version}
        assert cluster.hosts[name].exec(["sh", "-c", LEFTOVERS]).out == ""
    assert (cordoned(cluster), unfinished(cluster), cluster.kubernetes) == ([], [], version)


def test_components_with_an_older_patch_are_upgraded_while_pods_keep_running(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    version = cluster.kubernetes
    older = older_patch(version)
    pods = cluster.kubectl("-n", "kube-system", "get", "pods", "-o", "name")
    for host, name in (("m1", "kube-scheduler"), ("n1", "kubelet")):
        cluster.hosts[host].exec(["python3", "-c", RELABEL, name, version, older])
    try:
        code, result = cluster.change("upgrade", "--to", version)
        assert (code, result["data"]["upgraded"]) == (0, ["m1", "n1"]), result
        assert result["data"]["plan"]["upgrade"]["before"]["kubernetes"] == older
        assert (versions(cluster, "m1", "kube-scheduler"), versions(cluster, "n1", "kubelet")) == ({version}, {version})
        assert cluster.kubectl("-n", "kube-system", "get", "pods", "-o", "name") == pods
        assert cluster.hosts["n1"].exec(["sh", "-c", LEFTOVERS]).out == ""
    finally:
        for host in ("m1", "n1"):
            cluster.hosts[host].exec(["rm", "-rf", "/var/lib/scaler/saved"])
    assert_cluster_works(cluster)


@contextmanager
def old_hosts(state: Path, *up: str, kubernetes: str = PREVIOUS) -> Iterator[Cluster]:
    """Create hosts for older versions, whose manifest has the newest binaries too."""
    lab.down(NAME)
    store.fill(cache_dir() / "store", TARGET, progress=print)
    try:
        yield create_hosts(NAME, state, "--kubernetes", kubernetes, *up)
    finally:
        lab.down(NAME)


def kill_at(cluster: Cluster, moment: tuple[str, str], *argv: str) -> None:
    """Kill a command at its first progress message in a step on a host: there it restarts a component."""
    event: dict[str, Any] = {}
    with cluster.start(*argv, "--cluster", NAME, "--yes", "--output", "jsonl") as process:
        for event in map(json.loads, process.stdout or ()):
            if (event.get("step"), *event.get("hosts", ())) == moment and "restarting" in event.get("message", ""):
                process.kill()
                return
    pytest.fail(f"the run ended before {moment}: {event}")


@pytest.mark.alone
def test_a_released_cluster_is_upgraded_under_load_although_the_run_is_killed(tmp_path: Path) -> None:
    (released := tmp_path / "release").mkdir()
    extract("4fe46c8", released)
    with old_hosts(tmp_path / "state", "--vip", "--loadbalancers", "2", "--masters", "4", "--workers", "2") as cluster:
        for argv in (["init"], ["add-node", "n1", "n2"], ["add-master", "m2", "m3"]):
            with start(cluster, released, *argv) as process:
                output, _ = process.communicate()
            assert process.returncode == 0, output
        command = ("upgrade", "--to", release(NEWEST), "--with", f"etcd={release(TARGET['etcd'])}")
        with under_requests(cluster) as requests, writing(cluster.where, "upgrade", pace=FULL) as written:
            kill_at(cluster, ("member_upgraded", "m2"), *command)
            kill_at(cluster, ("apiserver_upgraded", "m2"), "runs", "resume")
            kill_at(cluster, ("node_upgraded", "n1"), *command)
            code, result = cluster.change("runs", "resume")
            assert code == 0, result
        print(len(requests["answers"]), "requests;", written.figures)  # noqa: T201
        assert_finished(cluster)
        members = etcdctl(cluster, "endpoint", "status", "--cluster")
        assert [each["Status"]["version"] for each in members] == [TARGET["etcd"]] * 3
        linted = cluster.scaler("lint", "--cluster", NAME)
        assert linted.status == 0, linted.out
        code, result = cluster.change("add-master", "m4", "--allow-even")
        assert (code, equal(result), versions(cluster, "m4", "kube-apiserver")) == (0, True, {NEWEST}), result
        assert (written.figures["lost"], written.figures["failures"], requests["failures"]) == ([], [], [])
        assert len(requests["answers"]) > 1000


def test_a_kubelet_that_does_not_start_is_rolled_back_on_a_cluster_with_calico(tmp_path: Path) -> None:
    """The cluster has one master, an older containerd, and a flag that the new kubelet refuses."""
    with old_hosts(tmp_path, "--network", "calico-vxlan", "--with", "containerd=2.2") as cluster:
        flag = "kubelet_extra_args: {boot-id-file: /proc/sys/kernel/random/boot_id}\n"
        cluster.variables.write_text(cluster.variables.read_text() + flag)
        for argv in (["init"], ["add-node", "n1", "n2"]):
            code, result = cluster.change(*argv)
            assert code == 0, result
        command = ("upgrade", "--to", NEWEST, "--with", f"containerd={TARGET['containerd']}")
        code, result = cluster.change(*command)
        assert (code, result["error"]["message"]) == (4, naming("n1", "--boot-id-file")), result
        cluster.variables.write_text(cluster.variables.read_text().replace(flag, ""))
        # The upgrade begins with the emptiest worker.
        steps = cluster.does(*command, "--plan")["plan"]["steps"]
        first, second = (
            step["hosts"][0] for step in steps if step["step"] == "node_upgraded" and step["hosts"] != ["m1"]
        )
        broken, drop_in = cluster.hosts[first], "/etc/systemd/system/kubelet.service.d/only-old.conf"
        broken.exec(["install", "-D", "/dev/stdin", drop_in], stdin=ONLY_OLD)
        files = ["sh", "-c", "sha256sum /usr/local/bin/* /etc/systemd/system/*.service /var/lib/scaler/written"]
        before, processes = broken.exec(files).out, cluster.processes(second)

        code, result = cluster.change(*command)
        assert (code, result["data"]["upgraded"], list(result["data"]["failed"])) == (2, ["m1"], [first]), result
        assert (broken.exec(files).out, versions(cluster, first, "kubelet", "kube-proxy")) == (before, {PREVIOUS})
        assert (is_ready(cluster, first), cordoned(cluster), cluster.processes(second)) == (True, [], processes)
        verified = cluster.scaler("verify", first, "--cluster", NAME)
        assert verified.status == 0, verified.out

        assert (cluster.add("n3")[0], versions(cluster, "n3", "kubelet")) == (0, {NEWEST})
        broken.exec(["sh", "-c", f"rm {drop_in}; systemctl daemon-reload"])
        code, result = cluster.change(*command)
        assert (code, sorted(result["data"]["upgraded"])) == (0, ["n1", "n2"]), result
        assert_finished(cluster)
        assert {each for name in ("m1", "n1", "n2") for each in versions(cluster, name, "containerd")} == {
            TARGET["containerd"]
        }
        assert cluster.change("remove-node", "n1")[0] == 0
        assert (
            cluster.hosts["n1"]
            .exec(["sh", "-c", "ls /usr/local/bin /var/lib/scaler 2> /dev/null | grep kube || true"])
            .out
            == ""
        )


def assert_continues_without_api(cluster: Cluster, unit: str, step: str, old: str, *command: str) -> None:
    """Kill an upgrade while ``unit`` on the only master starts only in its ``old`` version; then continue."""
    master, drop_in = cluster.hosts["m1"], f"/etc/systemd/system/{unit}.service.d/only-old.conf"
    master.exec(
        ["install", "-D", "/dev/stdin", drop_in], stdin=ONLY_OLD.replace("kubelet", unit).replace(PREVIOUS, old)
    )
    master.exec(["systemctl", "daemon-reload"])
    kill_at(cluster, (step, "m1"), *command)
    # The kill may have come before the restart.
    master.exec(["sh", "-c", f"systemctl kill --signal=KILL {unit}; systemctl restart --no-block {unit}"])
    code, result = cluster.change(*command, "--plan")
    assert (code, result["data"]["plan"]["change"]) == (0, "recover-upgrade"), result

    code, result = cluster.change("runs", "resume")
    assert (code, result["data"]["failed"]) == (9, {"m1": naming("has its previous files back")}), result
    assert (versions(cluster, "m1", unit), "m1" in cluster.nodes()) == ({old}, True)
    master.exec(["sh", "-c", f"rm {drop_in}; systemctl daemon-reload"])
    code, result = cluster.change(*command)
    assert code == 0, result


def assert_dns_is_upgraded_once_its_image_exists(cluster: Cluster) -> None:
    command = ("upgrade", "--to", NEWEST, "--with", "coredns=2")
    image = images.COREDNS_TAG.replace(":1", ":2")
    read_spec = ("-n", "kube-system", "get", "deployment", "coredns", "-o", "jsonpath={.spec}")
    read_pods = ("-n", "kube-system", "get", "pods", "-l", "k8s-app=kube-dns", "-o", "name")
    spec, pods = cluster.kubectl(*read_spec), set(cluster.kubectl(*read_pods).split())
    code, result = cluster.change(*command)
    assert (code, result["data"]["failed"]) == (9, {"m1": naming("does not stay Ready", image)}), result
    assert cluster.kubectl(*read_spec) == spec
    assert pods & set(cluster.kubectl(*read_pods).split())

    for name in cluster.nodes():
        cluster.hosts[name].exec(["ctr", "-n", "k8s.io", "images", "tag", images.COREDNS_TAG, image])
    code, result = cluster.change(*command)
    assert code == 0, result
    assert cluster.kubectl(*read_spec) == spec.replace(images.COREDNS_TAG, image)
    assert f"coredns_image: {image}" in cluster.variables.read_text()


def test_a_single_master_keeps_its_way_back_for_etcd_the_api_server_and_coredns(tmp_path: Path) -> None:
    old_etcd, older = table().newest["etcd"][1], older_patch(NEWEST)
    with old_hosts(tmp_path, "--with", f"etcd={old_etcd}", "--workers", "2", kubernetes=NEWEST) as cluster:
        for argv in (["init"], ["add-node", "n1"]):
            code, result = cluster.change(*argv)
            assert code == 0, result
        command = ("upgrade", "--to", NEWEST, "--with", f"etcd={TARGET['etcd']}")
        assert_continues_without_api(cluster, "etcd", "member_upgraded", old_etcd, *command)
        cluster.hosts["m1"].exec(["python3", "-c", RELABEL, "kube-apiserver", NEWEST, older])
        assert cluster.scaler("status", "--wait", "3m", "--cluster", NAME).status == 0
        assert_continues_without_api(cluster, "kube-apiserver", "apiserver_upgraded", older, *command)
        assert_dns_is_upgraded_once_its_image_exists(cluster)
        assert_finished(cluster)
        assert_cluster_works(cluster)
