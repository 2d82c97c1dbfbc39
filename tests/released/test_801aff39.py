"""What release 801aff39 stored opens whole, and its unfinished runs are finished.

The cluster ``demo`` ran on lab hosts. The runs in ``unfinished`` were killed on the fakes and on the clouds' servers.
"""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.engine import history
from scaler.engine.journal import runs_dir
from scaler.jobs.history import JobRecord
from tests.life.life import living
from tests.released.journals import assert_read_whole
from tests.released.shape import RELEASES
from tests.released.unfinished import KILLED_RUNS, kill

if TYPE_CHECKING:
    from pathlib import Path

RELEASE = RELEASES / "801aff39"
UNFINISHED = RELEASE / "unfinished"


def name_of(path: Path) -> str:
    return str(path.relative_to(RELEASE))


@pytest.mark.parametrize("path", sorted(RELEASE.rglob("runs/*.jsonl")), ids=name_of)
def test_a_journal_is_read_whole(path: Path) -> None:
    assert_read_whole(history.read(path), path.read_bytes())


@pytest.mark.parametrize("path", sorted(UNFINISHED.glob("*/jobs/down/*.json")), ids=name_of)
def test_the_record_of_a_killed_job_is_read(path: Path) -> None:
    record = JobRecord.model_validate_json(path.read_bytes())
    assert (record.job, record.result) == ("down", "running")


@pytest.mark.parametrize("name", KILLED_RUNS)
def test_the_advice_for_a_killed_run_leads_to_a_healthy_cluster(name: str) -> None:
    (journal,) = (UNFINISHED / name / "runs").iterdir()
    killed = KILLED_RUNS[name]
    with living(killed.shape) as life:
        kill(life, killed, journal.stem)
        shutil.copy(journal, runs_dir("prod"))
        life.status()
        assert life.unfinished == [journal.stem]

        life.recover()

        assert life.unfinished == []
