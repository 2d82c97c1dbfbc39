from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler import assets
from scaler.errors import InputError
from scaler.jobs import config_file
from scaler.jobs.actions import Scale
from scaler.jobs.model import DAYS
from tests.messages import naming

if TYPE_CHECKING:
    from scaler.jobs.model import Jobs

JOB = """\
jobs:
  down:
    schedule: "0 20 * * 1-5"
    action: {do: scale, workers: 2}
"""


def read(tmp_path: Path, text: str) -> Jobs:
    (tmp_path / "jobs.yaml").write_text(text, encoding="utf-8")
    return config_file.read(tmp_path, "prod")


def refused(tmp_path: Path, text: str) -> InputError:
    with pytest.raises(InputError) as raised:
        read(tmp_path, text)
    return raised.value


def test_a_job_has_what_the_file_says_and_defaults_for_the_rest(tmp_path: Path) -> None:
    found = read(tmp_path, "time_zone: Europe/Berlin\n" + JOB + "    window: {not_before: 20:00, not_after: 23:00}\n")
    (named,) = found.named()
    assert (named.name, named.time_zone, named.job.wait_lock, named.job.limit) == ("down", "Europe/Berlin", 600, 7200)
    assert named.job.action == Scale(do="scale", workers=2)
    assert named.job.window is not None
    assert (f"{named.job.window.not_before:%H:%M}", named.job.window.days) == ("20:00", DAYS)


def test_a_job_may_have_its_own_time_zone_and_targets(tmp_path: Path) -> None:
    text = "notify: [{mail: [ops@example.org]}]\n" + JOB
    assert [target.display_name for target in read(tmp_path, text).named()[0].notify] == ["mail to ops@example.org"]
    own = read(tmp_path, text + "    notify: []\n    time_zone: Asia/Shanghai\n").named()[0]
    assert (own.notify, own.time_zone) == ((), "Asia/Shanghai")


def test_a_description_is_any_line_that_people_read(tmp_path: Path) -> None:
    described = read(tmp_path, JOB + "    description: two\xa0workers \U0001f469\u200d\U0001f4bb\n").jobs["down"]
    assert described.description == "two workers \U0001f469\u200d\U0001f4bb"
    assert refused(tmp_path, JOB + '    description: "two\\nlines"\n').message == naming("jobs.down.description")


def test_a_key_without_a_value_is_not_set(tmp_path: Path) -> None:
    assert read(tmp_path, JOB + "    description:\n    window:\n") == read(tmp_path, JOB)


def test_a_mistyped_colon_is_reported_with_its_line(tmp_path: Path) -> None:
    error = refused(tmp_path, "cluster:\xa0prod\n# All.\n" + JOB)
    assert error.message == naming("jobs.yaml:3", "not YAML")
    assert error.hint == naming("ASCII colon and space", "line before")


@pytest.mark.parametrize(
    ("extra", "line", "expected"),
    [
        ("    windw: {}\n", 5, "jobs.down.windw: there is no such key"),
        ("    guards:\n      max_change: lots\n", 6, "jobs.down.guards.max_change: Input should be a valid integer"),
        ("    limit: soon\n", 5, "jobs.down.limit: is not a duration: 90, 90s, 10m, 1h30m or 7d (given: 'soon')"),
        ("    time_zone: Berlin\n", 5, "jobs.down.time_zone: is not a time zone"),
        ("    window: {not_before: 25:00}\n", 5, "jobs.down.window.not_before: is not a time of day"),
        ("    window: {days: [mon, moon]}\n", 5, "jobs.down.window.days: 'moon' is not a day"),
        ("    notify:\n      - webhook: slack\n        url: {file: url}\n", 7, "url.file: is not an absolute path"),
        ("    notify:\n      - {when: [failure]}\n", 6, "jobs.down.notify[0]: use webhook: FORMAT, or mail: [ADDRESS]"),
        ("    on_failure: {retry: 1, then: pray}\n", 5, "jobs.down.on_failure.then: Input should be 'leave'"),
    ],
)
def test_an_error_is_reported_with_its_line_and_path(tmp_path: Path, extra: str, line: int, expected: str) -> None:
    message = refused(tmp_path, JOB + extra).message
    assert f"jobs.yaml:{line}: " in message
    assert expected in message


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        (JOB + "    widow: {}\n", "did you mean window?"),
        (JOB.replace("workers", "worker"), "did you mean workers?"),
        (JOB.replace("do: scale, workers: 2", "do: snapshots"), "did you mean snapshot?"),
        (JOB.replace("jobs:", "job:", 1), "did you mean jobs?"),
        (JOB + "    guards: {max_chnge: 1}\n", "did you mean max_change?"),
        (JOB + "    notify: [{mail: [root], sendr: root}]\n", "did you mean sender?"),
        (JOB + "    notify: [{webhook: slack, url: {fil: /url}}]\n", "did you mean file?"),
        (JOB + "    max_change: 1\n", "max_change is a key of guards"),
        (JOB.replace("workers: 2", "workers: 2, limit: 1h"), "limit is a key of a job"),
        (JOB.replace("scale, workers: 2", "repair, prune: true"), "prune is a key of the action apply"),
        (JOB.replace("scale, workers: 2", "status, worker: 2"), "explains every key"),
        (JOB + "    qqqq: 1\n", f"{assets.page('reference/jobs.md')} explains every key"),
    ],
)
def test_a_typo_gets_a_suggestion(tmp_path: Path, text: str, hint: str) -> None:
    assert refused(tmp_path, text).hint.endswith(hint)


@pytest.mark.parametrize(
    ("action", "expected"),
    [
        ("{do: scale}", "use workers: N, or pool: NAME and to: N"),
        ("{do: scale, pool: web}", "pool: NAME and to: N go together"),
        ("{do: scale, workers: 2, pool: web, to: 3}", "use workers: N, or pool: NAME and to: N"),
        ("{do: scale, workers: 2.5}", "is not a size"),
        ("{do: scale, workers: 2, timeout: 0s}", "timeout: Input should be greater than or equal to 1"),
        ("{do: scale, workers: 2, partial: true, partial_shrink: false}", "partial includes partial_shrink"),
        ("{do: remove-node, hosts: [n1], keep_instances: true}", "keep_instances: for pools of managed clusters"),
        ("{do: remove-node, hosts: [n1], keep_instances: true, terminate_instances: true}", "cannot be combined"),
        ("{do: add-node, hosts: []}", "at least 1 item"),
        ("{do: add-node, hosts: [N_1]}", "is not a host name"),
        ("{do: certs, renew: true, renew_days: 20}", "renew_days (20) must be at least warn_days (30)"),
        ("{do: certs, workers: 3}", "jobs.down.action.workers: there is no such key"),
        ("{}", "jobs.down.action: Unable to extract tag"),
        ("status", "jobs.down.action"),
    ],
)
def test_an_invalid_action_is_refused(tmp_path: Path, action: str, expected: str) -> None:
    assert expected in refused(tmp_path, JOB.replace("{do: scale, workers: 2}", action)).message


@pytest.mark.parametrize(
    ("extra", "expected"),
    [
        ("    guards: {max_change: 3}\n", "changes no node"),
        ("    on_failure: {then: roll-back}\n", "changes nothing that could be rolled back"),
    ],
)
def test_settings_that_do_not_apply_to_an_action_are_refused(tmp_path: Path, extra: str, expected: str) -> None:
    assert expected in refused(tmp_path, JOB.replace("scale, workers: 2", "status") + extra).message


def test_a_secret_in_the_file_is_refused_and_not_repeated(tmp_path: Path) -> None:
    error = refused(tmp_path, JOB + "    notify: [{webhook: slack, url: https://hooks.example.org/T0/B0/xyz}]\n")
    assert error.message == naming("notify", "url", "secret")
    assert "hooks.example.org" not in error.message + error.hint


def test_a_secret_that_is_written_beside_its_place_is_not_repeated(tmp_path: Path) -> None:
    hook = "    notify: [{webhook: feishu, url: {file: /u}, secret: {value: s3cr3t}}]\n"
    error = refused(tmp_path, JOB + hook)
    assert "s3cr3t" not in error.message + error.hint


def test_a_secret_for_a_webhook_without_signatures_is_refused(tmp_path: Path) -> None:
    hook = "    notify: [{webhook: slack, url: {file: /u}, secret: {file: /s}}]\n"
    assert refused(tmp_path, JOB + hook).message == naming("slack", "signatures")


@pytest.mark.parametrize("name", ["Down", "-a", "a_b", "a" * 49, "a b"])
def test_an_invalid_job_name_is_refused(tmp_path: Path, name: str) -> None:
    assert refused(tmp_path, JOB.replace("down", f'"{name}"')).message == naming(name, "name")


def test_the_jobs_of_another_cluster_are_refused(tmp_path: Path) -> None:
    assert refused(tmp_path, "cluster: test\n" + JOB).message == naming("test", "prod")
    assert read(tmp_path, "cluster: prod\n" + JOB).cluster == "prod"


def test_invalid_yaml_and_duplicate_keys_are_reported_with_their_line(tmp_path: Path) -> None:
    assert "jobs.yaml:3" in refused(tmp_path, "jobs:\n  a: [\n").message
    assert "jobs.yaml:5" in refused(tmp_path, JOB + "    schedule: daily\n").message


def test_a_missing_file_is_reported_with_an_example(tmp_path: Path) -> None:
    with pytest.raises(InputError) as raised:
        config_file.read(tmp_path, "prod")
    assert raised.value.message == naming("prod")
    assert "inventories/example/jobs.yaml" in raised.value.hint


def test_a_file_that_is_no_map_is_refused(tmp_path: Path) -> None:
    assert "is not a map" in refused(tmp_path, "- a\n").message


def of_kind(tmp_path: Path, kind: str, action: str, *more: str) -> Jobs:
    lines = ["jobs:", "  down:", "    schedule: daily", f"    action: {{{action}}}", *(f"    {each}" for each in more)]
    (tmp_path / "jobs.yaml").write_text("\n".join(lines), encoding="utf-8")
    return config_file.read(tmp_path, "prod", kind)


POOL = "do: scale, pool: web, to: 3"


@pytest.mark.parametrize("kind", ["ack", "tke", "eks", "gke", "aks"])
@pytest.mark.parametrize(
    ("action", "more", "expected"),
    [
        ("do: snapshot", "", "action snapshot is for self-managed clusters, and the cluster is of kind"),
        ("do: remove-node, hosts: [n1], keep_binaries: true", "", "keep_binaries is for self-managed clusters"),
        ("do: certs", "", "action certs is for self-managed clusters"),
        ("do: add-node, hosts: [n1]", "", "use scale with pool and to"),
        ("do: scale, workers: 3", "", "scale with workers is for self-managed clusters"),
        (f"{POOL}, partial: true", "", "partial applies to hosts on standby"),
        (POOL, "on_failure: {then: roll-back}", "on_failure: roll-back is for self-managed clusters"),
    ],
)
def test_refuses_a_job_that_a_managed_cluster_does_not_support(
    tmp_path: Path, kind: str, action: str, more: str, expected: str
) -> None:
    with pytest.raises(InputError) as e:
        of_kind(tmp_path, kind, action, more)
    assert "jobs.yaml:2: jobs.down: " in e.value.message
    assert expected in e.value.message
    assert of_kind(tmp_path, "binary", action, more).jobs


def test_refuses_options_of_clouds_on_a_self_managed_cluster(tmp_path: Path) -> None:
    action = f"{POOL}, autoscaler: keep, rollback: true"
    assert of_kind(tmp_path, "tke", action).jobs
    with pytest.raises(InputError, match=r"autoscaler.* rollback"):
        of_kind(tmp_path, "binary", action)


@pytest.mark.parametrize("action", [POOL, "do: remove-node, hosts: [n1]", "do: status", "do: verify"])
@pytest.mark.parametrize("kind", ["binary", "eks"])
def test_accepts_actions_that_both_kinds_support(tmp_path: Path, kind: str, action: str) -> None:
    assert of_kind(tmp_path, kind, action).jobs


@pytest.mark.parametrize("text", ["10\u00a0Uhr", "\U0001f469\u200d\U0001f4bb runs it", "夜间"])
def test_a_description_is_any_line_of_text(tmp_path: Path, text: str) -> None:
    [named] = read(tmp_path, f"{JOB}    description: {text}\n").named()
    assert named.job.description == " ".join(text.split())


@pytest.mark.parametrize("text", [r'"a\nb"', r'"\e[31mred"', r'"\u2028"'])
def test_a_description_has_no_control_characters(tmp_path: Path, text: str) -> None:
    assert refused(tmp_path, f"{JOB}    description: {text}\n").message == naming("jobs.down.description")


def test_a_hint_names_a_file_that_every_installation_has(tmp_path: Path) -> None:
    path = refused(tmp_path, f"{JOB}    limit: soon\n").hint.partition(" ")[0]
    assert Path(path).is_file()


def test_reads_jobs_yml_and_refuses_both_names(tmp_path: Path) -> None:
    (tmp_path / "jobs.yml").write_text(JOB)
    assert list(config_file.read(tmp_path, "prod").jobs) == ["down"]
    assert refused(tmp_path, JOB).message == naming("jobs.yaml", "jobs.yml")


@pytest.mark.parametrize(
    ("written", "days"),
    [
        ("[Mon, Tue]", "mon tue"),
        ("[MONDAY, thurs]", "mon thu"),
        ("Mon..Wed", "mon tue wed"),
        ("[Sat-Mon, sun]", "sat sun mon"),
        ("Sat, Sun", "sat sun"),
    ],
)
def test_days_are_written_as_in_a_schedule(tmp_path: Path, written: str, days: str) -> None:
    window = read(tmp_path, f"{JOB}    window:\n      days: {written}\n").jobs["down"].window
    assert window is not None
    assert window.days == tuple(days.split())


@pytest.mark.parametrize("written", ["[T]", "[1]", "[Mon..]", "weekdays", "[mon, null]"])
def test_refuses_what_is_no_day(tmp_path: Path, written: str) -> None:
    assert refused(tmp_path, f"{JOB}    window:\n      days: {written}\n").message == naming(
        "jobs.down.window.days", "Mon"
    )


def test_a_duration_may_have_several_units(tmp_path: Path) -> None:
    assert read(tmp_path, JOB + "    random_delay: 1h30m\n").jobs["down"].random_delay == 5400


def test_a_duplicate_job_is_named_without_its_settings(tmp_path: Path) -> None:
    message = refused(tmp_path, JOB + JOB.removeprefix("jobs:\n")).message
    assert message == naming(f"{tmp_path}/jobs.yaml:5", "down", "twice")
    assert "schedule" not in message


def test_a_job_may_override_what_it_merges_from_another(tmp_path: Path) -> None:
    jobs = read(tmp_path, JOB.replace("down:", "down: &down") + "  up: {<<: *down, schedule: daily}\n").jobs
    assert (jobs["up"].schedule, jobs["up"].action) == ("daily", jobs["down"].action)


def test_text_that_yaml_reads_as_a_number_needs_quotes(tmp_path: Path) -> None:
    assert refused(tmp_path, JOB + "    description: 1.30\n").message == naming("jobs.down.description", "quotes")


ALIASES = "a0: &a0 [x]\n" + "".join(f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 10)}]\n" for n in range(1, 10))
MANY = JOB.replace("down:", "down: &down") + "".join(f"  job-{number}: *down\n" for number in range(1000))


@pytest.mark.parametrize(
    ("content", "message"),
    [(ALIASES, "with aliases expanded"), ("jobs: " + "[" * 2000, "levels deep"), (MANY, "more than 1000 jobs")],
    ids=["aliases", "nesting", "jobs"],
)
def test_refuses_a_file_above_a_limit(tmp_path: Path, content: str, message: str) -> None:
    assert message in refused(tmp_path, content).message
