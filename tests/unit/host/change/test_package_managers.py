"""Packages are installed by the real apt in a private directory, and by stand-ins for other package managers."""

from __future__ import annotations

import fcntl
import hashlib
import shutil
import time
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler import assets
from scaler.host.change import prepare
from scaler.model import systems
from tests.golden.played import play
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

LOCKS = ["var/lib/apt/lists/lock", "var/cache/apt/archives/lock", "var/lib/dpkg/lock", "var/lib/dpkg/lock-frontend"]


def write_program(path: Path, script: str) -> None:
    path.write_text(f"#!/bin/sh\ncd {path.parent}\n{script}\n")
    path.chmod(0o755)


@pytest.fixture(autouse=True)
def no_services(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(prepare, "DAEMONS", ())


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Give apt its own root, a repository with the package 'sample', and a dpkg that only records its arguments."""
    if not shutil.which("apt-get"):
        pytest.skip("needs apt")
    for name in ("lib/apt/lists/partial", "cache/apt/archives/partial", "lib/dpkg", "log/apt"):
        (tmp_path / "var" / name).mkdir(parents=True)
    for name in ("apt.conf.d", "preferences.d", "sources.list.d"):
        (tmp_path / "etc/apt" / name).mkdir(parents=True)
    (tmp_path / "var/lib/dpkg/status").touch()
    (tmp_path / "sample.deb").write_bytes(b"x")
    (tmp_path / "Packages").write_text(
        "Package: sample\nVersion: 1\nArchitecture: all\nFilename: sample.deb\nSize: 1\n"
        f"SHA256: {hashlib.sha256(b'x').hexdigest()}\n"
    )
    (tmp_path / "etc/apt/sources.list").write_text(f"deb [trusted=yes] file:{tmp_path} ./\n")
    write_program(tmp_path / "dpkg", 'echo "$@" >> dpkg.log')
    (tmp_path / "apt.conf").write_text(
        f'Dir "{tmp_path}"; Dir::State::status "{tmp_path}/var/lib/dpkg/status"; Dir::Bin::dpkg "{tmp_path}/dpkg";\n'
        'APT::Sandbox::User "root"; Acquire::Retries "0"; Acquire::http::Proxy "DIRECT";\n'
    )
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "apt.conf"))
    monkeypatch.setenv("LC_ALL", "C.UTF-8")
    monkeypatch.setenv("LANGUAGE", "de")
    return tmp_path


@pytest.mark.parametrize("lock", LOCKS)
def test_apt_waits_for_each_lock(root: Path, monkeypatch: pytest.MonkeyPatch, lock: str) -> None:
    with (root / lock).open("w") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        monkeypatch.setattr(time, "sleep", lambda _: file.close())
        assert prepare.apply(packages=["sample"], swap_off=False) == {}
        assert file.closed
    assert "sample.deb" in (root / "dpkg.log").read_text()


def test_an_interrupted_installation_is_finished_first(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (root / "var/lib/dpkg/updates").mkdir()
    (root / "var/lib/dpkg/updates/0000").touch()
    write_program(root / "dpkg", 'echo "$@" >> dpkg.log; [ "$1" != --configure ] || rm var/lib/dpkg/updates/0000')
    monkeypatch.setattr(prepare, "SYSTEM_PATH", f"{root}:/usr/bin:/bin")
    assert prepare.apply(packages=["sample"], swap_off=False) == {}
    assert "sample.deb" in (root / "dpkg.log").read_text()


def test_a_lock_that_stays_is_reported_with_the_timeout(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(prepare, "LOCK_SECONDS", 0)
    with (root / LOCKS[0]).open("w") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        assert prepare.apply(packages=["sample"], swap_off=False)["output"] == naming("lists/lock", "timeout_factor")


def test_a_broken_source_neither_stops_an_installation_nor_hides_its_error(root: Path) -> None:
    (root / "etc/apt/sources.list.d/more.list").write_text(f"deb [trusted=yes] file:{root}/nowhere ./\n")
    assert prepare.apply(packages=["sample"], swap_off=False) == {}
    assert prepare.apply(packages=["misspelt"], swap_off=False)["output"] == naming("misspelt", "nowhere")


@pytest.mark.parametrize(
    ("manager", "message"),
    [
        ("dnf", "metadata already locked by 812"),
        ("dnf", "Failed to obtain rpm transaction lock. Another transaction is in progress."),
        ("dnf", "can't create transaction lock on /var/lib/rpm/.rpm.lock (Resource temporarily unavailable)"),
        ("yum", "Another app is currently holding the yum lock; exiting as configured by exit_on_lock"),
        ("zypper", "System management is locked by the application with pid 812 (zypper)."),
    ],
)
def test_other_managers_wait_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, manager: str, message: str) -> None:
    script = f'[ -e free ] && echo "$@" > installed && exit; [ $LC_ALL = C ] && echo "{message}"; exit 1'
    write_program(tmp_path / manager, script)
    monkeypatch.setattr(prepare, "SYSTEM_PATH", str(tmp_path))
    monkeypatch.setattr(time, "sleep", lambda _: (tmp_path / "free").touch())
    assert prepare.apply(packages=["sample"], swap_off=False) == {}
    assert "sample" in (tmp_path / "installed").read_text()


def test_operating_system_selects_the_manager(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for manager in ("apt-get", "yum"):
        write_program(tmp_path / manager, f"echo {manager} >> used")
    monkeypatch.setattr(prepare, "SYSTEM_PATH", str(tmp_path))
    table = {name: system.model_dump() for name, system in systems.systems().items()}
    prepare.apply(packages=["sample"], swap_off=False, systems=table, operating_system="rhel")
    assert (tmp_path / "used").read_text() == "yum\n"


@pytest.mark.ansible
def test_prefetch_installs_on_a_host_without_package_lists(root: Path) -> None:
    task = yaml.safe_load((assets.PLAYBOOKS / "roles/prefetch/tasks/main.yml").read_text())[-1]
    arguments = task["scaler_packages"] | {"names": ["sample"], "unless": ["false"]}
    result = play(root, arguments, f"-e@{systems.TABLE}", module="scaler_packages")
    assert result["changed"], result
    assert "sample.deb" in (root / "dpkg.log").read_text()
