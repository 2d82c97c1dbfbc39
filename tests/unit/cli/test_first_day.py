"""New inventories, their timers, and the names of options."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

from scaler import assets
from scaler.model.clouds import KINDS
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.servers.rig import run_here
from tests.unit.cli.commands import opened

JOBS = "jobs:\n  up: {schedule: '06:00', action: {do: scale, pool: web, to: 6}}\n"


@pytest.fixture(autouse=True)
def _home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.delenv("SCALER_INVENTORIES", raising=False)


def scaler(words: str, *more: str, exit_code: int = 0) -> Any:
    code, output = run_here([*words.split(), *more, "--output", "json"])
    assert code == exit_code, output
    return json.loads(output)["error" if exit_code else "data"]


def copy_example(name: str, jobs: str = JOBS) -> Path:
    directory = Path("inventories", name).absolute()
    shutil.copytree(assets.INVENTORIES / "example-cloud", directory)
    (directory / "jobs.yaml").write_text(jobs)
    return directory


def units() -> dict[str, str]:
    return {path.name: path.read_text() for path in Path("units").iterdir()}


@pytest.mark.parametrize("kind", KINDS)
def test_a_managed_inventory_takes_one_command_and_has_valid_jobs(kind: str) -> None:
    more = {"gke": "--project shop", "aks": "--subscription 0-1 --resource-group shop"}.get(kind, "")
    written = scaler(f"inventory new staging --kind {kind} --region north --cluster-id 0123 {more}")
    assert written["next"][0] == naming(f"{written['directory']}/admin.kubeconfig")
    _, header, *variables = Path(written["directory"], "group_vars/all.yml").read_text().splitlines()
    assert header == naming("reference/inventory.md")
    assert len(variables) == 4 + more.count("--")
    jobs = Path(written["directory"], "jobs.yaml")
    jobs.write_text(jobs.read_text().replace("enabled: false", "enabled: true"))
    assert scaler("inventory check -c staging")["warnings"] == [naming("admin.kubeconfig", kind, "0123", "north")]
    assert scaler("job list -c staging")["cluster"] == "staging"


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ("--set kind=eks", "--cluster-id"),
        ("--kind gke --region a --cluster-id b", "--project"),
        ("--kind eks --region a --cluster-id b --project c", "project"),
        ("--kind eks --region a --cluster-id b --workers 127.0.0.2", "--kind"),
        ("--kind aws", "aws"),
        ("--masters 127.0.0.2 --workers workers.txt", "workers.txt"),
    ],
)
def test_wrong_options_write_nothing(options: str, named: str) -> None:
    assert scaler(f"inventory new prod {options}", exit_code=3)["message"] == naming(named)
    assert not Path("inventories/prod").exists()


def test_hosts_can_be_pasted_and_hints_repeat_the_cluster_as_given() -> None:
    written = scaler("inventory new ./x/prod --masters 192.0.2.1 --workers", "192.0.2.21-22\r\n192.0.2.30 192.0.2.31\n")
    assert [address[-2:] for address in written["groups"]["standby"].values()] == ["21", "22", "30", "31"]
    assert {each["next"].split()[-1] for each in scaler("inventory check -c ./x/prod")["todo"]} == {"./x/prod"}


def test_other_commands_take_such_lists_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened(WholeCluster(tmp_path, masters=1), monkeypatch, tmp_path)
    for hosts in ("w[4:5]", "w4\nw5\n", "w4, w5"):
        assert [host["name"] for host in scaler("add-node -c prod --plan", hosts)["plan"]["hosts"]] == ["w4", "w5"]
    assert scaler("prefetch -c prod --plan", " \n", exit_code=3)["message"] == naming("empty")


def test_missing_files_of_a_managed_cluster_are_named(tmp_path: Path) -> None:
    copy_example("prod", f"{JOBS}notify: [{{webhook: slack, url: {{file: {tmp_path}/slack.url}}}}]\n")
    assert scaler("inventory check -c prod")["warnings"] == [naming("admin.kubeconfig"), naming("slack.url")]
    assert "scaler init" not in scaler("job install -c prod --print cronjob", exit_code=3)["hint"]


@pytest.mark.parametrize("verb", ["install", "uninstall"])
def test_the_units_of_another_inventory_are_never_touched(verb: str) -> None:
    prod, staging = copy_example("prod"), copy_example("staging", JOBS.replace("up", "other"))
    scaler("job install -c prod --directory units")
    before = units()
    assert scaler(f"job {verb} -c staging --directory units", exit_code=3)["message"] == naming(str(prod), "prod-tke")
    variables = staging / "group_vars/all.yml"
    variables.write_text(variables.read_text().replace("prod-tke", "staging"))
    scaler(f"job {verb} -c staging --directory units")
    assert units().items() >= before.items()


def test_the_unit_of_a_release_belongs_to_its_inventory_until_that_has_moved() -> None:
    copy_example("prod")
    Path("units").mkdir()
    header = "# Written by scaler job install for cluster prod-tke; scaler job uninstall removes it. Do not edit."
    Path("units/scaler-job-prod-tke_old.timer").write_text(f"{header}\n# From /srv/old/jobs.yaml\n[Unit]\n")
    assert scaler("job install -c prod --directory units", exit_code=3)["hint"] == naming("--moved-from /srv/old")
    scaler("job install -c prod --directory units --moved-from /srv/old")
    assert units().keys() == {"scaler-job-prod-tke_up.service", "scaler-job-prod-tke_up.timer"}


@pytest.mark.parametrize(
    ("old", "new", "state"),
    [
        ("to: 6", "to: 7", "installed"),
        ("06:00", "07:00", "outdated"),
        ("{schedule", "{limit: 5h, schedule", "outdated"),
        ("jobs:", "metrics: /var/lib/metrics\njobs:", "outdated"),
        ("{schedule", "{enabled: false, schedule", "unneeded"),
        ("up:", "other:", "missing"),
    ],
)
def test_the_list_names_timers_that_differ_from_the_file(old: str, new: str, state: str) -> None:
    directory = copy_example("prod")
    scaler("job install -c prod --directory units")
    (directory / "jobs.yaml").write_text(JOBS.replace(old, new))
    listed = scaler("job list -c prod --directory units")
    assert listed["jobs"][0]["timer"] == state
    assert (naming("up", "scaler job install") in listed.get("warnings", ())) == (state != "installed")


def test_limits_that_cross_from_one_job_to_the_next_get_a_warning() -> None:
    night = "  down: {schedule: '20:00', action: {do: scale, pool: web, max: 3}}\n"
    copy_example("prod", JOBS.replace("to: 6", "min: 6, max: 9") + night)
    assert scaler("inventory check -c prod")["warnings"][1:] == [naming("jobs.down", "up", "min")]
