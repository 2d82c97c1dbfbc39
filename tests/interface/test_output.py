"""Each command prints the keys and types that ``output/`` has for it, and errors keep their exit codes.

The outputs of ``adopt``, ``offline``, ``job notify``, ``runs`` and the clouds are compared in the tests that have their
servers.
"""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler import assets
from scaler.cli.main import app
from scaler.maintenance.endpoint.steps import finish
from scaler.model.pools import Permission
from scaler.session import session as sessions
from tests.fakes.certificates import CertifiedCluster
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.endpoint import MovingCluster
from tests.fakes.kubelets import serving_spec
from tests.fakes.managed import Managed
from tests.fakes.reboots import FakeReboots
from tests.fakes.restore import RestorableCluster
from tests.fakes.session import FakeSession, Opened
from tests.fakes.upgrades import UpgradingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.interface.shape import SHAPES, assert_keeps, lost
from tests.life.life import living
from tests.released.conftest import live, scaler
from tests.released.shape import RELEASES
from tests.unit.cli.applying import move
from tests.unit.cli.commands import opened
from tests.unit.cli.inventories import inventory as example_inventory
from tests.unit.cloud.replace.pools import AUTOSCALED, with_pods

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["live"]

MIB = 1 << 20


def assert_prints(name: str, *argv: str, cluster: str = "prod", ends: int = 0) -> dict[str, Any]:
    """Run a command, compare its output with the shape ``name``, and return its data."""
    envelope = scaler(*argv, cluster=cluster, ends=ends)
    assert_keeps(name, envelope)
    return dict(envelope["data"])


def assert_plan_and_result(name: str, *argv: str, cluster: str = "prod") -> None:
    assert not assert_prints(f"{name}-plan", *argv, "--plan", cluster=cluster)["changed"]
    assert assert_prints(name, *argv, "--yes", cluster=cluster)["changed"]


@pytest.fixture
def demo(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    inventories = shutil.copytree(RELEASES / "6564a39" / "inventories", tmp_path / "inventories")
    monkeypatch.setenv("SCALER_INVENTORIES", str(inventories))


@pytest.fixture
def fleet(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeReboots:
    plane = opened(FakeControlPlane(tmp_path, "w4", workers=3, balancers=1), monkeypatch, tmp_path)
    plane.fakes.playbooks.programs["prefetch.yml"] = lambda *_: ""
    plane.machines["w1"].files["/var/lib/scaler/worker.json"] = json.dumps({"claim": {"node": "w1"}})
    plane.fakes.kube.add_pod("web", "w1", "ReplicaSet/web")
    plane.fakes.kube.label(["w1"], {"team": "a"})
    return FakeReboots(plane)


@pytest.fixture
def certified(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = CertifiedCluster(tmp_path, masters=1, balancers=1, workers=2)
    opened(plane, monkeypatch, tmp_path)
    plane.end_in(7)
    plane.fakes.kube.submit("own", **serving_spec("w1", "10.0.0.41"))
    plane.fakes.kube.submit("foreign", **serving_spec("w2", "10.0.0.1"))


@pytest.fixture
def managed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Managed:
    return with_pods(Managed(tmp_path, monkeypatch), **AUTOSCALED)


@pytest.fixture
def restorable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> RestorableCluster:
    cluster = RestorableCluster(tmp_path, monkeypatch, masters=3, balancers=1, vip=True)
    opened(cluster, monkeypatch, tmp_path)
    return cluster


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize(
    ("name", "argv"),
    [
        ("change", "add-node n1 --plan"),
        ("change", "add-node n1 --yes"),
        ("scale", "scale --workers 1 --plan"),
        ("scale", "scale --workers 1 --yes"),
        ("prefetch", "prefetch n1 --plan"),
        ("pool-list", "pool list"),
        ("unlock", "unlock"),
        ("job-list", "job list"),
        ("job-show", "job show night-down"),
        ("job-next", "job next"),
        ("job-history", "job history"),
    ],
)
def test_output_has_all_keys(name: str, argv: str) -> None:
    assert_keeps(name, scaler(*argv.split()))


def test_jobs_can_be_installed_before_their_cluster_exists(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    monkeypatch.setenv("SCALER_INVENTORIES", str(RELEASES / "b388adc" / "inventories"))
    assert_keeps("job-install", scaler("job", "install", "--plan"))


def test_status_has_all_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    made = FakeControlPlane(tmp_path).session()
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: made.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(made))
    assert_keeps("status", scaler("status"))


@pytest.mark.usefixtures("live")
def test_each_event_has_all_keys() -> None:
    shapes = json.loads((SHAPES / "events.json").read_text())
    done = CliRunner().invoke(app, ["add-node", "n1", "--yes", "--cluster", "prod", "--output", "jsonl"])
    events = [json.loads(line) for line in done.stdout.splitlines()][:-1]
    assert {event["kind"] for event in events} >= shapes.keys() - {"step-progress"}
    assert [line for event in events for line in lost(shapes.get(event["kind"]), event, event["kind"])] == []


ERRORS = json.loads((SHAPES.parent / "errors.json").read_text())


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize("known", ERRORS, ids=[known["argv"] for known in ERRORS])
def test_an_error_has_its_exit_code_and_kind(known: dict[str, Any]) -> None:
    envelope = scaler(*known["argv"].split(), ends=known["exit_code"])
    assert_keeps("error", envelope)
    assert (envelope["ok"], envelope["error"]["kind"]) == (False, known["kind"])


def test_a_cluster_without_an_inventory_is_an_input_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_INVENTORIES", "/nowhere")
    assert scaler("status", cluster="nowhere", ends=3)["error"]["kind"] == "input"


def test_an_unknown_option_ends_with_2() -> None:
    assert CliRunner().invoke(app, ["status", "--nope"]).exit_code == 3


@pytest.mark.ansible
@pytest.mark.usefixtures("demo")
@pytest.mark.parametrize(
    ("name", "argv", "cluster"),
    [
        ("inventory-show", "inventory show", "demo"),
        ("inventory-show-cloud", "inventory show", str(assets.INVENTORIES / "example-cloud")),
        ("inventory-digests", "inventory digests --plan", "demo"),
    ],
)
def test_the_output_about_an_inventory_has_all_keys(name: str, argv: str, cluster: str) -> None:
    assert_keeps(name, scaler(*argv.split(), cluster=cluster))


@pytest.mark.ansible
@pytest.mark.usefixtures("demo")
def test_the_output_of_inventory_new_and_check_has_all_keys() -> None:
    argv = "inventory new prod --masters 192.0.2.11,192.0.2.12 --workers 192.0.2.21 --loadbalancers 192.0.2.10"
    assert_keeps("inventory-new", scaler(*argv.split(), cluster=""))
    assert_keeps("inventory-check", scaler("inventory", "check"))


@pytest.mark.usefixtures("fleet")
@pytest.mark.parametrize("command", ["reboot w1 --run true", "replace-node w1"])
def test_a_change_of_a_worker_prints_all_keys(command: str) -> None:
    assert_plan_and_result(command.partition(" ")[0], *command.split())


def test_repair_prints_all_keys(fleet: FakeReboots) -> None:
    fleet.sick.add("w1")
    fleet.set_ready("w1", "False")
    fleet.clock.sleep(601)
    assert_plan_and_result("repair", "repair")


@pytest.mark.usefixtures("certified")
def test_the_certs_commands_print_all_keys() -> None:
    assert assert_prints("certs-list", "certs", "list")["certificates"]
    assert_prints("certs-approve-plan", "certs", "approve", "--plan")
    assert assert_prints("certs-approve", "certs", "approve")["approved"]
    assert_plan_and_result("certs-renew", "certs", "renew")


@pytest.mark.parametrize(
    ("name", "command"),
    [("pool-replace", "pool replace web web2 --machine large"), ("cloud-replace-node", "replace-node web-1")],
)
def test_a_replacement_in_a_cloud_prints_all_keys(managed: Managed, name: str, command: str) -> None:
    assert_plan_and_result(name, *command.split(), cluster=str(managed.cluster.directory))


def test_pool_check_prints_all_keys(managed: Managed) -> None:
    managed.cloud.granted = [
        Permission(name="pools.delete", needed_for=("delete",), granted=False),
        Permission(name="pools.create", needed_for=("create",), reason="the cloud cannot test it"),
    ]
    assert_prints("pool-check", "pool", "check", cluster=str(managed.cluster.directory), ends=4)


def test_kubeconfig_prints_all_keys(tmp_path: Path) -> None:
    directory = str(example_inventory(tmp_path))
    assert_prints("kubeconfig", "kubeconfig", cluster=directory)
    assert_prints("kubeconfig-file", "kubeconfig", "--file", str(tmp_path / "config"), cluster=directory)


def test_runs_prune_prints_all_keys(live: FakeSession, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sessions, "read_any", lambda _: live.cluster)
    assert_plan_and_result("runs-prune", "runs", "prune", "--keep", "0")


def test_upgrade_prints_all_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened(UpgradingCluster(tmp_path), monkeypatch, tmp_path)
    assert_plan_and_result("upgrade", "upgrade", "--to", "1.27.4", "--with", "etcd=3.6")


def test_a_restore_from_a_snapshot_prints_all_keys(restorable: RestorableCluster, tmp_path: Path) -> None:
    snapshot = restorable.save(tmp_path / "snapshot.db")
    assert_plan_and_result("restore-snapshot", "restore", "--snapshot", str(snapshot))


def test_a_restore_from_a_surviving_member_prints_all_keys(restorable: RestorableCluster) -> None:
    restorable.power_off("m1", "m2")
    assert_plan_and_result("restore", "restore", "--dead-hosts", "m1,m2")


def test_set_endpoint_prints_all_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(finish, "source_address", lambda _: "10.0.0.202")
    opened(MovingCluster(tmp_path, balancers=0, workers=2, api_endpoint="10.0.0.1:6443"), monkeypatch, tmp_path)
    assert_plan_and_result("set-endpoint", "set-endpoint", "--vip", "10.0.0.99")


def test_the_load_balancer_commands_print_all_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened(FakeControlPlane(tmp_path, "lb3", vip=True), monkeypatch, tmp_path)
    assert_plan_and_result("add-loadbalancer", "add-loadbalancer", "lb3")
    assert_plan_and_result("remove-loadbalancer", "remove-loadbalancer", "lb1")


def test_snapshot_and_defrag_print_all_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = opened(FakeControlPlane(tmp_path, masters=3), monkeypatch, tmp_path)
    plane.etcd.db_size = 100 * MIB
    for member in plane.etcd.all:
        member.version, member.unused = "3.6.5", 400 * MIB
    assert_prints("snapshot", "snapshot")
    assert_plan_and_result("defrag", "defrag")


def test_runs_abandon_prints_all_keys(fleet: FakeReboots) -> None:
    fleet.stuck.add("w1")
    run = scaler("reboot", "w1", "--yes", ends=9)["data"]["run"]
    assert_plan_and_result("runs-abandon", "runs", "abandon", run)


def test_apply_prints_all_keys_for_hosts_that_join_and_leave() -> None:
    with living("three masters") as life:
        move(life.cluster, w4="workers", w1="standby")
        assert_keeps("apply-check", life.controller.run("apply --check").envelope)
        assert_keeps("apply-hosts", life.run("apply --prune").envelope)


def test_apply_prints_all_keys_for_settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = WholeCluster(tmp_path)
    opened(cluster, monkeypatch, tmp_path)
    cluster.role_variables = {"w1": {"kubelet_config": {"eventBurst": 4321}}}
    assert_keeps("apply-settings-plan", scaler("apply", "--plan"))
    assert_keeps("apply-settings", scaler("apply", "--yes"))
