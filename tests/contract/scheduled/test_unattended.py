"""No job fails in silence or runs unasked, and each can be tried beforehand."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.errors import InputError
from scaler.session import session as sessions
from tests.fakes.controllers import before
from tests.fakes.scheduled import scale_job
from tests.interface.shape import assert_keeps
from tests.messages import naming
from tests.unit.cli.applying import change_settings

if TYPE_CHECKING:
    from tests.fakes.scheduled import OwnCluster

DOWN = scale_job("20:00", to=2)


def assert_is_reported(own: OwnCluster, cause: str) -> None:
    own.timer("down", "02 20:00", exit_code=3)
    (sent,) = [each for each in own.notifications() if each["result"] != "done"]
    assert (sent["job"], sent["result"], sent["message"]) == ("down", "failed", naming(cause))
    assert 'scaler_job_last_exit_code{cluster="prod",job="down",name="down"} 3' in own.metrics()
    assert (own.directory / "state/prod/jobs/down" / f"{sent['id']}.json").is_file()
    assert own.size() == 3


@pytest.mark.parametrize("content", ["jobs: [", "", "jobs: {}", None])
def test_a_broken_file_is_reported_to_the_last_valid_targets(own: OwnCluster, content: str | None) -> None:
    own.write_jobs(down=DOWN)
    own.scaler("job", "install", "--directory", str(own.directory / "units"))
    own.file.unlink()
    if content is not None:
        own.file.write_text(content)
    assert_is_reported(own, "jobs.yaml")


def test_a_typo_is_reported_even_if_the_file_was_never_valid(own: OwnCluster) -> None:
    own.write_jobs(down={**DOWN, "enable": False})
    assert_is_reported(own, "jobs.down.enable")


def test_a_job_with_a_removed_key_fails_alone_and_names_the_new_keys(own: OwnCluster) -> None:
    backup = {"schedule": "19:00", "action": {"do": "snapshot"}}
    own.write_jobs(down=scale_job("20:00", to=2, delete_emptydir_data=True), backup=backup)
    assert [own.timer("backup", at)["result"] for at in ("01 19:00", "02 19:00")] == ["done", "done"]
    (sent,) = own.notifications()
    assert naming("job down", "delete_emptydir_data", "allow_emptydir_loss", "allow_volume_loss") in sent["later"]
    assert_is_reported(own, "allow_volume_loss")
    own.timer("backup", "03 19:00")
    assert 'scaler_job_last_exit_code{cluster="prod",job="down",name="down"} 3' in own.metrics()
    own.scaler("job", "list", exit_code=3)


def test_a_failed_hook_after_a_removal_fails_the_job_and_notifies(own: OwnCluster) -> None:
    change_settings(own.hosts, hooks=[{"name": "cmdb", "command": ["false"], "at": ["after-remove"]}])
    own.write_jobs(down=scale_job("20:00", to=2, job={"on_failure": {"retry": 1, "then": "roll-back"}}))
    record = own.timer("down", "02 20:00", exit_code=2)
    assert (record["result"], len(record["ran"]), own.size()) == ("failed", 1, 2)
    (sent,) = own.notifications()
    assert sent["text"] == naming("cmdb")


def test_a_broken_inventory_is_reported(own: OwnCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    own.write_jobs(down=scale_job("20:00", to=3))
    own.timer("down", "01 20:00")

    def broken(_: str) -> None:
        raise InputError("hosts.yml:3: not YAML")

    monkeypatch.setattr(sessions, "read_cluster", broken)
    assert_is_reported(own, "hosts.yml")


def test_a_state_directory_that_cannot_be_written_is_reported(own: OwnCluster) -> None:
    own.write_jobs(down=DOWN)
    (own.directory / "state").write_text("")
    own.timer("down", "02 20:00", exit_code=None)
    assert ([each["result"] for each in own.notifications()], own.size()) == (["failed"], 3)


def test_a_mistyped_name_notifies_nobody(own: OwnCluster) -> None:
    own.write_jobs(down=DOWN)
    own.scaler("job", "run", "dwon", exit_code=3)
    own.scaler("job", "run", "../down", "--scheduled", exit_code=3)
    assert (own.notifications(), own.scaler("job", "history")["data"]["records"]) == ([], [])


@pytest.mark.parametrize(
    ("job", "at"),
    [({"enabled": False}, "02 20:00"), ({"skip_dates": "03-02"}, "02 20:00"), ({"skip_dates": "03-02"}, "03 01:00")],
)
def test_a_timer_skips_a_disabled_job_and_a_holiday(own: OwnCluster, job: dict[str, Any], at: str) -> None:
    own.write_jobs(down=DOWN | job)
    assert (own.timer("down", at, exit_code=31)["result"], own.size()) == ("skipped", 3)


@pytest.mark.long
def test_a_job_prints_its_command_and_its_run(own: OwnCluster) -> None:
    own.write_jobs(down=DOWN)
    command = own.scaler("job", "show", "down")["data"]["command"]
    first_line = own.text("job", "run", "down", "--output", "jsonl").splitlines()[0]
    assert json.loads(first_line)["message"] == f"running {command}"

    own.write_jobs(up=scale_job("06:00", to=3))
    text = own.text("job", "run", "up")
    (record,) = own.scaler("job", "history", "up")["data"]["records"]
    (run,) = (each["run"] for each in record["ran"] if each["run"])
    assert f"run: {run}" in text.splitlines()


def test_a_plan_shows_window_guards_and_change_and_leaves_nothing(own: OwnCluster) -> None:
    guards = {"max_change": 1, "min_ready": 3, "no_alert": ["true"]}
    own.write_jobs(down=DOWN | {"window": {"not_before": "20:00"}, "guards": guards})
    state = own.hosts.state()
    text = own.text("job", "run", "down", "--plan")
    for words in (["! window", "20:00"], ["✓ max_change"], ["✓ min_ready"], ["✓ no_alert"], ["pool web 3 → 2"]):
        assert text == naming(*words)
    own.write_jobs(down=DOWN | {"guards": {"min_ready": 4}})
    refused = own.scaler("job", "run", "down", "--plan", exit_code=5)
    assert (refused["error"]["message"], refused["data"]["plan"]["change"]) == (naming("min_ready"), "remove-node")
    assert own.hosts.state() == state
    assert (own.notifications(), own.scaler("job", "history")["data"]["records"]) == ([], [])


def test_a_plan_names_the_run_that_the_job_would_close(own: OwnCluster) -> None:
    own.write_jobs(down=DOWN, up=scale_job("06:00", to=4))
    with own.killed(before("nodes_drained")):
        own.timer("down", "02 20:00")
    assert own.text("job", "run", "up", "--plan") == naming(own.unfinished()[0]["run"], "remove-node")


def test_a_test_notification_reaches_each_target_once(own: OwnCluster) -> None:
    own.write_jobs(down=DOWN, up=DOWN)
    assert_keeps("job-notify", own.scaler("job", "notify"))
    assert [(each["test"], each["text"]) for each in own.notifications()] == [(True, naming("test", "prod"))]
    assert own.scaler("job", "history")["data"]["records"] == []
    (own.directory / "url").unlink()
    assert list(own.scaler("job", "notify", "up", exit_code=1)["data"]["notified"].values()) == [
        naming("cannot be read")
    ]


def test_the_next_times_leave_out_what_the_window_excludes(own: OwnCluster) -> None:
    own.write_jobs(down=DOWN | {"window": {"days": "Mon..Fri"}})
    own.wait_until("06 12:00")
    times = own.scaler("job", "next", "down", "--count", "2")["data"]["times"]["down"]
    assert times == ["2026-03-06T20:00:00+00:00", "2026-03-09T20:00:00+00:00"]


def test_the_week_has_a_line_for_each_pool_and_the_jobs_that_collide(own: OwnCluster) -> None:
    own.write_jobs(
        up=scale_job("Mon..Fri 06:00", at_least=6, job={"skip_dates": ["2026-03-04"]}),
        down=scale_job("Mon..Fri 21:00", to=2),
        again=scale_job("Fri 21:00", to=2, force=True),
        more=scale_job("Tue 00:00", pool="db", to="+1"),
        fewer=scale_job("Wed 00:00", pool="db", to="-1"),
        both=scale_job("Thu 05:58", to=2),
    )
    lines = own.text("job", "next").splitlines()
    assert "     Sun 01   Mon 02   Tue 03   Wed 04   Thu 05   Fri 06   Sat 07" in lines
    assert "web  ▁▁▁▁▁▁▁▁ ▁▁█████▁ ▁▁█████▁ ▁▁▁▁▁▁▁▁ ▁▁█████▁ ▁▁█████▁ ▁▁▁▁▁▁▁▁  ▁ 2, █ at least 6" in lines
    assert "db   ▁▁▁▁▁▁▁▁ ▁▁▁▁▁▁▁▁ ████████ ▁▁▁▁▁▁▁▁ ▁▁▁▁▁▁▁▁ ▁▁▁▁▁▁▁▁ ▁▁▁▁▁▁▁▁  ▁ n+0, █ n+1" in lines
    collisions = own.scaler("job", "next")["data"]["week"]["collisions"]
    assert [(each["jobs"], each["sizes_conflict"]) for each in collisions] == [
        (["both", "up"], True),
        (["down", "again"], False),
    ]
