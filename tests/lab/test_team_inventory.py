"""A team's own inventory works as it is: two commands on a terminal add a labelled worker, and a job moves it."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from tests.lab.foreign import NAME, Foreign, started
from tests.terminal import at_terminal
from tests.unit.inventory.files import write
from tests.vault import encrypt

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.lab
PASSWORD = "Zq1 sudo {{ pass"
JOBS = """\
cluster: prod
time_zone: UTC
jobs:
  down: {schedule: "20:00", action: {do: remove-node, hosts: [n3]}}
  up: {schedule: "06:00", action: {do: add-node, hosts: [n3]}}
"""
ANSWERS = {r"own keys\? \[y/N\]": "y", r"Do this\? \[y/N\]": "y"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    with started(LabLayout.kubeasz, tmp_path_factory.mktemp("home"), ["--workers=3"], []) as found:
        for name, host in found.hosts.items():
            found.shell(name, "useradd -m deploy; cp -r /root/.ssh /home/deploy/; chown -R deploy /home/deploy")
            found.shell(name, "echo 'deploy ALL=(ALL) ALL' > /etc/sudoers.d/deploy")
            host.exec(["chpasswd"], stdin=f"deploy:{PASSWORD}\n")
        yield found


@pytest.fixture(scope="module")
def project(cluster: Foreign) -> Path:
    at = {name: host.address for name, host in cluster.hosts.items()}
    hosts = f"""\
[kube_master]
m1 ansible_host={at["m1"]}

[etcd:children]
kube_master

[kube_node:children]
web
batch

[web]
n1 ansible_host={at["n1"]}

[batch]
n2 ansible_host={at["n2"]}

[database]
db1 ansible_host=127.0.0.1 ansible_connection=winrm
"""
    configuration = f"remote_user = deploy\nprivate_key_file = {Lab(NAME).client_key}\nvault_password_file = .vault\n"
    files = {
        "ansible.cfg": f"[defaults]\ninventory = prod/hosts.ini\n{configuration}",
        ".vault": "key",
        "prod/hosts.ini": hosts,
        "prod/group_vars/all/vars.yml": "ansible_become_password: '{{ vault_sudo }}'\npodcidr: '{{ unknown }}'\n",
        "prod/group_vars/all/vault.yml": encrypt(f"vault_sudo: !unsafe '{PASSWORD}'\n"),
        "prod/group_vars/batch.yml": "node_labels: {tier: batch}\n",
    }
    write(cluster.home, files)
    return cluster.home


def marks(cluster: Foreign, name: str) -> tuple[dict[str, str], list[str]]:
    node = json.loads(cluster.kubectl("get", "node", name, "--output=json"))
    labels = {key: value for key, value in node["metadata"]["labels"].items() if key in {"disk", "tier"}}
    return labels, [taint["key"] for taint in node["spec"].get("taints", ())]


def test_the_first_labelled_worker_joins_after_two_commands(cluster: Foreign, project: Path) -> None:
    before = (project / "prod/hosts.ini").read_text()
    add = ["add-node", f"n3={cluster.hosts['n3'].address}", "--label", "disk=ssd", "--taint", "slow=yes:NoSchedule"]
    for argv in (["adopt"], add):
        code, shown = at_terminal([*argv, "--cluster", "prod/hosts.ini"], ANSWERS, cwd=project, env=cluster.environment)
        assert code == 0, shown
        assert PASSWORD not in shown
    assert marks(cluster, "n3") == ({"disk": "ssd"}, ["slow"])
    assert (project / "prod/hosts.ini").read_text().startswith(before)
    assert {path.name for path in (project / "prod").iterdir()} == {"hosts.ini", "group_vars", "scaler.yml", ".scaler"}


def test_a_job_removes_it_and_adds_it_again(cluster: Foreign, project: Path) -> None:
    (project / "prod/jobs.yaml").write_text(JOBS)
    cluster.does("job", "check")
    cluster.does("job", "run", "down")
    assert "n3" not in cluster.kubectl("get", "nodes")
    cluster.does("job", "run", "up")
    assert marks(cluster, "n3") == ({"disk": "ssd"}, ["slow"])


def test_apply_keeps_its_marks_and_sets_those_of_a_group(cluster: Foreign) -> None:
    cluster.does("apply", "--yes")
    assert marks(cluster, "n3") == ({"disk": "ssd"}, ["slow"])
    assert marks(cluster, "n2") == ({"tier": "batch"}, [])


def test_a_worker_of_a_child_group_returns_there(cluster: Foreign, project: Path) -> None:
    before = (project / "prod/hosts.ini").read_text()
    cluster.does("remove-node", "n2", "--yes")
    cluster.does("add-node", "n2", "--yes")
    assert (project / "prod/hosts.ini").read_text() == before
    assert marks(cluster, "n2") == ({"tier": "batch"}, [])


def test_a_sudo_password_that_the_inventory_lacks_is_typed_once(cluster: Foreign, project: Path) -> None:
    (project / "prod/group_vars/all/vars.yml").unlink()
    answers = {**ANSWERS, r"sudo password of deploy on \S+: ": PASSWORD}
    for argv in (["remove-node", "n3"], ["add-node", "n3"]):
        code, shown = at_terminal([*argv, "--cluster", "prod"], answers, cwd=project, env=cluster.environment)
        assert (code, shown.count("sudo password")) == (0, 1), shown
    stored = [path for path in project.rglob("*") if path.is_file() and PASSWORD.encode() in path.read_bytes()]
    assert stored == []
