"""scaler apply reads each kind of inventory and of load balancer, and the files that variables name."""

from __future__ import annotations

import json
import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from scaler.maintenance.apply import differences
from tests.fakes.ssh import returned
from tests.messages import naming
from tests.unit.cli.applying import move
from tests.unit.cli.commands import invoke_cli, run_json
from tests.unit.cli.installers import Masters
from tests.unit.cli.new_hosts import with_inventory, write_variables

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.ssh import SshResult
    from tests.fakes.session import FakeSession

INI = """\
[masters]
m1 ansible_host=10.0.0.1
[workers]
w1 ansible_host=10.0.0.2
n6 ansible_host=10.0.0.26
"""
KUBEASZ = """\
[kube_master]
10.0.0.1 k8s_nodename='m1'
[kube_node]
10.0.0.1 k8s_nodename='m1'
10.0.0.2 k8s_nodename='w1'
10.0.0.26 k8s_nodename='n6'
"""
ADDRESSES = {"m1": "10.0.0.1", "w1": "10.0.0.2", "n6": "10.0.0.26"}
LISTING = {
    "masters": {"hosts": ["m1"]},
    "workers": {"hosts": ["w1", "n6"]},
    "_meta": {"hostvars": {name: {"ansible_host": address} for name, address in ADDRESSES.items()}},
}
PROGRAM = f"#!/bin/sh\necho '{json.dumps(LISTING)}'\n"
MOTD = {"worker_files": {"/etc/motd": {"src": "motd"}}}

LOGIN = "registries:\n  localhost:\n    username: ops\n    password:"


@pytest.fixture(autouse=True)
def _running_hosts_are_not_compared(monkeypatch: pytest.MonkeyPatch) -> None:
    """These fake hosts have no files."""
    rounds = differences.HostDifferences.rounds

    def rounds_for_hosts(self: differences.HostDifferences, *, prune: bool) -> list[differences.RoundRequest]:
        return [request for request in rounds(self, prune=prune) if request is not differences.SETTINGS]

    monkeypatch.setattr(differences.HostDifferences, "rounds", rounds_for_hosts)


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    (tmp_path / "motd").write_text("first\n")
    write_variables(tmp_path, "host_vars/n6.yml", MOTD)
    return with_inventory(tmp_path, monkeypatch, "hosts.ini", INI)


def git(directory: Path, *words: str) -> str:
    command = ["git", "-c", "user.name=ops", "-c", "user.email=ops@localhost", *words]
    return subprocess.run(command, cwd=directory, check=True, capture_output=True, text=True).stdout


@pytest.mark.parametrize(("name", "text"), [("hosts", KUBEASZ), ("hosts.sh", PROGRAM)], ids=["kubeasz", "program"])
def test_a_worker_joins_and_no_inventory_is_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, text: str
) -> None:
    live = with_inventory(tmp_path, monkeypatch, name, text)
    (tmp_path / name).chmod(0o700 if text == PROGRAM else 0o600)
    done = invoke_cli("apply", "--prune", "--yes")
    assert done.exit_code == 0, done.output
    assert set(live.fakes.kube.of("Node")) == set(ADDRESSES)
    assert (tmp_path / name).read_text() == text
    assert "Write the inventory" not in done.output


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize(
    ("name", "text"),
    [("motd", "second\n"), ("host_vars/n6.yml", json.dumps(MOTD | {"kubelet_config": {"maxPods": 50}}))],
    ids=["file", "variable"],
)
def test_the_digest_covers_what_a_new_host_gets(tmp_path: Path, name: str, text: str) -> None:
    digest = run_json("apply", "--plan")["data"]["digest"]
    assert run_json("apply", "--plan", "--expect", digest)["exit_code"] == 0
    (tmp_path / name).write_text(text)
    assert run_json("apply", "--yes", "--expect", digest)["error"]["kind"] == "plan-changed"


@pytest.mark.long
@pytest.mark.usefixtures("live")
def test_commit_names_the_files_that_it_leaves_out(tmp_path: Path) -> None:
    git(tmp_path, "init")
    git(tmp_path, "add", "hosts.ini", "group_vars", "motd")
    git(tmp_path, "commit", "-m", "Begin")
    (tmp_path / "motd").write_text("second\n")
    (tmp_path / "hosts.ini").write_text(INI + "# reviewed\n")
    ended = run_json("apply", "--commit", "--yes")
    assert ended["exit_code"] == 0, ended["error"]
    assert git(tmp_path, "show", "--name-only", "--format=").split() == ["hosts.ini"]
    for name in ("motd", "n6.yml"):
        assert naming(name, "not committed") in ended["data"]["warnings"]


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize(
    ("committed", "edited", "is_refused"),
    [
        ("", 'containerd_proxy: "http://ops:hunter2@localhost:3128"', True),
        ("", 'kubelet_environment: ["HTTPS_PROXY=ops:hunter2@localhost:3128"]', True),
        ("", "# ansible_password: hunter2", True),
        ("", "# ansible_password: !vault |\n# power_password: \"{{ lookup('env', 'BMC') }}\"", False),
        ("# http://ops:hunter2@localhost:3128", "# http://ops:hunter2@localhost:8080", False),
        ("", LOGIN + "\n      hunter2", True),
        (LOGIN + ' "hunter 2"', LOGIN + ' "hunter 3"', True),
        ("", LOGIN + " !unsafe hunter2", True),
        ("", "hooks: [{name: a, at: [after-add], command: [/bin/true, --token, hunter2]}]", True),
    ],
    ids=[
        "proxy",
        "proxy without a scheme",
        "comment",
        "not plain",
        "committed before",
        "next line",
        "with a blank",
        "unsafe",
        "option",
    ],
)
def test_commit_adds_no_plain_password(tmp_path: Path, committed: str, edited: str, *, is_refused: bool) -> None:
    file = tmp_path / "group_vars/all.yml"
    variables = file.read_text()
    file.write_text(f"{variables}{committed}\n")
    git(tmp_path, "init")
    git(tmp_path, "add", "hosts.ini", "group_vars")
    git(tmp_path, "commit", "-m", "Begin")
    file.write_text(f"{variables}{edited}\n")
    ended = run_json("apply", "--commit", "--yes")
    is_committed = edited in git(tmp_path, "show", "HEAD:group_vars/all.yml")
    assert (ended["exit_code"], is_committed) == ((4, False) if is_refused else (0, True))


def test_a_fresh_host_needs_prepare(live: FakeSession) -> None:
    host_facts = live.fakes.ssh.machines["n6"].facts
    host_facts["swaps"] = ["/swapfile"]

    def prepare(_host: object, argv: list[str], _stdin: str) -> SshResult | None:
        if argv[-1] != "prepare.apply":
            return None
        host_facts["swaps"] = []
        return returned()

    live.fakes.ssh.programs.insert(0, prepare)
    assert "--prepare" in str(run_json("apply", "--yes")["error"])
    assert run_json("apply", "--prepare", "--yes")["data"]["added"] == ["n6"]
    assert host_facts["swaps"] == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("shape", "groups"),
    [
        ({"loadbalancer": "local", "balancers": 0}, "masters etcd"),
        ({"loadbalancer": "nginx", "vip": True}, "masters etcd"),
        ({"on_masters": True, "vip": True, "masters_are_loadbalancers": True}, "masters etcd loadbalancers"),
    ],
)
def test_the_load_balancers_follow_a_swapped_master(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, shape: dict[str, Any], groups: str
) -> None:
    plane = Masters(tmp_path, monkeypatch, "m2", **shape).plane
    move(plane, m2=groups, m1="standby")
    assert run_json("apply", "--prune", "--yes")["exit_code"] == 0
    assert {tuple(balancer.servers.values()) for balancer in plane.balancers.values()} == {("10.0.0.2",)}
    assert plane.outages == []
    assert run_json("apply", "--prune", "--yes")["data"]["runs"] == []


@pytest.mark.long
def test_the_first_master_gets_all_members_before_a_worker_has_a_load_balancer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plane = Masters(tmp_path, monkeypatch, "m2", "m3", loadbalancer="local", balancers=0, workers=0).plane
    move(plane, m2="masters etcd", m3="masters etcd")
    result = run_json("apply", "--yes")
    assert (result["exit_code"], result["data"]["later"].get("m1")) == (0, None)


def test_a_local_load_balancer_that_missed_new_masters_gets_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plane = Masters(tmp_path, monkeypatch, masters=3, loadbalancer="local", balancers=0).plane
    plane.balancers["w1"].servers = {"m1": "10.0.0.1"}
    assert run_json("apply", "--yes")["exit_code"] == 0
    assert set(plane.balancers["w1"].servers) == {"m1", "m2", "m3"}
