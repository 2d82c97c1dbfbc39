"""Units as systemd itself sees them."""

from __future__ import annotations

import getpass
import subprocess
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import pytest

from scaler import assets
from scaler.access.service_user import find_user
from scaler.clients.local import process, units
from scaler.errors import InputError
from scaler.jobs import config_file
from scaler.jobs.model import Jobs
from scaler.jobs.service import ClusterJobs
from scaler.jobs.timers import install as job_install
from scaler.jobs.timers import installed

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

NOW = datetime(2026, 1, 1, tzinfo=UTC)
DOWN: dict[str, Any] = {"schedule": "30 2 * * *", "action": {"do": "scale", "workers": 2}, "time_zone": "Europe/Berlin"}
SNAPSHOT: dict[str, Any] = {
    "schedule": "*-*-* 00/6:15",
    "action": {"do": "snapshot"},
    "random_delay": "10m",
    "missed": "skip",
    "description": "every 6 h, 100% of it",
}


class Manager(units.SystemdManager):
    """A systemd that records its calls."""

    calls: list[tuple[str, ...]] = []  # noqa: RUF012 - cleared by the fixture

    running: set[str] = set()  # noqa: RUF012 - cleared by the fixture

    def runs(self, unit: str) -> bool:
        return unit in self.running

    def _call(self, *argv: str) -> None:
        self.calls.append(argv)


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.delenv("SCALER_INVENTORIES", raising=False)
    Manager.calls.clear()
    Manager.running.clear()
    (tmp_path / "units").mkdir()
    return tmp_path / "units"


def known(place: Path, cluster: str = "prod", **jobs: Any) -> ClusterJobs:
    content = {"jobs": jobs, "metrics": str(place.parent / "metrics"), "notify": []}
    return ClusterJobs(cluster, place.parent / f"inventory of {cluster}", Jobs.model_validate(content))


def install(place: Path, jobs: ClusterJobs, *, own_manager: bool = False) -> list[tuple[str, str]]:
    service_user = find_user("", own_manager=own_manager)
    todo = job_install.changes(jobs, service_user, place, NOW)
    done = job_install.apply(jobs, service_user, todo, Manager(own_manager))
    return [(change.what, change.path.name) for change in done]


def analysed(*argv: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["systemd-analyze", *argv], capture_output=True, text=True, check=False)


def values(text: str, key: str) -> Sequence[str]:
    return [line.partition("=")[2] for line in text.splitlines() if line.startswith(f"{key}=")]


@pytest.mark.parametrize("own_manager", [False, True])
def test_systemd_verifies_the_units(place: Path, *, own_manager: bool) -> None:
    install(place, known(place, down=DOWN, snapshot=SNAPSHOT), own_manager=own_manager)
    files = sorted(str(path) for path in place.iterdir())
    assert len(files) == 4
    done = analysed("verify", "--man=no", "--recursive-errors=no", *files)
    # The units name the user who runs the tests, and systemd warns if that is nobody.
    complaints = [line for line in done.stderr.splitlines() if str(place) in line and "Special user nobody" not in line]
    assert (done.returncode, complaints) == (0, [])


def test_systemd_calls_the_exposure_of_the_services_ok(place: Path) -> None:
    install(place, known(place, down=DOWN, snapshot={**SNAPSHOT, "notify": [{"mail": ["ops"]}]}))
    for path in place.glob("*.service"):
        # 49 stands for 4.9, the last that is OK.
        done = analysed("security", "--offline=true", "--threshold=49", "--no-pager", str(path))
        assert done.returncode == 0, done.stdout
        assert " OK " in done.stdout.splitlines()[-1]


def test_a_service_gets_the_file_with_the_vault_password(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(place.parent)
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", "vault")
    install(place, known(place, down=DOWN))
    (service,) = place.glob("*.service")
    assert f"ANSIBLE_VAULT_PASSWORD_FILE={place.parent}/vault" in values(service.read_text(), "Environment")


def test_a_service_runs_the_job_and_may_write_only_its_own_paths(place: Path) -> None:
    action = {"do": "snapshot", "directory": str(place.parent / "50% off")}
    install(place, known(place, snapshot={**SNAPSHOT, "action": action}))
    text = (place / "scaler-job-prod_snapshot.service").read_text()
    (start,) = values(text, "ExecStart")
    assert start.endswith(f' job run snapshot --cluster "{place.parent}/inventory of prod" --scheduled')
    assert values(text, "User") == [getpass.getuser()]
    assert values(text, "Description") == ["every 6 h, 100%% of it"]
    assert values(text, "ReadWritePaths") == [
        f"{place.parent}/state",
        f"{place.parent}/cache",
        f'"{place.parent}/inventory of prod"',
        f"{place.parent}/metrics",
        f'"{place.parent}/50%% off"',
    ]
    assert f"SCALER_STATE_DIR={place.parent}/state" in values(text, "Environment")
    # What stops in order needs its time.
    assert values(text, "TimeoutStartSec") == [str(7200 + 900)]
    assert values(text, "KillMode") == ["mixed"]
    modes = {name: (place.parent / name).stat().st_mode & 0o777 for name in ("state", "cache", "50% off", "metrics")}
    assert modes == {"state": 0o700, "cache": 0o700, "50% off": 0o700, "metrics": 0o755}


@pytest.mark.parametrize("renew", [False, True])
def test_only_a_job_that_renews_may_write_credentials_outside_the_inventory(place: Path, *, renew: bool) -> None:
    jobs = known(place, certs={"schedule": "daily", "action": {"do": "certs", "renew": renew}})
    install(place, jobs._replace(credential_directories=(place.parent / "secrets",)))
    text = (place / "scaler-job-prod_certs.service").read_text()
    assert (f"{place.parent}/secrets" in values(text, "ReadWritePaths")) is renew


def test_a_timer_catches_up_missed_times_unless_they_are_skipped(place: Path) -> None:
    install(place, known(place, down=DOWN, snapshot=SNAPSHOT))
    down = (place / "scaler-job-prod_down.timer").read_text()
    assert values(down, "OnCalendar")[:2] == ["*-*-* 02:30:00 Europe/Berlin", "2026-03-29 03:00:00 Europe/Berlin"]
    assert (values(down, "Persistent"), values(down, "RandomizedDelaySec")) == (["yes"], ["0s"])
    snapshot = (place / "scaler-job-prod_snapshot.timer").read_text()
    assert values(snapshot, "OnCalendar") == ["*-*-* 00/6:15 UTC"]
    assert (values(snapshot, "Persistent"), values(snapshot, "RandomizedDelaySec")) == (["no"], ["600s"])


def test_credentials_are_handed_over_and_files_are_not_named(place: Path) -> None:
    hooks = [
        {"webhook": "feishu", "url": {"credential": "u", "file": "/etc/scaler/u"}, "secret": {"credential": "s"}},
        {"webhook": "slack", "url": {"file": "/etc/scaler/slack"}},
    ]
    install(place, known(place, down={**DOWN, "notify": hooks}))
    text = (place / "scaler-job-prod_down.service").read_text()
    assert values(text, "LoadCredential") == ["u:/etc/scaler/u", "s"]
    assert "slack" not in text


def test_installed_again_nothing_changes(place: Path) -> None:
    jobs = known(place, down=DOWN, snapshot=SNAPSHOT)
    assert {what for what, _ in install(place, jobs)} == {"write"}
    before = {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in place.iterdir()}
    Manager.calls.clear()
    assert {what for what, _ in install(place, jobs)} == {"keep"}
    assert {path: (path.read_bytes(), path.stat().st_mtime_ns) for path in place.iterdir()} == before
    timers = ("scaler-job-prod_down.timer", "scaler-job-prod_snapshot.timer")
    assert Manager.calls == [("enable", "--now", *timers)]


def test_removed_jobs_lose_their_units_and_changed_timers_restart(place: Path) -> None:
    install(place, known(place, down=DOWN, snapshot=SNAPSHOT, up={**DOWN, "schedule": "0 6 * * *"}))
    Manager.calls.clear()
    changes = install(place, known(place, down={**DOWN, "schedule": "0 3 * * *"}, up={**DOWN, "enabled": False}))
    assert ("change", "scaler-job-prod_down.timer") in changes
    assert ("keep", "scaler-job-prod_down.service") in changes
    assert {path.name for path in place.iterdir()} == {"scaler-job-prod_down.timer", "scaler-job-prod_down.service"}
    assert Manager.calls == [
        ("disable", "--now", "scaler-job-prod_snapshot.timer", "scaler-job-prod_up.timer"),
        ("daemon-reload",),
        ("enable", "--now", "scaler-job-prod_down.timer"),
        ("restart", "scaler-job-prod_down.timer"),
    ]


def test_a_removed_job_keeps_its_service_while_it_runs(place: Path) -> None:
    install(place, known(place, down=DOWN))
    Manager.running.add("scaler-job-prod_down.service")
    changes = install(place, known(place))
    assert changes == [("in-use", "scaler-job-prod_down.service"), ("remove", "scaler-job-prod_down.timer")]
    assert [path.name for path in place.iterdir()] == ["scaler-job-prod_down.service"]
    Manager.running.clear()
    assert install(place, known(place)) == [("remove", "scaler-job-prod_down.service")]
    assert list(place.iterdir()) == []


def test_a_job_that_commits_may_write_to_the_repository_above_its_inventory(place: Path) -> None:
    jobs = known(place, down={**DOWN, "commit": True})
    (directory := place.parent / "checkout" / "prod").mkdir(parents=True)
    (directory / "hosts.yml").touch()
    for argv in (["init"], ["add", "."]):
        process.run(["git", *argv], cwd=directory.parent)
    install(place, jobs._replace(directory=directory))
    (service,) = place.glob("*.service")
    assert f"{directory.parent}/.git" in values(service.read_text(), "ReadWritePaths")


def test_what_install_did_not_write_is_left_alone(place: Path) -> None:
    install(place, known(place, "prod", down=DOWN))
    install(place, known(place, "prod.b", down=DOWN))
    (place / "scaler-job-prod_own.service").write_text("[Service]\nExecStart=true\n")
    mine = installed.own_files("prod", known(place).directory, place)
    assert [path.name for path in mine] == ["scaler-job-prod_down.service", "scaler-job-prod_down.timer"]
    job_install.uninstall(job_install.removals(mine), Manager(user=False))
    assert {path.name for path in place.iterdir()} == {
        "scaler-job-prod.b_down.service",
        "scaler-job-prod.b_down.timer",
        "scaler-job-prod_own.service",
    }
    with pytest.raises(InputError, match=r"scaler-job-prod_own\.service"):
        install(place, known(place, own=DOWN))


def test_a_change_has_a_diff(place: Path) -> None:
    jobs = known(place, down=DOWN)
    service_user = find_user("", own_manager=False)
    install(place, jobs)
    todo = job_install.changes(known(place, down={**DOWN, "missed": "skip"}), service_user, place, NOW)
    (timer,) = [change for change in todo if change.what == "change"]
    assert "-Persistent=yes\n+Persistent=no\n" in timer.diff


def test_an_invalid_schedule_is_reported_with_its_job(place: Path) -> None:
    with pytest.raises(InputError, match=r"jobs\.yaml: jobs\.down: .*'now and then'"):
        install(place, known(place, down={**DOWN, "schedule": "now and then"}))
    assert list(place.iterdir()) == []


def test_an_unknown_user_is_refused() -> None:
    with pytest.raises(InputError, match="nobody-of-that-name"):
        find_user("nobody-of-that-name", own_manager=False)


def test_a_crontab_has_a_line_for_each_job_and_says_what_cron_cannot_do(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(units, "own_zone", lambda: "Etc/UTC")
    jobs = known(place, down={**DOWN, "time_zone": "UTC"}, off={**DOWN, "enabled": False})
    _, comment, line = job_install.crontab(jobs, find_user("", own_manager=False)).splitlines()
    assert comment == "# down (cron has no missed: catch-up)"
    assert line.startswith(f"30 2 * * * env SCALER_STATE_DIR={place.parent}/state SCALER_CACHE_DIR=")
    assert line.endswith(f" job run down --cluster '{place.parent}/inventory of prod' --scheduled")


def test_a_crontab_is_refused_if_its_times_would_differ(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(units, "own_zone", lambda: "Etc/UTC")
    service_user = find_user("", own_manager=False)
    with pytest.raises(InputError, match=r"Europe/Berlin.* Etc/UTC"):
        job_install.crontab(known(place, down=DOWN), service_user)
    with pytest.raises(InputError, match="cron cannot express"):
        job_install.crontab(known(place, snapshot={**SNAPSHOT, "schedule": "Mon *-*-1..7 09:00"}), service_user)


def test_cron_runs_the_jobs_of_the_example_at_their_times(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(units, "own_zone", lambda: "Europe/Berlin")
    jobs = ClusterJobs("prod", place, config_file.read(assets.INVENTORIES / "example", "example"))
    lines = job_install.crontab(jobs, find_user("", own_manager=False)).splitlines()
    assert [line.partition(" env ")[0] for line in lines if not line.startswith("#")] == [
        "0 20 * * 1-5",
        "0 6 * * 1-5",
        "15 0,6,12,18 * * *",
        "0 9 * * 1-5",
        "0,15,30,45 * * * *",
    ]


def test_a_drop_in_of_the_operator_s_is_read_for_all_jobs_and_left_as_it_is(place: Path) -> None:
    jobs = known(place, down=DOWN)
    drop_in = place / "scaler-job-.service.d" / "cloud.conf"
    own = place / "scaler-job-prod_down.service.d" / "own.conf"
    for path in (drop_in, own):
        path.parent.mkdir()
        path.write_text("[Service]\nEnvironmentFile=/etc/scaler/cloud.env\nNoSuchKey=1\n")
    assert [what for what, _ in install(place, jobs)] == ["write", "write"]
    unit = str(place / "scaler-job-prod_down.service")
    errors = analysed("verify", "--man=no", "--recursive-errors=no", unit).stderr
    # That systemd complains of the key shows that it reads the file.
    assert all(f"{path}:3: Unknown key" in errors for path in (drop_in, own)), errors
    left = job_install.uninstall(
        job_install.removals(installed.own_files("prod", known(place).directory, place)), Manager(False)
    )
    assert (len(left), sorted(place.iterdir())) == (2, [drop_in.parent, own.parent])
