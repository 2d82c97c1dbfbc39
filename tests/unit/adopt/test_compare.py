"""What differs between an inventory and its cluster is shown, and nothing else."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.adopt.commands import Command
from scaler.adopt.compare import differences, of_workers
from scaler.adopt.model import Variable
from scaler.install.reference import stored
from scaler.install.reference.worker import RunningWorker
from tests.messages import naming
from tests.unit.examples import M1, W1, cluster, settings
from tests.unit.install.reference.workers import model_of, worker

if TYPE_CHECKING:
    from pathlib import Path

GROUPS = {"masters": {M1.name: M1.address}, "etcd": {M1.name: M1.address}, "workers": {W1.name: W1.address}}
SETTINGS = settings()


def variable(name: str, value: object) -> Variable:
    return Variable.model_validate({"name": name, "value": value, "source": "the running etcd on m1"})


def test_an_inventory_that_is_right_has_no_differences() -> None:
    same = [variable("etcd_version", SETTINGS.etcd_version), variable("cluster_name", "another")]
    assert list(differences(cluster(), same, {**GROUPS, "standby": {}}, [Command(name="add-node")])) == []


def test_variables_hosts_and_commands_are_compared() -> None:
    refused = Command(name="add-node", supported=False, note="no tokens")
    groups = {**GROUPS, "workers": {"w9": "192.0.2.99"}}
    found = differences(cluster(), [variable("etcd_version", "3.9.9")], groups, [refused])
    assert [(each.what, each.inventory, each.cluster) for each in found] == [
        ("etcd_version", SETTINGS.etcd_version, "3.9.9"),
        ("w1 in workers", W1.address, None),
        ("w9 in workers", None, "192.0.2.99"),
        ("add-node in refused_commands", None, "no tokens"),
    ]


def test_reports_a_name_that_moved_in_etc_hosts(tmp_path: Path) -> None:
    def with_registry(address: str) -> RunningWorker:
        running = worker(1)
        setup = running.setup.model_copy(update={"hosts": f"{address} registry\n"})
        return RunningWorker(running.node, setup, "10.244.0.0/16")

    stored.write(tmp_path / "model", model_of(with_registry("10.1.0.1")))
    adopted = cluster().model_copy(update={"settings": settings(worker_model=tmp_path / "model")})
    assert list(of_workers(adopted, [with_registry("10.1.0.1")])) == []
    (difference,) = of_workers(adopted, [with_registry("10.1.0.2")])
    assert difference.cluster == naming("registry", "10.1.0.1", "10.1.0.2")


def test_an_inventory_need_not_refuse_restore() -> None:
    assert list(differences(cluster(), [], GROUPS, [Command(name="restore", supported=False)])) == []
