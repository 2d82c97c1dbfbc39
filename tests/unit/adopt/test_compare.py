"""What differs between an inventory and its cluster is shown, and nothing else."""

from __future__ import annotations

from scaler.adopt.commands import Command
from scaler.adopt.compare import differences
from scaler.adopt.model import Variable
from tests.unit.examples import M1, W1, cluster, settings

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
