"""``lab down`` forgets the unfinished runs on its hosts, and no others."""

from __future__ import annotations

import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from scaler.engine import history
from scaler.lab.runs import forget_unfinished

RELEASED = Path(__file__).parents[2] / "released" / "801aff39"


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The cluster prod, where an add-node of w4 at 10.0.0.44 was killed; and the finished runs of a demo."""
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    shutil.copytree(RELEASED / "unfinished" / "add-node", tmp_path / "prod")
    shutil.copytree(RELEASED / "state", tmp_path, dirs_exist_ok=True)


def hosts(**addresses: str) -> list:  # type: ignore[type-arg]
    return [SimpleNamespace(name=name, ssh_address=address) for name, address in addresses.items()]


def test_an_unfinished_run_is_forgotten_and_finished_ones_stay() -> None:
    (killed,) = history.unfinished(history.runs("prod"))
    finished = [run.name for run in history.runs("demo")]
    assert forget_unfinished(hosts(w4="10.0.0.44", m1="10.213.0.4")) == [killed.name]
    assert history.runs("prod") == []
    assert [run.name for run in history.runs("demo")] == finished != []


@pytest.mark.parametrize("lab", [{"w4": "10.213.0.5"}, {"n1": "10.0.0.44"}])
def test_the_run_of_another_cluster_stays(lab: dict[str, str]) -> None:
    assert forget_unfinished(hosts(**lab)) == []
    assert len(history.unfinished(history.runs("prod"))) == 1
