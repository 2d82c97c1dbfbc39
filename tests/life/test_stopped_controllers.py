from __future__ import annotations

from tests.life.life import living


def test_status_names_a_stopped_scheduler_and_how_to_start_it() -> None:
    with living() as life:
        life.cluster.machines["m2"].units.remove("kube-scheduler.service")
        status = life.run("status")
        advice = {problem["message"]: problem["next"] for problem in status.data["problems"] if not problem["warning"]}
        command = "systemctl enable --now kube-scheduler.service"
        assert advice == {"master m2 is not running kube-scheduler.service": f"run on m2: {command}"}
        assert status.code == 4
        life.recover()
