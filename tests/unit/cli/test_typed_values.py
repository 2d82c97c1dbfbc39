"""Values of jobs, inventories and options keep the meaning that they were typed with."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

SETTINGS = """\
cluster_name: prod
kubernetes_version: 1.30.4
etcd_version: 3.5.9
api_endpoint: localhost:1
pod_cidr: 10.244.0.0/16
service_cidr: 10.96.0.0/16
cluster_dns: 10.96.0.10
"""
HOSTS = """\
[masters]
m1 ansible_host=127.0.0.11 node_ip=192.0.2.11
[etcd]
m1
[loadbalancers]
lb1 ansible_host=127.0.0.31 node_ip=192.0.2.31
[workers]
w1 ansible_host=127.0.0.21 node_ip=192.0.2.21 pool=web
[standby]
w2 ansible_host=127.0.0.22 node_ip=192.0.2.22 pool=web
w3 ansible_host=127.0.0.23 node_ip=192.0.2.23"""
POOLS = "pools: {web: {min: 1}}\n"


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars/all.yml").write_text(SETTINGS + POOLS)
    (tmp_path / "hosts.ini").write_text(HOSTS)
    return tmp_path


def scaler(place: Path, *argv: str, exit_code: int = 0) -> dict[str, Any]:
    result = CliRunner().invoke(app, [*argv, "--cluster", str(place), "--output", "json"])
    assert result.exit_code == exit_code, result.output
    ended = json.loads(result.stdout)
    return {**ended["data"], **ended.get("error", {})}


def mistake(place: Path) -> str:
    return str(scaler(place, "inventory", "check", exit_code=3)["message"])


def write_job(place: Path, action: str, more: str = "", schedule: str = "daily") -> None:
    (place / "jobs.yaml").write_text(f"jobs:\n  it: {{schedule: '{schedule}', action: {{do: {action}}}, {more}}}\n")


def job_warnings(place: Path) -> list[str]:
    return [each for each in scaler(place, "inventory", "check")["warnings"] if "jobs.it" in each]


@pytest.mark.parametrize(
    ("size", "words"),
    [
        ("workers: +2", "--workers +2"),
        ("workers: '-2'", "--workers -2"),
        ("<<: {pool: web, to: +1}", "--to +1"),
        ("workers: 010, pool: null", "--workers 10"),
        ("workers: 2.0", "--workers 2"),
    ],
)
def test_the_command_of_a_job_has_its_size(place: Path, size: str, words: str) -> None:
    write_job(place, f"scale, {size}")
    assert scaler(place, "job", "show", "it")["command"] == naming(words)


@pytest.mark.parametrize(
    ("action", "more", "named"),
    [
        *((f"scale, workers: {size}", "", "workers") for size in ("false", "2.5", "1e3", "0x10", "1_0", "1:30", "''")),
        pytest.param("scale, workers: " + "9" * 5000, "", "digits", id="5000 digits"),
        ("snapshot, keep: true", "", "keep"),
        ("repair", "guards: {min_ready: false}", "min_ready"),
        ("repair", "on_failure: {retry: true}", "retry"),
        ("repair, pool: ", "", "pool"),
        ("repair, max_unhealthy: 0", "", "like 3 or 20%"),
        ("repair, after: 5M", "", "after"),
        ("remove-node, hosts: [007]", "", "hosts"),
        ("status", "window: {not_before: 20}", "not_before"),
        ("status", "window: {not_after: 0800}", "not_after"),
        ("status", "window: {not_after: '20:00+02:00'}", "not_after"),
        ("scale, <<: {force: true}, workers: 3, workers: 1", "", "twice"),
    ],
)
def test_an_ambiguous_value_of_a_job_is_refused_with_its_line(place: Path, action: str, more: str, named: str) -> None:
    write_job(place, action, more)
    assert mistake(place) == naming("jobs.yaml:2", named)


@pytest.mark.parametrize(
    ("schedule", "more", "warnings"),
    [
        ("Mon..Fri 08:00", "window: {not_before: 20:00, not_after: 23:00}", 1),
        ("* * * * 1-5", "window: {days: [sat, sun]}", 1),
        ("Sat 01:00", "window: {not_before: 22:00, not_after: 02:00, days: sat}", 1),
        ("Sun 01:00", "window: {not_before: 22:00, not_after: 02:00, days: sat}", 0),
        ("23:00", "window: {not_after: 23:00}", 1),
        ("19:50", "window: {not_before: 20:00}, random_delay: 30m", 0),
        ("minutely", "window: {not_before: 20:00, not_after: 20:01, days: wed}, time_zone: Asia/Tokyo", 0),
        ("yearly", "window: {days: wed}", 0),
        ("2020-01-01", "", 1),
        ("2020-01-01", "enabled: false", 0),
        ("*-02-30", "", 1),
    ],
)
def test_a_schedule_that_is_never_due_gets_a_warning(place: Path, schedule: str, more: str, warnings: int) -> None:
    write_job(place, "status", more, schedule)
    assert job_warnings(place) == [naming(schedule)] * warnings


@pytest.mark.parametrize("schedule", ["now and then", "20:00 UTC", "61 * * * *", "semi-annually"])
def test_an_invalid_schedule_is_a_mistake(place: Path, schedule: str) -> None:
    write_job(place, "status", "", schedule)
    assert mistake(place) == naming(schedule)


@pytest.mark.parametrize(
    ("action", "guards", "named"),
    [
        ("scale, workers: 60", "", "60"),
        ("scale, workers: 3", "min_ready: 4", ""),
        ("scale, pool: web, to: 0", "", "web"),
        ("scale, pool: web, to: +2", "", "+2"),
        ("scale, workers: +2", "max_change: 2, min_ready: 2", ""),
        ("scale, workers: -2", "max_change: 1", "max_change"),
        ("scale, workers: 1", "min_ready: 3", "min_ready"),
        ("add-node, hosts: [w2, w3]", "max_change: 1", "max_change"),
        ("add-node, hosts: [no]", "", "no"),
        ("remove-node, hosts: [m1]", "", "m1"),
        ("reboot, all: true", "max_change: 1", "max_change"),
        ("reboot, all: true, if_required: true", "max_change: 1", ""),
        ("status", "no_alert: [sh], alert_timeout: 0", "alert_timeout"),
        ("status", "no_alert: [/nowhere/amtool]", "/nowhere/amtool"),
        ("verify, hosts: [lb1]", "", "lb1"),
        ("verify, hosts: [m1, w1, w2]", "", ""),
        ("remove-node, hosts: [lb1]", "", "lb1"),
        ("verify, hosts: []", "", "hosts"),
        ("repair", "max_change: ", "max_change"),
    ],
)
def test_a_job_is_compared_with_its_guards_and_hosts(place: Path, action: str, guards: str, named: str) -> None:
    write_job(place, action, f"guards: {{{guards}}}")
    assert job_warnings(place) == ([naming(named)] if named else [])


def test_an_unknown_pool_is_a_mistake_that_stops_no_other_job(place: Path) -> None:
    write_job(place, "scale, pool: wbe, to: 3")
    assert mistake(place) == naming("jobs.it", "wbe")
    scaler(place, "job", "list")


def test_the_times_of_jobs_need_no_program(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(place))
    jobs = "".join(f"  j{n}: {{schedule: '{n} 12 * * *', action: {{do: status}}}}\n" for n in range(30))
    (place / "jobs.yaml").write_text(f"time_zone: Europe/Berlin\njobs:\n{jobs}")
    assert [int(each["next"][14:16]) for each in scaler(place, "job", "list")["jobs"]] == list(range(30))
    assert len(scaler(place, "job", "next", "j7", "--count", "3")["times"]["j7"]) == 3
    assert "*-*-* 12:07:00 Europe/Berlin" in str(scaler(place, "job", "show", "j7"))


@pytest.mark.parametrize("file", ["group_vars/all.yml", "scaler.yml"])
@pytest.mark.parametrize(
    ("lines", "named"),
    [
        ("pools: {web: {max: no}}", "max"),
        ("pools: {web: {max: 010}}", "max"),
        ("pools: {web: {}, no: {}}", "no"),
        (POOLS + "etcd_snapshots: yes", "etcd_snapshots"),
        (POOLS + "<<: {lease_seconds: 060}", "lease_seconds"),
        (POOLS + "hooks: [{name: a, command: [a], at: [after-add], timeout: 1:30}]", "timeout"),
        (POOLS + "kubelet_config: {maxPods: 0110}", "maxPods"),
    ],
)
def test_an_ambiguous_variable_is_refused(place: Path, file: str, lines: str, named: str) -> None:
    (place / file).write_text(SETTINGS + lines)
    assert mistake(place) == naming(file, named)


def test_numbers_with_one_meaning_and_variables_of_others_are_accepted(place: Path) -> None:
    lines = "pools: {web: {min: 01, max: 1_000}}\nvrrp_router_id: 0x33\nx_umask: 022"
    (place / "group_vars/all.yml").write_text(SETTINGS + lines)
    scaler(place, "inventory", "check")


@pytest.mark.parametrize("word", ["ansible_port=True", "failure_domain=1_0", "k8s_nodename=1.30", "node_ip=192.0.2.9"])
def test_an_ambiguous_variable_in_ini_is_refused(place: Path, word: str) -> None:
    (place / "hosts.ini").write_text(f"{HOSTS} {word}")
    assert mistake(place) == naming("hosts.ini", word.partition("=")[0])


def test_a_boolean_is_no_time_of_a_managed_cluster(place: Path) -> None:
    (place / "group_vars/all.yml").write_text(
        "kind: tke\ncluster_name: a\nregion: r\ncluster_id: c\nwait_seconds: true"
    )
    assert mistake(place) == naming("wait_seconds")


@pytest.mark.parametrize(
    ("argv", "named"),
    [
        (("repair", "--pool", ""), "--pool"),
        (("replace-node", "w1", ""), "NEW"),
        (("reboot", "--pool", "db", "--pool=web"), "--pool"),
        (("scale", "--workers", "3", "--workers", "1"), "--workers"),
        (("pool", "autoscale", "web", "--max", "+2"), "--max"),
    ],
)
def test_an_ambiguous_option_is_refused(place: Path, argv: tuple[str, ...], named: str) -> None:
    assert scaler(place, *argv, "--plan", exit_code=3)["message"] == naming(named)


def test_an_overridden_option_gets_a_warning(place: Path) -> None:
    assert naming("--cluster", "other") in scaler(place, "inventory", "check", "-c", "other")["warnings"]
