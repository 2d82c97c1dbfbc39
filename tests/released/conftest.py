"""A cluster like the one that the release's journals tell of: n2 is on standby, all else is a fake."""

from __future__ import annotations

import json
import shutil
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.session import session as sessions
from tests.fakes.context import hosts
from tests.fakes.session import FakeSession, Opened, session
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def live(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSession:
    new = hosts("n1", "n2")
    made = session(tmp_path, new, standby=new)
    shutil.copytree(RELEASES / "b388adc" / "state", tmp_path / "state")
    # After the runs that the journals tell of.
    made.clock.sleep(timedelta(days=365).total_seconds())
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("SCALER_INVENTORIES", str(RELEASES / "b388adc" / "inventories"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: made.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(made))
    return made


def scaler(*argv: str, cluster: str = "prod", ends: int = 0) -> dict[str, Any]:
    """Run a command that ends with ``ends``; return its envelope."""
    done = CliRunner().invoke(app, [*argv, *(["--cluster", cluster] if cluster else []), "--output", "json"])
    assert done.exit_code == ends, done.output
    envelope: dict[str, Any] = json.loads(done.stdout)
    return envelope
