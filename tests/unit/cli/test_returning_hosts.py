"""A host of another installer joins again after its removal; any other one only with --prepare."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import resources
from scaler.clients.ssh import SshResult
from scaler.engine import same_cluster
from scaler.errors import UnmetError
from tests.fakes.earlier_installation import ForeignHost
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.commands import invoke_cli, opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.long

RECORD = "var/lib/scaler/removed"


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WholeCluster:
    plane = WholeCluster(tmp_path, masters=1, prepare_hosts=True)
    opened(plane, monkeypatch, tmp_path)
    return plane


@pytest.fixture
def removed(plane: WholeCluster, tmp_path: Path) -> ForeignHost:
    """The worker w4 of another installer, which scaler has removed."""
    run("add-node", "w4")
    host = ForeignHost(tmp_path / "w4", plane.fakes.ssh, "w4")
    plane.machines["w4"].claim = {}
    del plane.machines["w4"].files["/var/lib/scaler/worker.json"]
    assert "remove:" not in run("remove-node", "w4")
    plane.kube.delete(resources.CSRS, list(plane.kube.of("CertificateSigningRequest")))
    return host


@pytest.fixture
def stranger(plane: WholeCluster, tmp_path: Path) -> ForeignHost:
    return ForeignHost(tmp_path / "w4", plane.fakes.ssh, "w4")


def run(*argv: str, code: int = 0) -> str:
    result = invoke_cli(*argv, "--yes")
    assert result.exit_code == code, result.output
    return " ".join(result.output.split())


def interrupt(plane: WholeCluster, *argv: str) -> str:
    """Abort a command when it installs the host, and return its run."""

    def abort(*_: str) -> str:
        raise KeyboardInterrupt

    plane.fakes.playbooks.fail = abort
    run(*argv, code=10)
    plane.fakes.playbooks.fail = lambda *_: ""
    return str(run_json("status")["data"]["runs"][0]["run"])


@pytest.mark.parametrize(
    "command", [("add-node", "w4"), ("scale", "--pool", "web", "--to", "5"), ("add-master", "w4", "--allow-even")]
)
def test_a_removed_host_returns_unasked_also_from_another_controller(
    plane: WholeCluster, removed: ForeignHost, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...]
) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "other"))
    assert "move /etc/kubernetes, /etc/systemd/system/kubelet.service aside" in run(*command)
    assert ("w4" in plane.kube.of("Node"), removed.tree()) == (True, {})


def test_a_host_returns_as_a_member_of_etcd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = WholeCluster(tmp_path, masters=2, etcd=2)
    opened(plane, monkeypatch, tmp_path)
    host = ForeignHost(tmp_path / "e6", plane.fakes.ssh, "e6")
    data = host.write("var/lib/etcd/member/snap/db")
    run("add-etcd", "e6", "--prepare")
    assert (len(plane.etcd.voters), data.exists()) == (3, False)


def test_the_cycle_can_be_repeated(removed: ForeignHost) -> None:
    run("add-node", "w4")
    for _ in range(2):
        assert "another installer" not in run("remove-node", "w4")
        run("add-node", "w4")
    assert len(removed.moves) == 1


@pytest.mark.parametrize("case", ["cluster_uid", "machine_id", "installed again"])
def test_the_record_of_a_removal_holds_for_one_cluster_machine_and_installation(
    removed: ForeignHost, case: str
) -> None:
    record = json.loads((removed.root / RECORD).read_text())
    if case == "installed again":
        os.utime(removed.write("etc/kubernetes/kubelet.conf"), (0, record["at"] + 1))
    else:
        removed.write(RECORD, json.dumps({**record, case: "another"}))
    assert "with --prepare" in run("add-node", "w4", code=4)


@pytest.mark.parametrize("case", ["removed", "installed again", "another cluster", "another machine"])
def test_the_journal_shows_a_removal_that_left_no_record(
    plane: WholeCluster, removed: ForeignHost, monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    (removed.root / RECORD).unlink()
    # The fake session reads no kubeconfig.
    monkeypatch.setattr(same_cluster, "began_in", lambda *_: case != "another cluster")
    written_at = plane.clock.now().timestamp() + (3600 if case == "installed again" else -3600)
    for path in removed.tree():
        os.utime(path, (0, written_at))
    if case == "another machine":
        removed.facts["machine_id"] = "another"
    run("add-node", "w4", code=0 if case == "removed" else 4)


def test_another_host_needs_the_option_and_not_the_setting(stranger: ForeignHost) -> None:
    stranger.facts["ca_digest"] = "of another cluster"
    assert "with --prepare" in run("add-node", "w4", code=4)
    run("add-node", "w4", "--prepare")
    assert stranger.tree() == {}


def test_a_running_member_of_another_cluster_is_never_touched(stranger: ForeignHost) -> None:
    with subprocess.Popen(["etcd"], executable=shutil.which("cat"), stdin=subprocess.PIPE) as etcd:
        stranger.pids = [etcd.pid]
        assert "it runs etcd" in run("add-node", "w4", "--prepare", code=4)
    assert stranger.moves == []


@pytest.mark.parametrize(("address", "code"), [("127.0.0.1", 0), ("10.0.0.5", 4)])
def test_a_local_load_balancer_is_stopped_unless_it_serves_others(
    plane: WholeCluster, removed: ForeignHost, address: str, code: int
) -> None:
    plane.machines["w4"].units.add("kube-lb.service")
    removed.facts["listeners"] = [{"port": 6443, "process": "nginx"}]
    removed.listeners = [{"address": address, "port": 6443, "program": "nginx", "unit": "kube-lb.service"}]
    run("add-master", "w4", "--allow-even", code=code)
    assert [move["units"] for move in removed.moves] == [["kube-lb.service"]] * (code == 0)


def test_routes_and_drop_ins_of_the_former_node_are_no_obstacle(plane: WholeCluster, removed: ForeignHost) -> None:
    path = "/etc/systemd/system/kubelet.service.d/10-old.conf"
    removed.facts["units"] = [{"name": "kubelet.service", "drop_ins": [{"path": path, "keys": ["ExecStart"]}]}]
    removed.facts["routes"] = ["default", "10.244.3.0/24"]
    removed.stand_in("ip")
    plane.fakes.ssh.programs.insert(0, lambda _host, argv, _: SshResult(0, "", "") if argv[0] == "ip" else None)
    assert f"{path} aside (listed in /var/lib/scaler/aside); remove the routes to 10.244.3.0/24" in run(
        "add-node", "w4"
    )


def test_routes_that_a_service_of_the_site_adds_again_are_no_obstacle_to_a_later_return(
    plane: WholeCluster, removed: ForeignHost
) -> None:
    run("add-node", "w4")
    run("remove-node", "w4")
    removed.facts |= {"receipt": {}, "routes": ["default", "10.244.3.0/24"]}
    removed.stand_in("ip")
    plane.fakes.ssh.programs.insert(0, lambda _host, argv, _: SshResult(0, "", "") if argv[0] == "ip" else None)
    assert "remove the routes to 10.244.3.0/24" in run("add-node", "w4")


@pytest.mark.parametrize(("chain", "code"), [("CNI-HOSTPORT-DNAT", 0), ("PREROUTING", 4)])
def test_nat_rules_of_the_former_node_are_deleted_but_none_of_the_site(
    removed: ForeignHost, chain: str, code: int
) -> None:
    rule = f"{chain} -p tcp --dport 80 -j DNAT --to-destination 10.244.3.2:80"
    removed.facts["firewall"] = {"nat": {"iptables": f"-A {rule}\n"}}
    removed.stand_in("iptables")
    run("add-node", "w4", code=code)
    assert (f"-w -t nat -D {rule}" in removed.calls()) is (code == 0)


@pytest.mark.parametrize("end", ["failure", "rollback", "failed resume"])
def test_a_rollback_restores_the_files(plane: WholeCluster, removed: ForeignHost, end: str) -> None:
    before = removed.tree()
    name = "" if end == "failure" else interrupt(plane, "add-node", "w4")
    plane.fakes.playbooks.fails["worker_install.yml", "w4"] = "the disk is full"
    if end == "rollback":
        run("runs", "rollback", name)
    else:
        run(*(("runs", "resume") if name else ("add-node", "w4")), code=9)
    assert (len(removed.moves), removed.tree()) == (1, before)
    plane.fakes.playbooks.fails.clear()
    run("add-node", "w4")


def test_a_rollback_is_not_done_if_files_stay_aside(plane: WholeCluster, removed: ForeignHost) -> None:
    name = interrupt(plane, "add-node", "w4")
    removed.write("etc/systemd/system/kubelet.service")
    assert "has the place of these files" in run("runs", "rollback", name, code=UnmetError.exit_code)


def test_a_resumed_run_keeps_its_request(plane: WholeCluster, stranger: ForeignHost) -> None:
    name = interrupt(plane, "add-node", "w4", "--prepare")
    stranger.change("node.aside.restore", run=name)
    run("runs", "resume")
    assert stranger.tree() == {}
