"""Hooks are real programs here; the cluster is a fake."""

from __future__ import annotations

import json
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from pydantic import ValidationError

from scaler.change import host_plans
from scaler.cli.output import plan_view
from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.local.process import alive
from scaler.engine import history
from scaler.errors import AbortedError, InputError
from scaler.inventory.sources import digest
from scaler.model.journal_facts import HookRan, facts_of_type
from scaler.runs import resume
from scaler.workers.add import planning as add
from tests.fakes import context
from tests.messages import causes, naming
from tests.unit.workers.hooks import N1, N2, S1, W1, cluster_with, hook, removal

if TYPE_CHECKING:
    from scaler.engine.events import Event

ALL = [f"{when}-{what}" for when in ("before", "after", "undo") for what in ("add", "drain", "remove")]


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


LOG = hook("cat >> calls", *ALL, name="log")


def requests(directory: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in (directory / "calls").read_text().splitlines()]


def calls(directory: Path) -> list[str]:
    return [f"{each['action']} {each['host']['name']}" for each in requests(directory)]


def test_hooks_run_around_each_drain_and_removal_and_are_journaled(tmp_path: Path) -> None:
    live = cluster_with(tmp_path, LOG)
    outcome = host_plans.run(live, removal(live, "n1", "n2"), [])
    assert (outcome.succeeded, outcome.findings) == (("n1", "n2"), ())
    each = [f"{action} {name}" for name in ("n1", "n2") for action in ("before-drain", "after-drain", "after-remove")]
    assert calls(tmp_path) == ["before-remove n1", "before-remove n2", *each]
    facts = facts_of_type(HookRan, history.runs("prod")[0].facts)
    assert [f"{fact.action} {fact.host}" for fact in facts if fact.status == 0] == calls(tmp_path)


def test_a_hook_gets_the_host_and_the_run_as_json(tmp_path: Path) -> None:
    live = cluster_with(tmp_path, LOG)
    outcome = host_plans.run(live, add.prepare(live, [S1], keep_going=False, progress=lambda _: None).plan, [])
    assert calls(tmp_path) == ["before-add s1", "after-add s1"]
    host = {"name": "s1", "address": S1.address, "pool": None, "failure_domain": None, "group": "workers"}
    assert requests(tmp_path)[0] == {
        "action": "before-add",
        "cluster": "prod",
        "change": "add-node",
        "run": outcome.run,
        "host": {**host, "dead": False, "labels": {}},
    }


def test_a_plan_names_the_hooks_and_runs_none(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    live = cluster_with(tmp_path, LOG)
    plan = removal(live, "n1")
    host_plans.check(live, plan)
    plan_view.show(plan, live.cluster)
    assert capsys.readouterr().out == naming("before-drain", "log")
    assert plan.to_json()["steps"][0] == {"step": "hooks_before_remove", "hosts": ["n1"], "hooks": ["log"]}
    assert not (tmp_path / "calls").exists()


def test_a_hook_before_refuses_one_host_which_is_rolled_back(tmp_path: Path) -> None:
    refusing = hook("""! grep -q '"n1"' || { echo rebalancing >&2; exit 3; }""", "before-drain")
    live = cluster_with(tmp_path, refusing, LOG)
    outcome = host_plans.run(live, removal(live, "n1", "n2"), [])
    assert (outcome.succeeded, outcome.failed) == (("n2",), {"n1": naming("cmdb", "before-drain", 3, "rebalancing")})
    assert not live.fakes.kube.of("Node")["n1"]["spec"].get("unschedulable")
    assert [call for call in calls(tmp_path) if "n1" in call] == ["before-remove n1", "undo-drain n1", "undo-remove n1"]
    assert history.unfinished(history.runs("prod")) == []


def test_a_failed_hook_after_is_unmet_and_the_next_one_runs(tmp_path: Path) -> None:
    live = cluster_with(tmp_path, hook("echo locked; exit 1", "after-remove"), LOG)
    outcome = host_plans.run(live, removal(live, "n1"), [])
    assert (outcome.succeeded, causes(outcome.findings)) == (("n1",), ["unmet: hook-failed"])
    assert outcome.later == {"n1": naming("cmdb", "after-remove", "locked")}
    assert calls(tmp_path)[-1] == "after-remove n1"


def test_the_advice_for_a_failed_hook_repeats_its_call(tmp_path: Path) -> None:
    live = cluster_with(tmp_path, hook("cat >> calls; exit 1", "after-remove"))
    (failure,) = host_plans.run(live, removal(live, "n1"), []).findings
    subprocess.run(["sh", "-c", failure.fix.partition("then run: ")[2]], check=False)
    first, second = requests(tmp_path)
    assert first == second


def test_a_hook_that_hangs_is_ended_with_its_children_and_not_started_again(tmp_path: Path) -> None:
    script = "(trap '' TERM; exec sleep 600) & echo $! >> pids; wait"
    live = cluster_with(tmp_path, hook(script, "before-remove", timeout=1))
    outcome = host_plans.run(live, removal(live, "n1", "n2"), [])
    assert outcome.failed == {"n1": naming("cmdb", "1 s"), "n2": naming("cmdb", "n1", "1 s")}
    (pid,) = map(int, (tmp_path / "pids").read_text().split())
    assert not wait_while(SystemClock(), lambda: _runs(pid), timeout=20, every=0.01)


def _runs(pid: int) -> bool:
    with suppress(OSError):
        return alive(pid) and "(zombie)" not in Path(f"/proc/{pid}/status").read_text()
    return False


def test_a_daemon_that_a_hook_starts_is_not_waited_for(tmp_path: Path) -> None:
    live = cluster_with(tmp_path, hook("mkfifo gate; cat gate &", "before-remove"))
    assert host_plans.run(live, removal(live, "n1"), []).succeeded == ("n1",)
    # It still runs, and ends with this.
    (tmp_path / "gate").write_text("")


def test_of_megabytes_of_output_only_the_end_is_reported_and_journaled(tmp_path: Path) -> None:
    script = "head -c 20000000 /dev/urandom; head -c 20000000 /dev/urandom >&2; echo ' no space' >&2; exit 1"
    live = cluster_with(tmp_path, hook(script, "before-remove"))
    why = host_plans.run(live, removal(live, "n1"), []).failed["n1"]
    assert (why, why.isprintable(), len(why) < 600) == (naming("cmdb", "no space"), True, True)
    assert history.runs("prod")[0].path.stat().st_size < 20_000


def test_hostile_labels_reach_a_hook_as_data_and_the_terminal_as_text(tmp_path: Path) -> None:
    labels = {
        "a": "$(touch pwned); `touch pwned` \"' {{ 6 * 7 }} --force",
        "b\n": "\x1b[2J\x00\u202e",
        "c": "x" * 200_000,
    }
    echo = "import json, sys; sys.exit(json.loads(open('calls').read())['host']['labels']['b\\n'] + 'end')"
    live = cluster_with(
        tmp_path, LOG, {"name": "echo", "command": [sys.executable, "-c", echo], "at": ["before-remove"]}
    )
    live.fakes.kube.of("Node")["n1"]["metadata"]["labels"] = labels
    why = host_plans.run(live, removal(live, "n1"), []).failed["n1"]
    assert requests(tmp_path)[0]["host"]["labels"] == labels
    assert (why, why.isprintable()) == (naming("echo", "end"), True)
    assert not (tmp_path / "pwned").exists()


@pytest.mark.parametrize("action", ["after-remove", "undo-remove", "undo-drain"])
def test_a_missing_program_is_refused_before_any_change(tmp_path: Path, action: str) -> None:
    live = cluster_with(tmp_path, {"name": "dns", "command": ["hooks/dns", "--token=x"], "at": [action]})
    with pytest.raises(InputError) as refused:
        host_plans.run(live, removal(live, "n1"), [])
    assert refused.value.message == naming("dns", "hooks/dns")
    assert history.runs("prod") == []


def test_the_missing_program_of_another_change_is_not_refused(tmp_path: Path) -> None:
    live = cluster_with(tmp_path, {"name": "dns", "command": ["hooks/dns"], "at": ["after-add", "undo-add"]}, LOG)
    assert host_plans.run(live, removal(live, "n1"), []).succeeded == ("n1",)


class StopAfterInventory:
    def on_event(self, event: Event) -> None:
        if event.kind == "step-done" and event.step.startswith("inventory_"):
            raise AbortedError("killed")


@pytest.mark.parametrize("last", ["after-add s1", "after-remove n1"])
def test_a_resumed_run_runs_the_hook_that_follows_the_inventory(tmp_path: Path, last: str) -> None:
    live = cluster_with(tmp_path, LOG)
    adds = last == "after-add s1"
    plan = add.prepare(live, [S1], keep_going=False, progress=lambda _: None).plan if adds else removal(live, "n1")
    with pytest.raises(AbortedError):
        host_plans.run(live, plan, [StopAfterInventory()])
    before = calls(tmp_path)
    groups = {"workers": (N1, N2, W1, S1), "standby": ()} if adds else {"workers": (N2, W1), "standby": (N1, S1)}
    live.cluster = live.cluster.model_copy(update={**groups, "hosts_digest": digest(live.cluster.hosts_file)})
    runs = history.runs("prod")
    host_plans.run(live, resume.plan_resume(live, runs[0], runs, progress=lambda _: None), [])
    assert calls(tmp_path) == [*before, last]
    assert history.unfinished(history.runs("prod")) == []


@pytest.mark.parametrize(
    "hooks",
    [[hook("true", "before-boot")], [hook("true")], [{**LOG, "command": "a b"}], [{**LOG, "timeout": 0}]],
)
def test_a_wrong_hook_is_a_mistake_in_the_inventory(tmp_path: Path, hooks: list[dict[str, Any]]) -> None:
    with pytest.raises(ValidationError) as refused:
        context.settings(tmp_path, hooks=hooks)
    assert refused.value.errors()[0]["loc"][0] == "hooks"
