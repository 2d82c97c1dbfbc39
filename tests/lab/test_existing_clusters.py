"""scaler init never replaces a cluster that scaler did not build, and continues its own."""

from __future__ import annotations

import json
import re
import shutil
import signal
from typing import TYPE_CHECKING

import pytest
from ruamel.yaml import YAML

from scaler.clients.local.process import run
from scaler.lab.tools import wait_until
from tests.lab.conftest import NAME

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


@pytest.fixture
def n1(cluster: Cluster) -> Iterator[str]:
    """An empty host, and an empty one again afterwards."""
    cluster.fresh("n1")
    yield "n1"
    cluster.reset_host("n1")


def inventory(cluster: Cluster, directory: Path, master: str) -> Path:
    """Write the inventory of another cluster, which is to begin on the host ``master``."""
    address = cluster.hosts[master].address
    (directory / "group_vars").mkdir(parents=True)
    shutil.copy(cluster.where.inventory / "binaries.sha256", directory)
    variables = cluster.variables.read_text()
    variables = re.sub(r"(?m)^cluster_name: .*", "cluster_name: other", variables)
    variables = re.sub(r"(?m)^api_endpoint: .*", f"api_endpoint: {address}:6443", variables)
    (directory / "group_vars/all.yml").write_text(variables)
    host = {"hosts": {master: {"ansible_host": str(address)}}}
    with (directory / "hosts.yml").open("w") as file:
        YAML().dump({"all": {"children": {"masters": host, "etcd": host}}}, file)
    return directory


def planned(cluster: Cluster, directory: Path) -> tuple[int, str]:
    """Run ``init --plan``; return its exit code and why it was refused."""
    done = cluster.scaler("init", "--cluster", str(directory), "--plan", "--output", "json")
    return done.status, json.loads(done.out).get("error", {}).get("message", "")


def start_etcd(cluster: Cluster, name: str) -> None:
    """Run a real etcd as another installer would: other paths, another unit."""
    host = cluster.hosts[name]
    settings = YAML(typ="safe").load(cluster.variables)
    binary = f"{settings['binaries']}/etcd/v{settings['etcd_version']}/linux-amd64/etcd"
    host.exec(["mkdir", "-p", "/opt/kube/bin"])
    options = ["-i", str(cluster.where.client_key), "-o", f"UserKnownHostsFile={cluster.where.known_hosts}"]
    run(["scp", "-q", *options, binary, f"root@{host.address}:/opt/kube/bin/etcd"])
    host.exec(["systemd-run", "--unit=ledger", "/opt/kube/bin/etcd", "--data-dir=/srv/ledger"])


def test_every_sign_of_another_cluster_refuses(cluster: Cluster, n1: str, tmp_path: Path) -> None:
    other, host = inventory(cluster, tmp_path / "other", n1), cluster.hosts[n1]
    host.exec(["mkdir", "-p", "/var/lib/etcd/lost+found"])
    assert planned(cluster, other) == (0, "")
    start_etcd(cluster, n1)
    host.exec(["systemd-run", "--unit=front", "socat", "TCP-LISTEN:6443,fork,reuseaddr", "EXEC:true"])
    host.exec(["mkdir", "-p", "/var/lib/etcd/member/snap", "/root/.kube"])
    host.exec(["touch", "/var/lib/etcd/member/snap/db"])
    api = f"{cluster.hosts['m1'].address}:6443"
    host.exec(["tee", "/root/.kube/config"], stdin=f"clusters:\n- cluster: {{server: 'https://{api}'}}\n")
    listening = lambda: all(f":{port} " in host.exec(["ss", "-tln"]).out for port in (2379, 2380, 6443))  # noqa: E731
    wait_until(listening, "etcd and socat listen", timeout=20)
    code, message = planned(cluster, other)
    text = re.sub(r"process \d+", "process N", message).splitlines()
    assert (code, text) == (
        4,
        [
            "n1: etcd is running (process N)",
            "n1: port 2379 is in use by etcd",
            "n1: port 2380 is in use by etcd",
            "n1: port 6443 is in use by socat",
            "n1: /var/lib/etcd has data",
            f"n1: the cluster of /root/.kube/config answers at {api}",
        ],
    )


def test_a_running_master_is_not_replaced_though_its_ca_was_copied(cluster: Cluster, tmp_path: Path) -> None:
    other, before = inventory(cluster, tmp_path / "other", "m1"), cluster.processes("m1")
    shutil.copytree(cluster.where.inventory / "pki", other / "pki")
    done = cluster.scaler("init", "--cluster", str(other), "--yes", "--output", "json")
    message = json.loads(done.out)["error"]["message"]
    assert done.status == 4, done
    for component in ("etcd", "kube-apiserver", "kubelet"):
        assert f"m1: {component} is running" in message
    assert "(api_endpoint) already" in message
    assert cluster.processes("m1") == before


def test_a_cluster_that_scaler_built_is_not_refused(cluster: Cluster) -> None:
    assert planned(cluster, cluster.where.inventory) == (0, "")


def test_a_control_plane_that_scaler_built_keeps_running_through_another_init(cluster: Cluster) -> None:
    names = ("etcd", "kube-apiserver", "kube-controller", "kube-scheduler")
    before = cluster.processes("m1")
    done = cluster.scaler("init", "--cluster", NAME, "--yes", "--output", "json")
    assert done.status == 0, done
    assert {each for each in before.items() if each[0].startswith(names)} <= cluster.processes("m1").items()


# Before anything is on the host, while etcd and the API server start, and once they run.
@pytest.mark.parametrize("steps", [("pki_made", "master_installed"), ("api_answers",)], ids=" ".join)
def test_an_init_that_was_killed_can_continue(
    cluster: Cluster, n1: str, tmp_path: Path, steps: tuple[str, ...]
) -> None:
    other = inventory(cluster, tmp_path / "other", n1)
    for step in steps:
        with cluster.start("init", "--cluster", str(other), "--yes", "--output", "jsonl") as process:
            assert process.stdout is not None
            for line in process.stdout:
                event = json.loads(line)
                if (event.get("kind"), event.get("step")) == ("step-intent", step):
                    process.send_signal(signal.SIGKILL)
                    break
            else:
                pytest.fail(f"init ended before {step}: {line}")
        assert planned(cluster, other) == (0, "")
