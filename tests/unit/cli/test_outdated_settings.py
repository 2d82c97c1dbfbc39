"""status and the plans of joins name the nodes with older settings; status explains a disabled master."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import resources
from scaler.control_plane.load_balancers.steps import backends
from scaler.install.settings_record import ANNOTATION
from scaler.model.machine_pools import MachinePool
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

RECEIPT = "/var/lib/scaler/worker.json"
NEXT = "scaler apply --plan"


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WholeCluster:
    """A cluster of an older release, to which this one has added w4."""
    plane = WholeCluster(tmp_path, masters=1)
    opened(plane, monkeypatch, tmp_path)
    succeed("add-node", "w4", "--yes")
    return plane


def succeed(*argv: str) -> str:
    result = invoke_cli(*argv)
    assert result.exit_code == 0, result.output
    return " ".join(result.output.split())


def edit_inventory(plane: WholeCluster, **variables: Any) -> None:
    cluster = plane.context.cluster
    plane.context.cluster = cluster.model_copy(update={"settings": cluster.settings.model_copy(update=variables)})


def compared() -> Any:
    return run_json("status")["data"]["settings"]


def test_status_names_older_settings_and_stays_healthy(plane: WholeCluster) -> None:
    assert compared() == {"outdated": [], "not_compared": ["m1", "w1", "w2", "w3"], "other_labels_or_taints": []}
    assert succeed("status") == naming("not compared yet on m1, w1, w2, w3", NEXT)
    edit_inventory(plane, pause_image="example.com/pause:4")
    assert succeed("status") == naming("settings of w4 are older", NEXT)
    plane.fakes.ssh.machines["w4"].unreachable = True
    assert compared()["outdated"] == ["w4"]


@pytest.mark.parametrize(
    "command", ["add-node w5", "add-node w4", "scale --workers 5", "scale --workers 4", "add-master m6 --allow-even"]
)
def test_a_plan_names_older_settings(plane: WholeCluster, command: str) -> None:
    edit_inventory(plane, pause_image="example.com/pause:4")
    assert succeed(*command.split(), "--plan") == naming("later:", "w4 are older", NEXT)
    assert succeed(*command.split(), "--plan", "--verbose") == naming("m1, w1, w2, w3 are not compared", NEXT)


def test_status_names_nodes_without_a_new_label_of_their_pool(plane: WholeCluster) -> None:
    edit_inventory(plane, pools={"web": MachinePool(labels={"tier": "web"})})
    assert succeed("status") == naming("labels or taints of w4")
    assert compared()["outdated"] == []


def test_a_replacement_does_not_inherit_the_record(plane: WholeCluster) -> None:
    edit_inventory(plane, pause_image="example.com/pause:4")
    succeed("replace-node", "w4", "w5", "--yes")
    assert compared() == {"outdated": [], "not_compared": ["m1", "w1", "w2", "w3"], "other_labels_or_taints": []}


@pytest.mark.long
def test_a_new_master_is_recorded_but_not_the_repair_of_its_node(plane: WholeCluster) -> None:
    succeed("add-master", "m6", "--allow-even", "--yes")
    assert "m6" not in str(compared())
    receipt = json.dumps({"claim": plane.machines["m6"].claim})
    plane.machines["m6"].files[RECEIPT] = plane.fakes.ssh.machines["m6"].files[RECEIPT] = receipt
    plane.kube.delete(resources.CSRS, list(plane.kube.of("CertificateSigningRequest")))
    plane.kube.delete(resources.NODES, ["m6"])
    succeed("add-master", "m6", "--yes")
    assert "m6" in compared()["not_compared"]


def test_a_record_of_another_version_is_not_compared(plane: WholeCluster) -> None:
    plane.kube.annotate(["w4"], {ANNOTATION: "v2:abc"})
    assert "w4" in compared()["not_compared"]


def test_an_unfinished_run_comes_first_and_explains_its_disabled_master(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plane = opened(WholeCluster(tmp_path), monkeypatch, tmp_path)
    disable = backends.disable

    def disable_and_abort(*arguments: Any) -> None:
        disable(*arguments)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(backends, "disable", disable_and_abort)
        assert invoke_cli("reboot", "m2", "--yes").exit_code == 10
    assert plane.balancers["lb1"].drained == {"m2"}
    status = run_json("status")["data"]
    run = status["runs"][0]["run"]
    first, *others = status["problems"]
    assert first["message"] == naming(run, "unfinished")
    assert first["next"] == naming(f"scaler runs resume {run}")
    assert not [each for each in others if "m2" in each["message"]]
    succeed("runs", "resume", run, "--yes")
    succeed("status")


def test_the_advice_enables_a_master_that_no_run_disabled(plane: WholeCluster) -> None:
    plane.balancers["lb2"].drained = {"m1"}
    assert run_json("status")["data"]["problems"][0]["next"] == naming("scaler add-master m1")
    succeed("add-master", "m1", "--yes")
    succeed("status")
