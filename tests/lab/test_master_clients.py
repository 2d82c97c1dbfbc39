"""The first master of an adopted cluster leaves: its clients are named, and scaler itself moves to another master."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from tests.lab.conftest import SCALER
from tests.lab.foreign import Foreign, adopted
from tests.lab.masters import read_until
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab

REMOVE = ("remove-master", "m1", "--allow-even")
# It has no kubeconfig, and connects again when the API server closes the idle connection.
AGENT = "import socket\nwhile True: socket.create_connection(('{}', 6443)).recv(1)"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    with adopted(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), ["--workers", "2"], ["--masters", "3"]) as found:
        found.put_on_standby("m2", "m3")
        found.does("add-master", "m2", "m3", "--yes")
        yield found


def own_files(cluster: Foreign) -> list[str]:
    return [(cluster.home / "prod" / name).read_text() for name in ("group_vars/all.yml", "admin.kubeconfig")]


def test_the_plan_names_programs_hosts_and_kubeconfigs_and_nothing_else(cluster: Foreign) -> None:
    m1 = str(cluster.hosts["m1"].address)
    cluster.hosts["n1"].exec(["systemd-run", "--unit=agent", "python3", "-c", AGENT.format(m1)])
    cluster.shell(
        "m2",
        f"echo '{m1} first.example' >> /etc/hosts; useradd -m -d /srv/ann ann; mkdir /srv/ann/.kube; "
        "echo 'clusters: [{cluster: {server: \"https://first.example:6443\"}}]' > /srv/ann/.kube/config",
    )
    # A client of the Service, which leads to m1 for some of these connections.
    service = cluster.kubectl("get", "service", "kubernetes", "-o", "jsonpath={.spec.clusterIP}")
    many = f"import socket\nwhile True: [socket.create_connection(('{service}', 443)) for _ in range(30)][0].recv(1)"
    cluster.hosts["n1"].exec(["systemd-run", "--unit=follower", "python3", "-c", many])
    with socket.create_connection((m1, 6443)) as connection:
        here = connection.getsockname()[0]
    with subprocess.Popen([sys.executable, "-c", AGENT.format(m1)]) as outside:
        try:
            warnings = cluster.does(*REMOVE, "--plan")["plan"]["warnings"]
        finally:
            outside.kill()
    expected = [
        naming(here, "not in the inventory, to m1"),
        naming("n1", "python3 of agent.service, to m1"),
        naming("n1", f"/root/.kube/config has server: https://{m1}:6443"),
        naming("m2", "/srv/ann/.kube/config has server: https://first.example:6443"),
    ]
    about_clients = [each for each in warnings if "to m1" in each or "has server" in each]
    assert (len(about_clients), [each for each in expected if each not in about_clients]) == (4, []), warnings
    assert any(each.startswith("no master that stays has an administrator's kubeconfig") for each in warnings)


def test_a_rollback_moves_the_endpoint_back(cluster: Foreign) -> None:
    before = own_files(cluster)
    argv = [SCALER, *REMOVE, "--yes", "--cluster", "prod", "--output", "jsonl"]
    with subprocess.Popen(argv, env=os.environ | cluster.environment, stdout=subprocess.PIPE, text=True) as process:
        read_until(process, "step-done", "endpoint_moved")
        process.send_signal(signal.SIGINT)
        process.communicate()
    assert all(f"{cluster.hosts['m2'].address}:6443" in text for text in own_files(cluster))
    journal = max((cluster.home / "state").rglob("runs/*.jsonl"))
    cluster.does("runs", "rollback", journal.stem, "--yes")
    assert own_files(cluster) == before


def test_the_lost_master_that_scaler_used_is_removed_and_the_cluster_is_adopted_again(cluster: Foreign) -> None:
    old, new = (f"{cluster.hosts[name].address}:6443" for name in ("m1", "m2"))
    before = own_files(cluster)
    cluster.hosts["m1"].kill()

    def is_lost() -> bool:
        done = cluster.scaler(
            "kubectl", "--cluster", "prod", "--", f"--server=https://{new}", "get", "node/m1", "-ojson"
        )
        conditions = json.loads(done.out)["status"]["conditions"] if done.status == 0 else []
        return any(each["type"] == "Ready" and each["status"] != "True" for each in conditions)

    wait_until(is_lost, "m1 is not Ready", timeout=180)
    assert cluster.does(*REMOVE, "--dead", "--yes")["removed"] == ["m1"]
    assert own_files(cluster) == [text.replace(old, new) for text in before]
    code, refused = cluster.adopt("again", through="m2")
    assert (code, "--kubeconfig" in refused["error"]["hint"]) == (4, True)
    code, result = cluster.adopt("again", f"--kubeconfig={cluster.home}/prod/admin.kubeconfig", through="m2")
    assert code == 0, result
