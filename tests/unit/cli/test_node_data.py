"""No command moves a pod away from the data on its node, or against an annotation, without consent."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.drain.forecast.annotations import DO_NOT_DISRUPT, SAFE_TO_EVICT, SAFE_VOLUMES, SCALE_DOWN_DISABLED
from tests.messages import naming
from tests.unit.cli.pools import change, fleet, hang
from tests.unit.workloads import HOSTNAME, terms

if TYPE_CHECKING:
    from tests.fakes.reboots import FakeReboots

__all__ = ["fleet"]
HOST_PATH = {"hostPath": {"path": "/mnt/db"}}
CLAIM = {"persistentVolumeClaim": {"claimName": "db-0-data"}}
ANY_LINUX = {"nodeAffinity": {"required": terms("kubernetes.io/os", "linux")}}
# A pod's volume, and the PersistentVolume behind it.
STORAGE: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "directory": (HOST_PATH, {}),
    "claim": (CLAIM, HOST_PATH),
    "claim for all nodes": (CLAIM, HOST_PATH | ANY_LINUX),
    "local claim for all nodes": (CLAIM, {"local": {"path": "/mnt/db"}} | ANY_LINUX),
    "ephemeral": ({"ephemeral": {}}, HOST_PATH),
}
DRAINS = ["remove-node", "replace-node", "reboot"]


def add_database(fleet: FakeReboots, storage: str, node: str = "w1", owner: str = "StatefulSet/db", **pod: Any) -> None:
    source, volume = STORAGE[storage]
    for name, body in fleet.kube.of("Node").items():
        body["metadata"]["labels"] |= {HOSTNAME: name, "kubernetes.io/os": "linux"}
    if volume:
        claim = {"namespace": "default", "name": "db-0-data"}
        fleet.kube.add("PersistentVolume", "pv-db", spec={"claimRef": claim, **volume})
    containers = [{"volumeMounts": [{"name": "data", "subPath": "files"}]}]
    fleet.kube.add_pod("db-0", node, owner, volumes=[{"name": "data", **source}], containers=containers, **pod)


@pytest.mark.parametrize("command", DRAINS)
@pytest.mark.parametrize("storage", STORAGE)
def test_a_pod_leaves_its_data_only_with_consent(fleet: FakeReboots, command: str, storage: str) -> None:
    add_database(fleet, storage, annotations={SAFE_TO_EVICT: "true"})
    code, error = change(command, "w1", "--force", "--allow-pending", "--allow-emptydir-loss")
    assert (code, fleet.kube.evicted) == (4, [])
    assert error["message"] == naming("w1", "default/db-0", "/mnt/db")
    assert error["hint"] == naming("--allow-volume-loss")
    assert change(command, "w1", "--allow-volume-loss", "--plan")[0] == 0


@pytest.mark.parametrize("storage", ["directory", "claim"])
@pytest.mark.parametrize("options", [(), ("--allow-volume-loss",)])
def test_scale_prefers_any_node_without_data(fleet: FakeReboots, storage: str, options: tuple[str, ...]) -> None:
    add_database(fleet, storage, "w3")
    for number in range(4):
        fleet.kube.add_pod(f"db{number}-0", f"w{1 + number % 2}", f"StatefulSet/db{number}")
    code, data = change("scale", "--workers", "-1", "--plan", *options)
    assert code == 0
    assert "w3" not in data["chosen"]


@pytest.mark.parametrize("storage", ["directory", "claim"])
def test_a_pod_that_is_tied_to_its_node_keeps_its_data_in_a_reboot(fleet: FakeReboots, storage: str) -> None:
    add_database(fleet, storage, nodeSelector={HOSTNAME: "w1"})
    assert change("reboot", "w1", "--allow-pending", "--plan")[0] == 0
    assert change("remove-node", "w1", "--allow-pending", "--plan")[0] == 4


def test_a_pod_that_no_other_nodes_taints_admit_keeps_its_data_in_a_reboot(fleet: FakeReboots) -> None:
    add_database(fleet, "directory")
    others = [node for name, node in fleet.kube.of("Node").items() if name != "w1"]
    for key, code in (("dedicated", 0), ("node.kubernetes.io/disk-pressure", 4)):
        for node in others:
            node["spec"]["taints"] = [{"key": key, "effect": "NoSchedule"}]
        assert change("reboot", "w1", "--allow-pending", "--plan")[0] == code


def test_the_claim_of_a_finished_pod_keeps_its_node(fleet: FakeReboots) -> None:
    add_database(fleet, "claim", owner="Job/backup", phase="Succeeded")
    code, error = change("remove-node", "w1")
    assert (code, error["message"]) == (4, naming("w1", "pv-db", "default/db-0-data"))
    assert change("reboot", "w1", "--plan")[0] == 0


@pytest.mark.parametrize(("storage", "code"), [("directory", 0), ("claim", 4)])
def test_an_annotation_gives_up_a_named_host_path_but_no_claim(fleet: FakeReboots, storage: str, code: int) -> None:
    add_database(fleet, storage, annotations={SAFE_VOLUMES: "data"})
    assert change("remove-node", "w1", "--plan")[0] == code


@pytest.mark.parametrize("storage", STORAGE)
def test_a_pod_with_data_that_comes_after_the_plan_is_not_evicted(fleet: FakeReboots, storage: str) -> None:
    fleet.heard = lambda event: add_database(fleet, storage, "w2") if event == "reboot w1" else None
    code, _ = change("reboot", "w1", "w2")
    assert (code, fleet.log, fleet.kube.evicted) == (2, ["w1"], [])


def test_a_repair_does_not_give_up_a_host_with_data(fleet: FakeReboots) -> None:
    add_database(fleet, "claim", "w2")
    hang(fleet, "w2")
    code, error = change("repair", "--boot-timeout", "2m")
    assert (code != 0, "w2" in fleet.kube.of("Node")) == (True, True)
    assert str(error) == naming("default/db-0", "--allow-volume-loss")
    assert change("repair", "--boot-timeout", "2m", "--allow-volume-loss")[1]["removed"] == ["w2"]


@pytest.mark.parametrize("command", DRAINS)
def test_every_drain_respects_the_annotation_of_a_pod_unless_it_is_forced(fleet: FakeReboots, command: str) -> None:
    fleet.kube.add_pod("import-1", "w1", "ReplicaSet/import", annotations={SAFE_TO_EVICT: "false"})
    code, error = change(command, "w1")
    assert (code, error["hint"], fleet.kube.evicted) == (4, naming("--force"), [])
    assert (change(command, "w1", "--force")[0], fleet.kube.evicted) == (0, ["import-1"])


@pytest.mark.parametrize(("key", "code"), [(DO_NOT_DISRUPT, 4), (SCALE_DOWN_DISABLED, 0)])
def test_a_reboot_is_a_disruption_but_no_scale_down(fleet: FakeReboots, key: str, code: int) -> None:
    fleet.kube.annotate(["w1"], {key: "true"})
    assert change("reboot", "w1", "--plan")[0] == code


def test_a_node_that_is_annotated_after_the_plan_is_not_drained(fleet: FakeReboots) -> None:
    fleet.heard = lambda event: fleet.kube.annotate(["w2"], {DO_NOT_DISRUPT: "true"}) if event == "reboot w1" else None
    code, _ = change("reboot", "w1", "w2")
    assert (code, fleet.log) == (2, ["w1"])


def test_the_removal_of_a_lost_host_names_the_data_that_it_had(fleet: FakeReboots) -> None:
    add_database(fleet, "claim", "w2")
    hang(fleet, "w2")
    code, data = change("remove-node", "w2", "--dead")
    assert (code, data["later"]["w2"]) == (0, naming("default/db-0", "/mnt/db", "backup"))


@pytest.mark.parametrize("size", ["2", "3", "4"])
def test_scale_names_a_broken_worker_that_stays(fleet: FakeReboots, size: str) -> None:
    add_database(fleet, "claim", "w2")
    hang(fleet, "w2")
    code, data = change("scale", "--workers", size, "--plan")
    assert (code, data["later"]["w2"]) == (0, naming("not Ready"))
