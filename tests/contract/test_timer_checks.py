"""The checks of jobs in real processes, with the user and the environment of their timers."""

from __future__ import annotations

import json
import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local import safe_yaml, scaler_process, units
from tests.messages import naming
from tests.servers.rig import ROOT

if TYPE_CHECKING:
    from pathlib import Path

    from tests.servers.rig import Rig

# With the server's environment, this SDK asks no metadata service if it finds no credentials.
pytestmark = [pytest.mark.cloud, pytest.mark.parametrize("server", ["eks"], indirect=True)]


@pytest.fixture(autouse=True)
def _own_units(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    """Use the units of a user whose systemd does not run."""
    rig.environment["XDG_RUNTIME_DIR"] = str(rig.home)
    monkeypatch.setattr(units, "SYSTEM", rig.home / "system")
    write_job(rig, 3)
    write_drop_in(rig, *rig.provider.environment(rig.home))


def unit_directory(rig: Rig) -> Path:
    return rig.home / ".config/systemd/user"


def write_job(rig: Rig, size: int, zone: str = "UTC") -> None:
    job = {"schedule": "06:00", "action": {"do": "scale", "pool": "web", "at_least": size}}
    (rig.home / "inventories/prod/jobs.yaml").write_text(json.dumps({"time_zone": zone, "jobs": {"up": job}}))


def write_drop_in(rig: Rig, *names: str) -> None:
    variables = rig.home / "cloud.env"
    variables.write_text("".join(f"{name}={rig.environment[name]}\n" for name in {*names, "HOME"}))
    drop_in = unit_directory(rig) / "scaler-job-.service.d/cloud.conf"
    drop_in.parent.mkdir(parents=True, exist_ok=True)
    drop_in.write_text(f"[Service]\nEnvironmentFile={variables}\nEnvironment=PYTHONPATH={ROOT}\n")


def use_plugin(rig: Rig) -> Path:
    """Let the kubeconfig get its credentials from a program on the operator's PATH."""
    config = safe_yaml.load(rig.api.kubeconfig, rig.api.kubeconfig.read_text())
    plugin = rig.home / "my tools/get-token"
    plugin.parent.mkdir()
    plugin.write_text(f"#!/bin/sh\necho '{json.dumps({'status': config['users'][0]['user']})}'\n")
    plugin.chmod(0o755)
    config["users"][0]["user"] = {"exec": {"command": plugin.name}}
    rig.kubeconfig = rig.home / "kubeconfig"
    rig.kubeconfig.write_text(json.dumps(config))
    rig.write_inventory()
    rig.environment["PATH"] += f":{plugin.parent}"
    return plugin


def test_a_cluster_autoscaler_is_shown_and_fails_a_job_that_has_its_size_now(rig: Rig) -> None:
    rig.api.nodes.autoscaled("eks-web-7ac1b2c3-0000-1111-2222-333344445555")
    assert rig.run("pool", "list")["data"]["pools"][0]["autoscaled"]
    assert rig.run("pool", "check", exit_code=4)["error"]["hint"] == naming("min and max")
    rig.environment["PYTHONPATH"] = str(ROOT)
    assert rig.run("job", "run", "up", "--plan", exit_code=5)["error"]["message"] == naming("Cluster Autoscaler")


def test_credentials_that_only_the_shell_has_are_refused(rig: Rig) -> None:
    write_drop_in(rig, "AWS_EC2_METADATA_DISABLED")
    error = rig.run("job", "install", "--user", "--plan", exit_code=4)["error"]
    assert error["hint"] == naming("AWS_ACCESS_KEY_ID", "drop-in")
    rig.run("job", "install", "--user", "--plan", "--skip-checks")


def test_a_size_above_the_maximum_is_not_installed(rig: Rig) -> None:
    write_job(rig, 13)
    assert rig.run("job", "install", "--user", exit_code=4)["error"]["message"] == naming("max 12")
    assert not list(unit_directory(rig).glob("*.timer"))


def test_a_cloud_that_does_not_answer_is_a_warning(rig: Rig) -> None:
    rig.environment["SCALER_ENDPOINT_EKS"] = "http://127.0.0.1:1"
    write_drop_in(rig, *rig.provider.environment(rig.home))
    assert naming("not checked", "access") in rig.run("job", "install", "--user", "--plan")["data"]["warnings"]
    rig.run("job", "check", exit_code=7)


def test_a_unit_finds_the_plugin_and_one_without_a_path_is_reported(rig: Rig) -> None:
    plugin = use_plugin(rig)
    rig.run("job", "install", "--directory", str(unit_directory(rig)))
    assert not rig.provider.requests()
    (unit,) = unit_directory(rig).glob("*.service")
    assert str(plugin.parent) in unit.read_text()
    rig.run("job", "check")
    unit.write_text("".join(line for line in unit.read_text().splitlines(keepends=True) if "PATH=" not in line))
    checks = rig.run("pool", "check", exit_code=4)["data"]["checks"]
    assert naming(plugin.name, "PATH") in [check["message"] for check in checks]
    assert rig.run("job", "list", "--directory", str(unit.parent))["data"]["jobs"][0]["timer"] == "installed"


def test_the_line_of_a_crontab_runs_with_the_path_of_cron(rig: Rig) -> None:
    use_plugin(rig)
    write_job(rig, 4, units.own_zone())
    line = rig.run("job", "install", "--print", "crontab", "--skip-checks")["data"]["crontab"].splitlines()[-1]
    variables = {**rig.environment, "PATH": "/usr/bin:/bin", "PYTHONPATH": str(ROOT)}
    subprocess.run(["sh", "-c", line.split(maxsplit=5)[-1]], env=variables, check=True)
    assert rig.pools["web"].target == 4


@pytest.mark.skipif(os.getuid() != 0, reason="only root can become another user")
def test_a_user_without_access_is_refused(rig: Rig) -> None:
    install = ("job", "install", "--as", "nobody", "--directory", str(unit_directory(rig)))
    assert rig.run(*install, exit_code=4)["error"]["message"] == naming("nobody", "cannot be")
    assert not list(unit_directory(rig).glob("*.timer"))
    rig.run(*install, "--skip-checks")


def test_an_installation_prints_the_next_times_in_both_zones(rig: Rig) -> None:
    write_job(rig, 3, "Asia/Shanghai")
    install = [*scaler_process.program(), "job", "install", "--cluster", "prod", "--directory", str(rig.home)]
    variables = {**rig.environment, "TZ": "Asia/Tokyo", "PYTHONPATH": str(ROOT)}
    assert subprocess.check_output(install, env=variables, text=True) == naming("06:00 Asia/Shanghai", "07:00 JST")
