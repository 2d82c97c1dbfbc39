"""Orders of commands that went wrong in a life, reduced to what matters."""

from __future__ import annotations

from tests.life.controller import Moment
from tests.life.life import living


def test_an_interrupted_restore_does_not_revive_the_run_that_took_its_snapshot() -> None:
    with living("one master") as life:
        life.run("add-master m2 --allow-even")
        life.change_controller()
        restore = f"restore --snapshot {life.words()['snapshot'][0]}"
        life.kill(restore, Moment("api_servers_started", 99))
        life.wait()
        assert life.run(restore).code == 0
        assert life.status().data["runs"] == []


def test_status_names_the_removal_of_a_lost_worker_after_a_rollback() -> None:
    with living("one master") as life:
        life.power_off("w1")
        life.kill("remove-node w1 --dead", Moment("kubelet_stopped", 0))
        life.wait()
        (run,) = life.status().data["runs"]
        life.recover(life.run(f"runs rollback {run['run']}"))
        assert "w1" not in life.words()["worker"]


def test_a_missing_node_and_an_abandoned_removal_do_not_block_each_other() -> None:
    with living() as life:
        life.kill("remove-master m3 --allow-even", Moment("nodes_deleted", 1))
        life.give_up()
        life.delete_node("m2")
        life.recover()
        assert life.words()["master"] == ["m1", "m2"]


def test_a_resume_that_is_repeated_names_the_run_to_continue() -> None:
    with living("one master") as life:
        life.kill("remove-node w1", Moment("nodes_drained", 0))
        (first,) = life.controller.plans
        life.wait()
        life.kill(f"runs resume {first}", Moment("nodes_drained", 0))
        (second,) = life.controller.plans
        life.wait()
        assert f"scaler runs resume {second}" in life.run(f"runs resume {first}").error["hint"]
