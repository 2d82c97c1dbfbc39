"""The examples of jobs work when they are copied."""

from __future__ import annotations

import re
import subprocess
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.cloud import providers
from tests.contract.drain.objects import on_disk
from tests.contract.scheduled.examples import BACKUP, HOW_TO, README, ROOT, example, printed
from tests.fakes.deployments import FakeDeployments
from tests.fakes.scheduled import CloudCluster, OwnCluster, on, scale_job
from tests.servers.rig import run_here

if TYPE_CHECKING:
    from pathlib import Path


def write_program(path: Path, script: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def generated(directory: Path) -> Any:
    """Return the jobs that a new inventory has."""
    options = ["--kind", "tke", "--region", "ap-guangzhou", "--cluster-id", "cls-12345678"]
    assert run_here(["inventory", "new", str(directory), *options])[0] == 0
    return yaml.safe_load((directory / "jobs.yaml").read_text("utf-8"))


@pytest.mark.parametrize("page", [README, HOW_TO, BACKUP], ids=lambda page: page.name)
def test_sudo_finds_the_scaler_of_pipx_and_installs_for_its_owner(page: Path, tmp_path: Path) -> None:
    # Like sudo with a secure_path, which lacks the user's directories.
    write_program(tmp_path / "bin/sudo", f'PATH={tmp_path}/bin; exec "$@"')
    write_program(tmp_path / ".local/bin/scaler", 'echo "$@"')
    (line,) = re.findall(r"(?m)^ *(sudo .* job install .*)", page.read_text("utf-8"))
    environment = {"PATH": f"{tmp_path}/.local/bin:{tmp_path}/bin", "USER": "jane"}
    result = subprocess.run(["/bin/sh", "-c", line], env=environment, capture_output=True, text=True, check=False)
    assert re.fullmatch(r"job install --cluster \w+ --as jane\n", result.stdout), result.stderr


@pytest.mark.parametrize("page", [README, HOW_TO, BACKUP], ids=lambda page: page.name)
def test_each_printed_file_gives_its_timers_a_local_time_zone(page: Path, own: OwnCluster) -> None:
    for document in printed(page):
        jobs = {name: scale_job(job["schedule"], to=3) for name, job in document["jobs"].items()}
        own.write_jobs(document.get("time_zone", "UTC"), **jobs)
        own.scaler("job", "install", "--directory", str(own.directory / "units"))
        for name in jobs:
            timer = (own.directory / f"units/scaler-job-prod_{name}.timer").read_text()
            assert re.search(r"(?m)^OnCalendar=.* \w+/\w+$", timer), timer


@on("tke")
@pytest.mark.parametrize("name", ["readme", "how-to", "generated"])
@pytest.mark.parametrize(("size", "volumes"), [(12, []), (6, on_disk("tmp"))], ids=["raised by hand", "emptyDirs"])
def test_the_night_job_shrinks_an_ordinary_pool(cloud: CloudCluster, name: str, size: int, volumes: Any) -> None:
    pool = cloud.add_named_pool("web", size)
    cloud.kube.add_dns()
    FakeDeployments(cloud.kube, start_seconds=0).add("meshed", *cloud.workers(), volumes=volumes)
    document = generated(cloud.directory / "new") if name == "generated" else example(name)
    cloud.write_jobs(**document["jobs"])
    record = cloud.scaler("job", "run", "night-down", exit_code=None)["data"]
    assert record["result"] == "done", record["message"]
    assert cloud.size_of(pool) == 3


@pytest.mark.long
def test_the_night_job_of_the_example_inventory_shrinks_a_cluster_that_was_raised_by_hand(own: OwnCluster) -> None:
    document = yaml.safe_load((ROOT / "inventories/example/jobs.yaml").read_text("utf-8"))
    own.write_jobs(**document["jobs"])
    own.scale("--to", "8")
    record = own.timer("night-down", "02T20:00", exit_code=None)
    assert record["result"] == "done", record["message"]
    assert own.size() == 2


@on("tke")
def test_the_file_of_the_how_to_writes_the_metrics_that_its_alerts_need(cloud: CloudCluster) -> None:
    cloud.add_pool(3)
    text = yaml.safe_dump(printed(HOW_TO)[0])
    cloud.file.write_text(re.sub(r" /(var|etc)/", f" {cloud.directory}/", text))
    cloud.timer("night-down", "02T20:00")
    metrics = "".join(path.read_text() for path in cloud.directory.rglob("*.prom"))
    rules = {rule["alert"]: rule["expr"] for rule in printed(HOW_TO, "groups")[0]["groups"][0]["rules"]}
    ((metric, label),) = re.findall(r"absent\((\w+)\{(.*)\}\)", rules["ScalerJobAbsent"])
    assert re.search(rf"(?m)^{metric}\{{.*{label}.*\}} ", metrics)


@pytest.mark.long
def test_the_backup_job_keeps_the_snapshots_of_two_weeks(own: OwnCluster) -> None:
    (document,) = printed(BACKUP)
    directory = own.directory / "backup"
    document["jobs"]["etcd-backup"]["action"]["directory"] = str(directory)
    own.write_jobs(**document["jobs"])
    for day in range(2, 17):
        assert own.timer("etcd-backup", f"{day:02}T02:00")["result"] == "done"
    days = sorted(path.name.split("-")[2] for path in directory.glob("*.db"))
    assert days == [f"202603{day:02}" for day in range(3, 17)]


def test_the_examples_lead_to_what_terraform_must_ignore_on_each_cloud() -> None:
    for page in (README, HOW_TO):
        assert "use-terraform.md#if-terraform-owns-a-node-pool" in page.read_text("utf-8")
    section = (HOW_TO.parent / "use-terraform.md").read_text("utf-8").partition("## If Terraform owns a node pool")[2]
    clouds = re.findall(r"(?m)^\| (\w+) \| .*`.* \| `.*` \| `.*` \|$", section)
    assert sorted(map(str.lower, clouds)) == sorted(providers.kinds())
