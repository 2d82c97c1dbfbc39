from __future__ import annotations

import errno
import json
import os
import signal
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, cast
from unittest import mock

import pytest

from scaler.clients.local.scaler_process import CommandResult, Commands, Envelope, ErrorDetail
from scaler.engine import history as run_history
from scaler.engine import journal, lock
from scaler.errors import BusyError, UnreachableError
from scaler.jobs import history, messages, service
from scaler.jobs.model import Jobs
from scaler.model.findings import Finding
from tests.fakes.clock import BEGIN, FakeClock
from tests.fakes.state_directory import failing
from tests.messages import naming
from tests.unit.jobs.results import STATUS, Scaler, success, with_findings

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.jobs.history import JobRecord
    from scaler.jobs.targets import Target


def failed(code: int, message: str, hint: str = "", **data: Any) -> CommandResult:
    return CommandResult(
        code, Envelope(exit_code=code, data=data, error=ErrorDetail(kind="x", message=message, hint=hint))
    )


def planned(*names: str, leaves: str = "") -> CommandResult:
    hosts = [{"name": name} for name in names]
    return success(plan={"hosts": hosts, "steps": [{"step": "s", "hosts": list(names)}], "leaves": leaves})


@dataclass
class Bench:
    """A cluster's jobs, and all that they touch."""

    directory: Path
    clock: FakeClock
    scaler: Scaler
    output: list[str] = field(default_factory=list)
    notified: list[tuple[str, str]] = field(default_factory=list)
    sent: list[JobRecord] = field(default_factory=list)
    unreachable: bool = False

    def run(self, *, scheduled: bool = False, metrics: Path | None = None, **job: Any) -> JobRecord:
        whole = {"schedule": "0 20 * * *", "action": {"do": "scale", "workers": 2}, **job}
        found = Jobs.model_validate({"jobs": {"down": whole}, "metrics": metrics, "notify": [{"mail": ["ops"]}]})
        known = service.ClusterJobs("prod", self.directory, found)
        return service.run(
            known,
            "down",
            self.clock,
            cast("Commands", self.scaler),
            self.output.append,
            scheduled=scheduled,
            send=self._notify,
        )

    def _notify(self, target: Target, record: JobRecord, clock: Clock) -> None:
        assert clock.now() >= record.began
        if self.unreachable:
            raise UnreachableError("nobody listens")
        self.notified.append((target.display_name, record.result))
        self.sent.append(record)

    @property
    def last(self) -> JobRecord:
        return history.records("prod", "down")[-1]


@pytest.fixture
def bench(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Bench:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    clock = FakeClock()
    return Bench(tmp_path, clock, Scaler(clock))


def unfinished(name: str, *, job: str = "", change: str = "scale") -> Callable[[], CommandResult]:
    """Leave the journal of a run that was killed."""

    def leave() -> CommandResult:
        plan = {
            "change": change,
            "cluster": "prod",
            "hosts": [{"name": "n1", "connection": {"address": "10.0.0.11"}}],
            "steps": [{"step": "worker_installed", "hosts": ["n1"]}],
        }
        at = "2026-03-01T02:00:00Z"
        events: list[dict[str, Any]] = [
            {"kind": "run-started", "at": at, "run": name, "hosts": ["n1"], "data": plan, "version": 1},
            {"kind": "step-intent", "at": at, "run": name, "step": "worker_installed", "hosts": ["n1"]},
        ]
        if job:
            events[0]["job"] = job
        path = journal.runs_dir("prod") / f"{name}.jsonl"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join(json.dumps(event) + "\n" for event in events))
        return failed(-9, "killed")

    return leave


def finished(name: str) -> Callable[[], CommandResult]:
    def finish() -> CommandResult:
        (journal.runs_dir("prod") / f"{name}.jsonl").unlink()
        return success(added=["n1"], changed=True, run="later")

    return finish


def test_the_action_is_the_command_that_a_person_would_type_and_its_outcome_is_kept(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [success(run="r1", removed=["n3", "n4"], changed=True)]
    record = bench.run()
    assert record.action == f"scale --workers 2 --partial-shrink --cluster {bench.directory} --yes --output json"
    assert (record.result, record.exit_code, record.removed, record.changed) == ("done", 0, ("n3", "n4"), True)
    assert record.ran[0].run == "r1"
    assert record.last_success == record.ended
    assert (record.totals.runs, record.totals.changes, record.totals.failures) == (1, 2, 0)
    assert record.health is not None
    assert record.health.ready == 4
    assert bench.scaler.commands == ["scale", "status"]
    assert bench.last.model_dump() == record.model_dump()
    assert bench.notified == []


def test_a_failure_has_the_commands_exit_code_and_message_and_is_notified(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(9, "0 of 2 hosts succeeded", "repair n1")]
    record = bench.run()
    assert (record.result, record.exit_code, record.message, record.hint) == (
        "failed",
        9,
        "0 of 2 hosts succeeded",
        "repair n1",
    )
    assert record.last_success is None
    assert bench.notified == [("mail to ops", "failed")]
    error = service.error(record)
    assert error is not None
    assert (error.exit_code, error.kind, error.message) == (9, "step", "job down: 0 of 2 hosts succeeded")


def test_totals_accumulate_over_runs(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(9, "no"), success(added=["n1"], changed=True)]
    first, second, third = bench.run(), bench.run(), bench.run()
    assert [each.totals.runs for each in (first, second, third)] == [1, 2, 3]
    assert (third.totals.failures, third.totals.changes) == (1, 2)
    assert third.last_success == third.ended


def test_a_failed_notification_is_recorded_and_keeps_the_result(bench: Bench) -> None:
    bench.unreachable = True
    bench.scaler.answers["scale"] = [failed(9, "no")]
    record = bench.run()
    assert (record.exit_code, record.notified) == (9, {"mail to ops": "nobody listens"})
    assert record.later == (naming("mail to ops", "nobody listens", "scaler job notify"),)


def test_outside_its_window_a_job_is_skipped_without_a_notification(bench: Bench) -> None:
    record = bench.run(window={"not_before": "22:00", "not_after": "23:00"})
    assert (record.result, record.exit_code, bench.scaler.commands, bench.notified) == ("skipped", 31, [], [])
    assert "it is 02:00 in UTC" in record.message
    assert record.totals.failures == 0


def test_a_change_that_is_too_large_is_refused_before_anything_is_changed(bench: Bench) -> None:
    bench.scaler.answers["scale --plan"] = [planned("n1", "n2", "n3", leaves="workers")]
    record = bench.run(guards={"max_change": 2})
    assert (record.result, record.exit_code) == ("refused", 5)
    assert "max_change is 2" in record.message
    assert "scale" not in bench.scaler.commands
    assert bench.notified == [("mail to ops", "refused")]


def test_a_change_that_leaves_too_few_ready_nodes_is_refused(bench: Bench) -> None:
    bench.scaler.answers["scale --plan"] = [planned("n1", "n2", leaves="workers")]
    record = bench.run(guards={"min_ready": 3})
    assert (record.result, record.exit_code) == ("refused", 5)
    assert record.message == naming(4, 2, "min_ready", 3)
    assert "scale" not in bench.scaler.commands


def test_a_change_within_its_guards_runs(bench: Bench) -> None:
    bench.scaler.answers["scale --plan"] = [planned("n1", leaves="workers")]
    assert bench.run(guards={"min_ready": 3, "max_change": 1}).result == "done"
    assert bench.scaler.commands == ["scale --plan", "status", "scale", "status"]


def test_a_plan_that_is_refused_refuses_the_job_with_its_code(bench: Bench) -> None:
    bench.scaler.answers["scale --plan"] = [failed(4, "n2: refused: swap")]
    record = bench.run(guards={"max_change": 1})
    assert (record.result, record.exit_code) == ("failed", 4)
    assert record.message == naming("planning", "n2: refused: swap")


def test_an_alert_that_fires_refuses_and_a_quiet_one_does_not(bench: Bench) -> None:
    fires = ["sh", "-c", "echo 3 alerts fire; exit 1"]
    record = bench.run(guards={"no_alert": fires})
    assert (record.result, record.exit_code, record.message) == ("refused", 5, naming("3 alerts fire"))
    assert "scale" not in bench.scaler.commands
    assert bench.run(guards={"no_alert": ["true"]}).result == "done"


@pytest.mark.parametrize("argv", [["/nowhere/alerts"], ["sleep", "5"]])
def test_refuses_if_alerts_cannot_be_read(bench: Bench, argv: list[str]) -> None:
    record = bench.run(guards={"no_alert": argv, "alert_timeout": "1s"})
    assert (record.result, record.exit_code) == ("refused", 5)
    assert "cannot read whether an alert fires" in record.message


@pytest.mark.parametrize("owner", ["", "morning"])
def test_refuses_to_start_while_another_job_is_unfinished(bench: Bench, owner: str) -> None:
    unfinished("20260301-010000-aaaa", job=owner)()
    bench.scaler.answers["scale --plan"] = [planned("n1")]
    record = bench.run()
    assert (record.result, record.exit_code, bench.scaler.commands) == ("refused", 5, ["scale --plan", "status"])
    assert "20260301-010000-aaaa" in record.message
    assert bench.run(guards={"no_unfinished": False}).result == "done"


def test_resumes_its_own_incomplete_run_first(bench: Bench) -> None:
    run = "20260301-010000-aaaa"
    unfinished(run, job="down")()
    bench.scaler.answers["runs resume"] = [finished(run)]
    record = bench.run()
    assert (record.result, record.resumed, record.added) == ("done", run, ("n1",))
    assert bench.scaler.commands == ["runs resume", "scale", "status"]


def test_a_reboot_is_continued_by_its_command_alone_and_recorded(bench: Bench) -> None:
    unfinished("20260301-010000-aaaa", job="down", change="reboot")()
    bench.scaler.answers["reboot"] = [success(rebooted=["n1"], changed=True)]
    record = bench.run(action={"do": "reboot", "all": True})
    assert (record.result, record.rebooted, bench.scaler.commands) == ("done", ("n1",), ["reboot", "status"])


@pytest.mark.parametrize(
    ("guards", "result"),
    [({"max_change": 2}, "refused"), ({"min_ready": 3}, "refused"), ({"max_change": 3, "min_ready": 2}, "done")],
)
def test_guards_count_rebooted_nodes_and_those_down_at_a_time(bench: Bench, guards: Any, result: str) -> None:
    steps = [{"step": "nodes_drained", "hosts": hosts} for hosts in (["n1"], ["n2", "n3"])]
    steps.append({"step": "hosts_booted", "hosts": ["n1", "n2", "n3"]})
    plan = {"hosts": [{"name": name} for name in ("n1", "n2", "n3")], "steps": steps, "reboot": {"command": ""}}
    bench.scaler.answers["reboot --plan"] = [success(plan=plan)]
    assert bench.run(action={"do": "reboot", "all": True}, guards=guards).result == result


def test_a_failed_resume_fails_the_job(bench: Bench) -> None:
    run = "20260301-010000-aaaa"
    unfinished(run, job="down")()
    bench.scaler.answers["runs resume"] = [failed(7, "n1 does not answer")]
    record = bench.run()
    assert (record.result, record.exit_code) == ("failed", 7)
    assert record.message == naming(run, "n1 does not answer")
    assert "scale" not in bench.scaler.commands


def test_a_killed_job_is_recorded_and_notified_as_interrupted_at_the_next_run(bench: Bench) -> None:
    bench.run()
    dead = bench.last.model_copy(update={"id": "20260301-015900-000000", "result": "running", "ended": None, "pid": 1})
    history.write(dead)
    later = bench.last.model_copy(update={"id": history.new_id(bench.clock.now()), "result": "running"})
    history.write(later)
    assert [each.result for each in history.records("prod", "down")] == ["interrupted", "done", "interrupted"]
    bench.clock.sleep(60)
    record = bench.run()
    assert ("mail to ops", "interrupted") in bench.notified
    assert record.result == "done"
    assert record.totals.failures == 1


def test_retries_a_failed_action_as_configured(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(7, "m1 is silent"), failed(7, "m1 is silent"), success(changed=True)]
    began = bench.clock.now()
    record = bench.run(on_failure={"retry": 3, "after": "10m"})
    assert (record.result, [each.exit_code for each in record.ran]) == ("done", [7, 7, 0])
    assert bench.clock.now() - began >= timedelta(minutes=20)


def test_keeps_the_reason_of_the_last_attempt(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(7, "first"), failed(9, "second")]
    record = bench.run(on_failure={"retry": 1, "after": "1m"})
    assert (record.result, record.exit_code, record.message) == ("failed", 9, "second")


def test_invalid_input_is_not_retried(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(3, "no such pool")]
    assert bench.run(on_failure={"retry": 3}).exit_code == 3
    assert bench.scaler.commands == ["scale", "status"]


def test_does_not_retry_outside_the_window(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(7, "m1 is silent")]
    record = bench.run(window={"not_after": "02:05"}, on_failure={"retry": 3, "after": "10m"})
    assert (record.exit_code, record.message) == (7, "m1 is silent")
    assert record.hint == naming("not retried", "window")


def test_does_not_retry_after_the_limit(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(7, "m1 is silent")]
    assert bench.run(limit="5m", on_failure={"retry": 3, "after": "10m"}).exit_code == 7
    assert bench.scaler.commands == ["scale", "status"]


def test_resumes_an_incomplete_attempt_before_the_retry(bench: Bench) -> None:
    run = "20260301-020000-aaaa"
    bench.scaler.answers["scale"] = [unfinished(run, job="down"), success()]
    bench.scaler.answers["runs resume"] = [finished(run)]
    record = bench.run(on_failure={"retry": 1, "after": "1m"})
    assert (record.result, record.resumed) == ("done", run)
    assert bench.scaler.commands == ["scale", "runs resume", "scale", "status"]


def test_rolls_back_a_failed_action_if_configured(bench: Bench) -> None:
    run = "20260301-020000-aaaa"
    bench.scaler.answers["scale"] = [unfinished(run, job="down")]
    bench.scaler.answers["runs rollback"] = [success(taken_back=["n1"])]
    record = bench.run(on_failure={"then": "roll-back"})
    assert (record.result, record.rolled_back) == ("failed", run)
    assert bench.scaler.commands == ["scale", "runs rollback", "status"]


def test_reports_a_refused_rollback(bench: Bench) -> None:
    run = "20260301-020000-aaaa"
    bench.scaler.answers["scale"] = [unfinished(run, job="down")]
    bench.scaler.answers["runs rollback"] = [failed(2, "n1 takes pods")]
    record = bench.run(on_failure={"then": "roll-back"})
    assert (record.rolled_back, record.hint) == ("", naming(run, "n1 takes pods"))


def test_a_locked_cluster_is_waited_for(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(6, "ops is at it"), failed(6, "ops is at it"), success(changed=True)]
    record = bench.run(wait_lock="5m")
    assert (record.result, [each.exit_code for each in record.ran]) == ("done", [0])
    assert naming("5m", "ops is at it") in bench.output


def test_a_cluster_that_stays_locked_ends_the_job_with_a_code_of_its_own(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(6, "ops is at it")]
    began = bench.clock.now()
    record = bench.run(wait_lock="2m")
    assert (record.result, record.exit_code) == ("busy", 30)
    assert record.message == naming("2m", "ops is at it")
    assert timedelta(minutes=2) <= bench.clock.now() - began < timedelta(minutes=3)
    assert bench.notified == [("mail to ops", "busy")]


def test_does_not_wait_for_the_lock_with_wait_lock_0(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [failed(6, "ops is at it")]
    assert bench.run(wait_lock=0).exit_code == 30
    assert bench.scaler.commands == ["scale"]


def test_a_lock_of_this_machine_that_becomes_free_is_seen_at_once(bench: Bench) -> None:
    bench.scaler.seconds = 0.0
    held = lock.locked("prod", "add-node n9")
    held.__enter__()
    slept: list[float] = []
    plain = bench.clock.sleep

    def sleep(seconds: float) -> None:
        slept.append(seconds)
        if len(slept) == 12:
            held.__exit__(None, None, None)
        plain(seconds)

    bench.clock.sleep = sleep  # type: ignore[method-assign]
    bench.scaler.answers["scale"] = [failed(6, "ops is at it"), success()]
    record = bench.run(wait_lock="5m")
    assert record.result == "done"
    assert record.seconds < 15


def test_a_job_that_runs_already_is_refused(bench: Bench) -> None:
    with history.locked("prod", "down"), pytest.raises(BusyError, match=r"\bdown\b"):
        bench.run()


def test_a_job_over_its_limit_is_stopped(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [
        CommandResult(10, Envelope(exit_code=10, error=ErrorDetail(message="stopped")), late=True)
    ]
    record = bench.run(limit="5m", on_failure={"retry": 3, "after": "1s"})
    assert (record.result, record.exit_code) == ("failed", 1)
    assert record.message == naming("limit", "5m", "stopped")
    assert bench.scaler.commands == ["scale", "status"]


def test_an_interrupted_job_is_neither_tried_again_nor_rolled_back(bench: Bench) -> None:
    def interrupted() -> CommandResult:
        os.kill(os.getpid(), signal.SIGTERM)
        return failed(10, "stopped in order")

    bench.scaler.answers["scale"] = [interrupted]
    record = bench.run(on_failure={"retry": 3, "then": "roll-back"})
    assert (record.result, record.exit_code, bench.scaler.stopped) == ("aborted", 10, 1)
    assert bench.scaler.commands == ["scale"]


RENEW = {"do": "certs", "renew": True}


def listed(*days: int, away: Sequence[str] = ()) -> dict[str, Any]:
    common = {"what": "proxy.crt", "source": "file", "kind": "leaf"}
    common |= dict.fromkeys(("subject", "issuer", "serial", "fingerprint"), "")
    found = [{"host": f"n{n}", "ends": (BEGIN + timedelta(days=d)).isoformat(), **common} for n, d in enumerate(days)]
    return {"at": BEGIN.isoformat(), "certificates": found, "away": dict.fromkeys(away, "no route"), "earliest": {}}


def test_expiring_certificates_fail_a_certs_job(bench: Bench) -> None:
    bench.scaler.answers["certs list"] = [success(**listed(20))]
    bench.scaler.answers["status"] = [failed(4, "cluster prod is unhealthy", "", **STATUS)]
    record = bench.run(action={"do": "certs", "warn_days": 30})
    assert (record.result, record.exit_code) == ("failed", 4)
    assert (record.message, record.hint) == (naming(30, "proxy.crt", "n0", 20), naming("scaler certs renew"))
    # Other problems fail only a status job.
    assert bench.run(action={"do": "certs", "warn_days": 10}).result == "done"
    assert bench.scaler.commands == ["certs list", "status"] * 2


@pytest.mark.parametrize("command", ["certs list", "certs renew"])
def test_a_host_whose_certificates_are_not_read_or_renewed_fails_a_certs_job(bench: Bench, command: str) -> None:
    unread = Finding.unmet("certificates-not-read", "no route", subject="n7")
    bench.scaler.answers["certs list"] = [success(**listed(200))]
    bench.scaler.answers[command] = [with_findings(unread, **listed(200, away=["n7"]))]
    record = bench.run(action=RENEW)
    assert (record.result, record.exit_code, record.message) == ("failed", 2, naming("n7"))
    assert bench.notified == [("mail to ops", "failed")]


@pytest.mark.parametrize(
    ("answer", "code"),
    [(success(**listed()), 4), (failed(7, "not read", **listed(200)), 7), (failed(3, "no inventory"), 3)],
)
def test_a_certs_job_fails_if_no_host_was_read(bench: Bench, answer: CommandResult, code: int) -> None:
    bench.scaler.answers["certs list"] = [answer]
    record = bench.run(action={"do": "certs"})
    assert (record.result, record.exit_code) == ("failed", code)


def test_a_certs_job_renews_and_approves_before_it_checks(bench: Bench) -> None:
    unapproved = Finding.action("not-approved", "another address", fix="", subject="n2")
    bench.scaler.answers["certs approve"] = [with_findings(unapproved, changed=True)]
    bench.scaler.answers["certs list"] = [success(**listed(365))]
    record = bench.run(action=RENEW)
    assert (record.result, record.changed, record.later) == ("done", True, ("n2: another address",))
    assert bench.scaler.commands == ["certs renew", "certs approve", "certs list", "status"]
    assert {"--within", "90d", "--yes"} <= set(record.ran[0].argv)


@pytest.mark.parametrize("verb", ["certs renew", "certs approve"])
def test_a_failed_part_fails_a_certs_job_and_the_others_still_run(bench: Bench, verb: str) -> None:
    bench.scaler.answers |= {"certs list": [success(**listed(60))], verb: [failed(2, "no CA key")]}
    record = bench.run(action=RENEW)
    assert (record.result, record.exit_code, record.message) == ("failed", 2, "no CA key")
    assert bench.scaler.commands[:3] == ["certs renew", "certs approve", "certs list"]


def test_a_command_without_an_envelope_fails_with_its_last_output(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [CommandResult(2, None, "Usage: scaler scale\nError: no such option: --workers\n")]
    record = bench.run()
    assert (record.result, record.exit_code) == ("failed", 2)
    assert "no such option: --workers" in record.message


def test_a_repeated_local_time_runs_once_by_timer_and_always_by_hand(bench: Bench) -> None:
    bench.clock.jump((datetime(2026, 10, 25, 0, 30, tzinfo=UTC) - BEGIN).total_seconds())
    zone: dict[str, Any] = {"time_zone": "Europe/Berlin"}
    assert bench.run(scheduled=True, **zone).result == "done"
    bench.clock.jump((datetime(2026, 10, 25, 1, 30, tzinfo=UTC) - bench.clock.now()).total_seconds())
    again = bench.run(scheduled=True, **zone)
    assert (again.result, again.exit_code) == ("skipped", 31)
    assert bench.run(**zone).result == "done"


def test_writes_metrics_for_every_run_and_notifies_if_that_fails(bench: Bench, tmp_path: Path) -> None:
    bench.run(metrics=tmp_path / "metrics")
    path = tmp_path / "metrics" / "scaler-prod.prom"
    assert 'scaler_job_last_result{cluster="prod",job="down",name="down",result="done"} 1' in path.read_text()
    assert path.stat().st_mode & 0o777 == 0o644
    assert [each.name for each in path.parent.iterdir()] == [path.name]
    (tmp_path / "file").write_text("")
    record = bench.run(metrics=tmp_path / "file" / "x")
    assert (record.result, record.later) == ("done", (naming(tmp_path / "file" / "x"),))
    assert bench.notified == [("mail to ops", "done")]


HOOK = Finding.unmet("hook-failed", "hook lb exited with 1", fix="run it again", subject="n3")
KEY = Finding.action("key-left", "has a CA key", fix="delete it", subject="n3")
NOTE = Finding.note("images-kept", "keeps its images", subject="n3")


def nights(bench: Bench, *results: CommandResult) -> list[bool]:
    """Run the job once for each of ``results``, and return whether it has notified."""
    notified = []
    for result in results:
        before = len(bench.sent)
        bench.scaler.answers["scale"] = [result]
        bench.run()
        notified.append(len(bench.sent) > before)
    return notified


def test_a_note_is_only_recorded(bench: Bench) -> None:
    assert nights(bench, with_findings(NOTE)) == [False]
    assert (bench.last.result, bench.last.findings, bench.last.later) == ("done", (NOTE,), ())


@pytest.mark.parametrize("finding", [KEY, HOOK])
def test_a_finding_is_notified_once_until_it_goes_away_and_returns(bench: Bench, finding: Finding) -> None:
    found, reworded = with_findings(finding), with_findings(replace(finding, message="since 2 days"))
    elsewhere = with_findings(finding, finding.about("n4"))
    assert nights(bench, found, reworded, elsewhere, success(), found) == [True, False, True, False, True]
    assert finding.message in messages.text(bench.sent[0])


def test_a_run_that_ends_early_does_not_solve_a_finding(bench: Bench) -> None:
    assert nights(bench, with_findings(KEY), failed(7, "no API"), with_findings(KEY)) == [True, True, False]


def test_each_change_that_leaves_something_unmet_is_notified(bench: Bench) -> None:
    removed = with_findings(HOOK, changed=True, removed=["n3"])
    assert nights(bench, removed, removed) == [True, True]


def test_a_finding_that_was_not_delivered_is_sent_by_the_next_run_that_no_longer_has_it(bench: Bench) -> None:
    bench.unreachable = True
    assert nights(bench, with_findings(KEY)) == [False]
    bench.unreachable = False
    assert nights(bench, success(), success()) == [True, False]
    assert bench.sent[0].later == (str(KEY),)


def test_a_finished_run_with_an_unmet_finding_fails_the_job_without_a_retry(bench: Bench) -> None:
    bench.scaler.answers["scale"] = [with_findings(HOOK, run="r1", removed=["n3"], changed=True), success()]
    record = bench.run(on_failure={"retry": 2, "then": "roll-back"})
    assert (record.result, record.exit_code, record.removed) == ("failed", 2, ("n3",))
    assert bench.scaler.commands == ["scale", "status"]


def test_the_action_follows_a_resumed_run_with_an_unmet_finding(bench: Bench) -> None:
    unfinished("r1", job="down", change="add-node")()

    def resume() -> CommandResult:
        finished("r1")()
        return with_findings(HOOK, run="r2")

    bench.scaler.answers["runs resume"] = [resume]
    record = bench.run(action={"do": "add-node", "hosts": ["n1"]}, on_failure={"retry": 2})
    assert (record.result, record.message) == ("failed", HOOK.problem)
    assert bench.scaler.commands == ["runs resume", "add-node", "status"]


@pytest.mark.parametrize(("subject", "result"), [("n3", "failed"), ("n4", "done")])
def test_a_retry_solves_only_what_is_unmet_on_its_hosts(bench: Bench, subject: str, result: str) -> None:
    first = failed(2, "n4 failed", changed=True, removed=["n3"], failed={"n4": "timeout"})
    assert first.envelope
    envelope = first.envelope.model_copy(update={"findings": (HOOK.about(subject),)})
    bench.scaler.answers["scale"] = [first._replace(envelope=envelope), success(changed=True, removed=["n4"])]
    assert bench.run(on_failure={"retry": 1}).result == result


def test_a_finding_of_the_status_is_notified_and_fails_no_other_job(bench: Bench) -> None:
    bench.scaler.answers["status"] = [with_findings(HOOK, **STATUS)]
    assert nights(bench, success(), success()) == [True, False]
    assert bench.last.result == "done"


def test_the_findings_of_a_plan_that_a_guard_refuses_are_not_recorded(bench: Bench) -> None:
    bench.scaler.answers["scale --plan"] = [with_findings(KEY, **planned("n1", "n2").data)]
    record = bench.run(guards={"max_change": 1})
    assert (record.result, record.findings) == ("refused", ())


def test_deletes_the_oldest_records(bench: Bench) -> None:
    for _ in range(5):
        bench.run(keep=3)
        bench.clock.sleep(1)
    assert len(history.records("prod", "down")) == 3


def test_an_invalid_record_hides_no_other(bench: Bench) -> None:
    bench.run()
    (history.directory("prod", "down") / "20990101-000000-000000.json").write_text("{")
    assert [each.result for each in history.records("prod", "down")] == ["done"]


def test_counts_the_nodes_of_a_partial_resize_of_a_pool(bench: Bench) -> None:
    action = {"do": "scale", "pool": "web", "to": 5}
    bench.scaler.answers["scale"] = [
        failed(2, "asked for 5, got 4", pool="web", added=["ip-1", "ip-2"], removed=[], changed=True),
        success(pool="web", added=["ip-2", "ip-3"], removed=["ip-0"], changed=True),
    ]
    record = bench.run(action=action, on_failure={"retry": 1, "after": "10s"})
    assert (record.added, record.removed, record.totals.changes) == (("ip-1", "ip-2", "ip-3"), ("ip-0",), 4)


@pytest.mark.parametrize("workers", [2, "+2"])
def test_reads_unchanged_journals_once(bench: Bench, workers: int | str) -> None:
    bench.scaler.answers["scale"] = [success()]
    with mock.patch.object(run_history, "runs", wraps=run_history.runs) as read_runs:
        record = bench.run(action={"do": "scale", "workers": workers})
    assert (record.result, read_runs.call_count) == ("done", 1)


def test_the_run_of_a_killed_command_is_named(bench: Bench) -> None:
    name = "20260301-020000-aaaa"
    bench.scaler.answers["scale"] = [unfinished(name, job="down")]
    assert [command.run for command in bench.run().ran] == [name]


def test_a_killed_command_without_a_run_does_not_name_an_earlier_one(bench: Bench) -> None:
    unfinished("20260301-020000-aaaa", job="down")()
    bench.scaler.answers["scale"] = [failed(-9, "killed")]
    assert [command.run for command in bench.run().ran] == ["", ""]


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EROFS])
def test_s10_a_job_reports_its_change_although_its_record_cannot_be_written(bench: Bench, number: int) -> None:
    with ExitStack() as disk:

        def fill_the_disk() -> CommandResult:
            disk.enter_context(failing(number))
            return success(removed=["n3"], changed=True)

        bench.scaler.answers["scale"] = [fill_the_disk]
        record = bench.run()
    assert (record.result, record.removed) == ("done", ("n3",))
    assert [str(each) for each in record.findings] == [naming(str(history.directory("prod", "down")))]
