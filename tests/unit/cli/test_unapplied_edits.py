"""Other commands on an inventory that was edited for scaler apply."""

from __future__ import annotations

import pytest

from tests.life.life import living
from tests.messages import naming
from tests.unit.cli.applying import move

MASTER = "masters etcd"


@pytest.mark.parametrize("line", ["scale --workers +1", "replace-node w1 m2"])
def test_a_master_on_standby_does_not_become_a_worker(line: str) -> None:
    with living("three masters") as life:
        move(life.cluster, m2="standby", m3="standby", m4="", m5="", w4="", lb3="")
        result = life.controller.run(f"{line} --plan")
        assert (result.code, result.error["message"]) == (4, naming("m2", "master"))


def test_restore_builds_no_second_control_plane_beside_a_master_on_standby() -> None:
    with living("one master") as life:
        snapshot = life.run("snapshot").data["snapshot"]
        move(life.cluster, m2=MASTER, m1="standby")
        result = life.controller.run(f"restore --snapshot {snapshot}")
        assert (result.code, result.error["message"], life.controller.plans) == (4, naming("m1", "m2"), {})
        move(life.cluster, m2="standby", m1=MASTER)
        life.power_off("m1")
        life.cluster.reinstall("m1")
        assert life.controller.run(f"restore --snapshot {snapshot} --plan").code == 0


def test_the_advice_about_listed_masters_that_have_not_joined_keeps_them() -> None:
    with living("one master") as life:
        snapshot = life.run("snapshot").data["snapshot"]
        move(life.cluster, m2=MASTER, m3=MASTER)
        run = life.controller.run
        assert "scaler apply" in run("add-master m2 m3").error["hint"]
        assert "standby" in run(f"restore --snapshot {snapshot}").error["hint"]
        missing = [problem for problem in run("status").data["problems"] if "no such Node" in problem["message"]]
        assert ["add-master" in problem["next"] for problem in missing] == [False, False]


@pytest.mark.parametrize("line", ["remove-master m2 m3", "add-master m1"])
def test_a_refusal_because_of_masters_on_standby_names_prune(line: str) -> None:
    with living("three masters") as life:
        move(life.cluster, m2="standby", m3="standby")
        assert "scaler apply --prune" in life.controller.run(line).error["hint"]


@pytest.mark.long
def test_apply_neither_removes_nor_adds_a_fenced_master_until_it_is_reinstalled() -> None:
    with living("three masters") as life:
        life.power_off("m2")
        life.power_off("m3")
        assert life.run("restore --dead-hosts m2,m3").code == 0
        move(life.cluster, m3="standby")
        life.cluster.power_on("m3")
        advice = naming("fenced", "power m3 off", "reinstall")
        pruned = life.run("apply --prune")
        assert (pruned.code, pruned.data["removed"], pruned.data["skipped"]) == (2, [], {"m3": advice})
        assert life.run("apply --check").data["differences"] == {"m3": advice}

        move(life.cluster, m3=MASTER, m4=MASTER)
        refused = life.run("apply")
        assert (refused.code, str(refused.error), life.controller.plans) == (4, advice, {})

        life.power_off("m3")
        life.cluster.reinstall("m3")
        life.wait()
        assert set(life.run("apply").data["added"]) == {"m3", "m4"}
        assert life.run("apply --check").code == 0
