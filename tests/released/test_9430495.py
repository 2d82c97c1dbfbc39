"""What release 9430495 stored opens whole, and its new commands print all keys that they printed.

The cluster ``bar-plane`` ran on lab hosts. The other journals and the outputs are from runs on the fakes.
"""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.engine import history
from scaler.facts import snapshots
from scaler.gateways import inventory
from scaler.maintenance.endpoint.steps import finish
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.endpoint import MovingCluster
from tests.fakes.restore import RestorableCluster
from tests.fakes.upgrades import UpgradingCluster
from tests.released.conftest import scaler
from tests.released.journals import assert_read_whole, fleet
from tests.released.shape import RELEASES, assert_keeps, contains
from tests.unit.cli.commands import opened

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.reboots import FakeReboots

__all__ = ["fleet"]

RELEASE = RELEASES / "9430495"
INVENTORY = RELEASE / "inventories" / "bar-plane"
JOURNALS = sorted(RELEASE.glob("state/*/runs/*.jsonl"))
RECORDS = sorted(RELEASE.glob("state/*/snapshots/*.db.json"))
MIB = 1 << 20


@pytest.fixture
def restorable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> RestorableCluster:
    cluster = RestorableCluster(tmp_path, monkeypatch, masters=3, balancers=1, vip=True)
    opened(cluster, monkeypatch, tmp_path)
    return cluster


def assert_prints(name: str, *argv: str) -> dict[str, Any]:
    """Run a command, compare its output with the shape ``name``, and return its data."""
    envelope = scaler(*argv)
    assert_keeps(name, envelope, RELEASE.name)
    return dict(envelope["data"])


def assert_plan_and_result(name: str, *argv: str) -> None:
    assert not assert_prints(f"{name}-plan", *argv, "--plan")["changed"]
    assert assert_prints(name, *argv, "--yes")["changed"]


def test_upgrade_prints_all_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened(UpgradingCluster(tmp_path), monkeypatch, tmp_path)
    assert_plan_and_result("upgrade", "upgrade", "--to", "1.27.4", "--with", "etcd=3.6")


def test_a_restore_from_a_snapshot_prints_all_keys(restorable: RestorableCluster, tmp_path: Path) -> None:
    snapshot = restorable.save(tmp_path / "snapshot.db")
    assert_plan_and_result("restore-snapshot", "restore", "--snapshot", str(snapshot))


def test_a_restore_from_a_surviving_member_prints_all_keys(restorable: RestorableCluster) -> None:
    restorable.power_off("m1", "m2")
    assert_plan_and_result("restore", "restore", "--dead", "m1,m2")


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


@pytest.mark.parametrize("path", JOURNALS, ids=lambda path: path.stem)
def test_a_journal_is_read_whole(path: Path) -> None:
    assert_read_whole(history.read(path), path.read_bytes())


def test_an_abandoned_run_is_not_unfinished(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(shutil.copytree(RELEASE / "state", tmp_path / "state")))
    runs = history.runs("prod")
    (failed,) = [run for run in runs if run.status != "done"]
    assert history.unfinished([failed]) == [failed]
    assert history.unfinished(runs) == []


@pytest.mark.parametrize("path", RECORDS, ids=lambda path: path.stem)
def test_the_record_of_a_snapshot_is_read_whole(path: Path) -> None:
    record = snapshots.read_record(path.with_suffix(""))
    assert record
    assert contains(record.model_dump(mode="json"), json.loads(path.read_text()))


@pytest.mark.ansible
def test_the_inventory_is_read_whole() -> None:
    cluster = inventory.read(INVENTORY)
    addresses = {name: f"10.213.0.{number}" for number, name in enumerate(("m1", "m2", "m3", "n1", "n2"), 2)}
    assert {name: host.address for name, host in cluster.hosts().items()} == addresses
    assert [host.name for host in cluster.loadbalancers] == ["m1", "m2", "m3"]
    written = yaml.safe_load((INVENTORY / "group_vars" / "all.yml").read_text())
    read = {**cluster.workers[0].variables, **cluster.settings.model_dump(mode="json")}
    expected = {name: value for name, value in written.items() if not name.startswith("ansible_")}
    assert {name: read.get(name) for name, value in expected.items() if not contains(read, {name: value})} == {}
