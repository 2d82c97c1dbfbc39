"""``make demo`` and ``make test-system`` check the machine first, and do what they can without a lab."""

from __future__ import annotations

import os
import platform
import shutil
import sys
from pathlib import Path

import pytest

from scaler.clients.local.process import Completed, run
from scaler.lab import privileges
from scripts import machine
from tests.messages import naming

ROOT = Path(__file__).parents[3]


def make(*argv: str) -> Completed:
    """Print what make would run."""
    words = ["make", "--dry-run", "--no-print-directory", "--assume-new=pyproject.toml", *argv]
    return run(words, cwd=ROOT, env={"MAKEFLAGS": "", "CI": "", "NO_LAB": ""}, check=False)


@pytest.fixture
def suitable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(privileges, "lacking", str)
    monkeypatch.setattr(shutil, "which", str)
    monkeypatch.setattr(machine, "MEMORY", {"demo": 1})
    monkeypatch.setattr(machine, "DISK", {"demo": 0})
    assert machine.why_no_lab("demo") == ""


@pytest.mark.usefixtures("suitable")
def test_another_system_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    assert machine.why_no_lab("demo") == naming("Darwin")


@pytest.mark.usefixtures("suitable")
@pytest.mark.parametrize(("limit", "reason"), [("max", ""), ("300000000", naming("0.3 GB", "1 GB"))])
def test_a_containers_memory_counts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: str, reason: str) -> None:
    (tmp_path / "memory.max").write_text(f"{limit}\n")
    monkeypatch.setattr(machine, "MEMORY_LIMITS", [tmp_path / "memory.max"])
    assert machine.why_no_lab("demo") == reason


@pytest.mark.usefixtures("suitable")
def test_the_disk_that_will_have_the_labs_counts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_LAB_DIR", str(tmp_path / "not" / "yet"))
    monkeypatch.setitem(machine.DISK, "demo", 10**9)
    assert machine.why_no_lab("demo") == naming(tmp_path, "free")


@pytest.mark.skipif(not shutil.which("apt-get"), reason="the system is the first reason")
def test_missing_privileges_are_found_without_any_installed_package() -> None:
    root = os.geteuid() == 0
    like_a_container = ["setpriv", "--bounding-set=-sys_admin", "--inh-caps=-sys_admin"] if root else []
    done = run([*like_a_container, sys.executable, "-S", "-m", "scripts.machine", "demo"], cwd=ROOT)
    assert done.out == naming("cannot create namespaces" if root else "not root")


def test_without_a_lab_the_demo_says_so_first_and_installs_no_debian_package() -> None:
    first, *rest = make("demo", "NO_LAB=it rains").out.splitlines()
    assert first == naming("simulated", "it rains", "as root")
    assert (naming("scripts.simulated_demo") in rest, naming("apt-get") in rest) == (True, False)


def test_the_quick_tests_are_the_same_without_a_lab_and_name_the_rest() -> None:
    # A dry run does run the stage that calls make again. This stage prints no time, which would differ.
    stage = """STAGE=sh -c 'shift; "$$@"' stage"""
    commands = make("test", stage).out
    assert make("test", stage, "NO_LAB=it rains", "CI=true").out == commands
    assert naming("mypy") in commands.splitlines()
    assert ("apt-get" in commands, commands.splitlines()[-1]) == (False, naming("make test-system"))


def test_a_failed_stage_keeps_its_status_and_records_its_time(tmp_path: Path) -> None:
    times = tmp_path / "times"
    argv = ["scripts/stage.sh", "linters", "sh", "-c", "exit 3"]
    done = run(argv, cwd=ROOT, env={"STAGE_TIMES": str(times)}, check=False)
    assert (done.status, times.read_text()) == (3, naming("min", "linters FAILED"))


def test_in_ci_a_missing_lab_fails_before_anything_is_installed() -> None:
    done = make("test-system", "NO_LAB=it rains", "CI=true")
    assert (done.status, done.out, done.err) == (2, "", naming("it rains"))


def test_a_check_that_fails_is_no_reason_to_leave_out_tests() -> None:
    done = make("test-system", "PYTHON=false")
    assert (done.status, done.out, done.err) == (2, "", naming("false cannot check"))
