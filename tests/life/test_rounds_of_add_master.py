"""add-master with a new endpoint, on a cluster that scaler built."""

from scaler.errors import PreflightError
from scaler.maintenance.endpoint import planning
from tests.life.controller import Moment
from tests.life.life import living
from tests.messages import naming

ENDPOINT = "10.0.0.1:6443"
LINE = f"add-master m2 m3 --address {ENDPOINT}"


def changes(result):
    return [part["change"] for part in result.data["plan"]["rounds"]]


def test_one_plan_adds_the_masters_and_moves_the_nodes():
    with living("one master") as life:
        result = life.controller.run(LINE)
        assert (result.code, changes(result), result.data["added"]) == (0, ["add-master", "set-endpoint"], ["m2", "m3"])
        assert life.cluster._read().settings.api_endpoint == ENDPOINT


def test_a_resume_continues_to_the_endpoint():
    with living("one master") as life:
        life.kill(LINE, Moment("learner_added", 1))
        life.wait()
        result = life.controller.run("runs resume")
        assert (result.code, changes(result)) == (0, ["add-master", "set-endpoint"])
        assert life.cluster._read().settings.api_endpoint == ENDPOINT


def test_a_refusal_of_a_later_round_says_that_the_earlier_ones_are_done(monkeypatch):
    prepare = planning.prepare

    def only_in_advance(session, *arguments, **options):
        if not session.planning.earlier_rounds.plans:
            raise PreflightError("the address is in use", hint="free it; nothing was changed")
        return prepare(session, *arguments, **options)

    monkeypatch.setattr(planning, "prepare", only_in_advance)
    with living("one master") as life:
        result = life.controller.run(LINE)
        assert (result.code, result.data["added"]) == (2, ["m2", "m3"])
        assert result.error["hint"] == naming("free it", "same command")
        assert "nothing was changed" not in result.error["hint"]


def test_a_master_that_needs_a_repair_gets_it_with_the_move():
    with living() as life:
        life.delete_node("m3")
        result = life.controller.run(f"add-master m3 --address {ENDPOINT}")
        assert result.code == 0, result.error
        assert changes(result) == ["add-master", "set-endpoint"]
        assert result.data["added"] == []
        assert life.status().code == 0


def test_the_same_command_continues_an_unfinished_move():
    with living("one master") as life:
        life.kill(LINE, Moment("endpoint_written", 1))
        life.wait()
        result = life.controller.run(LINE)
        assert (result.code, changes(result)) == (0, ["set-endpoint"])
        assert life.status().code == 0


def test_a_worker_that_is_still_down_is_still_left_out():
    with living() as life:
        life.power_off("w1")
        life.wait()
        line = f"add-master m3 --address {ENDPOINT}"
        results = [life.controller.run(line) for _ in range(2)]
        assert [result.code for result in results] == [2, 2]
        assert results[1].error["message"] == naming("w1")


def test_the_same_command_again_changes_nothing():
    with living("one master") as life:
        life.controller.run(LINE)
        result = life.controller.run(LINE)
        assert (result.code, result.data["plan"]["steps"]) == (0, [])
