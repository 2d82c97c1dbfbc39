"""scaler adopt refuses bad input before it contacts any host or writes a file."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_INVENTORIES", str(tmp_path / "inventories"))
    return tmp_path


def adopt(*argv: str) -> tuple[int, dict[str, Any]]:
    done = CliRunner().invoke(app, ["adopt", *argv, "--output", "json"])
    return done.exit_code, json.loads(done.stdout)["error"]


def test_an_existing_directory_stays(home: Path) -> None:
    (home / "inventories" / "prod").mkdir(parents=True)
    code, error = adopt("127.0.0.1", "--name", "prod")
    assert (code, error["kind"]) == (3, "input")
    assert error["message"] == naming(home / "inventories" / "prod")
    assert "--refresh" in error["hint"]


@pytest.mark.parametrize("name", ["../prod", "Prod", "a b", ""])
def test_a_name_that_no_cluster_can_have_creates_nothing(home: Path, name: str) -> None:
    assert adopt("127.0.0.1", "--name", name)[0] == 3
    assert list(home.iterdir()) == []


def test_the_timeout_factor_comes_from_the_environment(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_TIMEOUT_FACTOR", "slow")
    code, error = adopt("127.0.0.1", "--name", "prod", "--yes")
    assert (code, error["message"]) == (3, naming("SCALER_TIMEOUT_FACTOR"))
    assert list(home.iterdir()) == []


def test_an_error_leaves_no_directory(home: Path) -> None:
    code, error = adopt("127.0.0.1", "--name", "prod", "--yes")
    assert code == 3
    assert (error["kind"], error["message"]) == ("input", naming("127.0.0.1", "address"))
    assert list(home.iterdir()) == []


def test_an_address_and_refresh_exclude_each_other(home: Path) -> None:
    for argv in (["10.0.0.1", "--refresh"], []):
        code, error = adopt(*argv, "--name", "prod")
        assert (code, error["message"]) == (3, naming("ADDRESS", "--refresh"))
    assert list(home.iterdir()) == []
