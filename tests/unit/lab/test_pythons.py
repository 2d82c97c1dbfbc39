from __future__ import annotations

import os
import sys
from ipaddress import IPv4Network
from typing import TYPE_CHECKING

import pytest

from scaler.clients.local.process import run
from scaler.errors import InputError, LabError
from scaler.lab import pythons
from scaler.lab.record import LabRecord

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture(autouse=True)
def _home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    for variable, _, _ in pythons._MANAGERS:
        monkeypatch.delenv(variable, raising=False)
    for name in (
        ".pyenv/versions/3.10.13/bin/python3.10",
        ".pyenv/versions/3.6.15/bin/python3.6",
        ".pyenv/versions/3.6.15/bin/python3.6-config",
        "micromamba/envs/old/bin/python3.9",
    ):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()


def test_installations_of_pyenv_and_conda_are_found_the_oldest_first() -> None:
    assert list(pythons.installed()) == ["3.6", "3.9", "3.10"]


def test_a_directory_of_another_user_is_skipped(tmp_path: Path) -> None:
    (tmp_path / ".pyenv").chmod(0)
    like_a_user = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    script = "from scaler.lab import pythons; print(*pythons.installed())"
    done = run([*like_a_user, sys.executable, "-c", script], check=False)
    (tmp_path / ".pyenv").chmod(0o700)
    assert (done.out, done.err) == ("3.9\n", "")


def test_a_release_for_one_host_wins_over_that_for_all() -> None:
    found = pythons.requested(["n1=3.6", "3.9"], ["m1", "n1"])
    assert {host: path.name for host, path in found.items()} == {"m1": "python3.9", "n1": "python3.6"}


def test_a_release_that_is_not_installed_is_refused_with_the_command_that_installs_it() -> None:
    with pytest.raises(LabError, match=r"3\.7 .* 3\.6, 3\.9, 3\.10") as refused:
        pythons.requested(["3.7"], ["m1"])
    assert "pyenv install 3.7" in refused.value.hint


@pytest.mark.parametrize("word", ["2.7", "old", "n9=3.6", "n1="])
def test_refuses_what_is_no_release_or_no_host(word: str) -> None:
    with pytest.raises(InputError, match="--python"):
        pythons.requested([word], ["n1"])


def test_an_existing_host_keeps_its_python(tmp_path: Path) -> None:
    old = pythons.requested(["3.6"], ["n1"])
    record = LabRecord(subnet=IPv4Network("10.213.0.0/24"), base=tmp_path, disk_bytes=1).with_hosts(["m1", "n1"], old)
    assert [host.python for host in record.with_hosts(["m1", "n1", "n2"]).hosts] == [None, old["n1"], None]
    with pytest.raises(InputError, match=r"m1: .*Python"):
        record.with_hosts(["m1"], pythons.requested(["3.6"], ["m1"]))
