"""The command line as a program of its own, in the environments that ssh, cron and containers give it."""

from __future__ import annotations

import os
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from pathlib import Path

MAIN = [sys.executable, "-c", "from scaler.cli.main import main; main()"]
HOSTS = """\
all:
  children:
    masters: {hosts: {m1: {ansible_host: 192.0.2.11}}}
    etcd: {hosts: {m1: }}
"""
VARIABLES = """\
cluster_name: prod
kubernetes_version: "1.28.15"
etcd_version: "3.5.9"
api_endpoint: 192.0.2.11:6443
pod_cidr: 10.244.0.0/16
service_cidr: 10.96.0.0/16
cluster_dns: 10.96.0.10
"""
JOBS = """\
jobs:
  night:
    description: 夜间缩容
    schedule: "0 20 * * *"
    action: {do: status}
"""


@pytest.fixture
def place(tmp_path: Path) -> Path:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / "all.yml").write_text(VARIABLES)
    (tmp_path / "hosts.yml").write_text(HOSTS)
    (tmp_path / "jobs.yaml").write_text(JOBS, encoding="utf-8")
    return tmp_path


def run(place: Path, *argv: str, **environment: str) -> subprocess.CompletedProcess[str]:
    base = {"PATH": os.environ["PATH"], "PYTHONPATH": os.pathsep.join(filter(None, sys.path)), **environment}
    argv = (*MAIN, *argv, "--cluster", str(place))
    return subprocess.run(argv, env=base, cwd=place, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.ansible
@pytest.mark.parametrize(
    "environment",
    [
        {"LC_ALL": "C"},
        {"LANG": "xx_XX.UTF-8"},
        {"LC_ALL": "POSIX", "PYTHONIOENCODING": "ascii"},
        {"HOME": "/dev/null"},
        {},
    ],
    ids=lambda each: " ".join(f"{name}={value}" for name, value in each.items()) or "empty",
)
def test_an_inventory_is_read_in_any_environment(place: Path, environment: dict[str, str]) -> None:
    done = run(place, "runs", "list", "--local", **environment)
    assert (done.returncode, done.stderr) == (0, "")
    assert not (place / "~").exists()


@pytest.mark.ansible
def test_characters_that_cannot_be_printed_are_replaced(place: Path) -> None:
    done = run(place, "job", "show", "night", PYTHONIOENCODING="ascii", HOME=str(place))
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith("job night: ????\n")
