"""A state directory that is full or read-only ends a command with an error that names it, at any moment."""

from __future__ import annotations

import errno
import os
from itertools import count
from typing import TYPE_CHECKING

import pytest

from scaler.engine.journal import state_dir
from tests.fakes.state_directory import CALLS, failing
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json, unfinished

if TYPE_CHECKING:
    from pathlib import Path

    from typer.testing import Result

# The tests of a command share its writes among them, however many it has.
PARTS = 12


def new_cluster(directory: Path, monkeypatch: pytest.MonkeyPatch) -> WholeCluster:
    plane = WholeCluster(directory, masters=1)
    opened(plane, monkeypatch, directory)
    (state_dir() / "prod/runs").mkdir(parents=True)
    return plane


def assert_names_the_directory(result: Result, number: int) -> None:
    assert "Traceback" not in result.stderr
    error = result.stderr.partition("error: ")[2]
    assert str(state_dir()) in error
    assert os.strerror(number) in error
    assert "\nnext: " in error


@pytest.mark.parametrize("number", CALLS)
def test_s10_a_change_is_refused_with_the_name_of_the_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    plane = new_cluster(tmp_path, monkeypatch)
    with failing(number):
        result = invoke_cli("add-node", "w4", "--yes")
    assert_names_the_directory(result, number)
    assert (result.exit_code, "w4" in plane.kube.of("Node")) == (1, False)


@pytest.mark.sampled(every=24)
@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.parametrize("number", CALLS)
@pytest.mark.parametrize("line", ["add-node w4 --yes", "add-master w4 --allow-even --yes"])
def test_s10_after_a_failed_write_at_any_moment_the_advice_finishes_the_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str, number: int, part: int
) -> None:
    for moment in count(part, PARTS):
        (directory := tmp_path / str(moment)).mkdir()
        plane = new_cluster(directory, monkeypatch)
        with failing(number, after=moment) as failed:
            result = invoke_cli(*line.split())
        if not failed:
            assert (moment > part, result.exit_code) == (True, 0)
            return
        if result.exit_code:
            assert_names_the_directory(result, number)
            again = invoke_cli(*line.split())
            assert again.exit_code == 0, again.output
            # Only the last event of this run is missing.
            for run in (each["run"] for each in unfinished()):
                assert again.stdout == naming(f"scaler runs resume {run}")
                assert invoke_cli("runs", "resume", run, "--yes").exit_code == 0
        assert ("w4" in plane.kube.of("Node"), unfinished()) == (True, [])


def test_s10_a_snapshot_without_room_for_its_record_names_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    new_cluster(tmp_path, monkeypatch)
    with failing(errno.ENOSPC):
        assert_names_the_directory(invoke_cli("snapshot"), errno.ENOSPC)


def test_s10_a_run_whose_snapshot_cannot_be_written_ends_as_failed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    new_cluster(tmp_path, monkeypatch)
    with failing(errno.ENOSPC, below="prod/snapshots"):
        result = invoke_cli("add-master", "w4", "--allow-even", "--yes")
    assert_names_the_directory(result, errno.ENOSPC)
    assert [run["status"] for run in run_json("runs", "list")["data"]["runs"]] == ["failed"]


def test_s10_journals_that_cannot_be_copied_do_not_blame_the_api(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    new_cluster(tmp_path, monkeypatch)
    run_json("add-node", "w4", "--yes")
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "other"))
    with failing(errno.ENOSPC):
        (finding,) = run_json("runs", "list")["findings"]
    assert (str(state_dir()) in finding["message"], finding["fix"]) == (True, naming("free space"))


def test_s10_old_journals_can_be_deleted_from_a_full_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = new_cluster(tmp_path, monkeypatch)
    run = run_json("add-node", "w4", "--yes")["data"]["run"]
    plane.fakes.clock.sleep(10)
    run_json("remove-node", "w4", "--yes")
    with failing(errno.ENOSPC):
        result = invoke_cli("runs", "prune", "--keep", "1", "--yes")
    assert (result.exit_code, list(state_dir().rglob(f"{run}*"))) == (0, []), result.output
