from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.change import host_plans
from scaler.control_plane.add import planning as add_master
from scaler.engine import history
from scaler.errors import ScalerError
from scaler.inventory import writing
from scaler.model.plans.changes import changes_of
from scaler.workers.add import planning as add_node
from tests.declared_plans import ADD_NODE_STEPS
from tests.fakes import context
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli
from tests.unit.cli.runs import NEW, envelope_of, killed, live

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Event
    from tests.fakes.session import FakeSession

__all__ = ["live"]


def is_open(live: FakeSession, name: str) -> bool:
    return not live.fakes.kube.of("Node")[name]["spec"].get("unschedulable")


def test_a_killed_run_is_listed_resumed_and_finished(live: FakeSession) -> None:
    run = killed(live, 3, "n1", "n2")
    listed = envelope_of("runs", "list", "--unfinished")["data"]["runs"]
    assert [(each["run"], each["status"], each["half_way"]) for each in listed] == [
        (run.name, "interrupted", ["n1", "n2"])
    ]
    data = envelope_of("runs", "resume", "--yes")["data"]
    assert (data["added"], data["plan"]["resumes"]) == (["n1", "n2"], run.name)
    assert is_open(live, "n1")
    assert envelope_of("runs", "list", "--unfinished")["data"]["runs"] == []
    newest, oldest = envelope_of("runs", "list")["data"]["runs"]
    assert (newest["status"], newest["resumes"]) == ("done", run.name)
    assert oldest["taken_over"] == dict.fromkeys(["n1", "n2"], newest["run"])
    assert f"resumed by {newest['run']}" in invoke_cli("runs", "list").output


def test_last_is_the_newest_run(live: FakeSession) -> None:
    assert envelope_of("runs", "show", "last")["error"]["message"] == naming("no run")
    killed(live, 3, "n1")
    newest = killed(live, 3, "n2")
    assert envelope_of("runs", "show", "last")["data"]["run"] == newest.name
    assert envelope_of("runs", "resume", "last", "--plan")["data"]["plan"]["resumes"] == newest.name
    assert envelope_of("runs", "abandon", "last", "--plan")["data"]["abandons"] == newest.name
    assert envelope_of("runs", "stop", "last")["error"]["message"] == naming(newest.name, "not running")
    assert envelope_of("runs", "rollback", "last", "--yes")["data"]["rolls_back"] == newest.name
    # The rollback is the newest run now, so a repeated command does not reach the run before.
    assert envelope_of("runs", "rollback", "last", "--yes")["error"]["message"] == naming("is a rollback")


def test_the_list_is_of_the_newest_first(live: FakeSession) -> None:
    names = [killed(live, 1, "n1").name, killed(live, 2, "n1").name]
    assert [each["run"] for each in envelope_of("runs", "list")["data"]["runs"]] == names[::-1]


def test_a_run_is_shown_with_its_plan_events_and_what_to_do_next(live: FakeSession) -> None:
    run = killed(live, 3, "n1")
    shown = invoke_cli("runs", "show", run.name[:12]).output
    for part in ("add-node n1: interrupted", "Join kubelets", "step-intent", f"scaler runs resume {run.name}"):
        assert part in shown
    data = envelope_of("runs", "show", run.name)["data"]
    assert data["plan"]["change"] == "add-node"
    assert [event["kind"] for event in data["events"]][:2] == ["run-started", "step-intent"]


def test_an_unreadable_journal_is_listed_and_not_resumed(live: FakeSession, tmp_path: Path) -> None:
    run = killed(live, 3, "n1")
    path = tmp_path / "state" / "prod" / "runs" / f"{run.name}.jsonl"
    path.write_text(path.read_text().replace('"version":1', '"version":9'))
    assert envelope_of("runs", "list")["data"]["runs"][0]["run"] == run.name
    refused = envelope_of("runs", "resume", run.name, "--yes")
    assert (refused["exit_code"], refused["error"]["kind"]) == (3, "input")
    assert "format 9" in refused["error"]["message"]
    assert envelope_of("runs", "rollback", run.name, "--yes")["exit_code"] == 3


def test_where_several_runs_are_unfinished_one_is_to_be_named(live: FakeSession) -> None:
    first, second = killed(live, 2, "n1"), killed(live, 2, "n2")
    refused = envelope_of("runs", "resume", "--yes")
    assert refused["exit_code"] == 3
    assert first.name in refused["error"]["message"]
    assert second.name in refused["error"]["message"]
    assert envelope_of("runs", "resume", second.name, "--yes")["data"]["added"] == ["n2"]
    assert envelope_of("runs", "resume", "--yes")["data"]["added"] == ["n1"]


def test_without_an_unfinished_run_there_is_nothing_to_resume(live: FakeSession) -> None:
    del live
    assert envelope_of("runs", "resume", "--yes")["error"]["message"] == naming("no run", "unfinished")


def test_a_run_that_is_done_is_not_done_again(live: FakeSession) -> None:
    invoke_cli("add-node", "n1", "--yes")
    del live.fakes.kube.objects["Node", "", "n1"]
    refused = envelope_of("runs", "resume", history.runs("prod")[-1].name, "--yes")
    assert (refused["exit_code"], "n1" in live.fakes.kube.of("Node")) == (3, False)
    assert "is done" in refused["error"]["message"]


def test_a_run_that_another_took_over_is_not_resumed(live: FakeSession) -> None:
    first, second = killed(live, 2, "n1"), killed(live, 3, "n1")
    refused = envelope_of("runs", "resume", first.name, "--yes")
    assert (refused["error"]["kind"], refused["error"]["message"]) == ("input", naming(first.name, second.name))


def test_where_nothing_is_missing_any_more_that_is_noted_without_a_question(live: FakeSession) -> None:
    run = killed(live, ADD_NODE_STEPS.index("inventory_written"), "n1")
    writing.move(live.cluster, NEW[:1], "workers")
    result = envelope_of("runs", "resume")
    assert (result["exit_code"], result["data"]["present"], result["data"]["changed"]) == (0, ["n1"], False)
    assert envelope_of("runs", "list", "--unfinished")["data"]["runs"] == []
    assert envelope_of("runs", "list")["data"]["runs"][0]["resumes"] == run.name


def test_a_plan_of_what_is_missing_is_shown_and_nothing_is_changed(live: FakeSession) -> None:
    killed(live, 3, "n1")
    data = envelope_of("runs", "resume", "--plan")["data"]
    assert ([host["name"] for host in data["plan"]["hosts"]], data["run"]) == (["n1"], None)
    assert not is_open(live, "n1")
    assert len(history.runs("prod")) == 1


def test_a_host_with_another_address_in_the_inventory_is_not_resumed(live: FakeSession) -> None:
    killed(live, 3, "n1")
    live.cluster = live.cluster.model_copy(update={"standby": (context.host("n1", 99),)})
    refused = envelope_of("runs", "resume", "--yes")
    assert refused["error"]["message"] == naming("n1", "address", "10.0.0.11")


def test_a_host_that_the_inventory_lacks_is_resumed_from_the_journal(live: FakeSession) -> None:
    killed(live, 3, "n1")
    live.cluster = live.cluster.model_copy(update={"standby": ()})
    assert envelope_of("runs", "resume", "--yes")["data"]["added"] == ["n1"]


def test_a_change_that_cannot_be_resumed_is_refused(live: FakeSession, monkeypatch: pytest.MonkeyPatch) -> None:
    killed(live, 3, "n1")
    changes = changes_of(of_pools=False)
    monkeypatch.setitem(changes, "add-node", changes["add-node"]._replace(replan=None))
    refused = envelope_of("runs", "resume", "--yes")
    assert "run the same command again" in refused["error"]["hint"]


def test_a_resumed_run_keeps_allow_even(live: FakeSession) -> None:
    plan = context.plan(NEW).model_copy(update={"allow_even": True})
    seen = []

    def prepare(*_: object, allow_even: bool, **__: object) -> object:
        seen.append(allow_even)
        return plan

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(add_master, "plan_masters", prepare)
        assert add_master.replan_masters(live, plan, progress=lambda _: None) is plan
    assert seen == [True]


def test_a_run_is_rolled_back_after_confirmation(live: FakeSession) -> None:
    run = killed(live, 4, "n1", "n2")
    assert envelope_of("runs", "rollback", run.name)["exit_code"] == 3
    assert "n1" in live.fakes.kube.of("Node")
    shown = invoke_cli("runs", "rollback", run.name, "--plan").output
    assert "host n1 (10.0.0.11), host n2 (10.0.0.12): roll back" in shown
    result = envelope_of("runs", "rollback", run.name, "--yes")
    assert (result["exit_code"], result["data"]["taken_back"]) == (0, ["n1", "n2"])
    assert "n1" not in live.fakes.kube.of("Node")
    newest, oldest = envelope_of("runs", "list")["data"]["runs"]
    assert (newest["change"], newest["rolls_back"], oldest["half_way"]) == ("rollback", run.name, [])
    assert f"rolled back by {newest['run']}" in invoke_cli("runs", "list").output


def test_a_rollback_that_leaves_some_hosts_is_partial_and_one_that_leaves_all_failed(live: FakeSession) -> None:
    run = killed(live, 4, "n1", "n2")
    live.fakes.playbooks.fails["worker_remove.yml", "n1"] = "the disk is read-only"
    partial = envelope_of("runs", "rollback", run.name, "--yes")
    assert (partial["exit_code"], partial["data"]["taken_back"]) == (2, ["n2"])
    live.fakes.playbooks.fails["worker_remove.yml", "n2"] = "the disk is read-only"
    assert envelope_of("runs", "rollback", run.name, "--yes")["exit_code"] == 9


def test_a_change_warns_of_an_unfinished_run_and_continues(live: FakeSession) -> None:
    run = killed(live, 3, "n2")
    result = invoke_cli("add-node", "n1", "--yes")
    assert result.exit_code == 0, result.output
    assert f"run {run.name} (add-node n2) is unfinished" in result.output
    assert "unfinished" not in invoke_cli("add-node", "n2", "--yes", "--output", "json").output
    assert "unfinished" not in invoke_cli("add-node", "n2", "--yes").output


def test_a_rollback_names_the_earlier_runs_that_it_includes(live: FakeSession) -> None:
    first, last = killed(live, 3, "n1"), killed(live, 1, "n1")
    shown = invoke_cli("runs", "rollback", last.name, "--plan").output
    assert shown == naming("roll back", first.name)
    assert "roll back Join kubelets" in shown
    assert envelope_of("runs", "rollback", last.name, "--yes")["data"]["taken_back"] == ["n1"]
    assert envelope_of("runs", "list", "--unfinished")["data"]["runs"] == []


def test_where_there_are_no_runs_the_place_of_the_journals_is_named(live: FakeSession, tmp_path: Path) -> None:
    assert invoke_cli("runs", "list").stdout.splitlines() == [naming("no runs", tmp_path / "state/prod/runs")]
    killed(live, ADD_NODE_STEPS.index("inventory_written"), "n1")
    assert envelope_of("runs", "resume", "--yes")["exit_code"] == 0
    assert invoke_cli("runs", "list", "--unfinished").stdout.splitlines() == [
        naming("no unfinished", tmp_path / "state/prod/runs")
    ]


def test_a_stopped_init_offers_no_rollback_and_its_refusal_names_the_resume(live: FakeSession) -> None:
    class FullDisk:
        def on_event(self, event: Event) -> None:
            if event.kind == "step-done":
                raise ScalerError("no space left")

    plan = add_node.prepare(live, NEW[:1], keep_going=False, progress=lambda _: None).plan
    plan = plan.model_copy(update={"change": "init", "adds_to": "masters", "steps": plan.steps[:-1]})
    with pytest.raises(ScalerError) as stopped:
        host_plans.run(live, plan, [FullDisk()])
    name = history.runs("prod")[-1].name
    assert stopped.value.hint == f"scaler runs resume {name}"
    assert (
        envelope_of("runs", "rollback", name, "--yes")["error"]["hint"] == f"scaler runs resume {name} --cluster prod"
    )
