"""The room for a snapshot, with this machine as the member."""

from __future__ import annotations

import os
import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.clients import snapshot_space
from scaler.errors import PreflightError
from tests.fakes.context import host
from tests.fakes.ssh import ThisMachine

if TYPE_CHECKING:
    from pathlib import Path

M1 = host("m1", 1)


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "snapshots"
    path.mkdir()
    monkeypatch.setattr(snapshot_space, "DIRECTORY", str(path))
    return path


def test_a_database_as_large_as_the_disk_does_not_fit(directory: Path) -> None:
    with pytest.raises(PreflightError, match=r"m1: .* MiB free"):
        snapshot_space.must_fit_on_member(ThisMachine(), M1, shutil.disk_usage(directory).total)


def test_only_the_old_copies_of_killed_runs_are_deleted(directory: Path) -> None:
    for name in ("scaler-snapshot.killed", "other"):
        (directory / name).mkdir()
    for name in (".killed.db.partial", "snapshot.db"):
        (directory / name).touch()
    for path in directory.iterdir():
        os.utime(path, (0, 0))
    (directory / "scaler-snapshot.active").mkdir()
    (directory / ".active.db.partial").touch()
    snapshot_space.must_fit_on_member(ThisMachine(), M1, 1)
    snapshot_space.must_fit_here(directory, 1)
    left = {path.name for path in directory.iterdir()}
    assert left == {"other", "snapshot.db", "scaler-snapshot.active", ".active.db.partial"}
